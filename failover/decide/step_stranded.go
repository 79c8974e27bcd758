package decide

import (
	"fmt"
	"time"

	"github.com/pgherd/pgherd/internal/config/sections"

	"github.com/pgherd/pgherd/internal/cluster"
)

// A standby that loses its stream stays in service, because it usually reconnects. This file finds the
// standbys that will not, and undoes a temporary restore_command.

// walCheckDelay is how long a standby may be stalled before pgherd checks that the primary still has its
// WAL, and the time between two checks. A standby asks its archive twice in that time.
const walCheckDelay = 10 * time.Second

// stall tracks a standby that lacks WAL of a working primary, has no stream and replays nothing.
type stall struct {
	Since     time.Time // Since is zero if the standby is not stalled.
	Replayed  cluster.LSN
	CheckedAt time.Time // CheckedAt is when the primary was last asked for its oldest WAL, or Since.
	Verdict   string    // Verdict is why the standby is out of service, or "" while it may reconnect.
	Lasting   bool      // Lasting is set once the stall has lasted for StallTimeout.
}

// trackStall updates n.Stall from n's last report. Removed WAL is proof that the standby cannot stream
// again. Other causes do not show, so the standby is given up after StallTimeout, but only if an
// automatic recovery can then repair it.
func (s *stepper) trackStall(n *nodeView) {
	n.Stall.Lasting = !n.Stall.Since.IsZero() && s.now.Sub(n.Stall.Since) >= s.config.StallTimeout
	switch {
	case !s.isStalled(n):
		n.Stall = stall{}
	case n.Stall.Since.IsZero() || n.Stall.Replayed != n.Last.Replayed:
		n.Stall = stall{Since: s.now, Replayed: n.Last.Replayed, CheckedAt: s.now}
	case n.Stall.Verdict != "" || n.Status != cluster.Up:
	case s.config.AutoRecover != sections.AutoRecoverOff && !s.auto.paused && n.Access.HasHostAccess() && n.Stall.Lasting:
		n.Stall.Verdict = fmt.Sprintf("does not stream from node %d, "+
			"and has replayed no WAL for %v (failover.stall_timeout)", s.primary, s.config.StallTimeout)
	case s.now.Sub(n.Stall.CheckedAt) >= walCheckDelay:
		n.Stall.CheckedAt = s.now
		s.out.emit(Action{Kind: FindOldestWAL, Node: s.primary})
	}
}

func (s *stepper) isStalled(n *nodeView) bool {
	p, r := s.activePrimary(), n.Last
	controlled := n.Detached || n.Status == cluster.Recovering || (s.op != nil && s.op.controlsNode(n.ID))
	if p == cluster.NoNode || n.ID == p || controlled || !n.isLiveStandby() {
		return false
	}
	streams := (n.Link.From != cluster.NoNode || n.isFedByStore()) && n.Link.Confirmed
	held := (r.Paused || r.Delay > 0) && (r.EndUnknown || r.Replayed < r.Received)
	return !streams && !held && s.nodes[p].claimsPrimary() && r.Replayed < s.nodes[p].Last.Flushed
}

// isStuck reports whether a standby that answers will not follow the primary without a recovery. A standby whose
// replay is paused is in an administrator's hands.
func (n *nodeView) isStuck() bool {
	if n.Last.Outcome == Rejected {
		return n.Last.Damaged
	}
	cannotFollow := n.Diverged || n.Forked || n.Stall.Lasting || n.Stall.Verdict != ""
	return n.isLiveStandby() && !n.Last.Paused && cannotFollow
}

// Unrecovered is the event by which an automatic recovery says why it has left a node down.
type Unrecovered struct {
	Node   cluster.NodeID
	Reason string    // Reason is "" if there is nothing to add to the node's status.
	since  time.Time // since identifies the status to which Reason applies.
}

func (Unrecovered) event() {}

func (s *stepper) onUnrecovered(e Unrecovered) {
	n := &s.nodes[e.Node]
	e.since = n.Since
	n.Unrecovered = e
}

// unrecoveredSuffix returns the text that follows the reason of the node's status.
func (n *nodeView) unrecoveredSuffix() string {
	if u := n.Unrecovered; u.Reason != "" && n.Status == cluster.Down && u.since.Equal(n.Since) {
		return "; auto_recover: " + u.Reason
	}
	return ""
}

// onOldestWAL takes the stalled standbys out of service whose next WAL the primary has removed.
func (s *stepper) onOldestWAL(e Done) {
	for i := range s.nodes {
		n := &s.nodes[i]
		if e.Node == s.primary && s.isStalled(n) && n.Stall.CheckedAt.After(n.Stall.Since) &&
			n.Last.Received < e.Result.OldestWAL {
			n.Stall.Verdict = fmt.Sprintf("cannot stream again: it needs WAL from %s, but the WAL of node %d begins at %s",
				n.Last.Received, e.Node, e.Result.OldestWAL)
			s.updateStatus(n)
		}
	}
}

// resetRestoreCommand gives n its own restore_command back if pgherd has replaced it. The action that
// did so normally undoes it, but may have failed or been interrupted. A standby asks its archive at each
// change of timeline and could hang there again, so it first gets time to stream on the primary's.
func (s *stepper) resetRestoreCommand(n *nodeView) {
	if n.Last.Outcome != Alive || !n.Last.RestoreReplaced || n.Status == cluster.Recovering || s.isForeign(n) {
		n.RestoreReplacedSince = time.Time{}
		return
	}
	if n.RestoreReplacedSince.IsZero() {
		n.RestoreReplacedSince = s.now
	}
	waited := s.now.Sub(n.RestoreReplacedSince)
	settled := n.Last.Role == cluster.Primary ||
		(s.nodes.streamsFrom(n, s.primary) && n.Last.Timeline == s.nodes[s.primary].Last.Timeline)
	if s.op == nil && ((settled && waited >= time.Second) || waited >= 2*s.config.SwitchoverTimeout) {
		n.RestoreReplacedSince = s.now
		s.out.emit(Action{Kind: ResetRestoreCommand, Node: n.ID})
	}
}
