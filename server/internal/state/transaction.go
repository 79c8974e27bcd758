package state

import (
	"cmp"

	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/server/internal/pgerr"
	"github.com/pgherd/pgherd/sqlparse"
)

// Transaction is the state of the session's transaction as the client sees it.
type Transaction struct {
	status          wire.TxStatus
	wrote           bool
	ranDDL          bool // ranDDL is set if the transaction may have created or altered tables.
	ddlTag          bool // ddlTag is set if the server has reported DDL in a command tag.
	changedSettings bool // changedSettings is set if Effects.ChangesSettings was true for one of its batches.
	block           block
	lost            lossState   // lost says whether the transaction was lost with its server connection.
	lossErr         *wire.Error // lossErr is the last error from the lost connection, or nil.

	definitions *definitions // definitions is nil unless the transaction has run DDL.
}

func (t *Transaction) Status() wire.TxStatus { return t.status }
func (t *Transaction) Wrote() bool           { return t.wrote }
func (t *Transaction) RanDDL() bool          { return t.ranDDL }

// definitions describes the DDL of a transaction.
type definitions struct {
	ddl        sqlparse.Redefinition
	invalidate bool // invalidate is set if the DDL invalidates the catalog snapshot.
}

// Defined returns the transaction's DDL, or nil unless that invalidates the catalog snapshot.
func (t *Transaction) Defined() *sqlparse.Redefinition {
	if t.definitions == nil || !t.definitions.invalidate {
		return nil
	}
	return &t.definitions.ddl
}

// NoteDDLTag records that the server has completed DDL in the transaction.
func (t *Transaction) NoteDDLTag() { t.ddlTag = true }

// block describes the client's transaction block. It is movable if pgherd answered BEGIN itself, and any
// statements since then have only read. Such a block can be restarted on another connection at any time,
// because READ COMMITTED takes a new snapshot for each statement.
type block struct {
	movable bool // movable is false if the block is tied to a connection, or if there is no block.
	// hasSnapshot is set once the block has read, which makes it too late for SET TRANSACTION ISOLATION
	// LEVEL.
	hasSnapshot bool
	hasLocals   bool // hasLocals is set if the block has LocalSettings.
	hasRead     bool // hasRead is set if a server has run other statements of the movable block.
	// mayBeHigher is set if the block's level may be above the one in modes; see blockEffects.isolation.
	mayBeHigher bool
	followsEnd  bool // followsEnd is set if the session has not been idle since an earlier block.
	portal      Portal
	modes       sqlparse.Modes
}

// Portal says whether a block has left the unnamed portal open on a standby while it could move.
type Portal uint8

const (
	NoPortal        Portal = iota
	PlainPortal            // PlainPortal has planned all its queries.
	PortalPlansLate        // PortalPlansLate calls functions that read tables.
)

// Portal returns the state of that portal.
func (t *Transaction) Portal() Portal { return t.block.portal }

// DropPortal records that the client has replaced or closed it.
func (t *Transaction) DropPortal() { t.block.portal = NoPortal }

// lossState says whether the transaction was lost, and whether the client has been told.
type lossState uint8

const (
	notLost        lossState = iota
	lostUnreported           // the client's next request gets the reason as an error
	lostReported             // the client knows the reason; further requests get PostgreSQL's 25P02
)

// Movable reports whether a transaction block is open that can continue on another server connection.
func (t *Transaction) Movable() bool { return t.block.movable }

// Tied reports whether a transaction block is open that cannot.
func (t *Transaction) Tied() bool { return t.status != wire.TxIdle && !t.block.movable }

// Modes returns the modes of a movable block.
func (t *Transaction) Modes() sqlparse.Modes { return t.block.modes }

// HasSnapshot reports whether a movable block has read.
func (t *Transaction) HasSnapshot() bool { return t.block.hasSnapshot }

// NoteSnapshot records a read of a movable block that no server has run.
func (t *Transaction) NoteSnapshot() { t.block.hasSnapshot = true }

// IsLost reports whether the transaction was lost with its server connection.
func (t *Transaction) IsLost() bool { return t.lost != notLost }

// LostWrites reports whether the transaction has written or changed settings and was lost, and the client does not know.
func (t *Transaction) LostWrites() bool {
	return t.lost == lostUnreported && (t.wrote || t.changedSettings)
}

// ForgetWrites is called once routing has recorded the writes of a transaction that has ended.
func (t *Transaction) ForgetWrites() { t.wrote = false }

// Begin records a BEGIN that has not been sent to any server.
func (t *Transaction) Begin(m sqlparse.Modes) {
	t.status, t.block = wire.TxActive, block{movable: true, modes: m}
}

// End records a COMMIT or ROLLBACK that pgherd answered itself.
func (t *Transaction) End() {
	t.status, t.block, t.lost = wire.TxIdle, block{}, notLost
	t.changedSettings = false
}

// Fail marks an open block that has no server connection as failed, and returns the status to report to
// the client.
func (t *Transaction) Fail() wire.TxStatus {
	if t.status != wire.TxIdle {
		t.lost, t.status, t.block = lostReported, wire.TxFailed, block{}
	}
	return t.status
}

// MarkLost records that the transaction's server connection was lost. lastErr is the server's final
// error, or nil.
func (t *Transaction) MarkLost(lastErr *wire.Error) {
	t.lost, t.status, t.block, t.lossErr = lostUnreported, wire.TxFailed, block{}, lastErr
}

// MarkLossReported records that the client has been told of the loss, and returns the status to report. inBlock is set
// if the client must still end a transaction block.
func (t *Transaction) MarkLossReported(inBlock bool) wire.TxStatus {
	t.End()
	t.wrote = false
	if inBlock {
		t.lost, t.status = lostReported, wire.TxFailed
	}
	return t.status
}

