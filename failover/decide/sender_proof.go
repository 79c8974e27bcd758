package decide

import (
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
)

// Reports of different nodes arrive in any order. When a primary crashes, its last report may arrive after a standby has
// reported the end of its stream. If that report's WAL sender then counted as a stranger, nothing could correct that, and
// the failover would be refused. So a report is judged by the proofs that held while it was under way.

// senderProof says that a WAL sender was proven to serve a standby; see link.Proven.
type senderProof struct {
	From   cluster.NodeID
	Sender int       // Sender is the process ID of the WAL sender on From.
	HeldAt time.Time // HeldAt is the last time at which the proof held, or zero.
}

// recordProofs records the proofs that hold now, before a report may end them.
func (nodes nodeList) recordProofs(now time.Time) {
	for i := range nodes {
		if l := nodes[i].Link; l.Proven && l.From != cluster.NoNode {
			nodes[i].LastProof = senderProof{From: l.From, Sender: l.Sender, HeldAt: now}
		}
	}
}

// forgetProofs is called after a report of the primary. A proof that has ended must not count for a second report, with
// which a stranger could leave the synchronous set.
func (nodes nodeList) forgetProofs() {
	for i := range nodes {
		nodes[i].LastProof = senderProof{}
	}
}

// reportedStandby returns the standby of a WAL sender in the last report of node from, or nil for a stranger.
func (nodes nodeList) reportedStandby(from cluster.NodeID, pid int) *nodeView {
	if n := nodes.provenStandby(from, pid); n != nil {
		return n
	}
	for i := range nodes {
		n := &nodes[i]
		wasProven := n.LastProof.From == from && n.LastProof.Sender == pid
		heldDuringProbe := n.LastProof.HeldAt.After(nodes[from].FollowersAt)
		hasOtherSender := n.Link.From == from && n.Link.Sender != pid // A standby must not count twice.
		if wasProven && heldDuringProbe && !hasOtherSender && !n.isRemoved() {
			return n
		}
	}
	return nil
}
