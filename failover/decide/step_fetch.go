package decide

import (
	"errors"
	"slices"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
)

// The standby with the most WAL is not always the one to promote: it may have a backlog, a delay or
// failover_priority 0, be out of service, or not be the one that was requested. A better standby then fetches the rest
// from it, and reports its position again. Only then is the promotion judged. That uses only reported positions, so after
// a fetch that has failed, the failover ends as it would have without one.

// ErrStillReceiving is the result of a Freeze if the standby answers, but keeps its WAL receiver.
var ErrStillReceiving = errors.New("replay is delayed, blocked or busy, and has not applied the change")

// maxFetchRetryDelay is the longest wait after a failover that a fetch has not saved.
const maxFetchRetryDelay = 30 * time.Second

// transfer says that one standby gets its missing WAL from another.
type transfer struct{ taker, giver candidate }

// applyTo returns the poll as it would be after the transfer.
func (t transfer) applyTo(p poll) poll {
	p.found = slices.Clone(p.found)
	i := slices.IndexFunc(p.found, func(c candidate) bool { return c.Node == t.taker.Node })
	p.found[i] = p.found[i].withWALOf(t.giver)
	return p
}

// withWALOf returns c as it will be when it has fetched the rest from giver.
func (c candidate) withWALOf(giver candidate) candidate {
	c.Received, c.Guessed = giver.Received, giver.Guessed
	return c
}

// possibleFetch returns the transfer that gives the best standby all WAL, if that standby lacks any.
func (e election) possibleFetch(p poll) (t transfer, possible bool) {
	takers := slices.DeleteFunc(slices.Clone(p.found), func(c candidate) bool { return !e.mayFetch(c, p) })
	if len(takers) == 0 {
		return t, false
	}
	timeline := slices.MaxFunc(takers, compareWAL).Timeline
	cannotShare := func(c candidate) bool { return c.Timeline != timeline || !e.hasSharedHistory(c) }
	takers = slices.DeleteFunc(takers, cannotShare)
	t.giver = slices.MaxFunc(slices.DeleteFunc(slices.Concat(p.found, p.sources), cannotShare), compareWAL)
	filled := slices.Clone(takers)
	for i := range filled {
		filled[i] = filled[i].withWALOf(t.giver)
	}
	best := newRanking(e.config, p.from).best(filled)
	t.taker = takers[slices.IndexFunc(takers, func(c candidate) bool { return c.Node == best.Node })]
	return t, t.taker.assumedEnd() < t.giver.assumedEnd()
}

// mayFetch reports whether c could be promoted after a fetch. A standby that is forced despite a pause or a delay is
// meant to stay where it is.
func (e election) mayFetch(c candidate, p poll) bool {
	isWanted := c.Node == p.wanted && !c.replayHeld()
	isElectable := p.wanted == cluster.NoNode && e.config.priority(c.Node) > 0
	return (isWanted || isElectable) && !c.ProofOnly && e.hasSharedHistory(c) && !slices.Contains(p.fetched, c.Node)
}

// hasSharedHistory reports whether c has a position in the WAL of the cluster that is known, or can be found without
// ending a delay.
func (e election) hasSharedHistory(c candidate) bool {
	isHidden := c.EndUnknown || (c.Guessed && c.replayHeld())
	return !isHidden && !e.nodes[c.Node].Diverged && !e.nodes[c.Node].Forked
}

// usefulFetch returns a transfer that makes a promotion possible, or that saves commits or time. After a fetch that has
// failed, another standby tries only to avoid a refusal.
func (e election) usefulFetch(p poll) (t transfer, useful bool) {
	t, possible := e.possibleFetch(p)
	if !possible {
		return t, false
	}
	best, refusal := e.chooseByPosition(p)
	if refusal != nil {
		_, refusal = e.chooseByPosition(t.applyTo(p))
		return t, refusal == nil
	}
	savesCommits := best.withStoredWAL().assumedEnd() < t.giver.assumedEnd()
	backlog := t.giver.assumedEnd().Sub(t.taker.Replayed)
	isSlow := best.backlog() > backlog+readyMargin || (best.ReplayFailed && best.backlog() > 0)
	savesTime := t.taker.Node != best.Node && (isSlow || best.replayHeld())
	return t, len(p.fetched) == 0 && (savesCommits || savesTime)
}

// foresee is judge on the assumption that a useful fetch succeeds.
func (e election) foresee(p poll) (candidate, error) {
	if t, useful := e.usefulFetch(p); useful {
		p = t.applyTo(p)
	}
	return e.judge(p)
}

// retryDelay returns the wait after a failover that is given up. A fetch that keeps failing takes long, and would leave
// the administrator little time to run a command, so the wait then grows with the outage.
func (s *stepper) retryDelay() time.Duration {
	if len(s.op.Fetched) == 0 || s.op.From == cluster.NoNode || s.nodes[s.op.From].Failures == 0 {
		return operationRetryDelay
	}
	return min(max(operationRetryDelay, s.now.Sub(s.nodes[s.op.From].FirstFailureBegan)/2), maxFetchRetryDelay)
}

// yieldToForce gives up an automatic failover that waits for a fetch, which may be failing again and again.
func (s *stepper) yieldToForce(e Requested) {
	isFetching := s.op != nil && s.op.Request == 0 && s.op.Phase == phaseCollect && len(s.op.Fetched) > 0
	if isFetching && e.Kind == RequestPromote && e.Mode == Force {
		s.abort(errors.New("an administrator has forced a promotion"))
	}
}

func (s *stepper) startFetch(t transfer) {
	s.op.Fetched = append(s.op.Fetched, t.taker.Node)
	s.progress("failover: node %d fetches the WAL up to %s from node %d", t.taker.Node, t.giver.Received, t.giver.Node)
	for i := range s.op.Candidates { // Until it reports again, its WAL receiver may be running.
		if c := &s.op.Candidates[i]; c.Node == t.taker.Node {
			c.ProofOnly = true
		}
	}
	s.startAction(Action{Kind: Fetch, Node: t.taker.Node, To: t.giver.Node, Patient: true,
		Options: FollowOptions{UpTo: t.giver.Received, Conninfo: s.nodes[t.taker.Node].SavedConninfo}})
}
