package freshness

import (
	"cmp"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
)

// This file decides whether what a session has seen has survived a change of primary.

// Doubt is what remains when a write cannot be compared with the switch point. A takeover transfers its values.
type Doubt uint8

const (
	NoDoubt Doubt = 0
	Unknown Doubt = 2 // Unknown means that nothing speaks for the write. The client gets an error.
)

// NoteOwnCommits records that the session has set synchronous_commit.
func (s *State) NoteOwnCommits() { s.ownCommits = true }

// NoteSkippedWait records that a read runs on the primary, and so does not wait for a pending position.
func (s *State) NoteSkippedWait() { s.skippedWait = s.skippedWait || s.Pending() }

// NoteReadOnPrimary is like NoteSkippedWait, for a read that has not asked for a position at all.
func (s *State) NoteReadOnPrimary() { s.skippedWait = true }

// EnterEpoch carries the token into the snapshot's epoch. It returns false if a failover may have lost data that the
// session has written or seen. Call it after ConfirmWrite.
func (s *State) EnterEpoch(snap *cluster.Snapshot) bool {
	if s.doubt == Unknown {
		return false
	}
	if s.epoch == snap.Epoch && s.token.Epoch == snap.Epoch {
		return true
	}
	token, ok := snap.TranslateToken(s.token, !s.ownCommits)
	if !ok {
		return false
	}
	s.token, s.epoch = token, snap.Epoch
	return true
}

func (s *State) survives(position cluster.Token, snap *cluster.Snapshot) bool {
	_, ok := snap.TranslateToken(position, !s.ownCommits)
	return ok
}

// ConfirmWrite gives a pending write the position of an early poll that covers it, and finds out whether the write
// has survived the changes of primary since.
func (s *State) ConfirmWrite(t *cluster.Topology, snap *cluster.Snapshot) {
	for s.wrote && s.epoch < snap.Epoch {
		s.carryWrite(t, snap)
	}
	if !s.wrote || !t.LastPrimarySample().Began.After(s.PendingSince()) {
		return
	}
	write, covered := t.LowestCovering(s.epoch, s.PendingSince())
	if !covered {
		return
	}
	token, survived := snap.TranslateToken(s.token, !s.ownCommits)
	if survived && !s.skippedWait { // A session that only writes has no other occasion to leave an old epoch.
		s.token = token
	}
	s.ResolveWrite(write) // Further reads on the primary would keep the write pending forever.
}

// carryWrite decides the fate of a pending write whose epoch has ended, or moves it into the next epoch. pgherd often
// cannot prove that a change of primary has lost nothing at all, but a poll can prove that this write has survived.
func (s *State) carryWrite(t *cluster.Topology, snap *cluster.Snapshot) {
	if write, covered := t.LowestCovering(s.epoch, s.writtenBy()); covered {
		if !s.survives(write, snap) {
			s.token = write // EnterEpoch refuses it.
		}
		s.wrote = false
		return
	}
	s.doubt = max(s.doubt, s.doubtWithoutPoll(t, snap))
	s.epoch++
}

// maxPollGap is how long before a write the last poll may have begun, if the write is to be presumed safe. Replication
// could have stopped unseen since that poll. If others manage the cluster, a poll follows each write, so only a write that
// meets the shutdown is left without one.
const maxPollGap = 200 * time.Millisecond

// doubtWithoutPoll judges a pending write after which the primary of its epoch has answered no poll.
func (s *State) doubtWithoutPoll(t *cluster.Topology, snap *cluster.Snapshot) Doubt {
	w, found := snap.SwitchAfter(s.epoch)
	lastPoll := t.FinalPrimarySample(s.epoch)
	missedShutdown := w.LSN <= lastPoll.LSN // A clean shutdown writes a checkpoint after the last poll.
	pollIsOld := snap.ByOthers && s.writtenBy().Sub(lastPoll.Began) > maxPollGap
	switch {
	case !found, w.UpgradedFrom != "", w.Complete && !w.Presumed, w.KeepsSyncCommits() && !s.ownCommits:
		return NoDoubt
	case w.Complete && !missedShutdown && !pollIsOld:
		return NoDoubt // The old primary shut down just after the write, and the new one has WAL from after the last poll.
	}
	return Unknown
}

// Settle judges all changes of primary so far, for a process that numbers its epochs differently.
func (s *State) Settle(t *cluster.Topology) {
	snap := t.Current()
	s.ConfirmWrite(t, snap)
	s.ConfirmReads(t, snap)
	entered := s.EnterEpoch(snap)
	if !entered {
		s.doubt = Unknown
	}
}

// ConfirmReads does the same for reads that have skipped their wait, once their epoch has ended. The first poll after them
// stands for what they have shown, or else the old primary's last known position.
func (s *State) ConfirmReads(t *cluster.Topology, snap *cluster.Snapshot) {
	if !s.skippedWait || s.token.Epoch == snap.Epoch {
		return
	}
	read, covered := t.LowestCovering(s.token.Epoch, s.PendingSince())
	if !covered || !s.Pending() {
		read = cluster.Token{Epoch: s.token.Epoch, LSN: cmp.Or(t.FinalPrimarySample(s.token.Epoch).LSN, cluster.MaxLSN)}
	}
	if !s.survives(read, snap) {
		s.token = read
	}
	s.skippedWait = false
}

// ResetAfterLoss clears the token after the client has been told that a failover lost its data.
func (s *State) ResetAfterLoss(epoch cluster.Epoch) {
	s.token, s.pendingSince, s.wrote, s.epoch = cluster.Token{Epoch: epoch}, 0, false, epoch
	s.doubt = NoDoubt
}

// RestartFirstRead is ResetAfterLoss for a session whose first read was still waiting. Its token stood only for the
// writes of others, so the client need not be told.
func (s *State) RestartFirstRead(epoch cluster.Epoch) {
	s.ResetAfterLoss(epoch)
	s.hasRead = false
}
