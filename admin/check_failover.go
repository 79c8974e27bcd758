package admin

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/report"
)

const (
	// leaderTimeout limits the questions that the failover engine answers from memory. In a fleet, the
	// engine runs on the leader, which may have just failed.
	leaderTimeout = 3 * time.Second
	// lossWarningPeriod is how long a known loss keeps the cluster degraded.
	lossWarningPeriod = time.Hour
)

// leaderFacts is what the failover engine has told the checker.
type leaderFacts struct {
	running  *report.Change          // running is the change of primary in progress, or nil.
	latest   report.Change           // latest is that change, or else the last one.
	outlook  *report.FailoverOutlook // outlook is nil if there is no primary or the engine did not answer.
	concerns []report.Finding
}

func (c *checker) managedByOthers() bool { return c.Config().Failover.By == config.FailoverByOthers }

// askLeader queries the failover engine. If examine is set, the engine examines the nodes first.
func (c *checker) askLeader(ctx context.Context, examine bool) (facts leaderFacts) {
	if examine {
		facts.concerns = c.Cluster.Examine(ctx)
	}
	ctx, cancel := context.WithTimeout(ctx, leaderTimeout)
	defer cancel()
	if changes, _ := c.Cluster.Changes(ctx); len(changes) > 0 {
		facts.latest = changes[len(changes)-1]
		if facts.latest.Phase != "" {
			facts.running = &changes[len(changes)-1]
		}
	}
	var err error
	if c.snap.Primary != cluster.NoNode || c.managedByOthers() {
		var plan report.Plan
		plan, err = c.Cluster.Explain(ctx, c.snap.Primary, report.Switchover)
		facts.outlook = plan.Outlook
	}
	switch {
	case examine:
	case err != nil:
		facts.concerns = report.NotExamined(err.Error(), false)
	case facts.outlook != nil:
		facts.concerns = facts.outlook.Concerns
	}
	return facts
}

const seeEvents = "SHOW POOL_EVENTS shows its progress"

// plannedPause is how long a switchover or a restart may leave the cluster without a primary before that is an outage.
const plannedPause = 15 * time.Second

// goesAsPlanned reports whether a running change is a switchover or a restart that is neither rolled back nor overdue.
func (c *checker) goesAsPlanned(running *report.Change) bool {
	if running == nil || time.Since(c.Topology.LastPrimarySample().Began) > plannedPause {
		return false
	}
	return running.Kind == "restart" || (running.Kind == "promote" && running.Phase != "restart")
}

// isSaving reports whether a change is running, and is in a phase that only saves the cluster state.
func isSaving(running *report.Change) bool {
	return running != nil && (running.Phase == "intent" || running.Phase == "epoch")
}

// isBeingChanged reports whether a planned change explains why a node is stopped or does not stream.
func (c *checker) isBeingChanged(n cluster.NodeState, change report.Change) bool {
	switch {
	case n.Status == cluster.Up && (n.ID == c.snap.Primary || n.ReplicationState == "streaming"):
		return false
	case change.Phase == "": // The new primary's next health check will show its standbys.
		return change.Kind == "promote" && time.Since(change.Since) < plannedPause && n.Status == cluster.Up
	}
	return c.goesAsPlanned(&change) && (n.ID == change.From || n.Status.InService())
}

// checkPrimary reports whether writes can reach a primary, and otherwise why not.
func (c *checker) checkPrimary(leader leaderFacts) {
	switch {
	case c.snap.OnlyStandbys && slices.ContainsFunc(c.snap.Nodes, func(n cluster.NodeState) bool { return n.Status.InService() }):
		c.checkOnlyStandbys()
	case c.snap.Upgrading:
		c.addCritical("primary", "writes wait, because a major upgrade is in progress", hintEndUpgrade)
	case c.snap.Primary == cluster.NoNode && c.goesAsPlanned(leader.running):
		c.add("primary", "warning", "writes are held, because "+describeChange(*leader.running)+" is in progress", seeEvents)
	case c.snap.Primary == cluster.NoNode && isSaving(leader.running):
		c.addCritical("primary", "there is no primary: "+describeChange(*leader.running)+" is in progress, and waits for a write to state_dir",
			"if this lasts, free or repair that disk; CHECK names it")
	case c.snap.Primary == cluster.NoNode && leader.running != nil:
		c.addCritical("primary", "there is no primary: "+describeChange(*leader.running)+" is in progress", seeEvents)
	case c.snap.Primary == cluster.NoNode:
		cause, hint := c.explainMissingPrimary()
		c.addCritical("primary", "there is no primary"+withPrefix(": ", cause), hint)
	case c.snap.Hold == cluster.HoldWrites:
		c.add("primary", "warning", "writes are held while the primary is changed or restarted", seeEvents)
	default:
		c.addOK("primary")
	}
	if d := c.Topology.LastPrimarySample().Databases; d != nil && !d.Known() && len(c.snap.Nodes) > 1 {
		c.advise("databases", "monitor.user may not read pg_database, so standbys may go on serving a database that has been renamed",
			"run GRANT SELECT ON pg_database for that role, or run RECONNECT after a rename")
	}
}

