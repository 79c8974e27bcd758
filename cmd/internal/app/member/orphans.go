package member

import (
	"context"
	"encoding/binary"
	"maps"
	"slices"
	"time"

	"github.com/pgherd/pgherd/cmd/internal/app/wiring"
	"github.com/pgherd/pgherd/failover"
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/fleet"
	"github.com/pgherd/pgherd/internal/sleep"
	"github.com/pgherd/pgherd/server"
)

// A member that has had no lease for 30 s gives up its transactions. If its host has failed or its process hangs, the
// primary does not learn of that, and keeps their locks. The keepalives of wiring.Pool end only the idle backends of a
// failed host. Each member therefore tells the others its backends, and the leader terminates them.

const (
	backendsInterval = 250 * time.Millisecond
	orphanAfter      = 38 * time.Second // orphanAfter counts from the end of the member's lease.
	terminateTimeout = 5 * time.Second
)

// reportBackends keeps fleet.Info.Backends current until ctx ends.
func (m *Member) reportBackends(ctx context.Context) {
	for sleep.Period(ctx, backendsInterval) {
		// After an error, the list lacks only the backends of an old process.
		r, _ := m.local.Server.AnswerSibling(ctx, server.SiblingRequest{Cluster: config.DefaultCluster, Backends: true})
		var packed []byte
		for _, pid := range r.Backends {
			packed = binary.BigEndian.AppendUint32(packed, pid)
		}
		m.backends.Store(packed)
	}
}

// lastReport is what a member has last said about its backends.
type lastReport struct {
	backends []byte
	epoch    cluster.Epoch
	at       time.Time
}

// silences tracks for how long each member has been lost. It performs no I/O.
type silences struct {
	reports map[string]lastReport
	// Between watchedSince and watchedAt, this member has always known whom the leader reaches, elections aside.
	watchedSince, watchedAt time.Time
}

// orphaned takes the members' statuses, and returns the members whose backends must end.
func (s *silences) orphaned(all []fleet.Status, epoch cluster.Epoch, lease time.Duration,
	now time.Time) (names []string) {
	if !slices.ContainsFunc(all, func(m fleet.Status) bool { return m.Role == "leader" }) {
		return nil
	}
	if now.Sub(s.watchedAt) > 2*lease+terminateTimeout {
		s.watchedSince = now
	}
	s.watchedAt = now
	for _, m := range all {
		if m.Reachable {
			s.reports[m.Name] = lastReport{m.Backends, epoch, now}
		}
	}
	maps.DeleteFunc(s.reports, func(_ string, r lastReport) bool { return r.epoch != epoch || len(r.backends) == 0 })
	for name, r := range s.reports {
		if min(now.Sub(r.at), now.Sub(s.watchedSince)) >= orphanAfter {
			names = append(names, name)
		}
	}
	return names
}

// endOrphans watches the other members until ctx ends, and terminates their backends while this member leads.
func (m *Member) endOrphans(ctx context.Context) {
	s := silences{reports: map[string]lastReport{}}
	for sleep.Period(ctx, backendsInterval) {
		now := m.Topology.Current()
		if now.PrimaryHidden { // A leader that is cut off does not know who has a lease.
			continue
		}
		for _, name := range s.orphaned(m.Statuses(), now.Epoch, m.Lease(), time.Now()) {
			leads := now.Primary != cluster.NoNode && m.Authority() == nil
			if leads && m.terminate(ctx, now.At(now.Primary).Node, name, s.reports[name]) {
				delete(s.reports, name)
			}
		}
	}
}

// terminate ends the backends of a report, and reports whether that is settled.
func (m *Member) terminate(ctx context.Context, primary cluster.Node, name string, r lastReport) bool {
	ctx, cancel := sleep.WhileAnswered(ctx, terminateTimeout)
	defer cancel()
	pids := make([]int32, len(r.backends)/4)
	for i := range pids {
		pids[i] = int32(binary.BigEndian.Uint32(r.backends[4*i:]))
	}
	ended, err := failover.TerminateBackends(ctx, primary, wiring.Monitor(m.local.Config()), pids, r.at)
	switch {
	case err != nil:
		m.log.Warn("could not terminate the backends of a lost fleet member", "name", name, "node", primary.ID, "error", err)
		<-ctx.Done() // This spaces the attempts.
	case ended > 0:
		m.log.Warn("terminated the backends of a lost fleet member", "name", name, "node", primary.ID, "backends", ended)
	}
	return err == nil || failover.IsRefusedFunction(err)
}
