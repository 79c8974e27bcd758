package decide

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/pgherd/pgherd/internal/cluster"
)

// chooseCandidate returns the best standby that may be promoted. A standby requested with PROMOTE must have
// as much WAL as that one, unless it is forced.
func (s *stepper) chooseCandidate() (candidate, error) {
	known := slices.DeleteFunc(slices.Clone(s.op.Candidates), func(c candidate) bool { return c.EndUnknown && !s.op.Force })
	eligible := slices.DeleteFunc(slices.Clone(known), func(c candidate) bool { return c.ProofOnly })
	if len(eligible) == 0 {
		return candidate{}, errors.New("no standby reported its WAL position")
	}
	if !s.op.Force {
		if later := slices.MaxFunc(s.op.Candidates, compareWAL); !s.promotionPending && s.wal.highWater.Timeline != 0 && later.Timeline > s.wal.highWater.Timeline {
			return candidate{}, Refuse("Run PROMOTE NODE n FORCE on the node whose history you want to keep.",
				"node %d is on a later timeline, so a node was promoted outside pgherd", later.Node)
		}
		var err error
		if eligible, err = s.eligibleCandidates(known); err != nil {
			return candidate{}, err
		}
	}
	best := newRanking(s.config, s.op.From).best(eligible)
	if err := s.checkLag(known, best.Received); err != nil && !s.op.Force {
		return candidate{}, err
	}
	if s.op.To == cluster.NoNode || s.op.To == best.Node {
		return best, nil
	}
	i := slices.IndexFunc(known, func(c candidate) bool { return c.Node == s.op.To && !c.ProofOnly })
	if i < 0 {
		return candidate{}, fmt.Errorf("node %d did not report its WAL position", s.op.To)
	}
	if wanted := known[i]; s.op.Force || compareWAL(wanted, best) >= 0 {
		return wanted, nil
	}
	return candidate{}, Refuse(fmt.Sprintf("Run PROMOTE NODE %d instead, or add FORCE and lose the missing WAL.", best.Node),
		"node %d has WAL only up to %s, but node %d has WAL up to %s", s.op.To, known[i].Received, best.Node, best.Received)
}

// eligibleCandidates returns the standbys that may be promoted, or an error that says why none may.
func (s *stepper) eligibleCandidates(found []candidate) ([]candidate, error) {
	if err := s.checkQuorum(found); err != nil {
		return nil, err
	}
	const hint = "Start the primary, or run PROMOTE NODE n FORCE and risk losing commits."
	eligible := slices.DeleteFunc(slices.Clone(found), func(c candidate) bool { return c.ProofOnly || s.config.priority(c.Node) == 0 })
	if len(eligible) == 0 {
		return nil, Refuse(hint, "all reachable standbys are excluded from promotion (failover_priority 0)")
	}
	eligible = slices.DeleteFunc(eligible, func(c candidate) bool { return !s.hasAcknowledged(c, found) })
	if len(eligible) > 0 {
		return s.keepingDecodedChanges(eligible, found)
	}
	if most := slices.MaxFunc(found, compareWAL); s.hasAcknowledged(most, found) {
		return nil, Refuse(hint, "only node %d may have all acknowledged commits, but it is out of service or has failover_priority 0", most.Node)
	}
	return nil, Refuse(hint, "no standby is proven to have all acknowledged commits, which extend at least to %s", s.wal.acknowledged)
}

// hasAcknowledged reports whether c is proven to have every commit that waited for synchronous
// standbys. A commit that c lacks would be on sync.set.Acks of them, each of which has more WAL than c,
// has not reported, or has lost WAL that it once had.
func (s *stepper) hasAcknowledged(c candidate, found []candidate) bool {
	if s.sync.set.Acks == 0 {
		return true
	}
	mayHaveMore := s.sync.set.Others
	for _, name := range s.sync.set.WALStores {
		if !c.hasStore(name) {
			mayHaveMore++
		}
	}
	if k := c.bestStore(); k != nil {
		c.Timeline, c.Received = k.Timeline, k.End
	}
	for _, id := range s.sync.set.Members {
		if !slices.ContainsFunc(found, func(m candidate) bool {
			return m.Node == id && !m.EndUnknown && m.Received >= s.nodes[id].MaxReplayed && compareWAL(m, c) <= 0
		}) {
			mayHaveMore++
		}
	}
	return mayHaveMore < s.sync.set.Acks && c.Received >= s.wal.acknowledged
}