// checkOnlyStandbys reports what clients get without a primary. That is critical unless the configuration asks for it,
// and a warning if it promises them more.
func (c *checker) checkOnlyStandbys() {
	if !c.Config().Failover.OnlyStandbys {
		c.addCritical("primary", "all writes fail, because every node is a standby of a server that is not among the nodes",
			"add the primary to the nodes, or use an address that follows it; if only reads are wanted, set failover.only_standbys")
		return
	}
	f := finding{subject: "primary", result: "ok", severity: severityInfo,
		problem: "only standbys are configured, so writes are refused, and all reads have eventual consistency"}
	if level := c.Config().Consistency; level != config.ConsistencyEventual {
		f.result = "warning"
		f.hint = fmt.Sprintf("add the primary to the nodes to get %s consistency, or set consistency to eventual", level)
	}
	c.addFinding(f)
}

// describeChange names a change of primary in a sentence.
func describeChange(change report.Change) string {
	names := map[string]string{"failover": "a failover", "promote": "a switchover", "restart": "a restart"}
	text, known := names[change.Kind]
	if !known {
		return "a change of primary"
	}
	if change.Kind == "restart" {
		return text
	}
	if change.From != cluster.NoNode {
		text += " from " + change.From.Label()
	}
	if change.To != cluster.NoNode {
		text += " to " + change.To.Label()
	}
	return text
}

// explainMissingPrimary returns what has happened to the last primary, if that is known, and what to do.
func (c *checker) explainMissingPrimary() (cause, hint string) {
	if c.snap.PrimaryHidden {
		return "this member of the fleet may not let writes through", "SHOW POOL_FLEET shows which members it reaches"
	}
	nodes := c.snap.ConfiguredNodes()
	if len(nodes) == 0 {
		return "the name in nodes.dns has no addresses yet", "pgherd's log has the error of the lookup"
	}
	i := slices.IndexFunc(nodes, func(n cluster.NodeState) bool { return n.Role == cluster.Primary && n.Reason != "" })
	if failed := slices.IndexFunc(nodes, func(n cluster.NodeState) bool { return n.LastError != "" }); i < 0 && failed >= 0 {
		return fmt.Sprintf("the health check of node %d fails: %s", nodes[failed].ID, nodes[failed].LastError),
			"check the nodes and monitor sections of the configuration; pgherd check --connect tests them"
	} else if i < 0 {
		return "", "see the rows of the nodes for the reason, and SHOW POOL_EVENTS for what happened"
	}
	n := nodes[i]
	cause = fmt.Sprintf("node %d is out of service (%s)", n.ID, n.Reason)
	hint = fmt.Sprintf("make sure that PostgreSQL on node %d (%s) is running and reachable", n.ID, n.Address())
	if n.PGUp {
		hint = fmt.Sprintf("node %d answers, so see its server log and SHOW POOL_EVENTS", n.ID)
	}
	switch {
	case c.managedByOthers():
		hint += ", or wait until the tool that manages the cluster has promoted a standby"
	case slices.ContainsFunc(nodes, func(n cluster.NodeState) bool { return n.PGUp && n.PGRole == cluster.Standby }):
		hint += "; to promote a standby instead, run EXPLAIN PROMOTE NODE n first"
	}
	return cause, hint
}

