package decide

import (
	"errors"
	"fmt"
	"slices"

	"github.com/pgherd/pgherd/internal/cluster"
)

// election decides which standby may replace the primary, and whether that loses commits. It changes nothing.
type election struct {
	config           Config
	nodes            nodeList
	primary          cluster.NodeID
	promotionPending bool
	op               *operation // op is nil before a failover has begun.
	sync             syncState
	wal              walMarks
	histories        histories

	knownEnd cluster.LSN // knownEnd is how far the standbys have had time to receive the primary's WAL, or 0.
	// awaited has the standbys that are proven to have all WAL that a consumer of a logical failover slot may have. A
	// failover needs one of them to compare its candidate with. It is empty without such slots.
	awaited []cluster.NodeID
}

// election returns the election on the facts as they are now.
func (s *stepper) election() election {
	e := election{config: s.config, nodes: s.nodes, primary: s.primary, promotionPending: s.promotionPending,
		op: s.op, sync: s.sync, wal: s.wal, histories: s.histories(), awaited: s.standbySlots.awaitedIn(s.epoch)}
	if s.primary != cluster.NoNode && !s.primaryBecameStandby() && !s.promotionPending {
		e.knownEnd = max(s.nodes[s.primary].settledWALEnd(), s.wal.lagMark)
	}
	return e
}

// judge returns the standby to promote, or why there is none. It is the only judge of a promotion after a crash.
func (e election) judge(p poll) (candidate, error) {
	best, err := e.chooseByPosition(p)
	if losses := e.hiddenLosses(p); len(losses) > 0 {
		return candidate{}, obstaclesError(append(losses, obstaclesIn(err)...))
	}
	return best, err
}

// hiddenLosses returns what a requested promotion may lose although the positions do not show it. No fetch helps against
// that, so the request is refused before it changes a standby.
func (e election) hiddenLosses(p poll) (losses []obstacle) {
	if !p.preliminary || p.wanted == cluster.NoNode || p.force {
		return nil
	}
	add := func(hint, problem string, args ...any) {
		losses = append(losses, obstacle{permanent, fmt.Sprintf(problem, args...), hint})
	}
	hint := fmt.Sprintf("Run PROMOTE NODE %d FORCE to discard that history.", p.wanted)
	if old := &e.nodes[p.from]; old.Fault.ambiguous() {
		add(hint, "node %d %s", old.ID, old.Fault.Text)
	} else if later := e.histories.nodeOnLaterTimeline(); later != nil {
		add(hint, "node %d is on a later timeline, so a node was promoted outside pgherd", later.ID)
	}
	end := e.nodes[p.wanted].Last.Received
	for _, other := range p.found {
		if other.Node != p.wanted && e.sync.set.Acks == 0 && e.nodes[other.Node].mayHideMoreThan(end) {
			add(fmt.Sprintf("End the delay or pause of node %d, or add FORCE and lose the commits that only it has.", other.Node),
				"node %d may have more WAL: it has restarted, and its replay is delayed or paused", other.Node)
		}
	}
	return losses
}

// chooseByPosition is the part of judge that compares WAL positions, and whose result a fetch can change.
func (e election) chooseByPosition(p poll) (candidate, error) {
	known := slices.DeleteFunc(slices.Clone(p.found), func(c candidate) bool { return c.EndUnknown && !p.force })
	eligible := slices.DeleteFunc(slices.Clone(known), func(c candidate) bool { return c.ProofOnly })
	if len(eligible) == 0 {
		return candidate{}, errors.New("no standby reported its WAL position")
	}
	if !p.force {
		later := slices.MaxFunc(p.found, compareWAL)
		if !e.promotionPending && e.wal.highWater.Timeline != 0 && later.Timeline > e.wal.highWater.Timeline {
			return candidate{}, Refuse("Run PROMOTE NODE n FORCE on the node whose history you want to keep.",
				"node %d is on a later timeline, so a node was promoted outside pgherd", later.Node)
		}
		var err error
		if eligible, err = e.eligibleCandidates(known, p.wanted); err != nil {
			return candidate{}, err
		}
	}
	best := newRanking(e.config, p.from).best(eligible)
	i := slices.IndexFunc(known, func(c candidate) bool { return c.Node == p.wanted && !c.ProofOnly })
	if i >= 0 && compareWAL(known[i], best) > 0 {
		best = known[i]
	}
	if err := e.checkLag(best, known, p.sources); err != nil && !p.force {
		return candidate{}, err
	}
	if p.wanted == cluster.NoNode {
		return best, nil
	}
	if i < 0 {
		return candidate{}, fmt.Errorf("node %d did not report its WAL position", p.wanted)
	}
	if p.force {
		return known[i], nil
	}
	return known[i], checkRequested(known[i], eligible, slices.Concat(known, p.sources))
}

