package fleet

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"time"

	"golang.org/x/sys/unix"

	"github.com/pgherd/pgherd/internal/sleep"
)

// VirtualIP is an address that the leader holds, for clients that can be given only one address.
type VirtualIP struct {
	Address netip.Prefix
	Link    string // Link is the network interface, or "" for the one with an address in the same network.
}

// The kernel removes the address unless it is renewed within its lifetime, which is counted in whole
// seconds. The address therefore disappears from a host whose pgherd has died or hangs.
const (
	addressLifetime = 2 * time.Second
	addressSlack    = time.Second // addressSlack is how late the kernel may remove the address.
	addressRenewal  = 250 * time.Millisecond
	announcements   = 4 // One announcement follows each of the first renewals, because some may get lost.
)

// Address has the operations that a leader needs on a VirtualIP.
type Address interface {
	Check() error    // Check reports why Hold or Announce would fail, and changes nothing.
	Hold() error     // Hold assigns the address to this host for addressLifetime.
	Drop() error     // Drop removes the address. It succeeds if the address is already gone.
	Announce() error // Announce tells the neighbours on the link that this host has the address.
	String() string
}

func (v VirtualIP) String() string { return v.Address.String() }

// link returns the interface that the address belongs on.
func (v VirtualIP) link() (*net.Interface, error) {
	if v.Link != "" {
		l, err := net.InterfaceByName(v.Link)
		if err != nil {
			err = fmt.Errorf("fleet.interface %s: %w", v.Link, err)
		}
		return l, err
	}
	all, err := net.Interfaces()
	if err != nil {
		return nil, err
	}
	for _, l := range all {
		addresses, err := l.Addrs()
		if err != nil {
			continue // The interface has just been removed.
		}
		for _, a := range addresses {
			own, err := netip.ParsePrefix(a.String())
			if err == nil && own.Masked() == v.Address.Masked() && own.Addr() != v.Address.Addr() {
				return &l, nil
			}
		}
	}
	return nil, fmt.Errorf("no interface has an address in %s; set fleet.interface", v.Address.Masked())
}

// Check verifies that the interface exists and that the process has CAP_NET_ADMIN and CAP_NET_RAW.
func (v VirtualIP) Check() error {
	if _, err := v.link(); err != nil {
		return err
	}
	var sets [2]unix.CapUserData
	if err := unix.Capget(&unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}, &sets[0]); err != nil {
		return err
	}
	if needed := uint32(1<<unix.CAP_NET_ADMIN | 1<<unix.CAP_NET_RAW); sets[0].Effective&needed != needed {
		return errors.New("the process needs the capabilities CAP_NET_ADMIN and CAP_NET_RAW")
	}
	return nil
}

// Hold adds or renews the address. It needs CAP_NET_ADMIN.
func (v VirtualIP) Hold() error {
	l, err := v.link()
	if err != nil {
		return err
	}
	return changeAddress(addAddress, l.Index, v.Address, addressLifetime)
}

// Drop removes the address. It needs CAP_NET_ADMIN.
func (v VirtualIP) Drop() error {
	l, err := v.link()
	if err != nil {
		return err
	}
	return changeAddress(deleteAddress, l.Index, v.Address, 0)
}

// Announce sends a gratuitous ARP request or a neighbour advertisement. It needs CAP_NET_RAW.
func (v VirtualIP) Announce() error {
	l, err := v.link()
	if err != nil || len(l.HardwareAddr) != 6 {
		return err // A link without hardware addresses has no neighbours to notify.
	}
	if v.Address.Addr().Is4() {
		return announceARP(l, v.Address.Addr())
	}
	return announceNeighbour(l, v.Address.Addr())
}

// holdAddress keeps the virtual IP on this host while this member is the leader and a majority confirms
// that.
func (l *leadership) holdAddress(ctx context.Context) {
	if l.Address == nil || !l.awaitAddressRelease(ctx) {
		return
	}
	defer l.dropAddress()
	lastLogged, announced := "", 0
	for {
		err := l.renewAddress()
		if err != nil {
			l.handleAddressFailure(err)
		}
		if err == nil && announced < announcements {
			announced++
			err = l.Address.Announce()
		}
		if err != nil && err.Error() != lastLogged {
			lastLogged = err.Error()
			l.Log.Error("cannot hold the virtual IP", "address", l.Address.String(), "error", err)
		}
		if err == nil && announced == 1 {
			l.Log.Info("acquired the virtual IP", "address", l.Address.String())
		}
		if !sleep.For(ctx, addressRenewal) {
			return
		}
	}
}

