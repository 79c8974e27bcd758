package fleet

import (
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
)

// TestGuardWaitsForRenewal checks that an event loop stands still between the end of a lease and its
// renewal, and that the primary is hidden only if the renewal takes too long.
func TestGuardWaitsForRenewal(t *testing.T) {
	m := &Member{Deps: Deps{Topology: cluster.NewTopology(nil, time.Now())}, clock: newClock(timeAsleep)}
	m.leaseUntil.Store(int64(m.now()))
	end := m.now() + renewalWait
	renewal := time.AfterFunc(20*time.Millisecond, func() { m.extendLease(m.now() + time.Hour) })
	defer renewal.Stop()
	m.Guard(time.Now())
	if m.now() < end && (!m.hasLease() || m.Topology.Current().PrimaryHidden) {
		t.Error("the guard did not wait for the renewal")
	}

	m = &Member{Deps: Deps{Topology: cluster.NewTopology(nil, time.Now())}, clock: newClock(timeAsleep)}
	m.leaseUntil.Store(int64(m.now()))
	if !m.Guard(time.Now()) || !m.Topology.Current().PrimaryHidden {
		t.Error("the primary is not hidden although the lease was not renewed")
	}
}
