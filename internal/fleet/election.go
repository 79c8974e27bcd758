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

const (
	suspicionDelay  = 200 * time.Millisecond // After this much silence, a member asks whether the leader still runs.
	electionPoll    = 50 * time.Millisecond
	electionStagger = 200 * time.Millisecond // electionStagger separates the candidates, so that they do not split the votes.
	electionTime    = 500 * time.Millisecond // electionTime is how long a member lets an election run before it prepares the next.
)

// leaderPatience returns how long the members wait for a silent leader. The margin covers the time
// between two of Raft's messages.
func leaderPatience(lease time.Duration) time.Duration { return lease + 100*time.Millisecond }

// raftTimeout returns the time after which Raft's leader steps down without a majority, and after which
// its followers start elections of their own.
func raftTimeout(lease time.Duration) time.Duration { return leaderPatience(lease) + electionTime }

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
	for n := m.raft(); sleep.For(ctx, electionPoll); {
		contact := n.LastContact()
		_, leader := n.LeaderWithID()
		switch silence := time.Since(contact); {
		case n.State() == raft.Leader, silence < suspicionDelay, leader == "" && silence < electionTime:
		case leader == "" || m.isLost(ctx, string(leader), contact):
			m.lostContact.Store(&contact)
			m.campaign(ctx, string(leader), contact)
		}
	}
}

// isLost reports whether a leader that has been silent since contact has stopped, has stepped down or has
// used up the members' patience. It may wait until then.
func (m *Member) isLost(ctx context.Context, leader string, contact time.Time) bool {
	ctx, cancel := context.WithDeadline(ctx, contact.Add(leaderPatience(m.Lease())))
	defer cancel()
	c, err := m.raft().port.fetchIntroduction(ctx, m.addresses()[leader])
	return err == nil && c.Leader != leader || errors.Is(err, syscall.ECONNREFUSED) || ctx.Err() != nil
}

// campaign starts an election if a majority would take part, unless this member hears from a leader or
// from another candidate first. lost is the last leader, or "".
func (m *Member) campaign(ctx context.Context, lost string, contact time.Time) {
	n, all := m.raft(), m.addresses()
	rank := slices.Index(all.without(lost).names(), m.Name)
	undisturbed := func() bool { return n.LastContact().Equal(contact) && n.State() != raft.Leader }
	if rank < 0 || !undisturbed() || !m.mayElect(m.position()) || !m.awaitSupport(ctx, all) ||
		!sleep.For(ctx, time.Duration(rank)*electionStagger) || !undisturbed() {
		return
	}
	header := raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax}
	if n.State() == raft.Candidate { // A candidate would wait for its timeout. A later term makes it a follower.
		n.transport.deliver(ctx, &raft.AppendEntriesRequest{RPCHeader: header, Term: n.CurrentTerm() + 1})
	}
	n.transport.deliver(ctx, &raft.TimeoutNowRequest{RPCHeader: header})
	sleep.For(ctx, electionTime)
}

// awaitSupport reports whether a majority of all has no leader and could vote for this member. It keeps
// asking for up to introductionTimeout, because the members give up a leader at slightly different times.
func (m *Member) awaitSupport(ctx context.Context, all roster) bool {
	var group sync.WaitGroup
	defer group.Wait()
	ctx, cancel := context.WithTimeout(ctx, introductionTimeout)
	defer cancel()
	own, support := m.position(), make(chan struct{}, len(all))
	for name, address := range all.without(m.Name) {
		group.Go(func() {
			for pause := time.Duration(0); sleep.For(ctx, pause); pause += electionPoll {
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
