package freshness

import (
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
)

// This file accounts for what standbys have shown a session beyond its token.

// Node returns the node that the session's reads stick to, or NoNode.
func (s *State) Node() cluster.NodeID { return s.node }

// NodeHasReplied reports whether that node has answered the session as a standby.
func (s *State) NodeHasReplied() bool { return s.nodeReplied != 0 }

// NoteStandbyReply records a reply from a standby.
func (s *State) NoteStandbyReply(from cluster.NodeID, at time.Time, epoch cluster.Epoch) {
	s.shownBy, s.shownAt, s.shownEpoch = from, cluster.MomentOf(at), epoch
	if from == s.node {
		s.nodeReplied = s.shownAt
	}
}

// ShownByNode returns a position at or after everything that the session's node has shown it. That is the position of
// the node, or of the primary, in a poll that began after its last reply.
func (s *State) ShownByNode(t *cluster.Topology, epoch cluster.Epoch) (lsn cluster.LSN, known bool) {
	if s.node == cluster.NoNode || !s.NodeHasReplied() {
		return 0, true
	}
	for _, poll := range [...]*cluster.Sample{t.Position(s.node).Load(), t.LastPrimarySample()} {
		if poll.Epoch == epoch && poll.Began.After(s.nodeReplied.Time()) {
			return poll.LSN, true
		}
	}
	return 0, false
}

// StickTo keeps the session's reads on a node, or on none. The token must include ShownByNode.
func (s *State) StickTo(node cluster.NodeID) {
	if s.node != node {
		s.node, s.nodeReplied = node, 0
	}
}

// Leave gives up the session's node without knowing what it has shown. The next poll of the primary covers that.
func (s *State) Leave(now time.Time, epoch cluster.Epoch) {
	s.StickTo(cluster.NoNode)
	s.Observe(now, epoch, false)
}

// LeaveIfRestarted calls Leave if the session's node may have restarted since its last reply, because its replay then
// begins at an earlier position.
func (s *State) LeaveIfRestarted(t *cluster.Topology, now time.Time) {
	if s.node != cluster.NoNode && s.NodeHasReplied() && t.Position(s.node).ForgottenAfter(s.nodeReplied.Time()) {
		s.Leave(now, t.Current().Epoch)
	}
}

// LastReadOnStandby reports whether a standby has answered the session since it last used the primary.
func (s *State) LastReadOnStandby() bool { return s.shownAt != 0 }

// LastStandbyReply returns the node and the time of that answer.
func (s *State) LastStandbyReply() (from cluster.NodeID, at time.Time) {
	return s.shownBy, s.shownAt.Time()
}

// AheadOfPrimary reports whether a standby has shown the session commits that may not be visible on the
// primary yet. That ends with the epoch, because a new primary has replayed all of its WAL.
func (s *State) AheadOfPrimary(t *cluster.Topology) bool {
	if !s.LastReadOnStandby() {
		return false
	}
	epoch := t.Current().Epoch
	return s.shownEpoch == epoch && !t.Position(s.shownBy).Visibility().Covers(s.shownAt.Time(), epoch)
}

// ReturnToPrimary records that the session goes on to use the primary. It must not be AheadOfPrimary.
func (s *State) ReturnToPrimary() { s.shownBy, s.shownAt, s.shownEpoch = 0, 0, 0 }
