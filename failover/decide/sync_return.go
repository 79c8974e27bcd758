package decide

import (
	"slices"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
)

// A restart of the primary ends every stream, and a standby reconnects only after
// wal_retrieve_retry_interval. If pgherd dropped such standbys from synchronous_standby_names at once, the
// first commits after every restart would be on a single disk.

// standbyReturnTimeout is how long commits wait for a standby to reconnect. With PostgreSQL's defaults,
// it covers three attempts.
const standbyReturnTimeout = 15 * time.Second

// noStandbyNames is the setting with which commits wait although no standby is available. No receiver
// has this name.
const noStandbyNames = `ANY 1 ("pgherd no standby")`

// standbyWait tracks since when fewer standbys stream than the primary's commits wait for.
type standbyWait struct {
	completeAt   time.Time // completeAt is when enough standbys last streamed, or zero.
	missingSince time.Time // missingSince is when too few were first seen after that.
}

// waitingForStandbys reports whether p's setting must stay as it is, because too few standbys stream and
// the missing ones may be about to reconnect. A standby that is known to be down is awaited only if the
// primary has just returned too, as after a power loss.
func (k syncKeeper) waitingForStandbys(p *nodeView) bool {
	w, returnedAt := &k.syncNames.wait, k.primaryReturnedAt()
	if k.readySyncStandbys(p) >= p.Last.Acks || k.op != nil {
		w.completeAt = k.now
		return false
	}
	if !w.missingSince.After(w.completeAt) || w.missingSince.Before(returnedAt) {
		w.missingSince = k.now
	}
	restarted := w.completeAt.Before(k.primaryRun.returnedAt) || (!w.completeAt.IsZero() && w.completeAt.Before(p.Since))
	return k.now.Sub(w.missingSince) < standbyReturnTimeout && slices.ContainsFunc(k.nodes, func(n nodeView) bool {
		row, _ := k.nodes.senderRow(&n)
		listed := n.AppName == "" || cluster.MatchesStandbyNames(p.Last.SyncNames, n.AppName)
		expected := n.ID != p.ID && !n.Detached && !n.isRemoved() && listed
		if !expected || row.State == "streaming" || n.Flush.Hung {
			return false
		}
		runs := n.Status.InService() && n.Last.Outcome != Refused && n.Last.Outcome != Starting
		return runs || restarted || (w.completeAt.IsZero() && !n.HasAnswered)
	})
}

// primaryReturnedAt returns when the primary last restarted or entered service.
func (k syncKeeper) primaryReturnedAt() time.Time {
	return slices.MaxFunc([]time.Time{k.nodes[k.primary].Since, k.primaryRun.returnedAt}, time.Time.Compare)
}

// strictSyncNames returns the setting of failover.synchronous_strict for a primary without available
// standbys. It keeps the last standbys listed, so that commits resume as soon as one returns.
func (k syncKeeper) strictSyncNames(p *nodeView) string {
	if p.Last.Acks > 0 && slices.Contains(k.syncNames.written, p.Last.SyncNames) {
		return p.Last.SyncNames
	}
	return noStandbyNames
}
