package decide

import (
	"fmt"
	"slices"

	"github.com/pgherd/pgherd/internal/cluster"
)

// A primary that is being restarted is not replaced. Neither is a primary that was down together with
// all other servers, as after a power cut, until it has had time to start.

// graceReason returns why the unresponsive primary p may come back by itself. It returns "" if the
// grace period is over or does not apply.
func (s *stepper) graceReason(p *nodeView) string {
	grace := s.config.RestartGrace
	switch {
	case !p.HasAnswered && s.now.Sub(s.startedAt) < grace:
		return "pgherd has just started, and the node may be starting too"
	case p.Last.Outcome.isSilence():
		return ""
	case p.isLeaving(s.now):
		return ""
	case s.config.SelfFence && s.now.Sub(s.startedAt) < min(grace, heldReportAge):
		return "the member on its host may have stopped it"
	case p.ShuttingDown && s.now.Sub(p.FirstFailureBegan) < grace:
		return "it was shut down and may be restarting"
	case s.hasJustBegunToStart(p):
		return "it is starting up or shutting down"
	case s.now.Before(s.auto.graceUntil):
		return "all servers were down, and this one may be starting too"
	}
	return ""
}

// hasJustBegunToStart reports whether p is starting and has not used up its grace period for that. It has
// one for each outage, however often it crashes again.
func (s *stepper) hasJustBegunToStart(p *nodeView) bool {
	return p.Last.Outcome == Starting && s.now.Sub(p.StartingSince) < s.config.RestartGrace
}

// waitForReturn keeps writes waiting while p may come back by itself, and reports whether that is so.
func (s *stepper) waitForReturn(p *nodeView) bool {
	s.startGraceAfterOutage()
	why := s.graceReason(p)
	if why != "" {
		s.quarantineDuringGrace(p, why)
	}
	return why != ""
}

// quarantineDuringGrace quarantines p with a reason that names the grace period.
func (s *stepper) quarantineDuringGrace(p *nodeView, why string) {
	s.setStatus(p.ID, cluster.Quarantine, fmt.Sprintf("health check: %s; %s: waiting up to %v for it (failover.restart_grace)",
		p.Last.Detail, why, s.config.RestartGrace))
}

// noteAllDown is called when no standby can be promoted. If that is because servers are down, it sets
// auto.allDown, so that the first standby to return is not promoted before the primary has had its grace
// period.
func (s *stepper) noteAllDown() {
	s.auto.allDown = s.auto.allDown || slices.ContainsFunc(s.nodes, func(n nodeView) bool {
		return n.ID != s.primary && !n.Detached && (n.Last.Outcome == Refused || n.Last.Outcome == Starting)
	})
}

// startGraceAfterOutage clears auto.allDown and starts the primary's grace period.
func (s *stepper) startGraceAfterOutage() {
	if s.auto.allDown {
		s.auto.allDown, s.auto.graceUntil = false, s.now.Add(s.config.RestartGrace)
	}
}

// abortIfPrimaryReturned aborts an automatic failover if the old primary is back or has begun to start, and
// reports whether it did. Keeping that primary loses nothing and avoids working against the
// administrator or service manager that starts it.
func (s *stepper) abortIfPrimaryReturned(n *nodeView) bool {
	o := s.op
	back := n.claimsPrimary() || s.hasJustBegunToStart(n)
	replacesAutomatically := o != nil && o.Request == 0 && n.ID == o.From
	if !replacesAutomatically || !o.abortsIfPrimaryReturns() || !back || n.Last.Began.Before(o.Began) {
		return false
	}
	s.abort(cameBack(n.ID))
	return true
}
