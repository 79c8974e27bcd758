package decide

import (
	"errors"
	"slices"
)

// The standby with the most WAL is not always the one to promote: it may have a backlog, a delay or
// failover_priority 0. A better standby then fetches the rest from it, and reports its position again. The election
// uses only reported positions, so after a fetch that has failed, it ends as it would have without one.

// ErrStillReceiving is the result of a Freeze if the standby answers, but keeps its WAL receiver.
var ErrStillReceiving = errors.New("replay is delayed, blocked or busy, and has not applied the change")

// usefulFetch returns a standby that should fetch WAL, and the one that has it. best is the winner without that.
func (e election) usefulFetch(best candidate) (taker, giver candidate, useful bool) {
	known := slices.DeleteFunc(slices.Concat(e.op.Candidates, e.op.Sources), func(c candidate) bool {
		return c.EndUnknown || c.Timeline != best.Timeline
	})
	if e.op.Fetched || e.op.Request != 0 || len(known) < 2 {
		return taker, giver, false
	}
	giver = slices.MaxFunc(known, compareWAL)
	var filled []candidate // filled has the promotable standbys as they would be after a fetch.
	for _, c := range known {
		if c.Node == best.Node || (!c.ProofOnly && !c.replayHeld() && e.config.priority(c.Node) > 0) {
			c.Received = giver.Received
			filled = append(filled, c)
		}
	}
	taker = newRanking(e.config, e.op.From).best(filled)
	store := best.bestStore()
	savesCommits := best.Received < giver.Received && (store == nil || store.End < giver.Received)
	isSlow := best.backlog() > taker.backlog()+readyMargin || (best.ReplayFailed && best.backlog() > 0)
	savesTime := taker.Node != best.Node && (isSlow || best.replayHeld())
	lacksWAL := slices.ContainsFunc(known, func(c candidate) bool { return c.Node == taker.Node && c.Received < giver.Received })
	return taker, giver, lacksWAL && (savesCommits || savesTime)
}

// startFetch starts a useful fetch, and reports whether there is one.
func (s *stepper) startFetch(best candidate) bool {
	taker, giver, useful := s.election().usefulFetch(best)
	if useful {
		s.op.Fetched = true
		s.progress("failover: node %d fetches the WAL up to %s from node %d", taker.Node, giver.Received, giver.Node)
		for i := range s.op.Candidates { // Until it reports again, its WAL receiver may be running.
			if c := &s.op.Candidates[i]; c.Node == taker.Node {
				c.ProofOnly = true
			}
		}
		s.startAction(Action{Kind: Fetch, Node: taker.Node, To: giver.Node, Patient: true,
			Options: FollowOptions{UpTo: giver.Received, Conninfo: s.nodes[taker.Node].SavedConninfo}})
	}
	return useful
}
