package fleet

import (
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
)

// TestGuard checks that an event loop stands still between the end of a lease and its renewal, that the
// primary is held if the renewal takes too long, and that it is given up after holdLimit.
func TestGuard(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		m := &Member{Deps: Deps{Topology: cluster.NewTopology(nil, time.Now())}, clock: newClock(timeAsleep),
			records: &recordFSM{}}
		m.Promises = newPromises(m)
		m.Topology.Publish(&cluster.Snapshot{Primary: 1})
		expect := func(when string, wait time.Duration, primary, held cluster.NodeID) {
			t.Helper()
			began := time.Now()
			expired := m.Guard(began)
			took, now := time.Since(began), m.Topology.Current()
			if !expired || (took-wait).Abs() > 5*time.Millisecond || now.Primary != primary || now.HeldPrimary() != held {
				t.Errorf("%s: expired %v after %v, with primary %d and held primary %d", when, expired, took, now.Primary, now.HeldPrimary())
			}
		}
		m.leaseUntil.Store(int64(m.now()))
		time.AfterFunc(time.Second, func() { m.extendLease(m.now() + time.Minute) })
		expect("a quick renewal", time.Second, 1, cluster.NoNode)
		if m.Guard(time.Now()) {
			t.Error("the guard stops a loop although the lease is valid")
		}
		time.Sleep(time.Minute)
		expect("no renewal", renewalWait, cluster.NoNode, 1)
		time.Sleep(holdLimit)
		expect("after holdLimit", 0, cluster.NoNode, cluster.NoNode)
	})
}
