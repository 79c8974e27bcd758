package decide

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/report"
)

// This file foresees what a command does to the commits and to the means of a failover. The console adds the sessions
// and the jobs that the command ends.

// ExplainNode returns the plan of a command for one node, based on the last reports. For report.RecoverNode it has
// only the warnings, because the recovery engine knows the rest.
func (s *State) ExplainNode(id cluster.NodeID, command report.NodeCommand, now time.Time) (x report.Plan) {
	st := &stepper{State: s.clone(), now: now}
	kind, isRequest := map[report.NodeCommand]RequestKind{
		report.AttachNode: RequestAttach, report.DetachNode: RequestDetach, report.RestartNode: RequestRestart}[command]
	if isRequest {
		x.Obstacles = s.tryRequest(Requested{Number: 1, Kind: kind, Node: id}, now)
	}
	if s.nodes.checkExists(Requested{Node: id}) != nil {
		return x
	}
	n := &st.nodes[id]
	x.Steps = st.nodeSteps(n, command)
	switch {
	case command == report.AttachNode, s.config.ByOthers(), s.activePrimary() == cluster.NoNode:
	case id != s.primary:
		x.Warnings = st.harmWithout(n, command)
	case command == report.RestartNode && n.Last.Outcome == Alive:
		x.Warnings = []string{fmt.Sprintf("writes wait while node %d, the primary, restarts", id)}
	}
	if command == report.RestartNode || (command == report.RecoverNode && id != s.primary) {
		x.Warnings = append(x.Warnings, s.nodes.endedBackups(n)...)
	}
	return x
}

// tryRequest returns the refusal with which Step would answer a request now.
func (s *State) tryRequest(e Requested, now time.Time) []report.Finding {
	_, actions := Step(*s, e, now)
	for _, a := range actions {
		if refused, ok := errors.AsType[*RefusedError](a.Err); ok && a.Kind == Reply && a.Request == e.Number {
			return []report.Finding{{Problem: refused.message, Hint: refused.hint, Transient: refused.transient || refused == errBusy}}
		}
	}
	return nil
}

func (s *stepper) nodeSteps(n *nodeView, command report.NodeCommand) []string {
	switch {
	case command == report.AttachNode:
		return []string{fmt.Sprintf("put node %d into service", n.ID)}
	case command == report.DetachNode:
		return []string{fmt.Sprintf("take node %d out of service, and leave its server running", n.ID)}
	case command != report.RestartNode:
		return nil
	case n.Last.Outcome == Refused:
		return []string{fmt.Sprintf("start the server of node %d, which is stopped", n.ID)}
	}
	hold := "move reads away"
	if n.ID == s.primary {
		hold = "hold writes"
	}
	return []string{
		fmt.Sprintf("verify that node %d can start again, and run a checkpoint there", n.ID),
		fmt.Sprintf("%s, and wait until sessions have left node %d, for at most %v", hold, n.ID, s.config.QuiesceTimeout()),
		fmt.Sprintf("stop the server of node %d, and start it again", n.ID),
	}
}

// absence describes a standby that a command takes out of service.
type absence struct {
	*nodeView
	stops bool   // stops is set if the standby receives no WAL meanwhile.
	while string // while is the clause that says for how long.
}

// harmWithout returns the warnings for a command that detaches, restarts or recovers a standby.
func (s *stepper) harmWithout(n *nodeView, command report.NodeCommand) (warnings []string) {
	verb := map[report.NodeCommand]string{
		report.DetachNode: "is detached", report.RestartNode: "restarts", report.RecoverNode: "is being recovered"}[command]
	a := absence{n, command != report.DetachNode, fmt.Sprintf("while node %d %s", n.ID, verb)}
	var cutOff []cluster.NodeID
	for i := range s.nodes {
		if other := &s.nodes[i]; a.stops && other.Status.InService() && s.nodes.streamsFrom(other, n.ID) {
			cutOff = append(cutOff, other.ID)
		}
	}
	if w := s.harmToCommits(a, command == report.RestartNode); w != "" {
		warnings = append(warnings, w)
	}
	if len(cutOff) > 0 {
		warnings = append(warnings,
			fmt.Sprintf("replication to %s is interrupted %s, which supplies that WAL", cluster.Labels(cutOff), a.while))
	}
	if ids := s.failoverTargets(); slices.Equal(ids, []cluster.NodeID{n.ID}) {
		warnings = append(warnings, "no standby can take over from a failed primary "+a.while)
	}
	return warnings
}

