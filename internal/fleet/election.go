package fleet

import (
	"context"
	"errors"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/hashicorp/raft"

	"github.com/pgherd/pgherd/internal/sleep"
)

// A change of leader cancels the leader's recoveries and commands, so the members wait a whole lease for a
// leader that is merely silent. Raft's timeouts are longer than that. Left to itself, Raft would then need
// up to three times as long to replace a leader, even one that has crashed. The members therefore start
// elections themselves, as soon as a majority knows that the leader has stopped or has waited long enough.
// This only affects when an election starts. Raft decides who wins it.

// timers are the durations of an election.
type timers struct {
	suspicion time.Duration // After this much silence, a member asks whether the leader still runs.
	poll      time.Duration
	stagger   time.Duration // stagger separates the candidates, so that they do not split the votes.
	election  time.Duration // election is how long a member lets an election run before it prepares the next.
	survey    time.Duration // survey is how long a candidate waits for the support of the other members.
	// leaderSilence is how long the members wait for a silent leader. It exceeds the lease by the time between two
	// of Raft's messages.
	leaderSilence time.Duration
}

// timersFor derives the timers from the lease, because a long lease is meant for slow hosts or networks. They
// follow it only within limits: a vote takes disk writes however short the lease is, and a leader that has
// crashed should be replaced within seconds however long it is.
func timersFor(lease time.Duration) timers {
	unit := min(max(lease, 2*time.Second), 10*time.Second)
	return timers{suspicion: unit / 10, poll: unit / 40, stagger: unit / 10, election: unit / 4, survey: unit / 2,
		leaderSilence: lease + unit/20}
}

// raftTimeout returns the time after which Raft's leader steps down without a majority, and after which
// its followers start elections of their own.
func (t timers) raftTimeout() time.Duration { return t.leaderSilence + t.election }

func (m *Member) timers() timers { return timersFor(m.Lease()) }

// knownLeader returns the leader that this member follows, which may be itself, or "" if it has none.
func (m *Member) knownLeader() string {
	n := m.raft()
	_, id := n.LeaderWithID()
	if string(id) == m.Name {
		if !m.elected() {
			return ""
		}
	} else if lost := m.lostContact.Load(); lost != nil && lost.Equal(n.LastContact()) {
		return ""
	}
	return string(id)
}

// watchLeader starts an election whenever the fleet needs one, until ctx ends. It begins when surveyed is
// closed, so that the member first learns whether its state is obsolete.
func (m *Member) watchLeader(ctx context.Context, surveyed <-chan struct{}) {
	if m.Size() != 1 { // rejoinFormerFleet has already asked for a single member.
		select {
		case <-surveyed:
		case <-ctx.Done():
		}
	}
	for n := m.raft(); sleep.For(ctx, m.untilSuspicion()); {
		contact := n.LastContact()
		_, leader := n.LeaderWithID()
		switch silence := time.Since(contact); {
		case n.State() == raft.Leader, silence < m.timers().suspicion, leader == "" && silence < m.timers().election:
		case leader == "" || m.isLost(ctx, string(leader), contact):
			m.lostContact.Store(&contact)
			m.campaign(ctx, string(leader), contact)
		}
	}
}

// untilSuspicion returns how long watchLeader has nothing to do.
func (m *Member) untilSuspicion() time.Duration {
	n, t := m.raft(), m.timers()
	if n.State() == raft.Leader {
		return sleep.Aligned(t.suspicion)
	}
	return max(t.poll, t.suspicion-time.Since(n.LastContact()))
}

// isLost reports whether a leader that has been silent since contact has stopped, has stepped down or has
// been silent for too long. It may wait until then.
func (m *Member) isLost(ctx context.Context, leader string, contact time.Time) bool {
	ctx, cancel := context.WithDeadline(ctx, contact.Add(m.timers().leaderSilence))
	defer cancel()
	c, err := m.raft().port.fetchIntroduction(ctx, m.addresses()[leader])
	return (err == nil && c.Leader != leader) || errors.Is(err, syscall.ECONNREFUSED) || ctx.Err() != nil
}

// campaign starts an election if a majority would take part, unless this member hears from a leader or
// from another candidate first. lost is the last leader, or "".
func (m *Member) campaign(ctx context.Context, lost string, contact time.Time) {
	n, all := m.raft(), m.addresses()
	rank := slices.Index(all.without(lost).names(), m.Name)
	undisturbed := func() bool { return n.LastContact().Equal(contact) && n.State() != raft.Leader }
	if rank < 0 || !undisturbed() || !m.mayElect(m.position()) || !m.awaitSupport(ctx, all) {
		return
	}
	if !sleep.For(ctx, time.Duration(rank)*m.timers().stagger) || !undisturbed() {
		return
	}
	header := raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax}
	if n.State() == raft.Candidate { // A candidate would wait for its timeout. A later term makes it a follower.
		n.transport.deliver(ctx, &raft.AppendEntriesRequest{RPCHeader: header, Term: n.CurrentTerm() + 1})
	}
	n.transport.deliver(ctx, &raft.TimeoutNowRequest{RPCHeader: header})
	sleep.For(ctx, m.timers().election)
}

// awaitSupport reports whether a majority of all has no leader and could vote for this member. It keeps
// asking for a while, because the members give up a leader at slightly different times.
func (m *Member) awaitSupport(ctx context.Context, all roster) bool {
	var group sync.WaitGroup
	defer group.Wait()
	ctx, cancel := context.WithTimeout(ctx, m.timers().survey)
	defer cancel()
	maxPause := m.timers().stagger / 2 // A candidate that learned of its support later would start together with the next one.
	own, support := m.position(), make(chan struct{}, len(all))
	for name, address := range all.without(m.Name) {
		group.Go(func() {
			for pause := time.Duration(0); sleep.For(ctx, pause); pause = min(pause+m.timers().poll, maxPause) {
				if c, err := m.raft().port.fetchIntroduction(ctx, address); err == nil && c.Name == name && c.Leader == "" && !own.before(c.Last) {
					support <- struct{}{}
					return
				}
			}
		})
	}
	for range len(all) / 2 {
		select {
		case <-support:
		case <-ctx.Done():
			return false
		}
	}
	return true
}
