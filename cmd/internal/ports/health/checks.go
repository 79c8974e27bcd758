package health

import (
	"slices"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/config"
)

// nodeFacts is the input of a check: one node's state, and the parameters of the request.
type nodeFacts struct {
	cluster.NodeState
	primary   bool
	lagBytes  uint64 // lagBytes is how many bytes of WAL a standby is behind the primary.
	lagKnown  bool   // lagKnown reports whether lagBytes is valid.
	maxLag    config.Size
	hasMaxLag bool // hasMaxLag is set if the request limits a standby's lag to maxLag.

	wantedState string // wantedState is the replication_state that a standby must have, or empty.
}

func factsOf(b *cluster.Topology, snap *cluster.Snapshot, n cluster.NodeState) nodeFacts {
	f := nodeFacts{NodeState: n, primary: n.ID == snap.Primary}
	if at := b.Position(n.ID).Load().LSN; at != 0 && snap.Primary != cluster.NoNode {
		f.lagBytes, f.lagKnown = b.Position(snap.Primary).Load().LSN.Sub(at), true
	}
	return f
}

// checks returns Patroni's checks, keyed by path.
func checks() map[string]func(nodeFacts) bool {
	return map[string]func(nodeFacts) bool{
		"/{$}": nodeFacts.isServingPrimary, "/primary": nodeFacts.isServingPrimary, "/master": nodeFacts.isServingPrimary, "/leader": nodeFacts.isServingPrimary, "/read-write": nodeFacts.isServingPrimary,
		// Patroni has these for a cluster that replicates from another.
		"/standby-leader": func(nodeFacts) bool { return false },
		"/standby_leader": func(nodeFacts) bool { return false },
		"/replica":        nodeFacts.isReadableStandby,
		"/read-only":      func(f nodeFacts) bool { return f.isServingPrimary() || f.isReadableStandby() },
		"/synchronous":    nodeFacts.isSynchronous, "/sync": nodeFacts.isSynchronous,
		"/read-only-sync": nodeFacts.isPrimaryOrSynchronous, "/read-only-synchronous": nodeFacts.isPrimaryOrSynchronous,
		"/quorum":           nodeFacts.inQuorum,
		"/read-only-quorum": func(f nodeFacts) bool { return f.isServingPrimary() || f.inQuorum() },
		"/asynchronous":     nodeFacts.isAsynchronous, "/async": nodeFacts.isAsynchronous,
		"/health": func(f nodeFacts) bool { return f.PGUp }, "/readiness": func(f nodeFacts) bool { return f.PGUp && f.Status.InService() },
	}
}

func (f nodeFacts) isServingPrimary() bool { return f.primary && f.Status.InService() }

// isReadableStandby reports whether the node is a standby that may serve reads. A weight of 0
// corresponds to Patroni's noloadbalance.
func (f nodeFacts) isReadableStandby() bool {
	runningStandby := !f.primary && f.IsStandbyInUse() && f.PGUp
	withinMaxLag := !f.hasMaxLag || (f.lagKnown && f.lagBytes <= uint64(f.maxLag))
	inWantedState := f.wantedState == "" || (f.wantedState == "streaming" && f.isStreaming())
	return runningStandby && f.Weight > 0 && withinMaxLag && inWantedState
}

// isStreaming reports whether the standby's WAL receiver runs, which is what Patroni calls streaming.
func (f nodeFacts) isStreaming() bool {
	return f.ReplicationState == "streaming" || f.ReplicationState == "catchup"
}

func (f nodeFacts) isPrimaryOrSynchronous() bool { return f.isServingPrimary() || f.isSynchronous() }

func (f nodeFacts) inQuorum() bool { return f.isReadableStandby() && f.SyncState == "quorum" }

func (f nodeFacts) isSynchronous() bool {
	return f.isReadableStandby() && slices.Contains([]string{"sync", "quorum"}, f.SyncState)
}

func (f nodeFacts) isAsynchronous() bool { return f.isReadableStandby() && !f.isSynchronous() }