// Advance records a completed batch.
func (t *Transaction) Advance(status wire.TxStatus, wrote bool) {
	t.status, t.wrote = status, t.wrote || wrote
}

// UpdateBlock updates the block after a batch, and reports whether the block is tied to its server
// connection. When a failed transaction is chained, PostgreSQL drops its modes, including READ ONLY,
// except those that a later BEGIN sets. The new block therefore cannot stay tied to a standby.
func (t *Transaction) UpdateBlock(status wire.TxStatus, e *Effects, j BlockChange, onStandby bool) (tied bool) {
	switch {
	case e.ends && t.status == wire.TxFailed && status == wire.TxActive && onStandby:
		t.block = block{movable: true, modes: e.modes}
		return false
	case status == wire.TxIdle:
		t.block = block{}
	case status == wire.TxFailed || j.BindsServer || (j.Begin == nil && !t.block.movable):
		t.block.tie(e, status)
	case j.Begin != nil:
		t.block = block{movable: true, hasSnapshot: j.TakesSnapshot, modes: j.Begin.Modes, portal: j.Leaves}
	default:
		t.block.hasSnapshot = t.block.hasSnapshot || j.TakesSnapshot
		t.block.portal = j.Leaves
	}
	return j.BindsServer
}

// tie updates the block after a batch that leaves it tied to its server connection.
func (b *block) tie(e *Effects, status wire.TxStatus) {
	b.movable = false
	b.mayBeHigher = b.mayBeHigher || e.maySerialize || (e.ends && e.namesRepeatable)
	if e.ends {
		b.portal = NoPortal
		b.followsEnd = true
	}
	if e.ends || !b.hasSnapshot {
		if refused := status == wire.TxFailed && !e.begins && e.isolation == sqlparse.RepeatableRead; !refused {
			b.modes.Isolation = cmp.Or(e.isolation, b.modes.Isolation)
		}
		b.hasSnapshot = e.takesSnapshot && status == wire.TxActive
	}
}

// KeepsSnapshot reports whether the session's transaction has taken the snapshot that all its statements
// use, so that later commits cannot affect what it reads.
func (s *Session) KeepsSnapshot() bool {
	return s.Tx.block.hasSnapshot && cmp.Or(s.Tx.block.modes.Isolation, s.Settings.isolation) == sqlparse.RepeatableRead
}

// KeepsSnapshotAfter is KeepsSnapshot for the end of a batch that has not been answered.
func (s *Session) KeepsSnapshotAfter(e *Effects) bool {
	next := Session{Settings: s.Settings, Tx: s.Tx}
	next.Tx.block.tie(e, s.Tx.status)
	return next.KeepsSnapshot()
}

// AwaitsSnapshot reports whether the session, after batches that have not been answered, is in a transaction block
// that may have yet to take the snapshot for all its statements.
func (s *Session) AwaitsSnapshot(batches []*Effects) bool {
	b, open := s.Tx.block, s.Tx.status == wire.TxActive
	byDefault := s.defaultMayKeepSnapshot()
	laterByDefault := s.OnServer.hasPendingIsolation() // A new default applies once its transaction has ended.
	for _, e := range batches {
		b.tie(e, wire.TxActive)
		laterByDefault = laterByDefault || e.mayRaiseDefault()
		b.hasSnapshot = b.hasSnapshot && !e.leavesBlock
		open = e.begins || (open && !e.ends)
		if !open { // The transaction ends with its batch.
			byDefault = byDefault || laterByDefault
			b = block{}
		}
	}
	byDefault = byDefault || (b.followsEnd && laterByDefault)
	return open && !b.hasSnapshot && b.mayKeepSnapshot(byDefault)
}

// MayKeepSnapshot reports whether the session's transaction may be at a level above READ COMMITTED.
func (s *Session) MayKeepSnapshot() bool {
	return s.Tx.block.mayKeepSnapshot(s.defaultMayKeepSnapshot())
}

func (s *Session) defaultMayKeepSnapshot() bool {
	return s.Settings.isolation > sqlparse.ReadCommitted || s.defaultLevelUnknown()
}

func (b *block) mayKeepSnapshot(byDefault bool) bool {
	// After the end of an earlier block, the level may be recorded as READ COMMITTED only for lack of knowledge.
	mayHaveDefault := b.modes.Isolation == sqlparse.IsolationDefault || b.followsEnd
	return b.mayBeHigher || b.modes.Isolation > sqlparse.ReadCommitted || (mayHaveDefault && byDefault)
}

// BlockChange is what the current batch does to its transaction block.
type BlockChange struct {
	BindsServer   bool   // BindsServer is set if the batch ties the block to its server connection.
	TakesSnapshot bool   // TakesSnapshot is set if the batch takes a snapshot.
	Reads         bool   // Reads is set unless the batch only begins the block and sets parameters.
	Leaves        Portal // Leaves is what the batch leaves of the unnamed portal.
	// Begin is the batch's BEGIN, if it opens a block that can still move to another connection.
	Begin *sqlparse.Facts
}

// LossError returns the error that reports the loss on the first call, and PostgreSQL's error for a
// failed transaction on later calls.
func (t *Transaction) LossError() *wire.Error {
	if t.lost != lostUnreported {
		return pgerr.Aborted()
	}
	t.MarkLossReported(true)
	if t.lossErr != nil {
		return t.lossErr
	}
	return wire.Errorf(sqlstate.SerializationFailure, "the node was lost in the middle of the transaction, which was rolled back").
		WithHint("Retry the transaction.")
}
