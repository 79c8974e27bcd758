package decide

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/report"
)

// This file plans RESTART CLUSTER, which is a sequence of ordinary restarts and at most one switchover. The
// command has no journal of its own, because the nodes show what remains to be done.

// RestartFacts is what a node has just said about its next start.
type RestartFacts struct {
	Pending []string // Pending lists the parameters that a restart would change.
	// Update is the installed release if it is newer than the running one, and otherwise "".
	Update        string
	Running, Next Limits         // Running and Next are the limits before and after a restart.
	Obstacle      report.Finding // Obstacle is why the facts are unknown, or why the server would not start again.
}

// RestartPlan is the plan of RESTART CLUSTER, for the user and for the engine.
type RestartPlan struct {
	report.Plan
	Epoch     cluster.Epoch
	Nodes     []cluster.NodeID // Nodes lists the nodes to restart, in order.
	Successor cluster.NodeID   // Successor is the standby to promote instead of restarting the primary, or NoNode.
	Delayed   []cluster.NodeID // Delayed lists the standbys that never catch up (recovery_min_apply_delay).
	Blocked   []cluster.NodeID // Blocked lists the standbys whose replay continues only after their own restart.
}

// RefuseByOthers returns the error for a command that would change a followed cluster.
func RefuseByOthers(what string) *RefusedError {
	return Refuse(hintByOthers, "cannot %s: another tool manages the cluster", what)
}

// PlanRestart chooses the nodes to restart and their order. It changes nothing.
func (s *State) PlanRestart(o report.RestartOptions, facts map[cluster.NodeID]RestartFacts, now time.Time) RestartPlan {
	p := restartPlanner{stepper: &stepper{State: s.clone(), now: now}, options: o, facts: facts,
		plan: RestartPlan{Epoch: s.epoch, Successor: cluster.NoNode}}
	switch {
	case s.config.ByOthers():
		p.refuse(false, hintByOthers, "another tool manages the cluster")
	case s.op != nil || s.preflight != nil:
		p.refuse(true, errBusy.hint, "%s", errBusy.message)
	case s.activePrimary() == cluster.NoNode:
		p.refuse(true, "Run CHECK to see the cause.", "there is no primary")
	default:
		p.checkNodes()
	}
	if len(p.plan.Obstacles) == 0 {
		p.chooseOrder()
		p.chooseSuccessor()
		p.describe()
	}
	return p.plan
}

// restartPlanner builds a RestartPlan.
type restartPlanner struct {
	*stepper
	options report.RestartOptions
	facts   map[cluster.NodeID]RestartFacts
	plan    RestartPlan
}

func (p *restartPlanner) refuse(transient bool, hint, problem string, args ...any) {
	p.plan.Obstacles = append(p.plan.Obstacles,
		report.Finding{Problem: fmt.Sprintf(problem, args...), Hint: hint, Transient: transient})
}

func (p *restartPlanner) restarts(id cluster.NodeID) bool {
	return p.options.All || len(p.facts[id].Pending) > 0 || p.facts[id].Update != ""
}

// checkNodes requires every node to be in service and able to start again.
func (p *restartPlanner) checkNodes() {
	for i := range p.nodes {
		n := &p.nodes[i]
		f, known := p.facts[n.ID]
		switch {
		case n.isRemoved():
		case n.Detached:
			p.refuse(false, fmt.Sprintf("Run ATTACH NODE %d first, or restart the other nodes with RESTART NODE.", n.ID),
				"node %d is detached", n.ID)
		case !n.Status.InService() || n.Last.Outcome != Alive || !known:
			p.refuse(n.Last.Outcome != Refused, "CHECK says how to bring it back. RESTART NODE restarts a single node.",
				"node %d is not in service (%s)", n.ID, cmp.Or(n.Reason, n.Last.describeOutcome()))
		case f.Obstacle.Problem != "":
			p.plan.Obstacles = append(p.plan.Obstacles, f.Obstacle)
		case p.restarts(n.ID) && !n.Access.CanStop():
			p.refuse(false, "Restart the server on its host, or configure access for the node.",
				"node %d needs a restart, but its access is none", n.ID)
		case n.ID == p.primary:
		case len(f.Running.Shortfall(p.facts[p.primary].Running)) > 0:
			p.plan.Blocked = append(p.plan.Blocked, n.ID)
		case n.Last.Paused:
			p.refuse(true, fmt.Sprintf("On node %d, run SELECT pg_wal_replay_resume().", n.ID),
				"replay is paused on node %d", n.ID)
		}
		if n.ID != p.primary && n.Last.Delay > 0 {
			p.plan.Delayed = append(p.plan.Delayed, n.ID)
		}
	}
}

