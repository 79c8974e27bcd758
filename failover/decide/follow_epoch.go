package decide

import (
	"slices"

	"github.com/pgherd/pgherd/internal/cluster"
)

// A change of primary begins an epoch, and its cluster.Switch tells sessions whether what they have seen
// has survived. The timeline history file would need the REPLICATION attribute, so the switch point is
// taken from what the new primary has replayed.

// standbyRun is what a node reported while it was a standby.
type standbyRun struct {
	started  cluster.ServerStart
	timeline cluster.Timeline
	replayed cluster.LSN
	sender   int // sender is the process ID of the WAL sender that the standby last used, or 0.
	// relay is the other standby from which the standby last streamed. It is valid if cascades is set.
	relay    cluster.NodeID
	cascades bool
}

func (r standbyRun) cascadesFrom(id cluster.NodeID) bool { return r.cascades && r.relay == id }

// trackUpstreams records the standbys' WAL senders, and which standbys stream from another standby. That
// one must have streamed from the primary since, or it may have been about to be promoted.
func (nodes nodeList) trackUpstreams(primary cluster.NodeID) {
	for i := range nodes {
		n := &nodes[i]
		if n.Link.From == cluster.NoNode {
			continue
		}
		from, run := &nodes[n.Link.From], &n.Standby
		relays := from.isLiveStandby() && from.Last.Began.After(n.Link.FirstSeen) && nodes.streamsFrom(from, primary)
		run.sender, run.relay, run.cascades = n.Link.Sender, from.ID, relays || run.cascadesFrom(from.ID)
	}
}

// trackHandover keeps the facts from n's report r that describe the end of the current epoch.
func (s *stepper) trackHandover(n *nodeView, r Report) {
	f := &s.followed
	switch {
	case n.isLiveStandby():
		n.Standby.started, n.Standby.timeline, n.Standby.replayed = r.Started, r.Timeline, r.Replayed
	case n.ID == s.primary && n.Last.Role == cluster.Primary && r.Outcome != Alive:
		f.walEnd = max(f.walEnd, r.Received)
		f.shutDown = f.shutDown || (r.ShuttingDown && !r.Immediate)
	}
}

// followPrimary makes p the primary. It begins an epoch unless p continues the current one.
func (s *stepper) followPrimary(p *nodeView) {
	s.followed.servedAt = s.now
	if p.Last.Outcome != Alive {
		return
	}
	mark := s.wal.highWater
	if p.ID != s.primary || s.wal.changedTimeline(p) ||
		(p.Last.Started.Differs(mark.Started) && p.Last.history().Lacks(mark)) {
		s.beginFollowedEpoch(p)
	}
	s.raiseHighWater(p)
	s.followed = followState{id: p.ID, syncNodes: s.nodes.withAllCommits(p), walEnd: p.Last.Received, servedAt: s.now,
		probedAt: p.Last.Began, listing: s.followed.listing, detached: s.followed.detached}
	s.lastNote.general = ""
}

func (w *walMarks) changedTimeline(p *nodeView) bool {
	return p.Last.Timeline != w.highWater.Timeline && p.Last.Timeline != 0 && w.highWater.Timeline != 0
}

func (s *stepper) beginFollowedEpoch(p *nodeView) {
	if s.epoch == 0 {
		s.epoch = s.firstFollowedEpoch()
	} else {
		s.markForkedStandbys(p)
		s.endEpoch(s.withExternalLoss(s.switchTo(p)))
	}
	s.primary, s.wal.highWater, p.Forked = p.ID, cluster.History{}, false
	for _, n := range s.nodes {
		if n.ID != p.ID && n.Last.Outcome == Alive {
			s.out.emit(Action{Kind: Probe, Node: n.ID})
		}
	}
}

// firstFollowedEpoch continues the numbers of earlier processes.
func (s *State) firstFollowedEpoch() cluster.Epoch {
	if n := len(s.earlierSwitches); n > 0 {
		return s.earlierSwitches[n-1].EndedEpoch + 1
	}
	return 1
}

// switchTo describes how much of the old primary's WAL p is known to have.
func (s *stepper) switchTo(p *nodeView) cluster.Switch {
	mark, f, run := s.wal.highWater, s.followed, p.Standby
	w := cluster.Switch{Cause: s.cause(string(OpExternal), f.id, p.ID)}
	seenAsStandby := run.started == p.Last.Started && run.timeline == mark.Timeline
	// An address that follows the primary never leads to a standby. But a server that has run beside the old primary was one.
	ranBesidePrimary := !p.Last.CleanStart && p.Last.Uptime > p.Last.Began.Sub(f.probedAt)
	switch {
	case mark.Timeline == 0 || p.Last.Timeline == 0:
	case p.Last.Timeline == mark.Timeline && !p.Last.history().Lacks(mark): // The server has a new address.
		w.LSN, w.Complete = mark.End, p.Last.Started == mark.Started
		if !w.Complete && p.Last.CleanStart {
			// It has started without recovery, so its files are from the end of a run. A snapshot of the running
			// server would have needed recovery, and a copy from an earlier run would lack WAL.
			w.LSN, w.Complete, w.Lossless, w.Presumed = p.Last.Received, true, true, true
		}
	case (seenAsStandby || ranBesidePrimary) && p.Last.Timeline == mark.Timeline+1:
		// A server that was promoted in this run still reports where its replay ended.
		w.LSN = p.Last.Resumed
		if w.LSN < f.walEnd {
			w = s.withLostWAL(w, w.LSN, f.walEnd)
		}
		// A fast shutdown ends with a checkpoint, and sends that to the standbys. No query shows whether it has arrived.
		w.Complete = f.shutDown && w.LSN > f.walEnd
		w.Lossless = slices.Contains(f.syncNodes, p.ID)
		w.Presumed = w.Complete || w.Lossless
	case seenAsStandby: // p may have followed another timeline since its last report.
		w.LSN = run.replayed
	}
	return w
}

// withAllCommits returns the standbys for which every commit on the primary p waits. There are
// none if the primary may choose among more standbys than it needs.
func (nodes nodeList) withAllCommits(p *nodeView) (ids []cluster.NodeID) {
	eligible := 0
	for _, f := range p.Last.Followers {
		if f.SyncState == "async" || f.SyncState == "" {
			continue
		}
		eligible++
		if n := nodes.provenStandby(p.ID, f.PID); n != nil && f.State == "streaming" {
			ids = append(ids, n.ID)
		}
	}
	if p.Last.Asynchronous || eligible > p.Last.Acks {
		return nil
	}
	return ids
}

// markForkedStandbys flags the standbys that have WAL which p, started from an older copy, writes again
// on the same timeline.
func (s *stepper) markForkedStandbys(p *nodeView) {
	if p.Last.Timeline != s.wal.highWater.Timeline || !p.Last.history().Lacks(s.wal.highWater) {
		return
	}
	for _, n := range s.members() {
		n.Forked = n.Forked || (n.Last.Timeline == p.Last.Timeline && n.Last.Received > p.Last.Resumed)
	}
}
