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
	// VacateTimeout is how long a switchover may delay the shutdown of a host. It is long, because a switchover that
	// is canceled leaves the primary on that host, and the leader gives up one that stalls.
	VacateTimeout = 5 * time.Minute
	// vacateRetryTime is how long a member repeats its request after the first failure. The leader may be busy, and
	// the beginning of a shutdown ends the SSH sessions on the host.
	vacateRetryTime = 20 * time.Second
	// vacateLeaseTime is how long a member waits without a lease. The other hosts may be shutting down too.
	vacateLeaseTime = 10 * time.Second
)

// MustVacateHost reports whether this host has a node and is shutting down.
func (m *Member) MustVacateHost() bool {
	ctx, cancel := context.WithTimeout(context.Background(), vacateRetryTime)
	defer cancel()
	m.hostStops.Store(len(m.local.Failover.OwnNodes()) > 0 && host.IsShuttingDown(ctx))
	return m.hostStops.Load()
}

// VacateHost tells the leader that this host is shutting down, and waits until it has moved the primary away.
func (m *Member) VacateHost() {
	ctx, cancel := context.WithTimeout(context.Background(), VacateTimeout)
	defer cancel()
	for _, node := range m.local.Failover.OwnNodes() {
		if !m.Leased() && node != m.Store.Load().Primary {
			continue
		}
		err := insist(ctx, m.Leased, func(ctx context.Context) error {
			return leaderProxy{m}.execute(ctx, leaderCommand{Action: vacate, Node: node}, nil)
		})
		if err != nil {
			m.log.Warn("could not prepare the cluster for the shutdown of this host", "node", node, "error", err)
		}
	}
}

// insist repeats a request until it succeeds, within vacateRetryTime and vacateLeaseTime.
func insist(ctx context.Context, leased func() bool, request func(context.Context) error) error {
	ctx, stop := sleep.WhileAdvancing(ctx, vacateLeaseTime, func(context.Context) string {
		if !leased() {
			return ""
		}
		return time.Now().String()
	})
	defer stop()
	err := request(ctx)
	for end := time.Now().Add(vacateRetryTime); err != nil && time.Now().Before(end) && sleep.For(ctx, 200*time.Millisecond); {
		err = request(ctx)
	}
	return err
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
