package fleet

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/sleep"
)

// A client with a list of hosts stays with the first member that lets it log in. A member that has had no lease for
// holdLimit therefore turns new clients away, unless it can tell that no other member has a lease either.

const cutOffInterval = 500 * time.Millisecond

// watchCutOff keeps the topology's LoginRefusal current until ctx ends. The time counts from when it notices the end of
// the lease, so that a process that was suspended can renew it first.
func (m *Member) watchCutOff(ctx context.Context) {
	lastLease, since := m.leaseUntil.Load(), time.Now()
	for !m.Witness && sleep.For(ctx, cutOffInterval) {
		if until := m.leaseUntil.Load(); until != lastLease || m.hasLease() {
			lastLease, since = until, time.Now()
		}
		refusal := cluster.RefuseNone
		if time.Since(since) >= holdLimit {
			refusal = m.chooseRefusal(ctx)
		}
		if refusal != cluster.RefuseNone && m.Topology.LoginRefusal() == cluster.RefuseNone {
			m.Log.Warn("this member is cut off from its fleet; refusing new clients so that they try another member")
		}
		m.Topology.SetLoginRefusal(refusal)
	}
}

// chooseRefusal asks the other members whether the fleet works without this one.
func (m *Member) chooseRefusal(ctx context.Context) cluster.LoginRefusal {
	ctx, cancel := context.WithTimeout(ctx, introductionTimeout)
	defer cancel()
	var led, silent atomic.Int32
	var group sync.WaitGroup
	all := m.addresses()
	for _, address := range all.without(m.Name) {
		group.Go(func() {
			switch other, err := m.raft().port.fetchIntroduction(ctx, address); {
			case errors.Is(err, syscall.ECONNREFUSED): // That member does not run.
			case err != nil:
				silent.Add(1)
			case other.Leader != "" && other.Leader != m.Name:
				led.Add(1)
			}
		})
	}
	group.Wait()
	switch {
	case 2*int(led.Load()+silent.Load()) <= len(all):
		return cluster.RefuseNone
	case led.Load() == 0 && m.reachesStandby(): // The others' hosts may be down.
		return cluster.RefuseWriters
	}
	return cluster.RefuseAll
}

// reachesStandby reports whether a standby in service has answered this member's last health check.
func (m *Member) reachesStandby() bool {
	seen := m.Observations()
	for id, n := range m.Topology.Current().Nodes {
		if id < len(seen) && seen[id].Reached && n.Role == cluster.Standby && n.Status.InService() {
			return true
		}
	}
	return false
}
