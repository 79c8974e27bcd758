package decide

import (
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
)

// leavingTime is how long a host that has announced its shutdown counts as leaving, unless its server restarts.
const leavingTime = time.Minute

func (n *nodeView) isLeaving(now time.Time) bool { return now.Before(n.LeavingUntil) }

// requestVacate handles the announcement that n's host shuts down. A primary is replaced by a switchover. If that
// fails, the failover does not wait for a restart. A reply with an error means that another attempt may succeed.
func (s *stepper) requestVacate(e Requested, n *nodeView) {
	n.LeavingUntil = s.now.Add(leavingTime)
	automatic := s.config.Auto && !s.auto.paused && n.Flag == cluster.AllowToFailover && s.upgrade == nil
	switch {
	case !automatic || !n.Access.HasHostAccess():
		s.out.reply(e.Number, nil)
	case !s.startupDone || s.op != nil || s.preflight != nil:
		s.out.reply(e.Number, errBusy)
	case n.ID != s.primary || n.Status == cluster.Down:
		s.out.reply(e.Number, nil)
	case n.ID != s.activePrimary():
		s.out.reply(e.Number, Refuse("Try again.", "node %d is not confirmed as the primary yet", n.ID))
	default:
		s.switchAwayFrom(n, e.Number)
	}
}

func (s *stepper) switchAwayFrom(p *nodeView, request uint64) {
	var ready []candidate
	var transient error
	for _, n := range s.candidates() {
		switch list := s.obstacles(&preflight{Node: n.ID, Mode: Switchover}); {
		case s.config.priority(n.ID) == 0 || n.isLeaving(s.now):
		case len(list) == 0: // Each of these standbys will receive all WAL.
			ready = append(ready, candidate{Node: n.ID, Result: Result{Received: p.Last.Received, Replayed: n.Last.Replayed}})
		case worthWaiting(list):
			transient = cannotPromote(n.ID, list)
		}
	}
	if len(ready) == 0 {
		s.noteOnce("the host of the primary is shutting down, and no standby is ready for a switchover")
		s.out.reply(request, transient)
		return
	}
	to := newRanking(s.config, p.ID).best(ready).Node
	s.out.note("the host of node %d is shutting down: switching over to node %d", p.ID, to)
	s.requestPromote(Requested{Number: request, Mode: Switchover, Unfinished: AbortAtOnce}, &s.nodes[to])
}
