package admin

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/report"
)

// lagWarning is the lag from which a standby is reported even though it is below the configured limits.
const lagWarning = 10 * time.Second

// notChecked is the result of a check that could not finish.
const notChecked = "not checked"

// addConcerns adds the concerns about one node, or for cluster.NoNode those about all nodes.
func (c *checker) addConcerns(id cluster.NodeID, all []report.Finding) {
	subject := "nodes"
	if id != cluster.NoNode {
		subject = id.Label()
	}
	for _, concern := range all {
		if concern.Node == id {
			c.addProblem(subject, concern)
		}
	}
}

// isUnchecked reports whether the findings say that the examination of a node has failed.
func (c *checker) isUnchecked(id cluster.NodeID) bool {
	return slices.ContainsFunc(c.findings, func(f finding) bool {
		return f.result == notChecked && f.severity >= severityWarning && (f.subject == id.Label() || f.subject == "nodes")
	})
}

// checkService adds a finding that says whether a node is in service and, if it is a standby, whether it
// replicates.
func (c *checker) checkService(n cluster.NodeState) {
	f := finding{subject: n.ID.Label(), result: "warning", severity: severityWarning}
	standby, noPrimary := n.Role == cluster.Standby, c.snap.Primary == cluster.NoNode
	switch lag := c.describeLag(n); {
	case standby && c.Topology.Position(n.ID).Load().State == cluster.ReplayPaused:
		f.problem = "WAL replay is paused: the node stops serving reads as the primary advances"
		f.hint = fmt.Sprintf("EXPLAIN PROMOTE NODE %d says how to resume it", n.ID)
		if c.managedByOthers() {
			f.hint = fmt.Sprintf("on node %d, run SELECT pg_wal_replay_resume()", n.ID)
		}
	case standby && noPrimary && n.Status.InService() && n.LastError == "":
		f = finding{subject: f.subject, result: "ok"} // There is no primary to stream from.
	case n.Status != cluster.Up:
		f.result, f.problem = "failed", n.Status.String()+withPrefix(": ", cmp.Or(n.Reason, n.LastError))
		if n.Status == cluster.Recovering {
			f.problem = c.describeRecovery(n.ID)
		}
		f.hint, f.command = c.remedy(n)
		if n.Role == cluster.Primary && noPrimary {
			f.severity = severityNone // checkPrimary has given the same reason.
		}
	case standby && n.ReplicationState != "streaming" && !c.managedByOthers():
		f.result, f.problem = "failed", "the node does not stream from the primary"
		f.hint = fmt.Sprintf("see the server log of node %d; run RECOVER NODE %d if this persists", n.ID, n.ID)
		if !c.canRecover(n) {
			f.hint = fmt.Sprintf("see the server log of node %d; if this persists, %s", n.ID, cluster.ManualRecovery)
		}
	case n.Reason != "":
		f.problem = n.Reason
		if n.Role == cluster.Primary && n.PGRole == cluster.Primary { // The primary answers, but cannot commit.
			f.severity = severityCritical
		}
	case lag != "":
		f.problem = lag
		f.hint = fmt.Sprintf("look for long queries that delay replay on node %d, and check its disk and network; reads that "+
			"need recent writes go to other nodes", n.ID)
	case standby && c.Counters.NodeLoad(n.ID).Avoided():
		f.problem, f.hint = c.describeAvoidance(n.ID)
	case standby && n.NoPositions:
		f.severity, f.problem = severityInfo, "the nodes refuse the WAL position functions, so this standby serves only sessions with consistency eventual"
	case c.isUnchecked(n.ID):
		return
	default:
		f = finding{subject: f.subject, result: "ok"}
	}
	c.addFinding(f)
}

// describeRecovery says how far the recovery of a node has come.
func (c *checker) describeRecovery(id cluster.NodeID) string {
	const problem = "recovering: the node is out of service until it has caught up with the primary"
	for _, j := range c.Recovery.RecoveryJobs() {
		if j.Node == id && j.Ended.IsZero() {
			return fmt.Sprintf(problem+" (%s, step %s)", j.Procedure, j.Step)
		}
	}
	return problem
}

