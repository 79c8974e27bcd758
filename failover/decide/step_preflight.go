package decide

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
)

// PreflightTimeout is how long a promotion waits for transient obstacles. A standby that was just
// restarted streams again within this time.
const PreflightTimeout = 2 * time.Second

// slowProbeAllowance is how much longer it waits for probes that are still under way. The probe of a silent node ends
// by itself, but that of a distant one may need many round trips.
const slowProbeAllowance = 8 * time.Second

// preflight is a PROMOTE request that waits for probes that began after it.
type preflight struct {
	Request uint64
	Node    cluster.NodeID
	Mode    Mode
	Since   time.Time
	Until   time.Time

	Unfinished Unfinished
}

func (s *stepper) requestPromote(e Requested, n *nodeView) {
	switch {
	case s.preflight != nil:
		s.out.reply(e.Number, errBusy)
	case n.ID == s.activePrimary():
		s.out.reply(e.Number,
			Refuse("SHOW POOL_NODES lists the standbys that can be promoted.", "node %d is already the primary", n.ID))
	case n.Status == cluster.Recovering:
		s.out.reply(e.Number, refuseRecovering(n.ID))
	default:
		w := preflight{Request: e.Number, Node: n.ID, Mode: e.Mode, Since: s.now, Until: s.now.Add(PreflightTimeout),
			Unfinished: e.Unfinished}
		if !s.startupDone {
			w.Until = w.Until.Add(startupTimeout)
		}
		s.preflight = &w
		s.probePreflightNodes()
	}
}

// probePreflightNodes requests probes of the candidate and the primary for a waiting promotion.
func (s *stepper) probePreflightNodes() {
	if s.preflight == nil {
		return
	}
	s.out.emit(Action{Kind: Probe, Node: s.preflight.Node})
	if s.primary != cluster.NoNode && s.primary != s.preflight.Node {
		s.out.emit(Action{Kind: Probe, Node: s.primary})
	}
}

// advancePreflight starts or refuses the waiting promotion as soon as the outcome is clear.
func (s *stepper) advancePreflight() {
	w := s.preflight
	if w == nil {
		return
	}
	if s.op != nil { // The primary has died in the meantime.
		s.preflight = nil
		s.out.reply(w.Request, errBusy)
		return
	}
	if s.isLaunchingPrimary() {
		next := *w // The preflight is shared with the previous State.
		next.Until, s.preflight = s.now.Add(PreflightTimeout), &next
		return
	}
	list := s.obstacles(w)
	switch {
	case s.now.Before(w.Until) && worthWaiting(list):
	case s.now.Before(w.Until.Add(slowProbeAllowance)) && slices.ContainsFunc(list, func(o obstacle) bool { return o.kind == undetermined }):
	case len(list) > 0:
		s.preflight = nil
		s.out.reply(w.Request, cannotPromote(w.Node, list))
	default:
		s.preflight = nil
		s.beginPromotion(w)
	}
}

// worthWaiting reports whether to keep waiting. It waits while any obstacle is undetermined, so that
// all can be reported together. Otherwise it waits only if all obstacles are transient.
func worthWaiting(list []obstacle) bool {
	var anyPermanent, anyUndetermined bool
	for _, o := range list {
		anyPermanent = anyPermanent || o.kind == permanent
		anyUndetermined = anyUndetermined || o.kind == undetermined
	}
	return anyUndetermined || (len(list) > 0 && !anyPermanent)
}

// beginPromotion starts a switchover if the primary is alive, and otherwise a failover to the requested
// node. The operation replies to the request.
func (s *stepper) beginPromotion(w *preflight) {
	if w.Node == s.primary && s.nodes[w.Node].hasHistoryFault() {
		s.out.note("node %d remains the primary, and its WAL history is accepted as it is", w.Node)
		s.acceptAsPrimary(w.Node, w.Request)
		return
	}
	if s.histories().replacedDeadPrimary(&s.nodes[w.Node]) {
		s.out.note("accepting node %d, which was promoted outside pgherd, as the primary in place of node %d",
			w.Node, s.primary)
		s.acceptAsPrimary(w.Node, w.Request)
		return
	}
	o := operation{To: w.Node, Force: w.Mode == Force, Request: w.Request, Unfinished: w.Unfinished}
	if !s.lacksPrimary() {
		s.beginSwitchover(o)
		return
	}
	if n := &s.nodes[w.Node]; !n.Status.InService() {
		n.Detached = false
		s.setStatus(n.ID, cluster.Waiting, "")
	}
	s.beginFailover(o)
}

// lacksPrimary reports whether there is no primary to switch over from.
func (s *stepper) lacksPrimary() bool {
	return s.primary == cluster.NoNode || s.nodes[s.primary].isDead(s.config, s.now) || s.primaryBecameStandby()
}

// primaryBecameStandby reports whether the primary was turned into a standby outside pgherd.
func (s *stepper) primaryBecameStandby() bool {
	return s.primary != cluster.NoNode && s.nodes[s.primary].isLiveStandby() && !s.isPromotionPending(s.primary)
}

