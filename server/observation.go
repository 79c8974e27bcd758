package server

import (
	"cmp"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/server/internal/state"
)

// This file feeds package freshness with what each session has seen, and with the writes that are acknowledged
// to any client. Both are recorded before the client gets the reply. Inside a transaction block that is tied to the
// primary, they are recorded only when the block ends.

// recordObservation records that the session has seen a reply from its node. wrote is true if the reply
// may show that a write has committed. The node's role and epoch are those at the time of routing, because
// a reply may arrive after a failover has ended that epoch.
func (ex *exchange) recordObservation(wrote bool) {
	s := ex.session
	if !s.cluster.hasChoice() && !s.cluster.topology.Current().ByOthers { // Nothing can lag behind this node, or replace it.
		s.unobserved = true
		return
	}
	if s.Tx.HasOnlySet() && !ex.blockChange.BindsServer && !wrote { // The session has seen no data.
		return
	}
	now := time.Now()
	if s.leasedNode.role != cluster.Primary {
		if s.routing.MayWriteNext() && s.cluster.topology.LastPrimarySample().Distant { // See primary_visibility.go.
			s.cluster.topology.RequestVisibilityCheck(s.leasedNode.node, now)
		}
		s.routing.Freshness.NoteStandbyReply(s.leasedNode.node, now, s.leasedNode.epoch)
		if s.onReplacedStandby() { // Only the primary's position bounds what that server has shown.
			s.routing.Freshness.Observe(now, s.leasedNode.epoch, false)
		}
		if s.onPromotedStandby() {
			s.routing.Freshness.Observe(now, s.cluster.topology.Current().Epoch, wrote)
			s.cluster.writes.Record(now)
		}
		return
	}
	if !wrote { // The statement may have run for longer than the age of an earlier write can express.
		s.routing.Freshness.ConfirmWrite(s.cluster.topology, s.cluster.topology.Current())
	}
	s.routing.Freshness.Observe(now, s.leasedNode.epoch, wrote)
	if wrote {
		s.cluster.topology.NoteCommit(now)
	}
	if wrote && ex.positions.query.ticket == 0 {
		s.cluster.writes.Record(now)
		if s.cluster.topology.Current().ByOthers {
			// The primary may be replaced without warning; see freshness.State.ConfirmWrite.
			s.cluster.topology.RequestPrimaryPoll(now)
		}
	}
}

// onPromotedStandby reports whether the session has kept its connection to a standby that is now the primary. pgherd
// relies on a standby to refuse hidden writes, so any statement there counts as a write.
func (s *session) onPromotedStandby() bool {
	return s.leasedNode.role == cluster.Standby && s.cluster.topology.Current().IsPrimaryOrHeld(s.leasedNode.node)
}

// commitSigns is what the replies to a batch have shown of its transactions so far. ReadyForQuery alone
// does not show a commit, because it may come much later or report the next transaction.
type commitSigns struct {
	status    wire.TxStatus // status follows the batch's command tags. It is 0 until one of them changes it.
	began     bool          // began is set if one of the tags has opened a transaction block.
	committed bool          // committed is set if a reply may show a commit that has not been recorded.
}

// outsideBlock reports whether the statement that is being answered runs outside a transaction block.
// atStart is the transaction status before the batch.
func (c *commitSigns) outsideBlock(atStart wire.TxStatus) bool {
	return cmp.Or(c.status, atStart) == wire.TxIdle
}

// noteCommandTag updates the signs of a commit for a completed statement.
func (ex *exchange) noteCommandTag(tag []byte) {
	switch signs := &ex.current.commits; string(tag) {
	case "BEGIN", "START TRANSACTION":
		signs.status, signs.began = wire.TxActive, true
	case "COMMIT":
		signs.status, signs.committed = wire.TxIdle, true
		ex.pipeline.CurrentEffects().NoteEnd(true)
	case "ROLLBACK", "PREPARE TRANSACTION":
		signs.status = wire.TxIdle
		ex.pipeline.CurrentEffects().NoteEnd(string(tag) != "ROLLBACK")
	case "CLOSE CURSOR ALL":
		ex.session.Tx.DropPortal()
		signs.noteOutcome(ex.session.Tx.Status())
	case discardSequences:
		ex.session.OnServer.ForgetSequences()
		signs.noteOutcome(ex.session.Tx.Status())
	default:
		if isDDLTag(tag) {
			ex.session.Tx.NoteDDLTag()
		}
		ex.current.commits.noteOutcome(ex.session.Tx.Status())
	}
}

// noteOutcome updates the signs of a commit for a command tag, a notice or an error. Outside a block, any
// of them may follow a commit, as in a procedure.
func (c *commitSigns) noteOutcome(atStart wire.TxStatus) {
	c.committed = c.committed || c.outsideBlock(atStart)
}

// recordEarlyCommit records a write if the replies that have arrived ahead of their ReadyForQuery may show
// its commit.
func (ex *exchange) recordEarlyCommit() {
	s := ex.session
	if !ex.current.commits.committed {
		return
	}
	ex.current.commits.committed = false
	if s.onPromotedStandby() {
		ex.recordObservation(false)
	} else if s.leasedNode.role == cluster.Primary && (s.Tx.Wrote() || ex.pipeline.CurrentEffects().MayCommit()) {
		ex.recordObservation(true)
	}
}

// recordLostPrimary records what a session may have seen or committed on a connection to the primary that
// has been lost. A client that checks whether its commit took effect must not get a stale answer. The write
// does not count as the session's own, because it was never acknowledged and so a failover may lose it.
func (ex *exchange) recordLostPrimary() {
	s := ex.session
	if s.onPromotedStandby() {
		ex.recordObservation(false)
	}
	if s.leasedNode.role != cluster.Primary {
		return
	}
	mayCommit := (s.Tx.Wrote() || ex.pipeline.AnyBatch((*state.Effects).MayCommit)) &&
		(ex.current.commits.outsideBlock(ex.session.Tx.Status()) || ex.pipeline.AnyBatch((*state.Effects).Ends))
	if mayCommit {
		s.cluster.writes.Record(time.Now())
	}
	if mayCommit || s.Tx.Tied() {
		ex.recordObservation(false)
	}
}
