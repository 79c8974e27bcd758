package fleet

import (
	"math/rand/v2"
	"testing"
	"time"
)

// TestElectionsWithLongLease uses a lease that is longer than the test waits for anything. A leader that
// is silent for seconds must stay the leader, and one that has crashed must be replaced without that wait.
func TestElectionsWithLongLease(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		r := newTestFleet(t, "a", "b", "c")
		r.lease = 10 * time.Minute
		r.startAll()
		var lead *testMember
		var term uint64
		r.waitUntil("the first election is over", func() bool {
			lead = r.leader()
			term = lead.raft().CurrentTerm()
			time.Sleep(2 * lead.timers().election) // Another member may already have decided to be a candidate.
			return lead.isActiveLeader() && lead.raft().CurrentTerm() == term
		})

		// The leader's Raft messages go to an address at which nothing listens.
		nowhere := freeAddress()
		r.waitUntil("the followers have heard nothing for 2 s", func() bool {
			lead.sightings.Store(&sightings{moved: roster{"a": nowhere, "b": nowhere, "c": nowhere}})
			return time.Since(r.follower().raft().LastContact()) > 2*time.Second
		})
		lead.sightings.Store(nil)
		r.must(lead.Save(lead.Load()))
		if now := lead.raft().CurrentTerm(); now != term {
			t.Errorf("the term changed from %d to %d during a pause", term, now)
		}

		r.must(lead.raft().Shutdown().Error()) // The leader does not hand over.
		r.stop(lead.Name)
		r.waitUntil("another member leads", func() bool { return r.leaderOrNil() != nil })
	})
}

// TestCandidatesKeepTheirOrder checks that the first candidate starts before the second, also if it has had to wait
// long for the second one's support. Candidates that start together split the votes.
func TestCandidatesKeepTheirOrder(t *testing.T) {
	t.Parallel()
	withSeeds(t, 2, func(r *testFleet, _ *rand.Rand) {
		lost := r.leader().Name
		candidates := roster(r.members).without(lost).names()
		r.network.setCut(lost, candidates[0], true)
		time.Sleep(810 * time.Millisecond)
		r.isolate(lost, true, true)
		r.waitUntil("another member leads", func() bool { return r.up[candidates[0]].elected() || r.up[candidates[1]].elected() })
		if !r.up[candidates[0]].elected() {
			r.t.Errorf("%s has overtaken %s", candidates[1], candidates[0])
		}
	})
}
