package fleet

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/hashicorp/raft"
	"golang.org/x/sys/unix"

	"github.com/pgherd/pgherd/internal/cluster"
)

// In a takeover, the old process stops Raft before the new one starts it from the same files, whose lock enforces
// that order. The listening socket stays open meanwhile, so the other members see only a short silence. The new
// process continues the lease and, if the member was the leader, has itself elected again at once. The virtual IP
// thus stays on its host.
//
// From then on only the new process votes and is granted leases. It shares them with the old process, for the clients
// that cannot move, and answers for those clients when it confirms a snapshot. Both processes run on one host, so they
// exchange times on its boot clock, which stay true however late they arrive.

// TakeoverState is what a member passes to its next process. gob matches its fields by name, and those of
// SharedLease.
type TakeoverState struct {
	Lease           SharedLease
	Leads           bool
	AddressUntil    time.Duration    // AddressUntil is when the virtual IP is certain to be gone from the host.
	FormerPrimaries []cluster.NodeID // FormerPrimaries may still be in use by sessions.
}

// SharedLease is a lease as another process of the same member gets it.
type SharedLease struct {
	Until   time.Duration
	Revoked bool
	Missed  uint64 // Missed counts the new process's calls of Deps.MissedNews.
}

func bootClock() time.Duration {
	var now unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_BOOTTIME, &now) // Every supported kernel has this clock.
	return time.Duration(now.Nano())
}

// toBoot and fromBoot read the clocks in the order in which a delay shortens the result.
func (m *Member) toBoot(own int64) time.Duration          { return bootClock() + time.Duration(own) - m.now() }
func (m *Member) fromBoot(at time.Duration) time.Duration { return m.now() + at - bootClock() }

// StopForTakeover ends this process's part in the fleet, but keeps the leadership and the virtual IP for the next
// process. stopRun must end Run and wait for it.
func (m *Member) StopForTakeover(stopRun func()) TakeoverState {
	leads := m.elected()
	m.replaced.Store(true)
	stopRun()
	s := TakeoverState{Lease: m.ShareLease(), Leads: leads, AddressUntil: m.toBoot(m.addressUntil.Load())}
	m.mu.Lock()
	defer m.mu.Unlock()
	s.FormerPrimaries = slices.Collect(maps.Keys(m.follower.formerPrimaries))
	return s
}

// Replaced reports whether another process has taken this one's place.
func (m *Member) Replaced() bool { return m.replaced.Load() }

// ResumeFrom continues from the result of StopForTakeover, in the new process or, if that has failed, in the old
// one. The topology must have the old process's last snapshot. The caller must then call Run.
func (m *Member) ResumeFrom(s TakeoverState) error {
	m.records.reset()
	if err := m.startRaft(false); err != nil {
		return err
	}
	m.replaced.Store(false)
	m.Promises.takeOver()
	m.resumesLead.Store(s.Leads)
	if s.Leads { // resumeLead cannot wait for a survey.
		m.reachedAt.Store(new(m.agreedMembers()[m.Name]))
	}
	m.addressUntil.Store(int64(m.fromBoot(s.AddressUntil)))
	m.mu.Lock()
	for _, id := range s.FormerPrimaries {
		m.follower.addFormerPrimary(id)
	}
	m.mu.Unlock()
	m.extendLease(m.fromBoot(s.Lease.Until))
	return nil
}

// resumeLead starts an election if the last process was the leader. It runs before the member answers the others,
// which would otherwise learn that they have no leader.
func (m *Member) resumeLead(ctx context.Context) {
	if !m.resumesLead.Swap(false) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, m.timers().election)
	defer cancel()
	header := raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax}
	m.raft().transport.deliver(ctx, &raft.TimeoutNowRequest{RPCHeader: header})
	m.waitWhile(ctx, func() bool { return !m.elected() })
}

// ShareLease returns the member's lease. The old process must first get the snapshot published after this call.
func (m *Member) ShareLease() SharedLease {
	m.leaseMu.Lock()
	defer m.leaseMu.Unlock()
	return SharedLease{Until: m.toBoot(m.leaseUntil.Load()), Revoked: m.revoked, Missed: m.missedCount.Load()}
}

// AcceptLease accepts the result of the next process's ShareLease. After a revocation, it accepts no more.
func (m *Member) AcceptLease(l SharedLease) {
	if l.Revoked {
		m.setRevoked(true)
		return
	}
	if m.successorMissed.Swap(l.Missed) != l.Missed {
		m.noteMissedNews()
	}
	m.extendLease(m.fromBoot(l.Until))
}

// WatchSharedLease enforces the end of a shared lease until ctx ends.
func (m *Member) WatchSharedLease(ctx context.Context) { m.watchLease(ctx) }

// Endpoint returns the member's name, its listen address, and the descriptor of Config.Socket.
func (m *Member) Endpoint() (name, address string, fd int) {
	return m.Name, m.Listen, int(m.Socket.Fd())
}

// CloseSocket closes Config.Socket. It may be called more than once.
func (m *Member) CloseSocket() { _ = m.Socket.Close() }
