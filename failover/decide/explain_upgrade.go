package decide

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/report"
)

// ExplainUpgrade returns the steps of a major upgrade, its obstacles and its warnings, based on the last
// reports.
func (s *State) ExplainUpgrade(now time.Time) (x report.Plan) {
	if s.config.ByOthers() {
		return report.Plan{Obstacles: []report.Finding{{Problem: "another tool manages the cluster", Hint: hintByOthers}}}
	}
	st := &stepper{State: s.clone(), now: now}
	x.Obstacles = st.upgradeObstacles()
	if s.activePrimary() == cluster.NoNode {
		return x
	}
	p := &s.nodes[s.primary]
	x.Steps = []string{
		fmt.Sprintf("run a checkpoint on node %d, so that it shuts down quickly", p.ID),
		fmt.Sprintf("hold writes, and wait until sessions have left node %d, for at most %v",
			p.ID, s.config.QuiesceTimeout()),
		fmt.Sprintf("shut down node %d cleanly", p.ID),
		fmt.Sprintf("wait until the standbys have replayed all of its WAL, unless that stalls for %v",
			s.config.CatchupTimeout),
		"serve reads from the standbys, and make no failover or recovery until FINISH UPGRADE or CANCEL UPGRADE",
	}
	x.Warnings = st.config.upgradeWarnings(p)
	if s.nodes.listedCount() == 1 {
		x.Steps = append(x.Steps[:3], "hold all statements until FINISH UPGRADE or CANCEL UPGRADE")
		x.Warnings = append(x.Warnings,
			"there is no standby, so only a backup leads back once pg_upgrade has linked or moved the files")
	}
	return x
}

func (c Config) upgradeWarnings(p *nodeView) (warnings []string) {
	if slots := cluster.MissingLogicalSlots(p.Last.Slots, nil); len(slots) > 0 {
		warnings = append(warnings,
			fmt.Sprintf("node %d has the logical slots %s: pg_upgrade keeps them only from PostgreSQL 17 on, and "+
				"only if their consumers have received everything", p.ID, strings.Join(slots, ", ")))
	}
	switch {
	case c.SyncWALStore:
	case c.SynchronousStrict:
		warnings = append(warnings,
			"commits will wait until a standby has been rebuilt, because failover.synchronous_strict is on")
	case c.Synchronous > 0:
		warnings = append(warnings, "commits will be asynchronous until a standby has been rebuilt")
	case p.Last.Acks > 0:
		warnings = append(warnings,
			"commits will wait until a standby has been rebuilt, if the new server keeps synchronous_standby_names")
	}
	return warnings
}

// RefuseUpgrade combines the obstacles to START UPGRADE into one error.
func RefuseUpgrade(list []report.Finding) *RefusedError {
	var problems, hints []string
	for _, o := range list {
		problems, hints = append(problems, o.Problem), append(hints, o.Hint)
	}
	return Refuse(strings.Join(hints, " "), "cannot start the upgrade: %s", strings.Join(problems, "; "))
}

// upgradeObstacles returns the reasons to refuse START UPGRADE.
func (s *stepper) upgradeObstacles() (list []report.Finding) {
	add := func(hint, problem string, args ...any) {
		list = append(list, report.Finding{Problem: fmt.Sprintf(problem, args...), Hint: hint})
	}
	switch {
	case s.upgrade != nil:
		add(errUpgrading.hint, "%s", errUpgrading.message)
	case s.op != nil || s.preflight != nil:
		add(errBusy.hint, "%s", errBusy.message)
	case s.activePrimary() == cluster.NoNode || !s.nodes[s.primary].claimsPrimary() || s.wal.highWater.Timeline == 0:
		add("SHOW POOL_NODES shows the state of the nodes.", "no primary answers")
	}
	if len(list) > 0 {
		return list
	}
	p := &s.nodes[s.primary]
	if !p.Access.HasHostAccess() {
		add(fmt.Sprintf("Give node %d access local or ssh.", p.ID), "node %d, the primary, has access %s", p.ID, p.Access)
	}
	if p.Last.Began.Sub(p.ArchiverOKAt) > PreflightTimeout {
		add(fmt.Sprintf("Check the archive_command of node %d and its destination.", p.ID),
			"node %d, the primary, cannot shut down: its archiver is stuck", p.ID)
	}
	for _, n := range s.nodes {
		if n.Status == cluster.Recovering {
			add(hintRecovering, "node %d is being recovered", n.ID)
		}
	}
	promotable := func(id cluster.NodeID) bool { return len(s.nodes[id].missingPromoteRights()) == 0 }
	switch standbys := s.caughtUpStandbys(); {
	case s.nodes.listedCount() == 1:
	case len(standbys) == 0:
		add("Bring a standby into service and let it catch up. CHECK shows the state of each.",
			"no standby has caught up with node %d", p.ID)
	case !slices.ContainsFunc(standbys, promotable):
		add("pgherd role prints the SQL that grants the privileges.", "CANCEL UPGRADE could not promote node %d: %s",
			standbys[0], s.config.rightsProblem(s.nodes[standbys[0]].missingPromoteRights()))
	}
	return list
}

// caughtUpStandbys returns the standbys that will have all WAL soon after the primary has stopped.
func (s *stepper) caughtUpStandbys() (ids []cluster.NodeID) {
	for _, n := range s.candidates() {
		follows := s.nodes.streamsFrom(n, s.primary) && n.Last.Timeline == s.wal.highWater.Timeline
		if follows && !n.Last.Paused && n.Last.Delay == 0 &&
			s.election().missingBytes(n.Last.Replayed) <= uint64(s.config.MaximumLag) {
			ids = append(ids, n.ID)
		}
	}
	return ids
}
