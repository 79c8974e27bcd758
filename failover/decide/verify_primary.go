package decide

import (
	"fmt"
	"slices"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
)

// The record names the primary, but the WAL decides whether that node may take writes. This file
// compares the primary's history with the high-water mark and with the histories of the other nodes.

// fault is the reason why a primary that answers must not be used.
type fault struct {
	Kind  faultKind
	Text  string
	Since time.Time
}

type faultKind int

const (
	faultNone       faultKind = iota
	faultUnverified           // Writes wait for a few more reports.
	faultReplaced             // Another cluster answers at the primary's address. A standby may be promoted.
	faultRolledBack           // The primary has lost WAL of its own timeline. A standby may be promoted.
	faultStuck                // The primary cannot write to its storage. A standby may be promoted.
	faultRestored             // The primary was restored to an earlier point. The administrator must decide.
	faultContested            // Another node has a later timeline. The administrator must decide.
)

func (f fault) failed() bool    { return f.Kind > faultUnverified }
func (f fault) ambiguous() bool { return f.Kind >= faultRestored }

// hasHistoryFault reports whether n is the primary and is not used because of its WAL history.
func (n *nodeView) hasHistoryFault() bool {
	return n.Last.Role == cluster.Primary && (n.Fault.Kind == faultRolledBack || n.Fault.ambiguous())
}

const (
	// verifyTimeout is how long a restarted primary waits for fresh reports from the other nodes.
	verifyTimeout = time.Second
	// highWaterSaveInterval is how often a moving high-water mark is saved.
	highWaterSaveInterval = 10 * time.Second
)

// notePrimaryRestart detects that the primary's server has restarted, and probes the other nodes,
// because anything may have happened to them meanwhile. before is the primary's previous report.
func (s *stepper) notePrimaryRestart(p *nodeView, before Report) {
	if p.Last.Outcome != Alive || !p.Last.Started.Differs(before.Started) {
		return
	}
	if before.Role == cluster.Primary && before.Received < s.wal.highWater.End && p.Forked {
		p.Forked = false // The old copy never reached the mark, so the mark can judge this run again.
	}
	s.markInterrupted()
	s.primaryRun.returnedAt = s.now
	for _, n := range s.nodes {
		if n.ID != p.ID && n.Last.Outcome == Alive {
			s.out.emit(Action{Kind: Probe, Node: n.ID})
		}
	}
}

// markInterrupted records a restart or outage of the primary, and clears SeenNotAhead on every node.
func (s *stepper) markInterrupted() {
	s.primaryRun.interrupted = true
	for i := range s.nodes {
		s.nodes[i].SeenNotAhead = false
	}
}

// verifyPrimary decides whether the primary may be used, and raises the high-water mark if so. It may
// be called any number of times.
func (s *stepper) verifyPrimary() {
	if !s.startupDone || s.primary == cluster.NoNode || s.upgrade != nil {
		return
	}
	p := &s.nodes[s.primary]
	kind, text := s.diagnose(p)
	if kind != p.Fault.Kind {
		p.Fault.Since = s.now
	}
	was := p.Fault
	p.Fault.Kind, p.Fault.Text = kind, text
	if diverged := kind == faultRestored || (p.Diverged && !p.claimsPrimary()); diverged != p.Diverged {
		p.Diverged = diverged
		s.save()
	}
	switch {
	case kind == faultRolledBack && p.Last.Role == cluster.Primary:
		s.markForked(p)
	case kind == faultNone && p.claimsPrimary() && !s.promotionPending && p.Last.Timeline != 0:
		s.raiseHighWater(p)
		s.markSeenNotAhead(p)
		if was.Kind != faultNone && (s.op == nil || !s.op.controlsNode(p.ID)) {
			s.lastNote.general = ""
			s.updateStatus(p)
		}
	}
}

func (s *stepper) diagnose(p *nodeView) (faultKind, string) {
	switch answers := p.Last.Outcome == Alive || p.Last.Outcome == Rejected; {
	case p.Diverged && !answers: // A failover would undo the restore.
		return faultRestored, "does not answer, and had changed its timeline before, as happens after a restore"
	case !answers || (p.Last.Timeline == 0 && p.Last.SystemID == s.systemID) || p.Last.Role == cluster.RoleUnknown:
		return faultNone, ""
	case s.isForeign(p):
		return faultReplaced, s.foreignReason(p)
	case s.promotionPending && !p.Last.EndUnknown && cluster.Compare(p.Last.history(), s.wal.highWater) == cluster.Behind:
		return faultRolledBack, s.wal.lostWALReason()
	case s.promotionPending || p.Last.Role != cluster.Primary:
		return faultNone, ""
	}
	if kind, text := s.wal.compareWithHighWater(p); kind != faultNone {
		return kind, text
	}
	if kind, text := s.histories().compareWithOthers(p, &s.out); kind != faultNone {
		return kind, text
	}
	if text := s.storageFault(p); text != "" && s.replaceable(p) {
		return faultStuck, text
	}
	return faultNone, ""
}

// compareWithHighWater checks that the primary still has the WAL that it was seen to flush.
func (w *walMarks) compareWithHighWater(p *nodeView) (faultKind, string) {
	later := w.highWater.Timeline != 0 && p.Last.Timeline > w.highWater.Timeline
	switch {
	case later && p.Last.Partial:
		return faultUnverified, ""
	case later:
		text := fmt.Sprintf("has changed from timeline %d to timeline %d, as happens after a restore",
			w.highWater.Timeline, p.Last.Timeline)
		if fork, _ := cluster.Fork(p.Last.history(), w.highWater); fork < w.highWater.End {
			text += fmt.Sprintf(", and lacks the WAL from %s to %s", fork, w.highWater.End)
		}
		return faultRestored, text
	case p.Forked && p.Fault.Kind == faultRolledBack:
		return faultRolledBack, p.Fault.Text
	case p.Forked, p.Last.Timeline < w.highWater.Timeline, p.Last.history().Lacks(w.highWater):
		return faultRolledBack, w.lostWALReason()
	}
	return faultNone, ""
}

