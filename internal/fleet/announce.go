package fleet

import (
	"context"
	"errors"
	"slices"

	"github.com/pgherd/pgherd/internal/sleep"
)

// An announcement is news, such as DDL, without which no member may go on under a lease. It goes straight to each
// member. The leader deals with those that do not confirm it: its next heartbeat tells them that they have missed
// something, or their leases expire. A member whose lease has had a gap assumes that it has missed something too.

// Announce executes a command on the other members, like Ask. When it returns nil, each of them has executed it,
// has called Deps.MissedNews, or will call that before its next lease. Members of earlier releases are left out.
func (m *Member) Announce(ctx context.Context, command any) error {
	direct, cancel := context.WithTimeout(ctx, m.Lease()/2)
	defer cancel()
	var missed []string
	for _, a := range m.Ask(direct, command) {
		if a.Err != nil && !errors.Is(a.Err, ErrEarlierRelease) {
			missed = append(missed, a.Member)
		}
	}
	for len(missed) > 0 {
		err := m.reportMissed(ctx, missed)
		if err == nil || errors.Is(err, ErrEarlierRelease) {
			break
		}
		if m.stopped.Load() || m.Replaced() || !sleep.For(ctx, m.timers().poll) {
			return err
		}
	}
	return nil
}

// reportMissed runs awaitInformed on the leader.
func (m *Member) reportMissed(ctx context.Context, names []string) error {
	switch leader := m.knownLeader(); leader {
	case "":
		return errNoLeader
	case m.Name:
		return m.awaitInformed(ctx, names)
	default:
		leading := startTask(ctx, func(ctx context.Context) { // The leader may be the member that is silent.
			for m.knownLeader() == leader && sleep.For(ctx, m.timers().poll) {
			}
		})
		_, err := m.ask(leading.ctx, leader, request{Missed: names})
		leading.stop()
		return err
	}
}

// awaitInformed waits until each of the members knows that it has missed an announcement, or has no lease.
func (m *Member) awaitInformed(ctx context.Context, names []string) error {
	l := m.leadership.Load()
	if l == nil {
		return errLeadershipLost
	}
	if slices.Contains(names, m.Name) {
		m.noteMissedNews()
	}
	awaited := l.markMissed(names)
	l.wakePeers()
	for !l.areInformed(awaited) {
		if !sleep.For(ctx, fastHeartbeatInterval) || m.leadership.Load() != l {
			return errLeadershipLost
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if now := l.now(); l.leases.Authority(now) <= now { // A later leader may have renewed the leases.
		return errLeadershipLost
	}
	return nil
}

// markMissed counts a missed announcement for each of the members, and returns their new counts.
func (l *leadership) markMissed(names []string) map[*peer]uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	counts := map[*peer]uint64{}
	for _, name := range names {
		if p := l.peers[name]; p != nil {
			p.missed++
			counts[p] = p.missed
		}
	}
	return counts
}

func (l *leadership) areInformed(counts map[*peer]uint64) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	for p, count := range counts {
		if p.informed < count && !l.leases.Expired(p.name, l.now()) {
			return false
		}
	}
	return true
}

func (m *Member) noteMissedNews() {
	m.missedCount.Add(1)
	if m.MissedNews != nil {
		m.MissedNews()
	}
}