// describeLag says how far a standby is behind, or returns "" if that is of no concern. The delay of a
// standby with recovery_min_apply_delay is intended.
func (c *checker) describeLag(n cluster.NodeState) string {
	bytes, lag, known := c.Topology.Lag(c.snap.Primary, n.ID)
	at, limit := c.Topology.Position(n.ID).Load(), lagWarning
	if configured := c.Config().Routing.DelayThresholdByTime; configured > 0 {
		limit = min(limit, max(configured, time.Second))
	}
	if !known || lag-at.Delay < limit {
		return ""
	}
	text := fmt.Sprintf("replication lags %v (%s of WAL) behind the primary", lag.Truncate(time.Second), report.FormatSize(int64(bytes)))
	if at.Stall != nil && len(at.Stall.Holders) > 0 {
		text += fmt.Sprintf(", because replay waits for a lock that process %d holds", at.Stall.Holders[0])
	}
	return text
}

// remedy returns a hint on how to bring a node back into service, and the command for it if there is one.
func (c *checker) remedy(n cluster.NodeState) (hint, command string) {
	attach, recoverIt := fmt.Sprintf("ATTACH NODE %d", n.ID), fmt.Sprintf("RECOVER NODE %d", n.ID)
	switch {
	case isForeign(n):
		return fmt.Sprintf("correct the address of node %d, or remove it from nodes and list it under clusters", n.ID), ""
	case c.snap.Upgrading && n.Role == cluster.Primary:
		return hintEndUpgrade, ""
	case n.Status == cluster.Recovering:
		return "SHOW POOL_RECOVERY shows the progress", ""
	case c.managedByOthers() && n.PGUp && n.Status == cluster.Quarantine:
		return "the node returns to service by itself when the cause is gone", ""
	case n.Status == cluster.Quarantine, n.Status == cluster.Waiting && n.Reason+n.LastError != "", c.managedByOthers() && !n.Detached:
		return fmt.Sprintf("make sure that PostgreSQL on node %d is running, is reachable and accepts pgherd's login; the "+
			"node is used as soon as it answers", n.ID), ""
	case n.Status == cluster.Waiting:
		return "pgherd has not confirmed yet that the node is healthy", ""
	case c.managedByOthers():
		return attach, attach
	case c.snap.Primary == cluster.NoNode:
		return "the cluster needs a primary first", ""
	case !c.canRecover(n):
		return c.manualRemedy(n)
	case needsOnlyAttach(n):
		return attach + " or " + recoverIt, attach
	case c.isStoppedStandby(n) && !n.Detached:
		return fmt.Sprintf("start PostgreSQL on node %d, or run %s", n.ID, recoverIt), recoverIt
	}
	return recoverIt, recoverIt
}

// manualRemedy is the part of remedy for a node that RECOVER NODE would refuse for lack of access.
func (c *checker) manualRemedy(n cluster.NodeState) (hint, command string) {
	attach := fmt.Sprintf("ATTACH NODE %d", n.ID)
	switch {
	case needsOnlyAttach(n):
		return attach, attach
	case c.isStoppedStandby(n):
		hint = fmt.Sprintf("start PostgreSQL on node %d", n.ID)
	default:
		hint = fmt.Sprintf("pgherd has no access to the host of node %d, so %s", n.ID, cluster.ManualRecovery)
	}
	if n.Detached {
		hint += "; then run " + attach
	}
	return hint, ""
}

// canRecover reports whether RECOVER NODE has a way to work on a node's host.
func (c *checker) canRecover(n cluster.NodeState) bool {
	return n.Access.HasHostAccess() || c.Config().Recovery.FirstStage != ""
}

func needsOnlyAttach(n cluster.NodeState) bool {
	return n.PGUp && n.PGRole == cluster.Standby && (n.Detached || n.ReplicationState == "streaming")
}

func (c *checker) isStoppedStandby(n cluster.NodeState) bool {
	return !n.PGUp && describeRole(c.snap, n) != formerPrimary
}

// isForeign reports whether a node is out of service because it has another cluster's data, which no hint
// may advise to overwrite.
func isForeign(n cluster.NodeState) bool {
	return n.Foreign || strings.Contains(n.Reason, "belongs to another cluster")
}

// withPrefix returns prefix followed by text, or "" if text is empty.
func withPrefix(prefix, text string) string {
	if text == "" {
		return ""
	}
	return prefix + text
}
