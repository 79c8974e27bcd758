package decide

import (
	"fmt"
	"strings"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/report"
)

// Explain returns the steps of a promotion, its warnings and its obstacles, based on the last reports.
func (s *State) Explain(node cluster.NodeID, mode Mode, now time.Time) report.Plan {
	if s.config.ByOthers() {
		return report.Plan{Obstacles: []report.Finding{{Problem: "another tool manages the cluster", Hint: hintByOthers}}}
	}
	st := &stepper{State: s.clone(), now: now}
	if node == st.activePrimary() {
		return report.Plan{Obstacles: []report.Finding{{Problem: fmt.Sprintf("node %d is already the primary", node),
			Hint: "SHOW POOL_NODES lists the standbys that can be promoted."}},
			Outlook: &report.FailoverOutlook{Obstacle: st.failoverObstacle(), LostSync: s.lostSyncWarning()}}
	}
	x := report.Plan{Steps: st.planSteps(node, mode), Warnings: st.harmOfPromotion(node, mode)}
	if s.op != nil || s.preflight != nil {
		x.Obstacles = append(x.Obstacles,
			report.Finding{Problem: s.busyError().message, Hint: s.busyError().hint, Transient: s.upgrade == nil})
	}
	for _, o := range st.obstacles(&preflight{Node: node, Mode: mode}) {
		x.Obstacles = append(x.Obstacles, report.Finding{Problem: o.problem, Hint: o.hint, Transient: o.kind != permanent})
	}
	return x
}

// planSteps describes the steps of a promotion.
func (s *stepper) planSteps(node cluster.NodeID, mode Mode) []string {
	c := s.config
	var steps []string
	add := func(format string, args ...any) { steps = append(steps, fmt.Sprintf(format, args...)) }
	if s.histories().replacedDeadPrimary(&s.nodes[node]) || s.nodes[node].hasHistoryFault() {
		add("raise the epoch to %d (the point of no return)", s.epoch+1)
		add("accept node %d as the primary in its current state, and resume writes", node)
		return steps
	}
	if s.lacksPrimary() {
		add("stop the WAL receivers of all standbys and read their WAL positions")
		if t, useful := s.plannedFetch(node, mode); useful && !t.giver.Guessed {
			add("let node %d fetch the WAL that it lacks from node %d", node, t.giver.Node)
		}
		if s.nodes.canFence(s.primary) && !s.primaryBecameStandby() {
			add("fence the old primary (node %d): make sure that its server has stopped", s.primary)
		}
		add("wait until node %d has replayed the WAL that it has, unless that stalls for %v", node, c.CatchupTimeout)
	} else {
		add("run a checkpoint on node %d, so that it shuts down quickly", s.primary)
		if mode != Force {
			add("wait until node %d has nearly caught up, unless that stalls for %v, while node %d stays in service",
				node, c.CatchupTimeout, s.primary)
		}
		add("hold writes, and wait until sessions have left node %d, for at most %v", s.primary, c.QuiesceTimeout())
		if s.nodes.unstoppable(s.primary) {
			if len(s.nodes) > 2 {
				add("stop the WAL receivers of the other standbys")
			}
			add("make node %d read-only by default and terminate its sessions; it cannot be stopped (access none), so later "+
				"writes by clients that bypass pgherd will be lost", s.primary)
		} else {
			add("shut down node %d cleanly%s", s.primary, s.sqlAccessSuffix("by calling pgpool_pgctl on it"))
		}
		add("wait until node %d has replayed all of the old primary's WAL, unless that stalls for %v", node, c.CatchupTimeout)
	}
	add("raise the epoch to %d (the point of no return)", s.epoch+1)
	add("promote node %d and resume writes; unlogged tables will be empty there, because they are not replicated", node)
	if lost := s.logicalSlotsMissingOn(node); len(lost) > 0 {
		add("abandon the logical slots %s of node %d, which node %d lacks: their consumers must be resynchronized",
			strings.Join(lost, ", "), s.primary, node)
	}
	for _, n := range s.nodes {
		switch {
		case n.ID == node || n.Detached || n.Status == cluster.Recovering:
		case n.ID == s.primary && !s.lacksPrimary() && s.nodes.unstoppable(n.ID):
			add("leave node %d down: %s", n.ID, rejoinAdvice(&s.nodes[n.ID]))
		case n.ID == s.primary && !s.lacksPrimary():
			add("start node %d as a standby of node %d%s",
				n.ID, node, s.sqlAccessSuffix(fmt.Sprintf("using the script %s on node %d", cluster.RemoteStartScript, node)))
		case n.isLiveStandby() && !s.isForeign(&s.nodes[n.ID]):
			add("repoint node %d to node %d", n.ID, node)
		}
	}
	return steps
}

// plannedFetch returns the fetch that the last reports call for.
func (s *stepper) plannedFetch(node cluster.NodeID, mode Mode) (t transfer, useful bool) {
	p := s.pollOfLastReports(node)
	p.force = mode == Force
	return s.election().usefulFetch(p)
}

// sqlAccessSuffix returns how as a suffix for a step if the primary has access sql, and "" otherwise.
func (s *stepper) sqlAccessSuffix(how string) string {
	if s.nodes[s.primary].Access != cluster.AccessSQL {
		return ""
	}
	return ", " + how
}
