package decide

import (
	"fmt"
	"slices"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
)

// startupTimeout is how long the first search for the primary waits for nodes that neither answer nor
// refuse connections.
const startupTimeout = 3 * time.Second

// awaitsFirstReports reports whether it is too early for that search. Clients keep an inherited primary meanwhile, so
// its health check gets all of its attempts, as it would have without the restart.
func (s *stepper) awaitsFirstReports() bool {
	if s.startupDone || s.nodes.allHaveVerdict(s.config, s.now) {
		return false
	}
	mayBeSlow := func(n nodeView) bool {
		return n.Inherited && n.Last.Outcome != Starting && !n.hasVerdict(s.config, s.now)
	}
	return s.now.Sub(s.startedAt) < startupTimeout || slices.ContainsFunc(s.nodes, mayBeSlow)
}

// determinePrimary looks for the primary at startup, and for as long as there is none.
func (s *stepper) determinePrimary() {
	if s.awaitsFirstReports() {
		return
	}
	s.startupDone = true
	p, why := s.findPrimary()
	if p == cluster.NoNode {
		if !s.serveOnlyStandbys() {
			s.noteOnce("no primary: " + why)
		}
		return
	}
	s.adoptPrimary(p)
	if s.primary == p {
		s.resumeJournal()
	}
}

// noteOnce logs a message about the primary, unless it repeats the previous one.
func (s *stepper) noteOnce(text string) {
	if s.lastNote.general != text {
		s.lastNote.general = text
		s.out.note("%s", text)
	}
}

// findPrimary prefers the flag ALWAYS_PRIMARY, and then the saved record. Without a record it takes the
// only node that is not in recovery, or the one that every streaming standby follows. If it finds none,
// it returns the reason.
func (s *stepper) findPrimary() (cluster.NodeID, string) {
	if n := s.nodes.alwaysPrimary(); n != cluster.NoNode {
		return n, ""
	}
	if s.primary != cluster.NoNode {
		return s.primary, ""
	}
	var claims []cluster.NodeID
	for _, n := range s.nodes {
		if n.claimsPrimary() && !s.isForeign(&n) && !n.Detached {
			claims = append(claims, n.ID)
		}
	}
	switch len(claims) {
	case 0:
		if why := s.nodes.rejectionReason(); why != "" {
			return cluster.NoNode, why
		}
		return cluster.NoNode, "no usable node is running as a primary; start the previous primary, " +
			"or run PROMOTE NODE n FORCE"
	case 1:
		return claims[0], ""
	}
	return s.nodes.followedByAll(claims)
}

func (nodes nodeList) followedByAll(claims []cluster.NodeID) (cluster.NodeID, string) {
	chosen := cluster.NoNode
	for _, n := range nodes {
		if !n.isLiveStandby() || n.Last.Receiver.Status != "streaming" {
			continue
		}
		for _, c := range claims {
			if !nodes.streamsFrom(&n, c) {
				continue
			}
			if chosen != cluster.NoNode && chosen != c {
				return cluster.NoNode, fmt.Sprintf("nodes %v all claim to be primary, and the standbys follow different ones; "+
					"stop all except the correct primary", claims)
			}
			chosen = c
		}
	}
	if chosen == cluster.NoNode {
		return chosen, fmt.Sprintf("nodes %v all claim to be primary, and no standby follows any of them; stop all "+
			"except the correct primary", claims)
	}
	return chosen, ""
}

