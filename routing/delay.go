package routing

import (
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
)

// DelayLimit says how far a standby may lag behind the primary, following Pgpool-II's parameters. The
// zero value sets no limit.
type DelayLimit struct {
	Bytes        cluster.LSN   // delay_threshold
	Time         time.Duration // delay_threshold_by_time; takes precedence over Bytes
	PreferLowest bool          // prefer_lower_delay_standby
}

// maxSampleGap is how far apart the latest polls of the primary and of a standby may be. Each node is polled
// at least once a second, so a longer gap means that the polls of one of them fail or hang.
const maxSampleGap = 3 * time.Second

// exceeded reports whether a standby lags too far behind, or its lag is not known. While there is no
// primary, no standby does, because no fresher data is available.
func (d DelayLimit) exceeded(b *cluster.Topology, snap *cluster.Snapshot, standby *cluster.Sample) bool {
	if (d.Time == 0 && d.Bytes == 0) || snap.Primary == cluster.NoNode {
		return false
	}
	primary := b.Position(snap.Primary).Load()
	switch {
	case standby.Epoch != snap.Epoch || primary.Epoch != snap.Epoch || primary.Began.Sub(standby.Began).Abs() > maxSampleGap:
		return true
	case d.Time > 0:
		return standby.Lag > d.Time
	}
	return primary.LSN > standby.LSN+d.Bytes
}
