package decide

import (
	"fmt"
	"slices"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/config/sections"
)

// failover.maximum_lag is meant for a standby that streams a little late. A standby that was disconnected can lack hours
// of commits within that limit, so it is promoted only once it has them. An idle primary writes WAL too, so it is the
// end of a transaction that counts, and not the WAL position.

// trackAbsences updates what the disconnected standbys are missing, after a report of the primary p.
func (s *stepper) trackAbsences(p *nodeView) {
	ended := p.Last.Ended
	for i := range s.nodes {
		n := &s.nodes[i]
		switch streams := s.nodes.follows(n, p.ID); {
		case n.isRemoved(), ended.Xmax == 0:
		case n.ID == p.ID, streams && n.Last.Received >= n.Absence.LSN:
			n.Absence = cluster.Absence{}
		case !streams && ended != n.Absence.Ended:
			wasAbsent := n.Absence.LSN != 0
			s.setAbsence(n, cluster.Absence{LSN: p.Last.Received, Ended: ended, Missed: wasAbsent})
		}
	}
}

// noteLastCommit covers the time between the last report of the primary and its failure. at is when this process last
// acknowledged a commit, and before is that report.
func (s *stepper) noteLastCommit(at time.Time, before Report) {
	p := &s.nodes[s.primary]
	if before.Outcome != Alive || p.Last.Outcome == Alive || !at.After(before.Began) {
		return
	}
	for i := range s.nodes {
		n := &s.nodes[i]
		wasAbsent := n.Absence.LSN != 0 && n.Link.PID == 0
		wasDown := n.Failures > 0 && n.FirstFailureEnded.Before(at)
		if n.ID != s.primary && !n.isRemoved() && (wasAbsent || wasDown) {
			end := max(p.Last.Received, n.Last.Received+1)
			s.setAbsence(n, cluster.Absence{LSN: end, Ended: before.Ended, Missed: true})
		}
	}
}

// setAbsence saves the record when an absence begins, and at the first commit that is certainly missing. That is enough
// to refuse the promotion after a restart of pgherd.
func (s *stepper) setAbsence(n *nodeView, a cluster.Absence) {
	isNew := !n.Absence.Missed
	n.Absence = a
	if isNew {
		s.save()
	}
}

// missesCommits reports whether a standby whose WAL ends at end lacks what the primary committed during its absence.
func (n *nodeView) missesCommits(end cluster.LSN) bool {
	a := n.Absence
	return end < a.LSN && (a.Missed || n.Last.Ended.Xmax < a.Ended.Xmax)
}

// checkAbsence returns an error if that is so for the best standby, unless it has all WAL of another standby or a WAL
// store that has stayed connected. An administrator who has raised the limit has chosen to accept such a loss.
func (e election) checkAbsence(best candidate, all []candidate) error {
	vouches := func(c candidate) bool {
		return c.assumedEnd() <= best.assumedEnd() && !e.nodes[c.Node].missesCommits(best.assumedEnd())
	}
	isRaised := e.config.MaximumLag > sections.DefaultFailover().MaximumLag
	if isRaised || best.bestStore() != nil || slices.ContainsFunc(all, vouches) {
		return nil
	}
	return Refuse(fmt.Sprintf("Start node %d, which has those commits, or run PROMOTE NODE %d FORCE and lose them.", e.primary, best.Node),
		"node %d was disconnected while node %d went on committing", best.Node, e.primary)
}

// absences returns cluster.Record.Absences.
func (nodes nodeList) absences() map[cluster.NodeID]cluster.Absence {
	all := map[cluster.NodeID]cluster.Absence{}
	for _, n := range nodes {
		if n.Absence.LSN != 0 {
			all[n.ID] = n.Absence
		}
	}
	if len(all) == 0 {
		return nil
	}
	return all
}

// limitAbsences forgets the positions that a change of primary at end has lost.
func (nodes nodeList) limitAbsences(end cluster.LSN) {
	for i := range nodes {
		if a := &nodes[i].Absence; a.LSN > end {
			*a = cluster.Absence{}
		}
	}
}
