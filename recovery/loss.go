package recovery

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/host"
	"github.com/pgherd/pgherd/internal/report"
)

// divergence describes where the node's WAL diverged from the primary's.
type divergence struct {
	lsn           cluster.LSN
	timelineStart cluster.LSN // timelineStart is where the diverged WAL begins on the node's current timeline.
	bytes         uint64      // bytes is the amount of WAL that only the node has.
}

// findDivergence returns the point up to which both histories are the same.
func findDivergence(s *ServerFacts, l *WALState) divergence {
	at, exact := cluster.Fork(s.history(), l.history())
	if !exact {
		at = 0
	}
	f := divergence{lsn: min(at, s.Position, l.End)}
	f.timelineStart, f.bytes = f.lsn, l.End.Sub(f.lsn)
	if n := len(l.History); n > 0 {
		f.timelineStart = max(f.lsn, l.History[n-1].Switch)
	}
	return f
}

// maxClockSkew is how far the clocks of pgherd and a node may differ.
const maxClockSkew = time.Second

// dataLossObstacles allows an automatic recovery to discard only WAL that pgherd itself abandoned in a
// failover. Any other WAL may hold the only copy of a commit.
func dataLossObstacles(f Facts) []report.Finding {
	t, n := f.Target, f.Node.ID
	hint := fmt.Sprintf("EXPLAIN RECOVER NODE %d shows what would be lost, and RECOVER NODE %d discards it", n, n)
	if !f.Options.automatic() || t.WAL == nil || t.Incomplete == reasonRewinding { // A rewind mixes the WAL of both nodes.
		return nil
	}
	if t.Forked {
		return oneObstacle(fmt.Sprintf("node %d has different WAL than the primary on the same timeline", n), hint)
	}
	diverged := findDivergence(f.PrimaryServer, t.WAL)
	if diverged.bytes == 0 && (t.WAL.WasStandby || t.WAL.Timeline != f.PrimaryServer.Timeline) {
		return nil
	}
	w, abandoned := f.abandoningSwitch()
	switch {
	case !abandoned:
		return oneObstacle(fmt.Sprintf("node %d has WAL after %s that was not abandoned in a failover by pgherd", n, diverged.lsn), hint)
	case t.committedAfter(w) && !setsAsideLateCommits(f):
		return oneObstacle(fmt.Sprintf("node %d committed transactions after the failover", n), hint)
	}
	return nil
}

func (t *Target) committedAfter(w cluster.Switch) bool {
	return t.LastCommit.After(w.Cause.At.Add(maxClockSkew))
}

// reasonLateCommits is why a node for which setsAsideLateCommits is true is not rewound.
const reasonLateCommits = "the node committed transactions after a synchronous failover, so its data directory is kept"

// setsAsideLateCommits reports whether an automatic recovery rebuilds a node that committed transactions
// after a lossless failover. Autovacuum does that on an old primary that is cut off, and so does a backend
// that was suspended. No client that waited for a standby was told of such a commit. The WAL does not
// show which clients waited, so the recovery must keep the old directory, which a rewind cannot.
func setsAsideLateCommits(f Facts) bool {
	t := f.Target
	if f.Options.Limit != Rebuild || t.WAL == nil {
		return false
	}
	w, abandoned := f.abandoningSwitch()
	return abandoned && w.Lossless && t.committedAfter(w)
}

// setsAsideLostCommits reports whether an automatic recovery rebuilds a node because it may have acknowledged
// commits that a failover has lost. Rows are far easier to get from a data directory than from WAL.
func setsAsideLostCommits(f Facts) bool {
	if f.Options.Limit != Rebuild || f.Target.NoOwnCommits {
		return false
	}
	w, abandoned := f.abandoningSwitch()
	return abandoned && !w.ProvenLossless()
}

// abandoningSwitch returns the failover that has abandoned the node's own WAL.
func (f Facts) abandoningSwitch() (cluster.Switch, bool) {
	l := f.Target.WAL
	return cluster.FindAbandoningSwitch(f.Switches, l.Timeline, findDivergence(f.PrimaryServer, l).lsn)
}

// readOwnCommits looks for commits in the node's diverged WAL.
func (p *jobPlan) readOwnCommits(ctx context.Context) {
	t := p.facts.Target
	if t.WAL == nil {
		return
	}
	f := findDivergence(p.facts.PrimaryServer, t.WAL)
	if f.bytes == 0 {
		t.NoOwnCommits = !t.Forked && (t.WAL.WasStandby || t.WAL.Timeline != p.facts.PrimaryServer.Timeline)
		return
	}
	commits, err := p.instance.Commits(ctx, t.WAL.Timeline, f.timelineStart, t.WAL.End)
	t.LastCommit = commits.LastTime // After an error, the timeline history alone decides.
	readAll := err == nil && commits.Complete && f.timelineStart == f.lsn
	t.NoOwnCommits = readAll && len(commits.IDs) == 0 && !commits.Prepares && !t.Forked
	t.OwnCommits = describeCommits(commits, err)
}

// keepsOldDirectory reports whether a rebuild keeps the directory that it replaces. An automatic one does so
// if that may hold the only copy of a commit, because no operator has inspected it.
func (r *jobRunner) keepsOldDirectory() bool {
	t, opts := r.facts.Target, r.facts.Options
	requested := r.engine.cfg.KeepOld || opts.KeepOld
	mayHaveCommits := t.Directory != DirMissing && !t.NoOwnCommits && t.Incomplete != reasonRewinding && !r.rewound
	return requested || t.Directory == DirOutdated || (opts.automatic() && mayHaveCommits)
}

