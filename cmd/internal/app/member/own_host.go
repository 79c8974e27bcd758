package member

import (
	"context"
	"slices"
	"time"

	"github.com/pgherd/pgherd/failover"
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/host"
	"github.com/pgherd/pgherd/internal/report"
	"github.com/pgherd/pgherd/internal/sleep"
)

// This file has what a member does for a node that shares its host.

const (
	vacateTimeout = 20 * time.Second // vacateTimeout is how long a switchover may delay the shutdown of a host.
	// vacateRetryTime is how long a member repeats its request. The leader may be busy, and the beginning of a
	// shutdown ends the SSH sessions on the host.
	vacateRetryTime = 8 * time.Second
)

// VacateHost moves the primary away from this host if the host is shutting down.
func (m *Member) VacateHost() {
	ctx, cancel := context.WithTimeout(context.Background(), vacateTimeout)
	defer cancel()
	own := m.local.Failover.OwnNodes()
	if len(own) == 0 || !host.IsShuttingDown(ctx) {
		return
	}
	m.hostStops.Store(true)
	for began := time.Now(); len(own) > 0 && m.Leased(); {
		err := leaderProxy{m}.execute(ctx, leaderCommand{Action: vacate, Node: own[0]}, nil)
		if err == nil {
			own = own[1:]
		} else if time.Since(began) > vacateRetryTime || !sleep.For(ctx, 200*time.Millisecond) {
			m.log.Warn("could not prepare the cluster for the shutdown of this host", "node", own[0], "error", err)
			return
		}
	}
}

// guardOwnPrimary applies failover.self_fence until ctx ends.
func (m *Member) guardOwnPrimary(ctx context.Context) {
	record := func() cluster.Record { // After a start, only the file has the record until there is a leader.
		agreed, file := m.Load(), m.Store.Load()
		if m.Leased() && agreed.Epoch >= file.Epoch {
			return agreed
		}
		return file
	}
	f := failover.SelfFence{Engine: m.local.Failover, StateDir: m.local.Config().StateDir, Leased: m.Leased,
		Record: record, HostStops: m.hostStops.Load}
	f.Run(ctx)
}

// unguardedNodes reports the nodes for which failover.self_fence has no effect.
func (m *Member) unguardedNodes() (found []report.Finding) {
	var guarded []cluster.NodeID
	for _, s := range m.Statuses() {
		if !s.Reachable || !m.local.Config().Failover.SelfFence {
			return nil
		}
		guarded = append(guarded, s.OwnNodes...)
	}
	for _, n := range m.Topology.Current().ConfiguredNodes() {
		if n.Status == cluster.Up && (!slices.Contains(guarded, n.ID) || !n.Access.HasHostAccess()) {
			found = append(found, report.Finding{Node: n.ID, Minor: n.Role != cluster.Primary,
				Problem: "failover.self_fence could not stop this node",
				Hint:    "Give it access: ssh, and run a member on its host that can see the server's processes."})
		}
	}
	return found
}
