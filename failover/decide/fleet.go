package decide

import (
	"maps"
	"slices"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
)

// Observation is the result of a member's last probe of a node.
type Observation struct {
	Began   time.Time // Began is when the probe began, or zero if there was none.
	Reached bool
	Held    bool // Held is explained at OwnPrimary.
}

// HealthReport holds another member's observations, indexed by node ID.
type HealthReport struct {
	Asked        time.Time
	Observations []Observation
}

// HealthReported delivers a fleet member's health report to Step.
type HealthReported struct {
	Member string
	HealthReport
}

func (HealthReported) event() {}

func (f *fleetState) onHealthReported(e HealthReported, nodes nodeList, primary cluster.NodeID, now time.Time) {
	f.reports = maps.Clone(f.reports)
	if f.reports == nil {
		f.reports = map[string]HealthReport{}
	}
	f.reports[e.Member] = e.HealthReport
	if primary < 0 || int(primary) >= len(e.Observations) {
		return
	}
	failedAt, seen := nodes[primary].FirstFailureEnded, e.Observations[primary]
	if seen.Reached && seen.Began.After(failedAt) && !f.reachedAt.After(failedAt) {
		f.reachedAt = now
	}
}

// yieldInterval is the minimum time between two attempts to transfer leadership.
const yieldInterval = 2 * time.Second

// lacksFailureQuorum reports whether p must not be declared dead yet, because no majority of members
// has failed to reach it. If another member reaches p, leadership is offered to that member.
func (f *fleetState) lacksFailureQuorum(p *nodeView, members int, now time.Time, out *actionList) bool {
	failedVotes, reachedBy := 1, ""
	for _, name := range slices.Sorted(maps.Keys(f.reports)) {
		t := f.reports[name]
		if int(p.ID) >= len(t.Observations) || !t.Asked.After(p.FirstFailureBegan) {
			continue
		}
		switch seen := t.Observations[p.ID]; {
		case !seen.Reached && !seen.Began.IsZero():
			failedVotes++
		case seen.Reached && seen.Began.After(p.FirstFailureEnded):
			reachedBy = name
		}
	}
	if members <= 1 || 2*failedVotes > members {
		return false
	}
	// After a restart of the primary, another member may merely have been the first to reach it.
	stillMisses := p.Last.Began.After(f.reachedAt)
	if reachedBy != "" && stillMisses && !now.Before(f.nextYieldAt) {
		f.nextYieldAt = now.Add(yieldInterval)
		out.note("this fleet member cannot reach node %d (%s), but member %s can: transferring leadership to it",
			p.ID, p.Last.Detail, reachedBy)
		out.emit(Action{Kind: Yield, Options: YieldOptions{Member: reachedBy}})
	}
	return true
}
