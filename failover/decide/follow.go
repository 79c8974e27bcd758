package decide

import (
	"fmt"
	"slices"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
)

// The files follow*.go decide for a cluster that another tool manages (Config.ByOthers). They never
// begin an operation, and request no action that reaches a node except Probe. After every event the
// primary and the status of each node are derived again from the last reports.

// followState is what is remembered about the last primary of a cluster that another tool manages.
type followState struct {
	id        cluster.NodeID   // id is the last primary, even if it has been removed since.
	syncNodes []cluster.NodeID // syncNodes lists the standbys for which all its commits waited.
	walEnd    cluster.LSN      // walEnd is how far its WAL is known to reach.
	shutDown  bool             // shutDown is set if it has announced a fast shutdown.
	servedAt  time.Time        // servedAt is when it was last in service.
	probedAt  time.Time        // probedAt is when its last successful probe began.

	listing listing
	// detached lists the servers that were detached earlier, and have not been recognized among the nodes since.
	detached []cluster.DetachedServer
}

// follow is the part of Step for a cluster that another tool manages.
func (s *stepper) follow(e Event) {
	switch e := e.(type) {
	case Probed:
		s.observe(e)
	case Requested:
		s.out.reply(e.Number, s.followRequest(e))
	case WeightsChanged:
		s.nodes.setWeights(e.Weights)
	case LookedUp:
		s.noteLookup(e)
	case Configured:
		s.config = e.Config
	case Tick:
		s.probeForSuccessor()
	}
	s.followCluster()
}

// observe records a report.
func (s *stepper) observe(e Probed) {
	n := &s.nodes[e.Node]
	if n.isRemoved() || e.Report.Began.Before(n.IgnoreBefore) {
		return
	}
	before := n.Last
	e.Report = n.Listed.screen(e.Report)
	n.applyReport(e.Report, s.now)
	n.Listed.noteFirstServer(e.Report)
	if n.Detached && n.Last.Started != before.Started {
		s.save()
	}
	s.nodes.resolveLinks()
	s.clearForked(n, before)
	s.trackHandover(n, e.Report)
	s.nodes.trackUpstreams(s.primary)
	if n.ID == s.primary && n.claimsPrimary() {
		s.nodes.recordStandings(n)
	}
	if n.ID != s.primary && n.Status == cluster.Up && n.Last.Started.Differs(before.Started) {
		s.setStatus(n.ID, cluster.Quarantine, "has restarted") // It may have been rewound or rebuilt.
	}
	if n.ID == s.primary && n.Failures == 1 {
		s.probeForSuccessor()
	}
	if n.isLiveStandby() && s.nodes.upstreamUnresolved(n) {
		s.probeForUpstream(n)
	}
}

// probeForSuccessor probes the nodes that answer while writes wait, so that a promotion is noticed
// within one Tick.
func (s *stepper) probeForSuccessor() {
	if p := s.activePrimary(); !s.startupDone || s.onlyStandbys || (p != cluster.NoNode && s.nodes[p].Failures == 0) {
		return
	}
	for _, n := range s.nodes {
		if n.Last.Outcome == Alive {
			s.out.emit(Action{Kind: Probe, Node: n.ID})
		}
	}
}

// followCluster determines the cluster, its primary and the status of every node.
func (s *stepper) followCluster() {
	s.restoreDetached()
	if s.awaitsFirstReports() {
		return
	}
	s.startupDone = true
	s.identifyCluster()
	s.attachSuccessor()
	s.updateSplitOff()
	p, doubt := s.choosePrimary()
	if p != cluster.NoNode {
		s.followPrimary(&s.nodes[p])
	}
	s.serveDemotedSingleNode()
	s.updateOnlyStandbys()
	for i := range s.nodes {
		s.updateFollowedStatus(&s.nodes[i], p, doubt)
	}
	switch {
	case p != cluster.NoNode || s.onlyStandbys:
	case doubt != "":
		s.noteOnce("no primary: " + doubt)
	case s.nodes.rejectionReason() != "":
		s.noteOnce("no primary: " + s.nodes.rejectionReason())
	default:
		s.noteOnce("no primary: waiting for the tool that manages the cluster to start or promote a node")
	}
}

