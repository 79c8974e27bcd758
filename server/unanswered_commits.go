package server

import (
	"time"

	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/server/internal/state"
)

// This file tells package writes while the primary may be committing for a session.

// beginCommit runs before anything is sent to the server.
func (ex *exchange) beginCommit() {
	s := ex.session
	if !s.cluster.hasChoice() {
		return
	}
	may, early := ex.mayBeCommitting()
	if may {
		s.cluster.writes.Begin(&ex.commit)
	}
	if early {
		s.cluster.writes.MarkEarly(&ex.commit)
	}
}

// mayBeCommitting reports whether an unanswered batch may commit a write, and whether it may then run on.
func (ex *exchange) mayBeCommitting() (may, early bool) {
	s, q := ex.session, &ex.pipeline
	if q.Idle() || s.onStandby() || (!s.Tx.Wrote() && !ex.mayCommit()) {
		return false, false
	}
	outsideBlock, ends := s.Tx.Status() == wire.TxIdle, q.AnyBatch((*state.Effects).Ends)
	early = q.AnyBatch((*state.Effects).RunsPastCommit) || ((outsideBlock || ends) && q.AnyBatch((*state.Effects).RunsProcedure))
	early = early || (ends && !q.AtBoundary()) // The server keeps the reply until a Sync arrives.
	return early || ends || (outsideBlock && !q.CurrentEffects().Begins()), early
}

// endCommitIfAnswered runs after a batch's write has been recorded.
func (ex *exchange) endCommitIfAnswered() {
	if !ex.commit.IsOpen() {
		return
	}
	if may, _ := ex.mayBeCommitting(); !may {
		ex.endCommit()
	}
}

// abandonCommit runs when no reply can come any more.
func (ex *exchange) abandonCommit() {
	if ex.commit.IsOpen() {
		ex.session.cluster.writes.Record(time.Now())
		ex.endCommit()
	}
}

func (ex *exchange) endCommit() {
	c := ex.session.cluster
	wasOldest := c.writes.End(&ex.commit)
	if wasOldest && c.commitWaiters.Load() > 0 {
		c.changed.Broadcast()
	}
}
