package fleet

import (
	"testing"
	"time"
)

// settledTrio returns a fleet of three, its leader and its followers.
func settledTrio(t *testing.T, lease time.Duration) (r *testFleet, leader *testMember, followers []*testMember) {
	r = newTestFleet(t, "a", "b", "c")
	r.lease = lease
	for _, name := range roster(r.members).names() {
		r.start(name)
	}
	r.waitUntil("all write", r.allWrite(0))
	time.Sleep(time.Second)
	for _, name := range roster(r.members).names() {
		u := r.up[name]
		if u.missedNews.Store(0); u.elected() {
			leader = u
		} else {
			followers = append(followers, u)
		}
	}
	return r, leader, followers
}

func (r *testFleet) separate(one *testMember, others ...*testMember) {
	for _, other := range others {
		r.network.setCut(one.Name, other.Name, true)
		r.network.setCut(other.Name, one.Name, true)
	}
}

func (r *testFleet) announceWithin(limit time.Duration, from *testMember) {
	r.t.Helper()
	began := time.Now()
	if err := from.Announce(r.t.Context(), "news"); err != nil || time.Since(began) > limit {
		r.t.Fatalf("the announcement took %v of %v: %v", time.Since(began), limit, err)
	}
}

// TestAnnounce checks that no member has a lease without the news, and that a lost member delays it only once.
func TestAnnounce(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		r, leader, followers := settledTrio(t, time.Second)
		from, to, lease := followers[0], followers[1], leader.Lease()
		if r.announceWithin(lease/10, from); to.missedNews.Load() != 0 {
			t.Error("a member that has the news was told that it has missed some")
		}

		r.separate(to, from)
		if r.announceWithin(lease, from); to.missedNews.Load() == 0 || !to.hasLease() {
			t.Error("a member that only the leader reaches was not informed")
		}

		r.separate(to, leader)
		if r.announceWithin(lease*11/10, from); to.hasLease() {
			t.Error("a member that is cut off still has a lease")
		}
		time.Sleep(lease / 2)
		r.announceWithin(lease/10, from)
		to.missedNews.Store(0)
		r.network.mendAll()
		if r.waitUntil("the member returns", to.hasLease); to.missedNews.Load() == 0 {
			t.Error("the member has returned without knowing that it has missed news")
		}
	})
}

// TestAnnounceWithoutLeader checks that an announcement outlasts the lease of a leader that is cut off.
func TestAnnounceWithoutLeader(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		r, leader, followers := settledTrio(t, time.Second)
		r.separate(leader, followers...)
		if r.announceWithin(3*leader.Lease(), followers[0]); leader.hasLease() {
			t.Error("the former leader still has a lease")
		}
	})
}

// TestAnnounceAfterLease checks that a member whose lease is already over delays no announcement by a part of it.
func TestAnnounceAfterLease(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		r, leader, followers := settledTrio(t, 10*time.Second)
		r.separate(followers[1], leader, followers[0])
		time.Sleep(11 * time.Second)
		r.announceWithin(time.Second, followers[0])
	})
}
