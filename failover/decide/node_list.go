package decide

import (
	"fmt"
	"slices"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
)

const (
	reasonAdded   = "is new and has not been seen streaming yet; "
	reasonRemoved = "was removed from the configuration"
)

func (s *stepper) changeNodes(leave []cluster.NodeID, join []cluster.Node) error {
	switch {
	case s.op != nil || s.preflight != nil:
		return Refuse("Try again when the change has finished. Check SHOW POOL_NODES.",
			"cannot add or remove nodes while the primary is being changed")
	case s.nodes.isIsolated(): // A new node that has not been probed yet would hide the isolation.
		return Refuse("Try again when a node answers. Check SHOW POOL_NODES.",
			"cannot add or remove nodes: none of the existing nodes answers")
	}
	for _, id := range leave {
		if err := s.nodes.checkRemovable(&s.nodes[id], leave, s.primary); err != nil {
			return err
		}
	}
	s.addresses = slices.Clone(s.addresses)
	for _, id := range leave {
		s.removeNode(&s.nodes[id])
	}
	for _, n := range join {
		s.addNode(n)
	}
	s.save()
	return nil
}

func (nodes nodeList) checkRemovable(n *nodeView, leave []cluster.NodeID, primary cluster.NodeID) error {
	downstream := slices.IndexFunc(nodes, func(other nodeView) bool {
		return other.Link.From == n.ID && !slices.Contains(leave, other.ID)
	})
	switch {
	case primary == cluster.NoNode:
		return Refuse("Start the primary, or PROMOTE a node first.", "cannot remove node %d: there is no "+
			"primary, and this node may be the previous primary", n.ID)
	case n.ID == primary:
		return Refuse("PROMOTE another node first, and RELOAD again.",
			"cannot remove node %d: it is the primary", n.ID)
	case n.Status == cluster.Recovering:
		return Refuse(fmt.Sprintf("Try again when the recovery has finished, or run KILL RECOVERY %d.", n.ID),
			"cannot remove node %d: it is being recovered", n.ID)
	case downstream >= 0:
		return Refuse(fmt.Sprintf("Change primary_conninfo on node %d to stream from another node first.", downstream),
			"cannot remove node %d: node %d streams from it", n.ID, downstream)
	}
	return nil
}

// permanentFailures is a failure count above any retry limit.
const permanentFailures = 1 << 30

// removedNode returns the placeholder that keeps a removed node's ID reserved. The rest of the engine
// sees it as a dead node.
func removedNode(n cluster.Node, now time.Time) nodeView {
	n.Removed = true
	return nodeView{Node: n, SlotNumber: int(n.ID), Status: cluster.Unused, Since: now, Reason: reasonRemoved,
		Detached: true, Last: Report{Outcome: TimedOut, Detail: reasonRemoved}, Failures: permanentFailures,
		Link: link{From: cluster.NoNode}}
}

func (s *stepper) removeNode(n *nodeView) {
	if n.isRemoved() {
		return
	}
	drains, unwatch := n.Drains, Action{Kind: Unwatch, Node: n.ID}
	if _, has := cluster.FindSlot(n.Last.Slots, cluster.RetentionSlot); (has || n.Retention.Wanted) && !s.config.ByOthers() {
		unwatch.Options = UnwatchOptions{DropsRetentionSlot: true}
	}
	*n = removedNode(n.Node, s.now)
	n.Drains = drains
	s.addresses[n.ID] = ""
	s.sync.set, s.sync.reported = s.sync.set.Without(n.ID), s.sync.reported.Without(n.ID)
	s.syncNames.change.Set = s.syncNames.change.Set.Without(n.ID)
	s.out.emit(unwatch)
}

func (s *stepper) addNode(n cluster.Node) {
	number := s.nodes.freeSlotNumber(n.ID)
	v := nodeView{Node: n.WithSlotNumber(number), SlotNumber: number, Status: cluster.Down, Since: s.now,
		Reason: reasonAdded + n.RecoveryAdvice(), IgnoreBefore: s.now, Link: link{From: cluster.NoNode}}
	switch {
	case int(n.ID) == len(s.nodes):
		s.nodes, s.addresses = append(s.nodes, v), append(s.addresses, n.Address())
	case s.nodes[n.ID].isRemoved():
		v.Drains = s.nodes[n.ID].Drains
		s.nodes[n.ID], s.addresses[n.ID] = v, n.Address()
	default:
		return // An earlier request added the node, but its record could not be saved.
	}
	s.out.emit(Action{Kind: Watch, Node: n.ID})
}

// freeSlotNumber returns a slot number that no other node has, and whose slot no other node streams from.
func (nodes nodeList) freeSlotNumber(id cluster.NodeID) int {
	return cluster.FreeSlotNumber(id, func(number int) bool {
		slot := cluster.Node{}.WithSlotNumber(number).SlotName()
		return slices.ContainsFunc(nodes, func(n nodeView) bool {
			return !n.isRemoved() && (n.SlotNumber == number || n.ReceiverSlot == slot)
		})
	})
}

func (nodes nodeList) slotNumbers() (numbers []int) {
	for _, n := range nodes {
		numbers = append(numbers, n.SlotNumber)
	}
	return cluster.CompactSlotNumbers(numbers)
}

// isRemoved reports whether n was removed from the configuration.
func (n *nodeView) isRemoved() bool { return n.Status == cluster.Unused }