// checkLastFailover warns of each known loss within lossWarningPeriod. An older or an unknown loss is only
// mentioned, if it belongs to the last change of primary.
func (c *checker) checkLastFailover() {
	switches := slices.Concat(c.snap.EarlierSwitches, c.snap.Switches)
	for i, w := range slices.Backward(switches) {
		isLast := i == len(switches)-1
		seemsLossless := w.Complete || w.KeepsSyncCommits()
		replacedPrimary := w.Cause.Kind != "" && w.Cause.From != cluster.NoNode
		isOpen := replacedPrimary && !seemsLossless && !c.managedByOthers() // A recovery can settle it.
		switch {
		case w.HasKnownLoss() && time.Since(w.Cause.At) < lossWarningPeriod:
			c.addFinding(finding{subject: "last failover", result: "warning", severity: severityWarning, problem: describeLoss(w), hint: c.lossHint(w)})
		case isLast && (w.HasKnownLoss() || isOpen):
			c.addFinding(finding{subject: "last failover", severity: severityInfo, problem: describeLoss(w), hint: c.lossHint(w)})
		}
	}
}

// describeLoss says what is known about a change of primary that is not proven to be lossless.
func describeLoss(w cluster.Switch) string {
	change := describeChange(report.Change{Kind: w.Cause.Kind, From: w.Cause.From, To: w.Cause.To}) +
		" at " + w.Cause.At.UTC().Format("2006-01-02 15:04:05 MST")
	if w.HasKnownLoss() {
		return change + " has lost " + report.DescribeLoss(w)
	}
	return fmt.Sprintf("%s is not proven to be lossless: no loss is known, but the old primary may have commits after LSN %s", change, w.LSN)
}

func (c *checker) lossHint(w cluster.Switch) string {
	switch old := c.snap.At(w.Cause.From); {
	case w.Lost.Copy != "":
		return "take the commits that you need from that copy, and then remove it"
	case old.Status.InService() || old.Status == cluster.Unused:
		return "SHOW POOL_FAILOVER says what is known to be lost"
	case c.managedByOthers() || !old.Access.HasHostAccess():
		return fmt.Sprintf("copy the data directory of node %d before it is rewound or rebuilt, because only it may have those commits", old.ID)
	}
	return fmt.Sprintf("EXPLAIN RECOVER NODE %d shows the commits that only that node has; save them before you recover it", w.Cause.From)
}

// checkFailover reports whether a standby would be promoted if the primary failed now. A cluster that is
// configured without failover is not degraded.
func (c *checker) checkFailover(leader leaderFacts) {
	inform := func(text string) { c.addFinding(finding{subject: "failover", severity: severityInfo, problem: text}) }
	switch primary := c.snap.At(c.snap.Primary); {
	case c.managedByOthers():
		inform("another tool performs failovers (failover.by is others), and pgherd follows the primary")
	case c.snap.FailoverPaused:
		c.addFinding(finding{subject: "failover", result: "warning", severity: severityWarning,
			problem: "automatic failover is paused", hint: "RESUME FAILOVER", command: "RESUME FAILOVER"})
	case c.snap.Primary == cluster.NoNode || leader.running != nil:
	case len(c.snap.ConfiguredNodes()) == 1:
		inform("no failover is possible, because no standby is configured")
	case !c.Config().Failover.Auto:
		inform("no standby is promoted automatically, because failover.auto is off")
	case primary.Flag != cluster.AllowToFailover:
		inform(fmt.Sprintf("no standby is promoted automatically, because node %d has the flag %s", primary.ID, primary.Flag))
	case leader.outlook == nil:
		inform("it is not known whether a failover would succeed now")
	case leader.outlook.Obstacle.Problem != "":
		c.add("failover", "warning", "a failover would not succeed now: "+leader.outlook.Obstacle.Problem, leader.outlook.Obstacle.Hint)
	case slices.ContainsFunc(leader.concerns, func(x report.Finding) bool { return x.Unchecked && !x.Minor }):
		c.addFinding(finding{subject: "failover", result: notChecked, severity: severityInfo,
			problem: "it is not known whether a failover would succeed now, because not all nodes could be checked"})
	case slices.ContainsFunc(leader.concerns, func(x report.Finding) bool { return !x.Minor }):
		inform("a standby could be promoted now, but the warnings about the nodes may make a failover fail")
	default:
		c.addOK("failover")
		inform("a failover would succeed now, as far as pgherd can check")
	}
}

// checkLostSync reports that a promotion has weakened synchronous replication.
func (c *checker) checkLostSync(leader leaderFacts) {
	if leader.outlook != nil && leader.outlook.LostSync.Problem != "" {
		c.addProblem("commits", leader.outlook.LostSync)
	}
}
