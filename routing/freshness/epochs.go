package freshness

import "github.com/pgherd/pgherd/internal/cluster"

// This file decides whether what a session has seen has survived a change of primary.

// NoteOwnCommits records that the session has set synchronous_commit.
func (s *State) NoteOwnCommits() { s.ownCommits = true }

// NoteSkippedWait records that a read runs on the primary, and so does not wait for a pending position.
func (s *State) NoteSkippedWait() { s.skippedWait = s.skippedWait || s.Pending() }

// EnterEpoch carries the token into the snapshot's epoch. It returns false if a failover may have lost data that the
// session has written or seen.
func (s *State) EnterEpoch(snap *cluster.Snapshot) bool {
	if s.epoch == snap.Epoch && s.token.Epoch == snap.Epoch {
		return true
	}
	token, ok := snap.TranslateToken(s.token, !s.ownCommits)
	if !ok {
		return false
	}
	if s.Pending() && s.wrote && !s.survives(cluster.Token{Epoch: s.epoch, LSN: cluster.MaxLSN}, snap) {
		return false
	}
	s.token, s.epoch = token, snap.Epoch
	return true
}

func (s *State) survives(position cluster.Token, snap *cluster.Snapshot) bool {
	_, ok := snap.TranslateToken(position, !s.ownCommits)
	return ok
}

// ConfirmWrite gives a pending write the position of an early poll that covers it. pgherd often cannot
// prove that a change of primary lost nothing at all, but it can prove that this write has survived. If the poll
// shows WAL that was lost, it becomes the token, which EnterEpoch refuses.
func (s *State) ConfirmWrite(t *cluster.Topology, snap *cluster.Snapshot) {
	if !s.wrote || (s.epoch == snap.Epoch && !t.LastPrimarySample().Began.After(s.PendingSince())) {
		return
	}
	switch write, covered := t.LowestCovering(s.epoch, s.PendingSince()); {
	case !covered:
		// A clean shutdown writes a checkpoint after the last poll. A standby with no more WAL than that poll has missed
		// the shutdown, whatever its health checks have suggested.
		if beyond := (cluster.Token{Epoch: s.epoch, LSN: t.FinalPrimarySample(s.epoch).LSN + 1}); !s.survives(beyond, snap) {
			s.token = beyond
		}
	case s.epoch == snap.Epoch: // Further reads on the primary would keep the write pending forever.
		s.ResolveWrite(write)
	case s.survives(write, snap):
		s.wrote = false
	default:
		s.token = write
	}
}

// ConfirmReads does the same for reads that have skipped their wait, once their epoch has ended. The old primary's last
// known position stands for what they have shown.
func (s *State) ConfirmReads(t *cluster.Topology, snap *cluster.Snapshot) {
	if !s.skippedWait || s.token.Epoch == snap.Epoch {
		return
	}
	read := cluster.Token{Epoch: s.token.Epoch, LSN: cluster.MaxLSN}
	if poll := t.FinalPrimarySample(s.token.Epoch); poll.LSN != 0 {
		read.LSN = poll.LSN
	}
	if !s.survives(read, snap) {
		s.token = read
	}
	s.skippedWait = false
}

// ResetAfterLoss clears the token after the client has been told that a failover lost its data.
func (s *State) ResetAfterLoss(epoch cluster.Epoch) {
	s.token, s.pendingSince, s.wrote, s.epoch = cluster.Token{Epoch: epoch}, 0, false, epoch
}

// RestartFirstRead is ResetAfterLoss for a session whose first read was still waiting. Its token stood only for the
// writes of others, so the client need not be told.
func (s *State) RestartFirstRead(epoch cluster.Epoch) {
	s.ResetAfterLoss(epoch)
	s.hasRead = false
}
