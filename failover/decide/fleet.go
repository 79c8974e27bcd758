package decide

import (
	"maps"
	"slices"
	"time"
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

func (s *stepper) onHealthReported(e HealthReported) {
	s.fleet.reports = maps.Clone(s.fleet.reports)
	if s.fleet.reports == nil {
		s.fleet.reports = map[string]HealthReport{}
	}
	s.fleet.reports[e.Member] = e.HealthReport
	if s.primary < 0 || int(s.primary) >= len(e.Observations) {
		return
	}
	failedAt, seen := s.nodes[s.primary].FirstFailureEnded, e.Observations[s.primary]
	if seen.Reached && seen.Began.After(failedAt) && !s.fleet.reachedAt.After(failedAt) {
		s.fleet.reachedAt = s.now
	}
}

// yieldInterval is the minimum time between two attempts to transfer leadership.
const yieldInterval = 2 * time.Second

// lacksFailureQuorum reports whether p must not be declared dead yet, because no majority of members
// has failed to reach it. If another member reaches p, leadership is offered to that member.
func (s *stepper) lacksFailureQuorum(p *nodeView) bool {
	failedVotes, reachedBy := 1, ""
	for _, name := range slices.Sorted(maps.Keys(s.fleet.reports)) {
		t := s.fleet.reports[name]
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
	if s.config.Members <= 1 || 2*failedVotes > s.config.Members {
		return false
	}
	// After a restart of the primary, another member may merely have been the first to reach it.
	stillMisses := p.Last.Began.After(s.fleet.reachedAt)
	if reachedBy != "" && stillMisses && !s.now.Before(s.fleet.nextYieldAt) {
		s.fleet.nextYieldAt = s.now.Add(yieldInterval)
		s.note("this fleet member cannot reach node %d (%s), but member %s can: transferring leadership to it", p.ID, p.Last.Detail, reachedBy)
		s.emit(Action{Kind: Yield, Member: reachedBy})
	}
	return true
}
