package freshness

import (
	"sync/atomic"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
)

// Shown records when each standby has last replied to any session of the process, as far as the reply may have had a
// commit that the primary did not show yet. It is safe for concurrent use.
type Shown struct {
	replies [cluster.MaxNodes]lastReply
}

type lastReply struct {
	at    atomic.Int64 // at is a cluster.Moment.
	epoch atomic.Uint64
}

// Note records a reply. It must run before the client gets that.
func (s *Shown) Note(from cluster.NodeID, at time.Time, epoch cluster.Epoch) {
	r := &s.replies[from]
	for old := r.epoch.Load(); old < uint64(epoch); old = r.epoch.Load() {
		r.epoch.CompareAndSwap(old, uint64(epoch))
	}
	moment := int64(cluster.MomentOf(at))
	for old := r.at.Load(); old < moment; old = r.at.Load() {
		r.at.CompareAndSwap(old, moment)
	}
}

// AheadOfPrimary is State.AheadOfPrimary for a standby's replies between two moments. at is the time for which a
// cluster.Visibility is missing.
func (s *Shown) AheadOfPrimary(t *cluster.Topology, node cluster.NodeID, since, until cluster.Moment) (at time.Time, ahead bool) {
	r, snap := &s.replies[node], t.Current()
	last := min(cluster.Moment(r.at.Load()), until)
	if last == 0 || last < since || cluster.Epoch(r.epoch.Load()) != snap.Epoch || node == snap.Primary {
		return time.Time{}, false
	}
	return last.Time(), !t.Position(node).Visibility().Covers(last.Time(), snap.Epoch)
}
