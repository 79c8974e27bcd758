package hba

import (
	"errors"
	"net/netip"
	"strings"
)

// Resolver looks up role memberships and host names for Match. Its methods may block.
type Resolver interface {
	// IsMember reports whether a user is a direct or indirect member of a role. Every role is a member
	// of itself. A superuser is not automatically a member of other roles.
	IsMember(user, role string) (bool, error)
	// HostName returns the name of an address if the name resolves back to that address, and ""
	// otherwise.
	HostName(addr netip.Addr) string
}

// errNoResolver is the lookup error if Client.Resolver is nil.
var errNoResolver = errors.New("role memberships and host names cannot be looked up here")

// isMemberOf reports whether the client's user is a member of a role. Outside Match, where lookupErr is
// nil, it returns true; see Rule.MayMatchUser.
func (c Client) isMemberOf(role string) bool {
	switch {
	case c.lookupErr == nil:
		return true
	case c.Resolver == nil:
		*c.lookupErr = errNoResolver
		return false
	}
	is, err := c.Resolver.IsMember(c.User, role)
	if err != nil {
		*c.lookupErr = err
	}
	return is
}

// matchesHost compares the client's host name with host. If host begins with a dot, it matches as a
// suffix.
func (c Client) matchesHost(host string) bool {
	switch {
	case c.lookupErr == nil:
		return true
	case c.Resolver == nil:
		*c.lookupErr = errNoResolver
		return false
	}
	name := c.Resolver.HostName(c.address())
	if strings.HasPrefix(host, ".") && len(name) > len(host) {
		name = name[len(name)-len(host):]
	}
	return name != "" && strings.EqualFold(name, host)
}
