package admin

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/report"
)

// The failover engine foresees what a command does to commits and to a later failover. This file adds the sessions and
// the other administrators' work that it ends. EXPLAIN and the command itself get their warnings from the same call.

const (
	// harmTimeout limits how long another member can delay a command for the sake of its warnings.
	harmTimeout = time.Second
	// longRequest is the age from which a request is expected to outlast a command's wait for it.
	longRequest = time.Second
)

// ending says how a command treats the transactions on a node.
type ending int

const (
	afterWait ending = iota // afterWait gives them a few seconds to finish.
	atOnce
	neverAborts // neverAborts makes the command give up instead. It still ends pinned sessions.
)

// sessionLoss lists the IDs of the clients that would notice the loss of a node.
type sessionLoss struct{ pinned, busy []string }

// harmToSessions returns the warnings about the sessions of all members on some nodes.
func harmToSessions(ctx context.Context, d Deps, how ending, nodes ...cluster.NodeID) (warnings []string) {
	ctx, cancel := context.WithTimeout(ctx, harmTimeout)
	defer cancel()
	sessions := poolSessions(d)
	rows, err := memberRows(d, sessions)(ctx)
	if err != nil {
		warnings = append(warnings, "could not find out which sessions will end: "+err.Error())
	}
	at := map[string]int{}
	for i, c := range sessions.columns {
		at[c.Name] = i
	}
	for _, node := range nodes {
		var loss sessionLoss
		for _, r := range rows {
			id, pin := fmt.Sprint(r.values[at["id"]]), r.values[at["pin"]]
			requested, _ := r.values[at["request_time"]].(time.Time)
			switch {
			case fmt.Sprint(r.values[at["node_id"]]) != fmt.Sprint(int(node)):
			case pin != nil && pin != "transaction":
				loss.pinned = append(loss.pinned, id)
			case how == neverAborts:
			case time.Since(requested) > longRequest, how == atOnce && pin != nil:
				loss.busy = append(loss.busy, id)
			}
		}
		warnings = append(warnings, loss.describe(node, how)...)
	}
	for _, r := range rows {
		if r.failure != "" && isReachable(d.fleet(), r.member) {
			warnings = append(warnings, fmt.Sprintf("could not find out which sessions of member %s will end: %s", r.member, r.failure))
		}
	}
	return warnings
}

// harmToPrimarySessions returns the warnings for a command that stops the primary. It asks no member if the primary
// has failed, so that a failover does not wait.
func harmToPrimarySessions(ctx context.Context, d Deps) []string {
	if snap := d.Topology.Current(); snap.At(snap.Primary).PGUp {
		return harmToSessions(ctx, d, afterWait, snap.Primary)
	}
	return nil
}

func isReachable(fleet Fleet, name string) bool {
	return slices.ContainsFunc(fleet.Members(), func(m Member) bool { return m.Name == name && m.Reachable })
}

func (l sessionLoss) describe(node cluster.NodeID, how ending) (warnings []string) {
	if len(l.pinned) > 0 {
		warnings = append(warnings, fmt.Sprintf("sessions that are pinned to node %d or in session mode end: %s", node, listClients(l.pinned)))
	}
	if len(l.busy) > 0 {
		unless := map[ending]string{afterWait: " unless they finish soon"}[how]
		warnings = append(warnings, fmt.Sprintf("transactions and long statements of sessions on node %d are aborted%s: %s", node, unless, listClients(l.busy)))
	}
	return warnings
}

// maxClientsInWarning is the number of IDs that a warning lists.
const maxClientsInWarning = 3

func listClients(ids []string) string {
	switch {
	case len(ids) == 1:
		return "client " + ids[0]
	case len(ids) > maxClientsInWarning:
		return fmt.Sprintf("%d clients, such as %s", len(ids), joinList(ids[:maxClientsInWarning], "and"))
	}
	return "clients " + joinList(ids, "and")
}

// endedRecoveries returns a warning for each running recovery that matches. effect says what happens to it.
func endedRecoveries(ctx context.Context, d Deps, effect string, match func(RecoveryJob) bool) (warnings []string) {
	if !slices.ContainsFunc(d.Topology.Current().Nodes, func(n cluster.NodeState) bool { return n.Status == cluster.Recovering }) {
		return nil
	}
	for _, r := range d.Recovery.RecoveryJobs() {
		if !r.Ended.IsZero() || !match(r) {
			continue
		}
		details := []string{r.Procedure, "step " + r.Step}
		if r.Bytes > 0 {
			details = append(details, config.Size(max(r.Bytes>>20, 1)<<20).String()+" copied")
		}
		details = append(details, runningJobs(ctx, d, fmt.Sprintf("RECOVER NODE %d ", r.Node))...)
		warnings = append(warnings, fmt.Sprintf("the running recovery of node %d (%s) %s", r.Node, strings.Join(details, ", "), effect))
	}
	return warnings
}

