package decide

import (
	"cmp"
	"slices"

	"github.com/pgherd/pgherd/internal/cluster"
)

// readyMargin is how much more WAL a standby may have left to replay than another, and still count as equally
// ready. Replay needs a fraction of a second for it.
const readyMargin = 16 << 20

// ranking chooses the next primary among standbys that may all be promoted.
type ranking struct {
	priority func(cluster.NodeID) int
	zones    []string // zones is indexed by node ID.
	old      cluster.NodeID
}

// newRanking returns the ranking for the successor of old, which may be NoNode.
func newRanking(c Config, old cluster.NodeID) ranking {
	return ranking{priority: c.priority, zones: c.Zones, old: old}
}

// best returns the standby with the most WAL. Among several, it prefers those that can accept writes much
// sooner, then the highest priority, and then the old primary's zone. all must not be empty.
func (r ranking) best(all []candidate) candidate {
	all = preferUndelayed(all)
	most := slices.MaxFunc(all, compareWAL)
	all = prefer(all, func(c candidate) bool { return compareWAL(c, most) == 0 })
	all = prefer(all, func(c candidate) bool { return !c.ReplayFailed || c.backlog() == 0 })
	least := slices.MinFunc(all, compareBacklog).backlog()
	all = prefer(all, func(c candidate) bool { return c.backlog() <= least+readyMargin })
	highest := 0
	for _, c := range all {
		highest = max(highest, r.priority(c.Node))
	}
	all = prefer(all, func(c candidate) bool { return r.priority(c.Node) == highest })
	all = prefer(all, func(c candidate) bool { return r.zone(c.Node) != "" && r.zone(c.Node) == r.zone(r.old) })
	return slices.MinFunc(all, compareBacklog)
}

func (r ranking) zone(id cluster.NodeID) string {
	if id == cluster.NoNode || int(id) >= len(r.zones) {
		return ""
	}
	return r.zones[id]
}

// prefer returns the standbys that are wanted, or all if none is.
func prefer(all []candidate, wanted func(candidate) bool) []candidate {
	if some := slices.DeleteFunc(slices.Clone(all), func(c candidate) bool { return !wanted(c) }); len(some) > 0 {
		return some
	}
	return all
}

// preferUndelayed returns the standbys that are neither paused nor delayed, or all if there are none.
func preferUndelayed(all []candidate) []candidate {
	return prefer(all, func(c candidate) bool { return !c.replayHeld() })
}

// replayHeld reports whether a standby's replay is paused or delayed on purpose.
func (c candidate) replayHeld() bool { return c.Paused || c.Delay > 0 }

// backlog returns how many bytes of WAL a standby must replay before it can accept writes.
func (c candidate) backlog() uint64 { return c.assumedEnd().Sub(c.Replayed) }

func compareBacklog(a, b candidate) int { return cmp.Compare(a.backlog(), b.backlog()) }

func compareWAL(a, b candidate) int {
	return cmp.Or(cmp.Compare(a.Timeline, b.Timeline), cmp.Compare(a.assumedEnd(), b.assumedEnd()))
}
