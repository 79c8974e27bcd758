// Package dns resolves the host names of the nodes for all connections to them. A DNS failure says nothing
// about a node, so the last known addresses are used instead. Because the health check and the pools share
// them, a node that is healthy is also reachable for sessions.
package dns

import (
	"context"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// Name remembers the last addresses of one host name.
type Name struct {
	Resolve func(ctx context.Context, host string) ([]string, error) // Resolve asks the name server.

	mu    sync.Mutex // mu guards last.
	last  []string
	moves atomic.Uint32
}

// watched maps host names to their *Name. Like the system's resolver, it belongs to the whole process.
var watched sync.Map

// Watch makes Lookup and Dial remember the addresses of host. The caller must call Refresh regularly, because
// they do not wait for a slow name server.
func Watch(host string) *Name {
	n, _ := watched.LoadOrStore(host, &Name{Resolve: net.DefaultResolver.LookupHost})
	return n.(*Name)
}

// Lookup returns the addresses of host. It is a pgconn.LookupFunc.
func Lookup(ctx context.Context, host string) ([]string, error) {
	if n, ok := watched.Load(host); ok {
		return n.(*Name).Lookup(ctx, host)
	}
	return net.DefaultResolver.LookupHost(ctx, host)
}

// Dial calls dial for the addresses that Lookup returns, until one accepts. Each gets an equal share of the
// time that remains.
func Dial(ctx context.Context, network, address string, dial func(context.Context, string, string) (net.Conn, error)) (conn net.Conn, err error) {
	host, port, err := net.SplitHostPort(address)
	if network != "tcp" || err != nil || net.ParseIP(host) != nil {
		return dial(ctx, network, address)
	}
	found, err := Lookup(ctx, host)
	for at, ip := range found {
		attempt, cancel := ctx, func() {}
		if deadline, ok := ctx.Deadline(); ok {
			attempt, cancel = context.WithTimeout(ctx, time.Until(deadline)/time.Duration(len(found)-at))
		}
		conn, err = dial(attempt, network, net.JoinHostPort(ip, port))
		cancel()
		if err == nil {
			break
		}
	}
	return conn, err
}

// knownTimeout limits a lookup when earlier addresses are known.
const knownTimeout = 100 * time.Millisecond

// Lookup returns the current addresses of host, or else the last known ones.
func (n *Name) Lookup(ctx context.Context, host string) ([]string, error) {
	n.mu.Lock()
	known := n.last
	n.mu.Unlock()
	if known != nil {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, knownTimeout)
		defer cancel()
	}
	found, err := n.Refresh(ctx, host)
	if err != nil && known != nil {
		return known, nil
	}
	return found, err
}

// Refresh looks up host and remembers the result, unless there is none.
func (n *Name) Refresh(ctx context.Context, host string) ([]string, error) {
	found, err := n.Resolve(ctx, host)
	if err != nil {
		return nil, err
	}
	if len(found) == 0 {
		return nil, &net.DNSError{Err: "no such host", Name: host, IsNotFound: true}
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if slices.ContainsFunc(n.last, func(address string) bool { return !slices.Contains(found, address) }) {
		n.moves.Add(1)
	}
	n.last = found
	return found, nil
}

// Moves counts the lookups that lacked an address of the lookup before.
func (n *Name) Moves() uint32 { return n.moves.Load() }
