// Package discovery finds servers by the addresses of a DNS name. Name looks the addresses up, and Plan
// decides which nodes join and leave a cluster, and which numbers they get.
//
// A primary whose address has disappeared stays for as long as it answers and no other node claims its role.
// While the name has no addresses, as during a hibernation, pgherd uses only the servers that are still running.
// It ignores a server that starts at one of the old addresses until the name lists it, because that may be a copy.
package discovery

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/hashicorp/go-hclog"
)

const (
	// Interval is the time between two lookups of a name.
	Interval = 2 * time.Second
	// lookupTimeout allows for one lost packet, which resolvers send again after 5 s by default.
	lookupTimeout = 8 * time.Second
)

// Resolver looks up the addresses of a name. A *net.Resolver is one.
type Resolver interface {
	LookupNetIP(ctx context.Context, network, name string) ([]netip.Addr, error)
}

// Lookup returns the sorted addresses of a name, or an error if it has none. A nil resolver stands for
// that of the system.
//
// If the name has addresses of both IP versions, Lookup returns only those of IPv4. Otherwise a server
// with both would count twice, and a primary would seem to have a rival.
func Lookup(ctx context.Context, resolver Resolver, name string) ([]string, error) {
	if resolver == nil {
		resolver = &net.Resolver{StrictErrors: true} // Half of an answer must not pass for the whole.
	}
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	found, err := resolver.LookupNetIP(ctx, "ip", name)
	if err != nil {
		return nil, err
	}
	if len(found) == 0 {
		return nil, &net.DNSError{Err: "the name has no addresses", Name: name, IsNotFound: true}
	}
	addresses := make([]netip.Addr, len(found))
	for i, a := range found {
		addresses[i] = a.Unmap()
	}
	slices.SortFunc(addresses, netip.Addr.Compare) // IPv4 addresses come first.
	var hosts []string
	for _, a := range slices.Compact(addresses) {
		if a.Is4() == addresses[0].Is4() {
			hosts = append(hosts, a.String())
		}
	}
	return hosts, nil
}

// Name is a DNS name that is looked up again and again. It is not safe for concurrent use.
type Name struct {
	name     string
	resolver Resolver
	log      hclog.Logger
	hosts    []string // hosts is the result of the last lookup that succeeded.
	failure  error    // failure is the error of the last lookup.
}

// NewName returns a name that has not been looked up yet. resolver may be nil, as for Lookup.
func NewName(name string, resolver Resolver, log hclog.Logger) *Name {
	return &Name{name: name, resolver: resolver, log: log}
}

// Refresh looks the name up and returns its addresses. If the lookup fails or finds nothing, ok is
// false and hosts has the addresses that were found last. Only the first of several failures is logged.
func (n *Name) Refresh(ctx context.Context) (hosts []string, ok bool) {
	hosts, err := Lookup(ctx, n.resolver, n.name)
	switch {
	case ctx.Err() != nil:
		return n.hosts, false
	case err != nil && n.failure == nil:
		n.log.Warn("could not look up a name; keeping its known addresses", "name", n.name, "known", len(n.hosts), "error", err)
	case err == nil && n.failure != nil:
		n.log.Info("a name can be looked up again", "name", n.name)
	}
	n.failure = err
	if err == nil {
		n.hosts = hosts
	}
	return n.hosts, err == nil
}

// NotFound reports whether DNS has answered the last lookup, and has said that the name has no addresses.
func (n *Name) NotFound() bool {
	failure, ok := errors.AsType[*net.DNSError](n.failure)
	return ok && failure.IsNotFound
}

// Repeat calls f at once, and then Interval after each call has returned, until ctx ends.
func Repeat(ctx context.Context, f func()) {
	for ctx.Err() == nil {
		f()
		select {
		case <-ctx.Done():
		case <-time.After(Interval):
		}
	}
}