// checkRequested returns an error if a standby that an administrator has named would lack WAL that another has.
func checkRequested(wanted candidate, eligible, all []candidate) error {
	isEligible := func(id cluster.NodeID) bool {
		return slices.ContainsFunc(eligible, func(c candidate) bool { return c.Node == id })
	}
	if isEligible(wanted.Node) {
		wanted = wanted.withStoredWAL()
	}
	others := slices.DeleteFunc(slices.Concat(eligible, all), func(c candidate) bool { return c.Guessed })
	most := slices.MaxFunc(append(others, wanted), compareWAL)
	if compareWAL(wanted, most) >= 0 {
		return nil
	}
	hint := fmt.Sprintf("Allow node %d to stream from node %d and try again", wanted.Node, most.Node)
	if isEligible(most.Node) {
		hint = fmt.Sprintf("Run PROMOTE NODE %d instead", most.Node)
	}
	return Refuse(hint+", or add FORCE and lose the missing WAL.",
		"node %d has WAL only up to %s, but node %d has WAL up to %s", wanted.Node, wanted.Received, most.Node, most.Received)
}

// withStoredWAL returns c as it will be when it has fetched the rest from a WAL store.
func (c candidate) withStoredWAL() candidate {
	if k := c.bestStore(); k != nil && !c.Guessed {
		c.Timeline, c.Received = k.Timeline, k.End
	}
	return c
}

// eligibleCandidates returns the standbys that may be promoted, or an error that says why none may. The
// preflight checks the priority of wanted.
func (e election) eligibleCandidates(found []candidate, wanted cluster.NodeID) ([]candidate, error) {
	if err := e.checkQuorum(found); err != nil {
		return nil, err
	}
	const hint = "Start the primary, or run PROMOTE NODE n FORCE and risk losing commits."
	eligible := slices.DeleteFunc(slices.Clone(found), func(c candidate) bool {
		return c.ProofOnly || (e.config.priority(c.Node) == 0 && c.Node != wanted)
	})
	if len(eligible) == 0 {
		return nil, Refuse(hint, "all reachable standbys are excluded from promotion (failover_priority 0)")
	}
	eligible = slices.DeleteFunc(eligible, func(c candidate) bool { return !e.hasAcknowledged(c, found) })
	if len(eligible) > 0 {
		return e.keepingDecodedChanges(eligible, found)
	}
	if most := slices.MaxFunc(found, compareWAL); e.hasAcknowledged(most, found) {
		return nil, Refuse(hint,
			"only node %d may have all acknowledged commits, but it is out of service or has failover_priority 0", most.Node)
	}
	return nil, Refuse(hint, "no standby is proven to have all acknowledged commits, which extend at least to %s",
		e.wal.acknowledged)
}

// hasAcknowledged reports whether c is proven to have every commit that waited for synchronous
// standbys. A commit that c lacks would be on sync.set.Acks of them, each of which has more WAL than c,
// has not reported, or has lost WAL that it once had.
func (e election) hasAcknowledged(c candidate, found []candidate) bool {
	if e.sync.set.Acks == 0 {
		return true
	}
	mayHaveMore := e.sync.set.Others
	for _, name := range e.sync.set.WALStores {
		if !c.hasStore(name) {
			mayHaveMore++
		}
	}
	c = c.withStoredWAL()
	for _, id := range e.sync.set.Members {
		if !slices.ContainsFunc(found, func(m candidate) bool {
			return m.Node == id && !m.EndUnknown && m.assumedEnd() >= e.nodes[id].MaxReplayed && compareWAL(m, c) <= 0
		}) {
			mayHaveMore++
		}
	}
	return mayHaveMore < e.sync.set.Acks && c.assumedEnd() >= e.wal.acknowledged
}

// needingReplay returns the standbys that must replay their WAL to find its end before a candidate can
// be chosen. Doing so ends a standby's pause or delay, so such a standby is included only if the
// failover cannot do without it, and never if it has priority 0.
func (e election) needingReplay() []candidate {
	open := slices.DeleteFunc(slices.Clone(e.op.Candidates), func(c candidate) bool {
		keepsDelay := c.replayHeld() && e.config.priority(c.Node) == 0 && c.Node != e.op.To
		return !c.EndUnknown || keepsDelay || slices.Contains(e.op.ReplayRequested, c.Node) || (e.op.Force && c.Node != e.op.To)
	})
	_, err := e.foresee(e.op.poll())
	switch {
	case err != nil || e.op.Force:
		return preferUndelayed(open)
	case e.sync.set.Acks > 0:
		return nil
	}
	return slices.DeleteFunc(open, func(c candidate) bool { return c.replayHeld() || c.ProofOnly })
}

// isLossless reports whether commits were synchronous and every acknowledged commit is proven to be in
// the new primary's WAL.
func (e election) isLossless() bool {
	op := e.op
	i := slices.IndexFunc(op.Candidates, func(c candidate) bool { return c.Node == op.To })
	synchronous := e.sync.set.Acks > 0 && !e.sync.asynchronous
	compared := op.Kind == OpFailover && op.From != cluster.NoNode && i >= 0
	if !synchronous || !compared || op.Unproven {
		return false
	}
	newPrimary := &e.nodes[op.To]
	return !newPrimary.Diverged && !newPrimary.Forked && op.CandidateEnd >= e.wal.acknowledged &&
		e.hasAcknowledged(op.Candidates[i], op.Candidates)
}
