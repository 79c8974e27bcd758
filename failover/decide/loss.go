package decide

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
)

// This file keeps the account of what each change of primary has lost.

// reportLoss logs what is known to be lost in the current operation, and returns w with that.
func (s *stepper) reportLoss(w cluster.Switch) cluster.Switch {
	op, end := s.op, w.LSN
	if slots := s.logicalSlotsMissingOn(op.To); op.Kind == OpFailover && len(slots) > 0 {
		s.out.note(missingSlotsFormat, op.To, strings.Join(slots, ", "), s.primary)
	}
	if op.Kind == OpExternal {
		return s.withExternalLoss(w)
	}
	if op.From == cluster.NoNode || (op.Kind == OpSwitchover && w.Complete) {
		return w
	}
	had := max(s.wal.highWater.End, s.wal.lagMark)
	if p := &s.nodes[op.From]; !s.isForeign(p) && !p.Forked {
		had = max(had, p.Last.Received)
	}
	if op.OldEnd < cluster.MaxLSN {
		had = max(had, op.OldEnd)
	}
	if n := &s.nodes[op.To]; n.Diverged || (op.Force && !w.Complete && !n.Last.TimelineUncertain) {
		fork, _ := cluster.Fork(n.Last.history(), s.wal.highWater) // Its WAL after that is not the old primary's.
		end = min(end, fork)
		w.Complete = w.Complete && fork >= had
	}
	switch {
	case w.Complete:
		s.out.note("nothing is lost: node %d shut down cleanly, and node %d has all of its WAL, up to %s",
			op.From, op.To, op.OldEnd)
	case w.Lossless:
		s.out.note("no commit that waited for a synchronous standby is lost")
	case had == 0:
		s.out.note("the amount of lost WAL is unknown: node %d never reported its position; node %d continues from %s",
			op.From, op.To, end)
	case had > end && s.seemsQuietAfter(end, op.To):
		s.out.note("node %d lacks WAL after %s, but no commit is known to be in it", op.To, end)
	case had > end:
		s.out.note("at least %d bytes of WAL are lost: node %d last reported WAL up to %s, but node %d has WAL only up to %s",
			had-end, op.From, had, op.To, end)
		return s.withLostWAL(w, end, had)
	default:
		s.out.note("node %d has all WAL that node %d last reported, up to %s; any later WAL that was not replicated is lost",
			op.To, op.From, had)
	}
	return w
}

// withExternalLoss returns w, which ends the current epoch without a promotion by pgherd, with its known loss.
func (s *stepper) withExternalLoss(w cluster.Switch) cluster.Switch {
	mark, next := s.wal.highWater, s.nodes[w.Cause.To].Last
	if w.Complete || mark.Timeline == 0 || next.Timeline == 0 || next.Role != cluster.Primary {
		return w
	}
	had := max(mark.End, s.wal.lagMark, s.followed.walEnd)
	if s.primary != cluster.NoNode {
		old := s.nodes[s.primary].Last
		if old.Role == cluster.Primary && old.Timeline == mark.Timeline && old.Started == mark.Started {
			had = max(had, old.Received)
		}
	}
	kept, _ := cluster.Fork(next.history(), mark) // An upper bound is enough to prove a loss.
	if next.Timeline == mark.Timeline && next.history().Lacks(mark) {
		kept = min(kept, cmp.Or(next.Resumed, next.Received))
	}
	if kept >= had {
		return w
	}
	return s.withLostWAL(w, kept, had)
}

// withLostWAL returns w with the loss of the current primary's WAL from kept to had, unless that seems to have no commit.
func (s *stepper) withLostWAL(w cluster.Switch, kept, had cluster.LSN) cluster.Switch {
	if s.seemsQuietAfter(kept, w.Cause.To) {
		return w
	}
	w.Loss = cluster.LostWAL
	w.Lost = cluster.LossExtent{After: kept, Bytes: had.Sub(kept), Since: s.timeBeforeWAL(kept), Until: s.now}
	return w
}