// needingReplay returns the standbys that must replay their WAL to find its end before a candidate can
// be chosen. Doing so ends a standby's pause or delay, so such a standby is included only if the
// failover cannot do without it.
func (s *stepper) needingReplay() []candidate {
	open := slices.DeleteFunc(slices.Clone(s.op.Candidates), func(c candidate) bool {
		return !c.EndUnknown || slices.Contains(s.op.ReplayRequested, c.Node) || (s.op.Force && c.Node != s.op.To)
	})
	_, err := s.chooseCandidate()
	switch {
	case err != nil || s.op.Force:
		return preferUndelayed(open)
	case s.sync.set.Acks > 0:
		return nil
	}
	return slices.DeleteFunc(open, func(c candidate) bool { return c.replayHeld() || c.ProofOnly })
}

// isLossless reports whether commits were synchronous and every acknowledged commit is proven to be in
// the new primary's WAL.
func (s *stepper) isLossless() bool {
	op := s.op
	i := slices.IndexFunc(op.Candidates, func(c candidate) bool { return c.Node == op.To })
	synchronous := s.sync.set.Acks > 0 && !s.sync.asynchronous
	compared := op.Kind == OpFailover && op.From != cluster.NoNode && i >= 0
	if !synchronous || !compared || op.Unproven {
		return false
	}
	newPrimary := &s.nodes[op.To]
	return !newPrimary.Diverged && !newPrimary.Forked && op.CandidateEnd >= s.wal.acknowledged && s.hasAcknowledged(op.Candidates[i], op.Candidates)
}

// reportLoss logs and returns what is known to be lost when the new primary continues from w.LSN.
func (s *stepper) reportLoss(w cluster.Switch) cluster.Loss {
	op, end := s.op, w.LSN
	if slots := s.logicalSlotsMissingOn(op.To); op.Kind == OpFailover && len(slots) > 0 {
		s.note(missingSlotsFormat, op.To, strings.Join(slots, ", "), s.primary)
	}
	if op.From == cluster.NoNode || op.Kind == OpExternal || (op.Kind == OpSwitchover && w.Complete) {
		return cluster.LossUnknown
	}
	had := max(s.wal.highWater.End, s.wal.lagMark)
	if p := &s.nodes[op.From]; !s.isForeign(p) && !p.Forked {
		had = max(had, p.Last.Received)
	}
	if op.OldEnd < cluster.MaxLSN {
		had = max(had, op.OldEnd)
	}
	switch {
	case w.Complete:
		s.note("nothing is lost: node %d shut down cleanly, and node %d has all of its WAL, up to %s", op.From, op.To, op.OldEnd)
	case w.Lossless:
		s.note("no commit that waited for a synchronous standby is lost")
	case had == 0:
		s.note("the amount of lost WAL is unknown: node %d never reported its position; node %d continues from %s", op.From, op.To, end)
	case had > end:
		s.note("at least %d bytes of WAL are lost: node %d last reported WAL up to %s, but node %d has WAL only up to %s",
			had-end, op.From, had, op.To, end)
		return cluster.LostWAL
	default:
		s.note("node %d has all WAL that node %d last reported, up to %s; any later WAL that was not replicated is lost",
			op.To, op.From, had)
	}
	return cluster.LossUnknown
}

// LossExamined is what a recovery has found in the WAL of the primary whose epoch has ended.
type LossExamined struct {
	Epoch cluster.Epoch
	Loss  cluster.Loss
}

func (LossExamined) event() {}

// onLossExamined records what a recovery has found out about the loss at a change of primary. Lost
// commits stay on record, because a second recovery may see only a part of the WAL.
func (s *stepper) onLossExamined(e LossExamined) {
	i := slices.IndexFunc(s.switches, func(w cluster.Switch) bool { return w.EndedEpoch == e.Epoch })
	if i < 0 || s.switches[i].ProvenLossless() || s.switches[i].Loss == cluster.LostCommits {
		return
	}
	w := &s.switches[i]
	w.Loss = e.Loss
	if e.Loss == cluster.LostNothing {
		s.note("no commit was lost when node %d was replaced: its WAL has none after %s", w.Cause.From, w.LSN)
	}
	s.save()
}
