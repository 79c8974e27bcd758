package member

import (
	"slices"
	"sync"
	"time"

	"github.com/pgherd/pgherd/failover/decide"
	"github.com/pgherd/pgherd/internal/fleet"
)

// observations returns the latest health check result for each node, to be sent to the leader. Times
// are sent as ages, because the leader has a different clock.
func (m *Member) observations() []fleet.Observation {
	if !m.nodes.matchesLeader.Load() {
		return make([]fleet.Observation, 1) // This member may number the nodes differently, so it reports no results.
	}
	now := time.Now()
	seen := m.local.Failover.Observations()
	all := make([]fleet.Observation, len(seen))
	for i, s := range seen {
		if !s.Began.IsZero() {
			all[i] = fleet.Observation{Ago: max(now.Sub(s.Began), 1), Reached: s.Reached, Held: s.Held}
		}
	}
	return all
}

// reportObservations passes another member's health check results to the failover engine. The ages are
// counted back from askedAt, so each check began at the computed time or later.
func (m *Member) reportObservations(member string, askedAt time.Time, observations []fleet.Observation) {
	if len(observations) == 0 { // The member is a witness.
		m.local.Failover.AddHealthReport(member, decide.HealthReport{Asked: askedAt, Observations: m.peerObservations.merge(m.local.Failover.Observations(), time.Now())})
		return
	}
	t := decide.HealthReport{Asked: askedAt, Observations: make([]decide.Observation, len(observations))}
	for i, s := range observations {
		if s.Ago > 0 {
			t.Observations[i] = decide.Observation{Began: askedAt.Add(-s.Ago), Reached: s.Reached, Held: s.Held}
		}
	}
	m.peerObservations.record(member, time.Now(), t.Observations)
	m.local.Failover.AddHealthReport(member, t)
}

// peerObservations holds the latest health check results of the other members. A witness runs no health
// checks, so it is counted as seeing what the other members see. Otherwise its missing reports would
// block the failover of a dead primary.
type peerObservations struct {
	mu       sync.Mutex // mu guards byMember.
	byMember map[string]peerReport
}

type peerReport struct {
	at           time.Time
	observations []decide.Observation
}

// peerReportMaxAge is the age after which a member's report is ignored. While a node is suspected to be
// down, a member reports several times within this period.
const peerReportMaxAge = 500 * time.Millisecond

func (o *peerObservations) record(member string, at time.Time, observations []decide.Observation) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.byMember == nil {
		o.byMember = map[string]peerReport{}
	}
	o.byMember[member] = peerReport{at, observations}
}

// merge returns the observations to attribute to a witness. They are this member's own, except for
// nodes that another member has recently reached.
func (o *peerObservations) merge(own []decide.Observation, now time.Time) []decide.Observation {
	o.mu.Lock()
	defer o.mu.Unlock()
	all := slices.Clone(own)
	for _, l := range o.byMember {
		for i := range min(len(all), len(l.observations)) {
			if l.observations[i].Reached && now.Sub(l.at) < peerReportMaxAge {
				all[i] = l.observations[i]
			}
		}
	}
	return all
}
