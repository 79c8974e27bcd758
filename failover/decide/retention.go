package decide

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
)

// A standby's slot exists only on the primary, so a change of primary would lose the WAL that it retains. Every
// promotion therefore creates cluster.RetentionSlot, which stands in for the slot of each standby until that standby is
// seen to keep up with the new primary, is removed, or exceeds the limit. An engine that starts has seen none.
//
// While a standby with a slot is absent or far behind, all other nodes have that slot too, as each may be promoted. The
// primary has one as well, because it drops its standbys' slots in a switchover, and may be promoted again.
//
// Nothing streams from that slot, so it has no xmin and cannot hold back vacuum. A healthy cluster does not have it. A
// new slot begins at the node's last checkpoint, which is early enough for a standby that kept up until a moment ago.

// retentionInterval is the time between two updates of a node's cluster.RetentionSlot.
const retentionInterval = 2 * time.Second

// retention tracks the updates of one node's cluster.RetentionSlot.
type retention struct {
	Running bool
	Wanted  bool // Wanted is set if a standby needed WAL at the last update.
	NextAt  time.Time
	Problem string // Problem is the last warning, which is not repeated.
	// FoundAt is when the engine found a slot that it has not asked for and sees no need for, or zero.
	FoundAt time.Time
}

// updateRetention has the slot created, advanced or dropped on each node where that is due.
func (s *stepper) updateRetention() {
	p := &s.nodes[s.primary]
	if s.op != nil || s.activePrimary() == cluster.NoNode || !p.claimsPrimary() || p.Last.Presumed || p.Last.Partial {
		return
	}
	for i := range s.nodes {
		if n := &s.nodes[i]; s.keepsUp(n) {
			n.KeptUpIn = s.epoch
		}
	}
	for i := range s.nodes {
		if n := &s.nodes[i]; !n.isRemoved() && n.Last.Outcome == Alive && !n.Retention.Running && !s.isForeign(n) {
			s.updateRetentionOn(n)
		}
	}
}

func (s *stepper) updateRetentionOn(n *nodeView) {
	r, needed := &n.Retention, s.positionsToRetain(n)
	_, exists := cluster.FindSlot(n.Last.Slots, cluster.RetentionSlot)
	wanted := len(needed) > 0
	if unexplained := exists && !wanted && !r.Wanted; !unexplained {
		r.FoundAt = time.Time{}
	} else if r.FoundAt.IsZero() {
		r.FoundAt = s.now
	}
	if due := !s.now.Before(r.NextAt); wanted != r.Wanted || (due && (wanted || s.isLeftOver(n))) {
		r.Running, r.Wanted, r.NextAt = true, wanted, s.now.Add(retentionInterval)
		s.out.emit(Action{Kind: RetainWAL, Node: n.ID, Options: RetainOptions{Needed: needed, NoCreate: exists && n.ID == s.primary}})
	}
}

// isLeftOver reports whether n has a slot that nothing needs. Another instance may have created it for a promotion, so
// later reports must show that the primary is the same.
func (s *State) isLeftOver(n *nodeView) bool {
	since := n.Retention.FoundAt
	isRival := n.ID != s.primary && n.claimsPrimary() && !n.Demoted
	return !since.IsZero() && !isRival && n.Last.Began.After(since) && s.nodes[s.primary].Last.Began.After(since)
}

func (s *stepper) onRetentionUpdated(e Done) {
	r := &s.nodes[e.Node].Retention
	if problem := e.Result.NotRetained; problem != "" && problem != r.Problem {
		s.out.note("node %d does not retain the WAL of a standby that is absent or behind: %s", e.Node, problem)
	}
	r.Running, r.Problem = false, e.Result.NotRetained
}

// positionsToRetain returns from where the other standbys would need WAL if holder were the primary.
func (s *stepper) positionsToRetain(holder *nodeView) (needed []cluster.LSN) {
	if !s.config.RetainWAL || s.nodes.listedCount() < 3 || holder.Diverged || holder.Forked {
		return nil
	}
	for i := range s.nodes {
		if n := &s.nodes[i]; n.ID != holder.ID && s.isBehind(n) {
			if from := s.retainedFor(n); from != 0 {
				needed = append(needed, from)
			}
		}
	}
	return needed
}

// isBehind reports whether n is a standby that could follow the primary, but does not keep up with it.
func (s *State) isBehind(n *nodeView) bool {
	otherHistory := n.Diverged || n.Forked || (n.Last.SystemID != "" && s.isForeign(n))
	if n.ID == s.primary || n.isRemoved() || otherHistory {
		return false
	}
	return !s.keepsUp(n)
}