// obstacles returns the reasons to refuse the promotion w.
func (s *stepper) obstacles(w *preflight) []obstacle {
	c := promotionCheck{stepper: s, w: w, n: &s.nodes[w.Node]}
	if !s.startupDone {
		c.add(transient, "Try again in a few seconds.", "pgherd has not finished its first health check of all nodes")
		return c.list
	}
	if c.n.hasHistoryFault() {
		if c.checkAnswers(c.n, w.Node.Label()) && w.Mode != Force {
			c.add(permanent,
				fmt.Sprintf("Run PROMOTE NODE %d FORCE to keep its history and discard WAL that only other nodes have.", w.Node),
				"node %d %s", w.Node, c.n.Fault.Text)
		}
		return c.list
	}
	c.checkCandidate()
	if s.primary != cluster.NoNode && s.nodes[s.primary].Flag == cluster.AlwaysPrimary {
		c.add(permanent, "Change its flag and restart pgherd first.",
			"node %d must remain the primary: its flag is ALWAYS_PRIMARY", s.primary)
	}
	switch {
	case s.primary == cluster.NoNode:
		if w.Mode != Force {
			c.add(permanent, fmt.Sprintf("Start the previous primary. Or make sure that no other node accepts writes, then run "+
				"PROMOTE NODE %d FORCE.", w.Node),
				"pgherd does not know which node was the primary")
		}
	case s.primaryBecameStandby():
		if w.Mode != Force {
			c.add(transient, fmt.Sprintf("Make sure that no other node accepts writes, then run PROMOTE NODE %d FORCE.", w.Node),
				"the previous primary (node %d) is in recovery, and pgherd does not know which node is the primary now", s.primary)
		}
	case s.lacksPrimary():
		if w.Mode != Force && c.n.isLiveStandby() {
			_, err := s.election().foresee(s.pollOfLastReports(w.Node))
			c.list = append(c.list, obstaclesIn(err)...)
		}
	default:
		c.checkPrimary(&s.nodes[s.primary])
	}
	return c.list
}

// obstaclesError is a refusal of judge that has at least one permanent reason.
type obstaclesError []obstacle

func (e obstaclesError) Error() string { return e[0].problem }

// obstaclesIn returns the reasons in an error of judge. A missing position is none, because checkCandidate reports its cause.
func obstaclesIn(err error) []obstacle {
	if r, ok := errors.AsType[*RefusedError](err); ok {
		return []obstacle{{transient, r.message, r.hint}}
	}
	list, _ := errors.AsType[obstaclesError](err)
	return list
}

// promotionCheck collects the obstacles to a promotion.
type promotionCheck struct {
	*stepper
	w    *preflight
	n    *nodeView // n is the candidate.
	list []obstacle
}

func (c *promotionCheck) add(w obstacleKind, hint, problem string, args ...any) {
	c.list = append(c.list, obstacle{w, fmt.Sprintf(problem, args...), hint})
}

// checkAnswers reports whether n has answered a probe since the request, and adds an obstacle if not.
func (c *promotionCheck) checkAnswers(n *nodeView, name string) bool {
	hint := fmt.Sprintf("Check the server log of node %d and its address %s.", n.ID, n.Address())
	if n.Last.Outcome == Rejected {
		hint = fmt.Sprintf("Check the monitor section of the configuration, the monitor's role (pgherd role creates it with "+
			"the required privileges) and pg_hba.conf on node %d.", n.ID)
	}
	switch {
	case n.Last.Began.Before(c.w.Since):
		c.add(undetermined, hint, "%s did not answer within %v", name, PreflightTimeout+slowProbeAllowance)
	case n.Last.Outcome != Alive:
		c.add(transient, hint, "%s does not answer (%s)", name, n.Last.describeOutcome())
	default:
		return true
	}
	return false
}

func (c *promotionCheck) checkCandidate() {
	n := c.n
	if !c.checkAnswers(n, fmt.Sprintf("node %d", n.ID)) {
		return
	}
	switch {
	case c.isForeign(n):
		c.add(permanent, c.foreignHint(n), "node %d %s", n.ID, c.foreignReason(n))
	case c.histories().replacedDeadPrimary(n):
		if c.w.Mode != Force && n.Last.Timeline < c.wal.highWater.Timeline {
			c.add(permanent,
				fmt.Sprintf("Start node %d or promote a standby. "+
					"PROMOTE NODE %d FORCE would lose every commit of the later timelines.", c.primary, n.ID),
				"node %d is a former primary on timeline %d, but the cluster is on timeline %d",
				n.ID, n.Last.Timeline, c.wal.highWater.Timeline)
		} else if c.w.Mode != Force {
			c.add(permanent,
				fmt.Sprintf("Run PROMOTE NODE %d FORCE to accept it as the primary; WAL that only node %d has will be lost.",
					n.ID, c.primary),
				"node %d was promoted outside pgherd, and it is not known how much of node %d's WAL it has", n.ID, c.primary)
		}
	case n.claimsPrimary():
		c.add(permanent, fmt.Sprintf("To make it a standby, %s.", n.RecoveryAdvice()),
			"node %d is not a standby: it is not in recovery", n.ID)
	}
	if n.Status == cluster.Recovering { // The recovery started after the request.
		c.add(permanent, hintRecovering, "node %d is being recovered", n.ID)
	}
	c.checkRights()
	if c.w.Mode != Force {
		c.checkInService()
		if c.config.priority(n.ID) == 0 && c.lacksPrimary() { // A switchover loses nothing.
			c.add(permanent, fmt.Sprintf("Raise its failover_priority and RELOAD, or run PROMOTE NODE %d FORCE.", n.ID),
				"node %d is excluded from promotion: its failover_priority is 0", n.ID)
		}
		c.checkReplay()
		c.checkStandbyLimits()
	}
}