// addressRetry is how long a member reports a failure to hold the virtual IP before it checks again.
// During that time, no leader transfers the leadership to it because of the virtual IP.
const addressRetry = 10 * time.Second

// handleAddressFailure records the error and transfers the leadership to a member that can hold the
// virtual IP, if there is one.
func (l *leadership) handleAddressFailure(cause error) {
	l.addressError.Store(new(cause.Error()))
	l.addressFailed.Store(int64(l.now()))
	for _, s := range l.statuses() {
		if s.Role == "follower" && s.Reachable && s.AddressError == "" {
			l.Log.Warn("cannot hold the virtual IP; transferring the fleet leadership", "to", s.Name, "error", cause)
			l.Yield(s.Name)
			return
		}
	}
}

// watchAddress tests whether this member could hold the virtual IP, until ctx ends.
func (m *Member) watchAddress(ctx context.Context) {
	for m.Address != nil && sleep.For(ctx, time.Second) {
		if failed := time.Duration(m.addressFailed.Load()); failed == 0 || m.now() > failed+addressRetry {
			_ = m.checkAddress() // checkAddress stores the result.
		}
	}
}

func (m *Member) checkAddress() error {
	if m.refusesClients.Load() {
		m.addressError.Store(new(errRefusesClients.Error()))
		return errRefusesClients
	}
	err, text := m.Address.Check(), ""
	if err != nil {
		text = err.Error()
	}
	if before := m.addressError.Swap(&text); err != nil && (before == nil || *before != text) {
		m.Log.Error("this member would not be able to hold the virtual IP as leader", "address", m.Address.String(), "error", err)
	}
	return err
}

// awaitAddressRelease waits until no other member has the virtual IP, because each has said so or its
// kernel has removed the address. It returns false if ctx ends first.
func (l *leadership) awaitAddressRelease(ctx context.Context) bool {
	for l.peerMayHoldAddress() && sleep.For(ctx, 10*time.Millisecond) {
	}
	return ctx.Err() == nil
}

// peerMayHoldAddress reports whether another member may still have the virtual IP.
func (l *leadership) peerMayHoldAddress() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	// See renewAddress for the quarter lease.
	if l.now() >= l.leases.EarlierEnd()+l.Lease()/4+addressLifetime+addressSlack {
		return false
	}
	for _, p := range l.peers {
		if p.lastReplyAt.IsZero() || p.lastReply.HasIP {
			return true
		}
	}
	return false
}

// renewAddress renews the virtual IP only if a majority has answered within the last quarter of a
// lease. A later leader relies on that limit in awaitAddressRelease.
func (l *leadership) renewAddress() error {
	if l.refusesClients.Load() {
		return errRefusesClients
	}
	l.mu.Lock()
	left := l.leases.Authority(l.now()) - l.now()
	l.mu.Unlock()
	if left < l.Lease()*3/4 {
		return nil
	}
	l.addressUntil.Store(int64(l.now() + addressLifetime + addressSlack))
	return l.Address.Hold()
}

func (m *Member) dropAddress() {
	if m.Replaced() {
		return
	}
	if err := m.Address.Drop(); err != nil {
		m.Log.Error("could not remove the virtual IP; it will expire shortly", "address", m.Address.String(), "error", err)
		return
	}
	m.addressUntil.Store(0)
}

// HasAddress reports whether this host may currently have the virtual IP.
func (m *Member) HasAddress() bool { return int64(m.now()) < m.addressUntil.Load() }

var errRefusesClients = errors.New("the member is shutting down")

// RefuseAddress keeps a member that accepts no more clients from taking the virtual IP, even if it is elected.
func (m *Member) RefuseAddress() { m.refusesClients.Store(true) }
