package recovery

import (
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
	w, abandoned := cluster.FindAbandoningSwitch(f.Switches, t.WAL.Timeline, diverged.lsn)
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
	w, abandoned := cluster.FindAbandoningSwitch(f.Switches, t.WAL.Timeline, findDivergence(f.PrimaryServer, t.WAL).lsn)
	return abandoned && w.Lossless && t.committedAfter(w)
}

// readOwnCommits looks for commits in the node's diverged WAL. Only an automatic recovery needs them.
func (p *jobPlan) readOwnCommits(ctx context.Context) {
	t := p.facts.Target
	if t.WAL == nil || !p.facts.Options.automatic() {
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
func (p jobPlan) describeLoss(ctx context.Context) string {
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
	commits, err := p.instance.Commits(ctx, l.Timeline, f.timelineStart, l.End)
	return fmt.Sprintf("%s of WAL, from %s to %s on timeline %d, with %s", report.FormatSize(int64(f.bytes)), f.lsn, l.End, l.Timeline, describeCommits(commits, err))
}

// examineLoss returns the change of primary that replaced the node, and what the node's WAL proves about it.
func (p jobPlan) examineLoss(ctx context.Context) (cluster.Epoch, cluster.Loss) {
	t, history := p.facts.Target, p.facts.PrimaryServer.History
	if t.WAL == nil || t.WAL.WasStandby || t.Forked || t.Incomplete != "" {
		return 0, cluster.LossUnknown // The directory is not as the old primary left it.
	}
	i := slices.IndexFunc(history, func(a cluster.Ancestor) bool { return a.Timeline == t.WAL.Timeline })
	if i < 0 {
		return 0, cluster.LossUnknown
	}
	fork := history[i].Switch
	w, found := cluster.FindAbandoningSwitch(p.facts.Switches, t.WAL.Timeline, fork)
	if !found || w.Cause.From != p.facts.Node.ID || w.ProvenLossless() {
		return 0, cluster.LossUnknown
	}
	return w.EndedEpoch, p.lossAfter(ctx, fork)
}

// lossAfter says what the node's WAL has after fork. WAL that ends before fork proves nothing, because it
// is from an older copy of the directory, or from a disk that has lost writes.
func (p jobPlan) lossAfter(ctx context.Context, fork cluster.LSN) cluster.Loss {
	l := p.facts.Target.WAL
	if l.End <= fork {
		if end, err := p.instance.ExactEnd(ctx, l.Timeline, l.End); err != nil || end < fork {
			return cluster.LossUnknown
		}
		return cluster.LostNothing
	}
	switch commits, err := p.instance.Commits(ctx, l.Timeline, fork, l.End); {
	case len(commits.IDs) > 0:
		return cluster.LostCommits
	case err == nil && commits.Complete && !commits.Prepares:
		return cluster.LostNothing
	}
	return cluster.LossUnknown
}

// reportLoss warns about the WAL that only the node has, before it is discarded.
func (r *jobRunner) reportLoss(ctx context.Context) {
	if epoch, loss := r.examineLoss(ctx); loss != cluster.LossUnknown {
		r.engine.membership.RecordLoss(ctx, epoch, loss)
	}
	if lost := r.describeLoss(ctx); lost != "" {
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