// quietWAL is the newest stretch of a primary's WAL in which its reports show no end of a transaction. It
// continues across a restart or a promotion.
type quietWAL struct {
	started cluster.ServerStart
	ended   cluster.EndedTransactions
	from    cluster.LSN
	flushed cluster.LSN // flushed is the flush position at from. It covers the commits without synchronous_commit = off.
	to      timedLSN
}

// date records a report of the primary.
func (w *walMarks) date(r Report) {
	w.times = w.times.With(r.Began, r.Received)
	if r.Ended != w.quiet.ended || r.Received < w.quiet.from {
		w.quiet = quietWAL{ended: r.Ended, from: r.Received, flushed: cmp.Or(r.Flushed, r.Received)}
	}
	w.quiet.started, w.quiet.to = r.Started, timedLSN{r.Began, r.Received}
}

// seemsQuietAfter reports whether nothing suggests that the failed primary has committed after lsn, where the WAL of its
// successor ends. An idle server writes WAL too, and so do a shutdown and an open transaction.
func (s *State) seemsQuietAfter(lsn cluster.LSN, successor cluster.NodeID) bool {
	q := s.wal.quiet
	hasLastCommit := q.from <= lsn || (q.flushed <= lsn && s.nodes[successor].Last.Ended.Xmax >= q.ended.Xmax)
	if s.primary == cluster.NoNode || q.ended.Xmax == 0 || !hasLastCommit {
		return false
	}
	last := s.nodes[s.primary].Last
	hasWrittenSince := last.Received > q.to.lsn || last.LastCommit.After(q.to.at)
	return last.Outcome != Alive && last.Started == q.started && !hasWrittenSince
}

// timeBeforeWAL returns a moment at which the WAL after lsn had not been written, or the zero time.
func (s *State) timeBeforeWAL(lsn cluster.LSN) time.Time {
	if at := s.wal.times.LastWithin(lsn); !at.IsZero() {
		return at
	}
	for _, w := range slices.Backward(s.switches) {
		if w.LSN != 0 && w.LSN <= lsn {
			return w.Cause.At
		}
	}
	return time.Time{}
}

// allSwitches returns the changes of primary that are reported and saved.
func (s *State) allSwitches() []cluster.Switch {
	all := slices.Concat(s.earlierSwitches, s.switches)
	return all[max(0, len(all)-maxSwitches):]
}

// LossExamined is what a recovery has found in the WAL of the primary whose epoch has ended.
type LossExamined struct {
	Epoch cluster.Epoch
	Loss  cluster.Loss
	Lost  cluster.LossExtent
}

func (LossExamined) event() {}

// onLossExamined records what a recovery has found out about the loss at a change of primary. Lost
// commits stay on record, because a second recovery may see only a part of the WAL.
func (s *stepper) onLossExamined(e LossExamined) {
	i := slices.IndexFunc(s.switches, func(w cluster.Switch) bool { return w.EndedEpoch == e.Epoch })
	if i < 0 || s.switches[i].ProvenLossless() {
		return
	}
	w := &s.switches[i]
	switch {
	case e.Loss == cluster.LostNothing && w.Loss == cluster.LostCommits:
		return
	case e.Loss == cluster.LostNothing:
		w.Loss, w.Lost = e.Loss, cluster.LossExtent{}
		s.out.note("no commit was lost when node %d was replaced: its WAL has none after %s", w.Cause.From, w.LSN)
	case e.Loss == cluster.LostCommits && e.Lost.Commits >= w.Lost.Commits:
		w.Loss = e.Loss
		w.Lost.After, w.Lost.Commits = e.Lost.After, e.Lost.Commits
		w.Lost.Bytes = max(w.Lost.Bytes, e.Lost.Bytes)
		w.Lost.Since = cmp.Or(e.Lost.Since, w.Lost.Since)
		w.Lost.Until = cmp.Or(e.Lost.Until, w.Cause.At)
	}
	w.Lost.Copy = cmp.Or(e.Lost.Copy, w.Lost.Copy)
	s.save()
}