// checkInService checks that the candidate is in service.
func (c *promotionCheck) checkInService() {
	n := c.n
	switch {
	case n.Detached:
		c.add(permanent, fmt.Sprintf("Run ATTACH NODE %d first.", n.ID), "node %d is detached", n.ID)
	case n.Status == cluster.Recovering:
		// checkCandidate has already reported this.
	case !n.Status.InService() && n.isLiveStandby() && !c.isForeign(n) && (c.lacksPrimary() || c.candidateStreams()):
		c.add(transient, fmt.Sprintf("Run ATTACH NODE %d, or %s.", n.ID, n.RecoveryAdvice()), "node %d is %s (%s)",
			n.ID, n.Status, n.Reason)
	}
}

// checkReplay checks that no pause or delay keeps the candidate from replaying all of its WAL.
func (c *promotionCheck) checkReplay() {
	n := c.n
	if raise := c.settingsBlockingReplay(n); len(raise) > 0 {
		c.add(permanent,
			fmt.Sprintf("On node %d, run %s. Then run RESTART NODE %d.", n.ID, AlterSystemStatements(raise), n.ID),
			"replay is paused on node %d because its settings are lower than those of node %d", n.ID, c.primary)
	} else if n.Last.Paused {
		c.add(permanent, fmt.Sprintf("On node %d, run SELECT pg_wal_replay_resume().", n.ID),
			"replay is paused on node %d", n.ID)
	}
	if n.Last.Delay > 0 {
		c.add(permanent,
			fmt.Sprintf("On node %d, run ALTER SYSTEM SET recovery_min_apply_delay = 0, then SELECT pg_reload_conf().", n.ID),
			"node %d replays with a delay (recovery_min_apply_delay = %gs)", n.ID, n.Last.Delay.Seconds())
	}
}

// candidateStreams reports whether the candidate streams from the primary, directly or by cascade.
func (c *promotionCheck) candidateStreams() bool {
	return c.primary != cluster.NoNode && c.nodes.streamsFrom(c.n, c.primary)
}

// checkPrimary checks that a live primary can hand over to the candidate.
func (c *promotionCheck) checkPrimary(p *nodeView) {
	if c.w.Mode == Force {
		return
	}
	name := fmt.Sprintf("node %d, the primary,", p.ID)
	if !c.checkAnswers(p, name) || !c.n.isLiveStandby() || c.n.Last.Began.Before(c.w.Since) {
		return
	}
	c.checkReplication(p)
	if c.archiverHangs(p, c.w.Since) && !c.nodes.unstoppable(p.ID) {
		c.add(transient, fmt.Sprintf("Check the archive_command of node %d and its destination.", p.ID),
			"node %d, the primary, cannot shut down: its archiver is stuck (last archived file: %s)",
			p.ID, cmp.Or(p.Last.Archiver.Last, "none"))
	}
	c.checkSyncNames()
}

// checkReplication checks that the candidate receives the primary's WAL.
func (c *promotionCheck) checkReplication(p *nodeView) {
	n := c.n
	again := fmt.Sprintf("If this persists, %s.", n.RecoveryAdvice())
	switch {
	case c.isForeign(n):
		// checkCandidate has already reported this.
	case n.Last.SystemID != p.Last.SystemID:
		c.add(permanent, "Correct the address of the node that does not belong to this cluster, or list it under clusters.",
			"nodes %d and %d belong to different clusters: system identifiers %s and %s",
			n.ID, p.ID, n.Last.SystemID, p.Last.SystemID)
	case !c.candidateStreams():
		c.add(transient, fmt.Sprintf("Check the server log of node %d. %s", n.ID, again),
			"node %d does not stream from node %d, the primary", n.ID, p.ID)
	case n.Last.Timeline != p.Last.Timeline:
		c.add(transient, again, "node %d is on timeline %d, but node %d, the primary, is on timeline %d",
			n.ID, n.Last.Timeline, p.ID, p.Last.Timeline)
	}
}

const hintRecovering = "Wait for the recovery to finish, or cancel it with KILL RECOVERY n."

func refuseRecovering(id cluster.NodeID) error {
	return Refuse(hintRecovering, "node %d is being recovered", id)
}