// failoverTargets returns the standbys that a failover could promote without an administrator.
func (s *stepper) failoverTargets() (ids []cluster.NodeID) {
	for _, n := range s.candidates() {
		if s.config.priority(n.ID) > 0 && len(n.missingPromoteRights()) == 0 && n.Last.Delay == 0 {
			ids = append(ids, n.ID)
		}
	}
	return ids
}

// harmToCommits says what becomes of synchronous commits without a standby, or returns "" if others replace it. brief
// is set if the standby is expected back at once.
func (s *stepper) harmToCommits(a absence, brief bool) string {
	p := &s.nodes[s.primary]
	own, streams := s.nodes.replicationRow(*a.nodeView, s.primary)
	if !streams || !own.isSynchronous() || a.Link.From != p.ID || p.Last.Acks == 0 {
		return ""
	}
	others := len(slices.DeleteFunc(p.Last.distinctFollowers(), func(f Follower) bool {
		return !f.isSynchronous() || f.PID == own.PID
	}))
	managed := s.config.Synchronous > 0
	if managed && !brief { // pgherd chooses other standbys, as it does not during a restart.
		without := &stepper{State: s.clone(), now: s.now}
		without.nodes[a.ID].Status = cluster.Down
		others = len(without.syncKeeper().availableSyncNames(p))
	}
	const irreplaceable = ", because no other synchronous standby can replace it"
	lasting := !managed || (s.config.SynchronousStrict && others == 0)
	switch {
	case others >= p.Last.Acks:
		return ""
	case lasting && !a.stops:
		return fmt.Sprintf("commits still depend on node %d%s; they stop if its server does", a.ID, irreplaceable)
	case lasting, brief && s.config.SynchronousStrict:
		return "commits wait " + a.while + irreplaceable
	case brief:
		return "commits wait " + a.while + irreplaceable + "; if it is slow to return, they are asynchronous until it has caught up"
	case others == 0:
		return "commits are asynchronous " + a.while + irreplaceable + "; a failure of the primary may lose them"
	}
	return fmt.Sprintf("only %d of %d synchronous standbys confirm commits %s", others, p.Last.Acks, a.while)
}

// harmOfPromotion returns the warnings for PROMOTE NODE. An ordinary switchover has none.
func (s *stepper) harmOfPromotion(node cluster.NodeID, mode Mode) (warnings []string) {
	if mode == Force {
		remaining := s.obstacles(&preflight{Node: node, Mode: Force})
		for _, o := range s.obstacles(&preflight{Node: node, Mode: Switchover}) {
			if o.kind != undetermined && !slices.Contains(remaining, o) {
				warnings = append(warnings, "FORCE overrides this obstacle, and may lose commits: "+o.problem)
			}
		}
	}
	warnings = append(warnings, s.nodes.endedBackups(&s.nodes[node])...)
	if !s.lacksPrimary() && !s.nodes.unstoppable(s.primary) {
		warnings = append(warnings, s.nodes.endedBackups(&s.nodes[s.primary])...)
	}
	standbys := 0 // standbys counts those that the new primary will have in service.
	for _, n := range s.candidates() {
		if n.ID != node && n.ID != s.primary {
			standbys++
		}
	}
	if !s.lacksPrimary() && !s.nodes.unstoppable(s.primary) {
		standbys++
	}
	const until = " until another node is back in service"
	switch {
	case standbys > 0 && standbys < s.config.Synchronous && !s.config.SyncWALStore:
		warnings = append(warnings,
			fmt.Sprintf("only %d of %d synchronous standbys confirm commits", standbys, s.config.Synchronous)+until)
	case standbys > 0, s.config.SyncWALStore:
	case s.config.SynchronousStrict:
		warnings = append(warnings, "commits wait"+until+", because failover.synchronous_strict is on")
	case s.config.Synchronous > 0:
		warnings = append(warnings, "commits are asynchronous"+until)
	}
	if standbys == 0 {
		warnings = append(warnings, fmt.Sprintf("node %d will have no standby that can take over", node)+until)
	}
	return warnings
}