// chooseOrder finds an order in which no standby ever has lower limits than the primary. It prefers to begin
// with the standbys, because only a real start shows whether a value can work.
func (p *restartPlanner) chooseOrder() {
	primary := p.facts[p.primary]
	lowered, raised := map[string]string{}, map[string]string{}
	for _, id := range slices.Sorted(maps.Keys(p.facts)) {
		f := p.facts[id]
		if id == p.primary {
			continue
		}
		if lacks := f.Next.Shortfall(primary.Next); len(lacks) > 0 {
			p.refuse(false,
				fmt.Sprintf("To give all nodes the same value, run in the console %s.", AlterSystemStatements(lacks)),
				"node %d would have a lower %s than the primary, which stops a standby", id, SettingNames(lacks))
		}
		maps.Copy(lowered, f.Next.Shortfall(primary.Running))
		maps.Copy(raised, f.Running.Shortfall(primary.Next))
		if p.restarts(id) {
			p.plan.Nodes = append(p.plan.Nodes, id)
		}
	}
	switch {
	case len(p.plan.Obstacles) > 0 || !p.restarts(p.primary):
	case len(lowered) == 0:
		p.plan.Nodes = append(p.plan.Nodes, p.primary)
	case len(raised) > 0:
		p.refuse(false,
			"Withdraw one of the changes with ALTER SYSTEM, run RESTART CLUSTER, and then do the same for the other change.",
			"%s is being raised, which the standbys must do first, and %s is being lowered, "+
				"which the primary must do first", SettingNames(raised), SettingNames(lowered))
	case p.options.Switchover:
		p.refuse(false, "Run RESTART CLUSTER without SWITCHOVER.",
			"%s is being lowered, so the primary must restart before any standby", SettingNames(lowered))
	default:
		p.plan.Nodes = slices.Insert(p.plan.Nodes, 0, p.primary)
		p.plan.Diagnosis = "the primary restarts first, because " + SettingNames(lowered) + " is being lowered"
	}
	if len(p.plan.Obstacles) > 0 {
		p.plan.Nodes = nil
	}
}

// chooseSuccessor picks the standby with the highest priority that can be promoted.
func (p *restartPlanner) chooseSuccessor() {
	if !p.options.Switchover || !slices.Contains(p.plan.Nodes, p.primary) {
		return
	}
	reason := "there is no standby"
	for _, n := range p.nodes {
		if n.ID == p.primary || n.isRemoved() {
			continue
		}
		list := p.obstacles(&preflight{Node: n.ID, Mode: Switchover})
		if i := slices.IndexFunc(list, func(o obstacle) bool { return o.kind == permanent }); i >= 0 {
			reason = list[i].problem
		} else if p.config.priority(n.ID) == 0 {
			reason = fmt.Sprintf("node %d is excluded from promotion: its failover_priority is 0", n.ID)
		} else if p.plan.Successor == cluster.NoNode || p.config.priority(n.ID) > p.config.priority(p.plan.Successor) {
			p.plan.Successor = n.ID
		}
	}
	if p.plan.Successor == cluster.NoNode {
		p.refuse(false, "Run RESTART CLUSTER without SWITCHOVER, or see EXPLAIN PROMOTE NODE n.",
			"no standby can be promoted: %s", reason)
	}
}

// describe fills in the steps and the warnings.
func (p *restartPlanner) describe() {
	step := func(format string, args ...any) { p.plan.Steps = append(p.plan.Steps, fmt.Sprintf(format, args...)) }
	if len(p.plan.Nodes) == 0 && len(p.plan.Obstacles) == 0 {
		p.plan.Diagnosis = "no node needs a restart"
	}
	for _, id := range p.plan.Nodes {
		switch {
		case id != p.primary:
			step("move reads away from node %d and restart it%s", id, p.reason(id))
			p.plan.Warnings = append(p.plan.Warnings, p.harmWithout(&p.nodes[id], report.RestartNode)...)
		case p.plan.Successor != cluster.NoNode:
			step("hold writes, promote node %d, and start node %d as its standby%s", p.plan.Successor, id, p.reason(id))
			p.warn("unlogged tables will be empty on node %d, because they are not replicated", p.plan.Successor)
			if lost := p.logicalSlotsMissingOn(p.plan.Successor); len(lost) > 0 {
				p.warn(missingSlotsFormat, p.plan.Successor, strings.Join(lost, ", "), id)
			}
		default:
			step("hold writes and restart node %d, the primary%s", id, p.reason(id))
		}
		if len(p.facts) > 1 {
			step("wait until the standbys stream and have caught up, unless that stalls for %v", p.config.CatchupTimeout)
		}
	}
	p.plan.Restarts = p.plan.Nodes
	if len(p.plan.Nodes) > 0 && p.options.Force {
		p.warn("transactions that do not finish within %v are aborted", p.config.QuiesceTimeout())
	}
	for _, n := range p.nodes {
		if !n.isRemoved() && !n.Access.HasHostAccess() && !p.restarts(n.ID) {
			p.warn("pgherd cannot see whether node %d has a newer release installed, because its access is %s", n.ID, n.Access)
		}
	}
}

func (p *restartPlanner) warn(format string, args ...any) {
	p.plan.Warnings = append(p.plan.Warnings, fmt.Sprintf(format, args...))
}

// reason returns why a node restarts, as the end of a step.
func (p *restartPlanner) reason(id cluster.NodeID) string {
	all := slices.Clone(p.facts[id].Pending)
	if update := p.facts[id].Update; update != "" {
		all = append(all, "PostgreSQL "+update)
	}
	if len(all) == 0 {
		return ""
	}
	return ", to apply " + strings.Join(all, ", ")
}

// SettingNames lists the names of settings for a message.
func SettingNames(settings map[string]string) string {
	return strings.Join(slices.Sorted(maps.Keys(settings)), " and ")
}
