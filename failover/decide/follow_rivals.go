package decide

import (
	"fmt"
	"slices"

	"github.com/pgherd/pgherd/internal/cluster"
)

// A later timeline shows that a node was promoted, but not why. The other tool may have replaced the
// primary, or an administrator may have split off a replica as an independent copy. While the old primary
// still runs as one, the standbys tell the two apart. If they do not, writes wait.

// predecessor returns the node among nodes that still runs as a primary on an earlier timeline than the
// promoted node, or nil. A node that has already been replaced does not count.
func (c claims) predecessor(nodes []*nodeView, promoted *nodeView) (old *nodeView) {
	for _, n := range nodes {
		runs := n.Last.Role == cluster.Primary && !n.isDead(c.config, c.now) && n.Last.Outcome != Refused &&
			n.Last.Outcome != Starting
		earlier := n.Last.Timeline >= max(1, c.highWater.Timeline) && n.Last.Timeline < promoted.Last.Timeline
		if runs && earlier && !n.isSameServer(promoted) && (old == nil || c.outranks(n, old)) {
			old = n
		}
	}
	return old
}

// chooseBetween returns the one of two primaries that is in use, or nil if the evidence is missing or
// contradictory.
func (c claims) chooseBetween(old, promoted *nodeView) *nodeView {
	kept := old.Flag == cluster.AlwaysPrimary || c.hasStreamingStandby(old)
	switch gained := c.hasGainedStandby(promoted); {
	case !kept && (gained || old.Last.ReadOnly):
		return promoted
	case gained, !c.mayBePrimary(old), old.Last.Outcome != Alive && old.Last.Outcome != Rejected:
		return nil
	case kept, c.hasUnlistedStandby(old) && len(promoted.Last.Followers) == 0:
		return old
	}
	return nil
}

// hasGainedStandby reports whether a standby was pointed at p as the new primary. A cascading standby
// merely stays with p.
func (c claims) hasGainedStandby(p *nodeView) bool {
	return slices.ContainsFunc(c.members, func(n *nodeView) bool {
		return n.isLiveStandby() && n.Link.From == p.ID && !n.Standby.cascadesFrom(p.ID) && !n.Diverged
	})
}

// hasUnlistedStandby reports whether a standby that is not a node streams from p. A node's sender may
// outlive its stream, so it must be known which sender each node has used.
func (c claims) hasUnlistedStandby(p *nodeView) bool {
	return slices.ContainsFunc(p.Last.Followers, func(f Follower) bool {
		slot, _ := cluster.FindSlot(p.Last.Slots, f.Slot)
		mayBeNode := func(n *nodeView) bool { return n.ID != p.ID && (n.Standby.sender == 0 || n.Standby.sender == f.PID) }
		return f.State == "streaming" && !f.IsStore && !slot.Logical && !slices.ContainsFunc(c.members, mayBeNode)
	})
}

// splitOff removes a promoted node and its standbys from nodes, because the primary p is still in use.
// Once p has confirmed that, they are marked as diverged, so that they do not succeed p when it restarts
// or fails. Until then p may merely be frozen.
func (s *stepper) splitOff(nodes []*nodeView, promoted, p *nodeView) []*nodeView {
	confirmed := p.Last.Outcome == Alive && p.Last.Began.After(promoted.TimelineSince)
	if confirmed {
		s.out.note("node %d was promoted, but node %d is still in use and remains the primary", promoted.ID, p.ID)
	} else if p.Last.Began.Before(promoted.TimelineSince) {
		s.out.probeOnce(p)
	}
	return slices.DeleteFunc(nodes, func(n *nodeView) bool {
		apart := n == promoted || s.nodes.streamsFrom(n, promoted.ID)
		if apart && confirmed {
			s.setDiverged(n, true)
		}
		return apart
	})
}

// updateSplitOff ends the mark of splitOff for a node that is a standby of the cluster again, or that the
// other tool has made the primary after all. It passes the mark on to cascading standbys.
func (s *stepper) updateSplitOff() {
	for _, n := range s.members() {
		switch from := n.Link.From; {
		case n.claimsPrimary():
			s.setDiverged(n, n.Diverged && !s.claims().hasGainedStandby(n))
		case !n.isLiveStandby():
		case from != cluster.NoNode && s.nodes[from].Diverged:
			s.setDiverged(n, n.Diverged || n.Standby.cascadesFrom(from))
		case from != cluster.NoNode, n.Last.Timeline <= s.wal.highWater.Timeline:
			s.setDiverged(n, false)
		}
	}
}

func (s *stepper) setDiverged(n *nodeView, diverged bool) {
	if n.Diverged != diverged {
		n.Diverged = diverged
		s.save()
	}
}

// splitOffDoubt returns why a node that is out of recovery does not replace a missing primary, or "".
func (c claims) splitOffDoubt() string {
	for _, n := range c.members {
		if n.Diverged && n.claimsPrimary() {
			return fmt.Sprintf("node %d was promoted while the primary was still in use; if node %d is the primary now, "+
				"run ATTACH NODE %d", n.ID, n.ID, n.ID)
		}
	}
	return ""
}
