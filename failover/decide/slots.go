package decide

import (
	"cmp"
	"slices"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
)

const missingSlotsFormat = "node %d lacks the logical slots %s of node %d: their consumers must be resynchronized"

// logicalSlotsMissingOn returns the primary's logical slots that node does not have.
func (s *State) logicalSlotsMissingOn(node cluster.NodeID) (names []string) {
	if s.primary != cluster.NoNode {
		return cluster.MissingLogicalSlots(s.nodes[s.primary].Last.Slots, s.nodes[node].Last.Slots)
	}
	return nil
}

// lostSlot reports whether the primary lacks a usable slot for n. The slot may have been dropped to
// save disk space, or invalidated with its WAL still present (idle_replication_slot_timeout, PostgreSQL
// 18). Or n is a copy of the primary and asks for the slot that the primary itself uses as a standby.
func (s *State) lostSlot(n *nodeView) bool {
	if s.primary == cluster.NoNode || n.Link.PID != 0 {
		return false
	}
	p := &s.nodes[s.primary]
	name := cmp.Or(n.Last.SlotName, n.SlotName())
	slot, exists := cluster.FindSlot(p.Last.Slots, name)
	if exists {
		return slot.Lost && slot.RestartLSN != 0
	}
	if n.Last.SlotName == "" || !p.FollowersAt.After(n.Link.Ended) {
		return false // n uses no slot, or the primary has not reported since the stream of n ended.
	}
	streamedFromPrimary := n.Link.PreviousFrom == p.ID
	isFreshCopy := n.Link.Ended.IsZero() && n.Last.SlotName == p.SlotName()
	return streamedFromPrimary || isFreshCopy
}

// clearSlotNameInterval is the time between two attempts of clearSlotName.
const clearSlotNameInterval = time.Minute

// clearSlotName removes the primary_slot_name that pgherd gave the primary p as a standby. pg_rewind would copy it to a
// node that then cannot stream. That node accepts no connections until it has streamed, so lostSlot cannot help it.
func (s *stepper) clearSlotName(p *nodeView) {
	if p.Last.SlotName == p.SlotName() && !s.now.Before(s.primaryRun.nextClearAt) && (s.op == nil || s.op.Phase == phaseRejoin) {
		s.primaryRun.nextClearAt = s.now.Add(clearSlotNameInterval)
		s.out.emit(Action{Kind: ClearSlotName, Node: p.ID})
	}
}

// receiverSlots returns the slots that the nodes' WAL receivers last used.
func (nodes nodeList) receiverSlots() (names []string) {
	for _, n := range nodes {
		if n.ReceiverSlot != "" {
			names = append(names, n.ReceiverSlot)
		}
	}
	return names
}

// externalSlots returns a former primary's active physical slots that do not belong to any node.
func (nodes nodeList) externalSlots(from cluster.NodeID) (names []string) {
	if from == cluster.NoNode {
		return nil
	}
	for _, slot := range nodes[from].Last.Slots {
		if !slot.Logical && slot.Active && slot.Name != cluster.RetentionSlot && !slices.ContainsFunc(nodes, func(n nodeView) bool {
			return !n.isRemoved() && (n.SlotName() == slot.Name || n.ReceiverSlot == slot.Name)
		}) {
			names = append(names, slot.Name)
		}
	}
	return names
}

// rewindSlotInterval is the time between two checks of how much WAL cluster.RewindSlot retains.
const rewindSlotInterval = 5 * time.Second

// slotsForRewind returns the slot to create on the candidate before its promotion, if the old primary will
// need a recovery. Afterwards it would be too late, because the first checkpoint removes the WAL.
func (s *stepper) slotsForRewind() []string {
	if from := s.op.From; from == cluster.NoNode || s.op.hasAllWAL() || !s.nodes[from].Access.HasHostAccess() {
		return nil
	}
	return []string{cluster.RewindSlot}
}

// releaseRewindSlot drops cluster.RewindSlot on n once no node waits for its WAL. Until then it has the
// slot's size checked.
func (s *stepper) releaseRewindSlot(n *nodeView) {
	_, has := cluster.FindSlot(n.Last.Slots, cluster.RewindSlot)
	changing := s.op != nil || s.promotionPending
	if !has || changing || n.Last.Outcome != Alive || s.now.Before(n.NextSlotCheckAt) {
		return
	}
	needed := n.ID == s.primary && slices.ContainsFunc(s.nodes, func(other nodeView) bool {
		return other.ID != n.ID && !other.isRemoved() && other.Status != cluster.Up
	})
	n.NextSlotCheckAt = s.now.Add(rewindSlotInterval)
	s.out.emit(Action{Kind: ReleaseRewindSlot, Node: n.ID, Options: ReleaseOptions{Unneeded: !needed}})
}