// adoptPrimary makes p the primary and updates the status of every node accordingly.
func (s *stepper) adoptPrimary(p cluster.NodeID) {
	s.onlyStandbys = false
	if s.primary != p && s.config.Members > 1 {
		s.proposePrimary(p, 0)
		return
	}
	if s.primary != p {
		if s.primary != cluster.NoNode {
			end, complete := s.histories().survivingWAL(&s.nodes[p])
			s.endEpoch(s.withExternalLoss(s.newSwitch(OpExternal, s.primary, p, end, complete)))
			s.resetHistory(&s.nodes[p])
		} else {
			s.epoch++
		}
		s.primary, s.promotionPending, s.lastNote.general, s.wal.lagMark = p, false, "", 0
	}
	if s.systemID == "" {
		s.systemID = s.nodes[p].Last.SystemID
	}
	if n := &s.nodes[p]; n.Inherited && n.Status == cluster.Waiting && n.claimsPrimary() && n.Last.Started == s.wal.highWater.Started {
		s.setStatus(p, cluster.Up, "") // This run of its server has been verified, so writes need not wait for further reports.
	}
	s.verifyPrimary()
	s.save()
	for i := range s.nodes {
		s.updateStatus(&s.nodes[i])
	}
	// A partial report must not override the saved synchronous set.
	if n := &s.nodes[p]; n.claimsPrimary() && n.Fault.Kind == faultNone && (!n.Last.Partial || s.sync.set.Acks == 0) {
		s.syncKeeper().updateSync(n.Last)
	}
}

// maxSwitches limits State.switches. A session is assumed not to stay idle through more changes of
// primary.
const maxSwitches = 64

func (s *stepper) cause(kind string, from, to cluster.NodeID) cluster.Cause {
	return cluster.Cause{Kind: kind, From: from, To: to, At: s.now}
}

// newSwitch describes a change of primary at the given position. pgherd can only presume that a promotion
// which it has not performed is complete, because the old primary may have been rewound since.
func (s *stepper) newSwitch(kind OpKind, from, to cluster.NodeID, at cluster.LSN, complete bool) cluster.Switch {
	return cluster.Switch{LSN: at, Complete: complete, Presumed: complete && kind == OpExternal && from != to,
		Cause: s.cause(string(kind), from, to)}
}

func (s *stepper) endEpoch(w cluster.Switch) {
	w.EndedEpoch, w.Timeline, w.Started = s.epoch, s.wal.highWater.Timeline, s.wal.highWater.Started
	s.switches = append(s.switches, w)
	s.switches = s.switches[max(0, len(s.switches)-maxSwitches):]
	s.epoch, s.upgrade = s.epoch+1, nil
	s.wal.times = nil
	s.nodes.limitAbsences(w.LSN)
}

// primaryInRecovery handles a recorded primary that is in recovery. An unfinished promotion by pgherd
// is retried. Otherwise, if the node streams from another primary, a switchover was done outside
// pgherd. That primary is then adopted.
func (s *stepper) primaryInRecovery(p *nodeView) {
	if s.isPromotionPending(p.ID) {
		if !s.now.Before(s.auto.retryAt) {
			s.retryPromotion()
		}
		return
	}
	if s.serveDemotedSingleNode() {
		return
	}
	for _, n := range s.nodes {
		if n.claimsPrimary() && !s.isForeign(&n) && s.nodes.streamsFrom(p, n.ID) {
			s.noteOnce(fmt.Sprintf("node %d follows node %d, which was promoted outside pgherd", p.ID, n.ID))
			s.adoptPrimary(n.ID)
			return
		}
	}
	s.setStatus(p.ID, cluster.Down, "was the primary, but is now in recovery")
	s.noteOnce(fmt.Sprintf("no primary: node %d is in recovery; run PROMOTE NODE n FORCE to promote a standby", p.ID))
}

// serveDemotedSingleNode makes a single node that was the primary and is now in recovery a configuration
// with only standbys, and reports whether it did. No other node can become the primary, so there is nothing
// to wait for, and a driver with target_session_attrs must move on to another host. The flag ALWAYS_PRIMARY
// says that the address will lead to the primary again.
func (s *stepper) serveDemotedSingleNode() bool {
	if s.primary == cluster.NoNode || s.nodes.listedCount() != 1 || s.op != nil || s.isPromotionPending(s.primary) {
		return false
	}
	p := &s.nodes[s.primary]
	if !p.isLiveStandby() || p.Flag == cluster.AlwaysPrimary || s.isForeign(p) {
		return false
	}
	s.out.note("node %d, the only node, is now a standby: serving reads and refusing writes", p.ID)
	s.primary, s.onlyStandbys, s.wal.highWater = cluster.NoNode, true, cluster.History{}
	s.setStatus(p.ID, cluster.Up, "")
	return true
}