// hintByOthers is the hint for a command that would change a node.
const hintByOthers = "With failover.by: others, pgherd changes no node. " +
	"Use the tool that manages the cluster, such as " +
	"patronictl; pgherd follows its changes."

func (s *stepper) followRequest(e Requested) error {
	switch e.Kind {
	case RequestChange:
		s.relistNodes(e.Remove, e.Add)
		return nil
	case RequestPause, RequestResume:
		return Refuse(hintByOthers, "cannot %s failover: another tool manages the cluster", e.Kind)
	case RequestUpgrade:
		return Refuse(hintByOthers, "cannot %s an upgrade: another tool manages the cluster", e.Step)
	case RequestPromote, RequestRecover, RequestRecovered, RequestRestart, RequestMove, RequestMoved:
		return Refuse(hintByOthers, "cannot %s node %d: another tool manages the cluster", e.Kind, e.Node)
	}
	if err := s.nodes.checkExists(e); err != nil {
		return err
	}
	switch n := &s.nodes[e.Node]; e.Kind {
	case RequestAttach:
		return s.attachFollowed(n)
	case RequestDetach:
		return s.detachFollowed(n)
	default:
		n.drain(e.Kind)
		return nil
	}
}

// relistNodes removes and adds nodes. Any node may leave, because the other tool has decided so.
func (s *stepper) relistNodes(leave []cluster.NodeID, join []cluster.Node) {
	s.addresses = slices.Clone(s.addresses)
	for _, id := range leave {
		s.rememberDetached(&s.nodes[id])
		s.removeNode(&s.nodes[id])
		if id == s.primary {
			s.primary = cluster.NoNode
		}
	}
	if s.epoch == 0 && !s.onlyStandbys && len(join) > 0 { // As at startup, a stale primary may answer first.
		s.startupDone, s.startedAt = false, s.now
	}
	for _, n := range join {
		s.addNode(n)
		if !s.nodes[n.ID].HasAnswered {
			s.setStatus(n.ID, cluster.Quarantine, reasonNoAnswerYet)
		}
	}
	s.save()
}

func (s *stepper) attachFollowed(n *nodeView) error {
	if n.Last.Outcome != Alive {
		return Refuse("Start it with the tool that manages the cluster.", "cannot attach node %d: it does not answer (%s)",
			n.ID, n.Last.describeOutcome()).markTransient(n)
	}
	if s.isForeign(n) {
		return Refuse(s.foreignHint(n), "cannot attach node %d: %s", n.ID, s.foreignReason(n))
	}
	if n.Status == cluster.Down {
		n.Detached = false
		s.setStatus(n.ID, cluster.Quarantine, "") // ATTACH overrides auto_failback.
		s.save()
	}
	if s.activePrimary() == cluster.NoNode && n.claimsPrimary() {
		s.setDiverged(n, false)
	}
	s.followCluster()
	if !n.Status.InService() {
		return Refuse(fmt.Sprintf("Node %d returns to service by itself once it streams from the primary.", n.ID),
			"cannot attach node %d: %s", n.ID, n.Reason).markTransient(n)
	}
	return nil
}

// detachFollowed makes pgherd ignore a node, including its timeline and its claim to be the primary.
func (s *stepper) detachFollowed(n *nodeView) error {
	if n.ID == s.activePrimary() {
		return Refuse("Switch over with the tool that manages the cluster first.",
			"cannot detach node %d: it is the primary", n.ID)
	}
	if n.Last.Role == cluster.Primary {
		n.Standing = standingRival
	}
	n.Detached = true
	s.setStatus(n.ID, cluster.Down, reasonDetached)
	s.save()
	return nil
}