func (w *walMarks) lostWALReason() string {
	return fmt.Sprintf("has lost WAL, as if started from an older copy of its disk: it had WAL up to %s on timeline %d",
		w.highWater.End, w.highWater.Timeline)
}

// raiseHighWater moves the high-water mark to what a verified primary has flushed.
func (s *stepper) raiseHighWater(p *nodeView) {
	before := s.wal.highWater
	if p.Last.Outcome == Alive && !p.Last.Presumed {
		s.wal.date(p.Last)
	}
	s.wal.highWater = p.Last.history()
	s.wal.highWater.End = max(before.End, p.Last.Durable)
	if len(s.wal.highWater.Ancestors) == 0 && before.Timeline == s.wal.highWater.Timeline {
		s.wal.highWater.Ancestors = before.Ancestors
	}
	s.primaryRun.interrupted = s.primaryRun.interrupted || s.wal.highWater.Started.Differs(before.Started)
	if s.wal.highWater.Started != before.Started ||
		(s.wal.highWater.End != s.wal.highWaterSaved.lsn && s.now.Sub(s.wal.highWaterSaved.at) >= highWaterSaveInterval) {
		s.save()
	}
}

// markSeenNotAhead flags the standbys that are not ahead of a verified primary. If one of them changes
// its timeline later, it is a false primary and does not supersede the true one.
func (s *stepper) markSeenNotAhead(p *nodeView) {
	for i := range s.nodes {
		n := &s.nodes[i]
		behind := n.Last.Timeline <= p.Last.Timeline && cluster.Compare(n.Last.history(), p.Last.history()) != cluster.Ahead
		if n.ID != p.ID && n.isLiveStandby() && behind && !n.Last.Began.Before(s.primaryRun.returnedAt) {
			n.SeenNotAhead = true
		}
	}
}

// markForked flags a rolled-back primary, and the lagging standbys that have taken its new WAL.
func (s *stepper) markForked(p *nodeView) {
	for i := range s.nodes {
		n := &s.nodes[i]
		tainted := p.Last.Resumed > 0 && s.nodes.streamsFrom(n, p.ID) && n.Last.Replayed > p.Last.Resumed &&
			n.Last.Received <= p.Last.Received
		if (n.ID == p.ID || (tainted && n.Last.Received < s.wal.highWater.End)) && !n.Forked {
			n.Forked = true
			s.save()
		}
	}
}

// handleFault handles a primary that has a fault, and reports whether a failover is ruled out.
func (s *stepper) handleFault(p *nodeView) bool {
	switch promoted := s.histories().externalPrimaryWithStandbys(s.candidates()); {
	case p.Fault.Kind == faultReplaced && s.nodes.listedCount() == 1 && p.Last.Outcome == Alive &&
		p.Last.Role == cluster.Primary:
		// With one node, there is no other server that clients could have meant.
		s.noteReplaced(p.Last.SystemID)
		s.systemID, s.wal.highWater = p.Last.SystemID, cluster.History{}
		s.acceptAsPrimary(p.ID, 0)
	case s.isFaultTolerated(p):
		s.noteOnce(fmt.Sprintf("node %d %s; it remains the primary in a new epoch", p.ID, p.Fault.Text))
		s.acceptAsPrimary(p.ID, 0)
	case p.Fault.Kind == faultContested && promoted != cluster.NoNode && p.Flag == cluster.AllowToFailover:
		s.noteOnce(fmt.Sprintf("node %d is no longer the primary: the standbys follow node %d, "+
			"which was promoted outside pgherd", p.ID, promoted))
		s.acceptAsPrimary(promoted, 0)
	case p.Fault.ambiguous(), p.Fault.Kind == faultRolledBack && s.wal.highWater.Timeline == 0:
		// Without a high-water mark, no standby is known to have all WAL.
		s.setStatus(p.ID, cluster.Quarantine,
			fmt.Sprintf("%s; writes wait until you choose which history to keep: run PROMOTE NODE "+
				"%d FORCE to keep this node's, or PROMOTE NODE n FORCE to keep that of node n", p.Fault.Text, p.ID))
	case p.Fault.Kind == faultReplaced && (len(s.candidates()) == 0 || s.now.Sub(p.Fault.Since) < s.config.RestartGrace):
		s.setStatus(p.ID, cluster.Down, p.Fault.Text)
		s.noteForeignState()
	default:
		return false
	}
	return true
}

// isFaultTolerated reports whether the primary continues with its current history. It does if it lacks
// no WAL, if no other node could replace it, or if it was restored while automatic failover is paused
// or off.
func (s *stepper) isFaultTolerated(p *nodeView) bool {
	if p.Last.Outcome != Alive || p.Last.Role != cluster.Primary {
		return false
	}
	only := p.Flag == cluster.AlwaysPrimary ||
		!slices.ContainsFunc(s.nodes, func(n nodeView) bool { return n.ID != p.ID && !n.isRemoved() })
	switch p.Fault.Kind {
	case faultRolledBack, faultContested:
		return only
	case faultRestored:
		diverges := func(n nodeView) bool {
			return n.isLiveStandby() && !n.Diverged &&
				cluster.Compare(n.Last.history().UpTo(n.Last.Replayed), p.Last.history()) == cluster.Diverged
		}
		return only || s.auto.paused || !s.config.Auto ||
			(!p.Last.history().Lacks(s.wal.highWater) && !slices.ContainsFunc(s.nodes, diverges))
	}
	return false
}