// runningJobs names the running jobs whose statement begins with prefix.
func runningJobs(ctx context.Context, d Deps, prefix string) (names []string) {
	ctx, cancel := context.WithTimeout(ctx, harmTimeout)
	defer cancel()
	jobs, _ := d.requestJobs(ctx, JobRequest{}, nil) // The caller names the work without its ID.
	for _, j := range jobs {
		if j.State == jobRunning && strings.HasPrefix(j.Statement, prefix) {
			names = append(names, fmt.Sprintf("job %d of %s", j.ID, j.User))
		}
	}
	return names
}

// planPromote returns the plan of PROMOTE NODE with all of its warnings.
func planPromote(ctx context.Context, d Deps, node cluster.NodeID, mode report.PromoteMode) (report.Plan, error) {
	plan, err := d.Cluster.Explain(ctx, node, mode)
	snap := d.Topology.Current()
	if err != nil || node == snap.Primary || snap.ByOthers {
		return plan, err
	}
	plan.Warnings = append(plan.Warnings, harmToPrimarySessions(ctx, d)...)
	plan.Warnings = append(plan.Warnings, endedRecoveries(ctx, d, "ends, and must start again from the beginning",
		func(r RecoveryJob) bool { return r.Node != node })...)
	if snap.At(node).Draining {
		waiting := append([]string{fmt.Sprintf("the waiting DETACH NODE %d", node)}, runningJobs(ctx, d, fmt.Sprintf("DETACH NODE %d ", node))...)
		plan.Warnings = append(plan.Warnings, strings.Join(waiting, ", ")+" fails")
	}
	if snap.At(snap.Primary).PGUp {
		plan.Warnings = append(plan.Warnings, differencesFromPrimary(ctx, d, node)...)
	}
	return plan, nil
}

// planNode returns the engine's plan of a command, with all of its warnings. A graceful command ends no session.
func planNode(ctx context.Context, d Deps, node cluster.NodeID, command report.NodeCommand, graceful bool) (report.Plan, error) {
	plan, err := d.Cluster.ExplainNode(ctx, node, command)
	isRefusedPrimary := node == d.Topology.Current().Primary && command != report.RestartNode
	if err != nil || command == report.AttachNode || isRefusedPrimary {
		return plan, err
	}
	switch {
	case graceful:
		plan.Steps = slices.Insert(plan.Steps, 0, fmt.Sprintf("move reads away, and wait until sessions have left node %d", node))
	case command == report.RestartNode:
		plan.Warnings = append(plan.Warnings, harmToSessions(ctx, d, afterWait, node)...)
	default:
		plan.Warnings = append(plan.Warnings, harmToSessions(ctx, d, atOnce, node)...)
	}
	if command != report.DetachNode {
		isPrimary := node == d.Topology.Current().Primary
		plan.Warnings = append(plan.Warnings, endedRecoveries(ctx, d, fmt.Sprintf("needs node %d, and may have to start again from the beginning", node),
			func(r RecoveryJob) bool { return r.Node != node && (isPrimary || r.Source == node) })...)
	}
	return plan, nil
}

// warnOfHarm reports the warnings of a command that is about to start, unless the command will be refused. err is from
// making the plan, and does not stop the command.
func warnOfHarm(plan report.Plan, err error, progress func(string)) {
	if err != nil {
		plan.Warnings = []string{unknownHarm(err)}
	}
	if !slices.ContainsFunc(plan.Obstacles, func(o report.Finding) bool { return !o.Transient }) {
		for _, warning := range plan.Warnings {
			progress("warning: " + warning)
		}
	}
}

func unknownHarm(err error) string {
	return "could not foresee the command's side effects: " + err.Error()
}

// warnBefore is warnOfHarm for the result of planNode.
func warnBefore(ctx context.Context, d Deps, node cluster.NodeID, command report.NodeCommand, graceful bool, progress func(string)) {
	plan, err := planNode(ctx, d, node, command, graceful)
	warnOfHarm(plan, err, progress)
}
