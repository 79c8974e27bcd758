package hba

import (
	"iter"
	"net/netip"
	"slices"
	"strconv"
)

// Client describes a client before it has authenticated.
type Client struct {
	Transport   Transport
	Addr        netip.Addr // Addr is the address of a TCP client.
	User        string
	Database    string
	Replication bool // Replication is set for physical replication, which has no database.
	Resolver    Resolver

	lookupErr *error // lookupErr receives the error of a failed lookup during Match.
}

// address returns Addr in the form that HBA files use, without an IPv4 mapping or a zone.
func (c Client) address() netip.Addr { return c.Addr.Unmap().WithZone("") }

// Transport is how a client is connected.
type Transport int

const (
	UnixSocket Transport = iota
	Plain                // Plain is TCP without encryption.
	TLS
)

// Rules holds the lines of an HBA file, in order.
type Rules struct {
	list          []Rule
	index         index
	needsResolver bool // needsResolver is set if a line names a role or a host.
}

// Match returns the first line that applies to the client, or nil if there is none. The result depends
// only on f and on the answers of its Resolver. If a lookup for a line fails, Match returns a copy of
// that line with the method Reject and with LookupErr set.
func (r *Rules) Match(f Client) *Rule {
	first, failure := len(r.list), error(nil)
	f.lookupErr = new(error)
	r.index.forEachCandidate(f, func(lines []int32) {
		for _, i := range lines {
			if int(i) >= first {
				return
			}
			if applies := r.list[i].applies(f); applies || *f.lookupErr != nil {
				first, failure, *f.lookupErr = int(i), *f.lookupErr, nil
			}
		}
	})
	switch {
	case first == len(r.list):
		return nil
	case failure != nil:
		unknown := r.list[first]
		unknown.Method, unknown.LookupErr = Reject, failure
		return &unknown
	}
	return &r.list[first]
}

// MayBeSlow reports whether Match may take a millisecond or more. That is the case if it needs the
// Resolver, or has to scan many lines with wildcards or regular expressions.
func (r *Rules) MayBeSlow(f Client) bool {
	if r.needsResolver {
		return true
	}
	n := 0
	r.index.forEachCandidate(f, func(lines []int32) { n += len(lines) })
	return n > 1000
}

// All iterates over the lines in order. A nil Rules has none.
func (r *Rules) All() iter.Seq2[int, Rule] {
	if r == nil {
		return slices.All([]Rule(nil))
	}
	return slices.All(r.list)
}

// Rule is one line of an HBA file.
type Rule struct {
	File       string
	Line       int // Line starts at 1.
	Method     Method
	Map        string // Map names the user name map for Peer and Cert. If it is empty, the names must be equal.
	ClientCert ClientCert
	ClientName ClientName
	LDAP       *LDAPOptions // LDAP is nil for other methods.
	LookupErr  error        // LookupErr is set if a failed lookup left it unknown whether the line applies.

	transports []Transport
	databases  nameList
	users      nameList
	networks   []netip.Prefix // networks must contain the client's address.
	host       string         // host, if set, replaces networks. It is a host name or a domain suffix.
	anyAddress bool           // anyAddress is set if the line applies to every address.
}

// MayMatchUser reports whether the line may apply to a user. It assumes that the user is a member of
// every role.
func (r *Rule) MayMatchUser(user string) bool {
	return r.users.match(user, Client{User: user, Database: user})
}

// Location returns file:line, or "" for a Rule that does not come from a file.
func (r *Rule) Location() string {
	if r.File == "" {
		return ""
	}
	return r.File + ":" + strconv.Itoa(r.Line)
}

func (r *Rule) applies(f Client) bool {
	return slices.Contains(r.transports, f.Transport) && r.matchesAddress(f) && r.matchesDatabase(f) && r.users.match(f.User, f)
}

func (r *Rule) matchesAddress(f Client) bool {
	if r.host != "" {
		return f.matchesHost(r.host)
	}
	addr := f.address()
	return r.anyAddress || slices.ContainsFunc(r.networks, func(p netip.Prefix) bool { return p.Contains(addr) })
}

// matchesDatabase checks the database column. Physical replication matches only the keyword
// replication.
func (r *Rule) matchesDatabase(f Client) bool {
	if f.Replication {
		return r.databases.replication
	}
	return r.databases.match(f.Database, f)
}