// keepsUp reports whether n streams the primary's timeline, and has nearly all of it.
func (s *State) keepsUp(n *nodeView) bool {
	p := &s.nodes[s.primary]
	hasTimeline := n.Last.Presumed || n.Last.Timeline >= p.Last.Timeline
	return s.nodes.follows(n, p.ID) && hasTimeline && p.settledWALEnd().Sub(n.Last.Received) <= readyMargin
}

// mayHaveSlot reports whether n uses a replication slot, or has never answered.
func (n *nodeView) mayHaveSlot() bool {
	return n.Last.SystemID == "" || (n.Last.Role == cluster.Standby && n.Last.SlotName != "")
}

// retainedFor returns from where the primary's slots retain WAL for n, or 0. An administrator who drops a standby's
// slot thus frees its WAL on all nodes.
func (s *State) retainedFor(n *nodeView) (from cluster.LSN) {
	slots, name := s.nodes[s.primary].Last.Slots, cmp.Or(n.Last.SlotName, n.SlotName())
	_, nameKnown := cluster.FindSlot(slots, name)
	nameKnown = nameKnown || n.Last.SystemID != ""
	for _, slot := range slots {
		serves := slot.Name == name || (!nameKnown && !slot.Active && slot.Name != cluster.RewindSlot)
		if slot.Name == cluster.RetentionSlot { // It stands in for the slot on the previous primary.
			serves = n.KeptUpIn != s.epoch && n.mayHaveSlot()
		}
		if serves && !slot.Logical && !slot.Lost && slot.RestartLSN != 0 {
			from = min(cmp.Or(from, slot.RestartLSN), slot.RestartLSN)
		}
	}
	if from != 0 && n.isLiveStandby() && !n.Last.EndUnknown && !n.Last.Presumed {
		return n.Last.Received // A new slot is ahead of its standby until that connects.
	}
	return from
}

// slotsForRetention returns the slot to create on the candidate before its promotion, if another standby has a slot.
func (s *stepper) slotsForRetention() []string {
	for _, n := range s.nodes {
		other := n.ID != s.op.From && n.ID != s.op.To && !n.isRemoved() && !n.Diverged && !n.Forked
		if s.config.RetainWAL && other && n.mayHaveSlot() {
			return []string{cluster.RetentionSlot}
		}
	}
	return nil
}

// Laggard is a standby that is absent or far behind.
type Laggard struct {
	Node  cluster.NodeID
	Needs cluster.LSN // Needs is the end of its WAL, or 0 if that is not known.
}

// Laggards returns the standbys that may need old WAL from a node after its promotion.
func (s *State) Laggards(promoted cluster.NodeID) (all []Laggard) {
	if s.primary == cluster.NoNode || s.config.ByOthers() {
		return nil
	}
	for i := range s.nodes {
		if n := &s.nodes[i]; n.ID != promoted && s.isBehind(n) && n.Status != cluster.Recovering {
			all = append(all, Laggard{n.ID, cmp.Or(s.retainedFor(n), n.Last.Received)})
		}
	}
	return all
}

// Warning says what becomes of the standby if the new primary keeps its WAL from the given position, or returns "".
// A position of 0 is unknown.
func (l Laggard) Warning(promoted cluster.NodeID, kept cluster.LSN) string {
	switch {
	case l.Needs == 0 || kept == 0:
		return fmt.Sprintf("node %d may need a rebuild, because node %d is not known to have the WAL that it has missed", l.Node, promoted)
	case l.Needs < kept:
		return fmt.Sprintf("node %d will need a rebuild, unless an archive has its WAL: it needs WAL from %s, but node %d retains WAL only from %s",
			l.Node, l.Needs, promoted, kept)
	}
	return ""
}

// endedBackups returns a warning for each base backup that ends when n is stopped or promoted. The console warns of
// pgherd's own.
func (nodes nodeList) endedBackups(n *nodeView) (warnings []string) {
	for _, f := range n.Last.Followers {
		own := slices.ContainsFunc(nodes, func(other nodeView) bool { return f.Name == other.BackupAppName() })
		if f.State == "backup" && n.Last.Outcome == Alive && !own {
			warnings = append(warnings, fmt.Sprintf("the running base backup of node %d (application %q, user %q) fails, and must be started again",
				n.ID, f.Name, f.User))
		}
	}
	return warnings
}