// describeLoss describes the WAL that only the node has and that the procedure will discard, or returns
// "" if there is none. A failure to list its commits does not stop the recovery.
func (p jobPlan) describeLoss() string {
	l := p.facts.Target.WAL
	if l == nil || p.procedure == Follow {
		return ""
	}
	f := findDivergence(p.facts.PrimaryServer, l)
	if p.facts.Target.Forked {
		return fmt.Sprintf("an unknown part of the WAL up to %s, which differs from the primary's on the same timeline", l.End)
	}
	if f.bytes == 0 {
		return ""
	}
	return fmt.Sprintf("%s of WAL, from %s to %s on timeline %d, with %s", report.FormatSize(int64(f.bytes)), f.lsn, l.End, l.Timeline, p.facts.Target.OwnCommits)
}

// examinedLoss is what the node's WAL proves about the change of primary that replaced it.
type examinedLoss struct {
	epoch cluster.Epoch // epoch is the one that the change has ended, or 0 if there is nothing to record.
	loss  cluster.Loss
	lost  cluster.LossExtent
}

func (p jobPlan) examineLoss(ctx context.Context) examinedLoss {
	t := p.facts.Target
	if t.WAL == nil || t.WAL.WasStandby || t.Forked || t.Incomplete != "" {
		return examinedLoss{} // The directory is not as the old primary left it.
	}
	fork, exact := cluster.Fork(p.facts.PrimaryServer.history(), t.WAL.history())
	if !exact || fork == cluster.MaxLSN {
		return examinedLoss{}
	}
	w, found := p.facts.replacingSwitch(fork)
	if !found || w.ProvenLossless() {
		return examinedLoss{}
	}
	loss, lost := p.lossAfter(ctx, fork)
	return examinedLoss{w.EndedEpoch, loss, lost}
}

// replacingSwitch returns the change of primary that replaced the node, and gave up its WAL after fork.
func (f Facts) replacingSwitch(fork cluster.LSN) (cluster.Switch, bool) {
	for _, w := range slices.Backward(f.Switches) {
		if w.UpgradedFrom != "" {
			break
		}
		replacedNode := w.Cause.From == f.Node.ID && w.Cause.To != f.Node.ID
		sameWAL := w.Timeline == f.Target.WAL.Timeline && cmp.Or(w.Lost.After, w.LSN) <= fork
		if replacedNode && (sameWAL || (w.Timeline == 0 && w.LSN == fork)) {
			return w, true
		}
	}
	return cluster.Switch{}, false
}

// lossAfter says what the node's WAL has after fork. WAL that ends before fork proves nothing, because it
// is from an older copy of the directory, or from a disk that has lost writes.
func (p jobPlan) lossAfter(ctx context.Context, fork cluster.LSN) (_ cluster.Loss, lost cluster.LossExtent) {
	l := p.facts.Target.WAL
	if l.End <= fork {
		if end, err := p.instance.ExactEnd(ctx, l.Timeline, l.End); err != nil || end < fork {
			return cluster.LossUnknown, lost
		}
		return cluster.LostNothing, lost
	}
	from := max(fork, findDivergence(p.facts.PrimaryServer, l).timelineStart)
	commits, err := p.instance.Commits(ctx, l.Timeline, from, l.End)
	readAll := err == nil && commits.Complete && from == fork
	switch {
	case len(commits.IDs) > 0:
		lost = cluster.LossExtent{After: fork, Bytes: l.End.Sub(fork), Commits: len(commits.IDs)}
		if readAll {
			lost.Since, lost.Until = commits.FirstTime, commits.LastTime
		}
		return cluster.LostCommits, lost
	case readAll && !commits.Prepares:
		return cluster.LostNothing, lost
	}
	return cluster.LossUnknown, lost
}

// recordLoss adds what the job has found to the account of the change of primary. keptIn is the directory that has
// the commits, or "".
func (r *jobRunner) recordLoss(ctx context.Context, keptIn string) {
	if x := r.examined; x.epoch != 0 {
		x.lost.Copy = keptIn
		r.engine.membership.RecordLoss(ctx, x.epoch, x.loss, x.lost)
	}
}

// reportLoss warns about the WAL that only the node has, before it is discarded.
func (r *jobRunner) reportLoss() {
	if lost := r.describeLoss(); lost != "" {
		r.job.setLoss(lost)
		r.warn("discarding WAL that only node " + strconv.Itoa(int(r.node.ID)) + " has: " + lost)
	}
}

// maxShownXIDs is the number of transaction IDs that a message lists.
const maxShownXIDs = 10

// describeCommits formats the number of committed transactions and their IDs.
func describeCommits(c host.Commits, err error) string {
	if err != nil {
		return "an unknown number of transactions: " + err.Error()
	}
	text := fmt.Sprintf("%d committed transactions", len(c.IDs))
	if len(c.IDs) == 1 {
		text = "1 committed transaction"
	}
	if !c.Complete {
		text = "at least " + text
	}
	if len(c.IDs) == 0 {
		return text
	}
	var ids []string
	for _, id := range c.IDs[:min(maxShownXIDs, len(c.IDs))] {
		ids = append(ids, strconv.FormatUint(uint64(id), 10))
	}
	if len(c.IDs) > maxShownXIDs {
		ids = append(ids, "...")
	}
	return fmt.Sprintf("%s (%s), the last at %s", text, strings.Join(ids, " "), c.LastTimeText)
}
