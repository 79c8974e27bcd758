package server

import (
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/sqlparse"
)

// transaction is the client's, as it knows it.
type transaction struct {
	status       wire.TxStatus
	wrote        bool
	defined      bool // it may have made or changed tables
	ownConstants bool // it has set what decides what texts mean: see effects.changesConstants
	block        block
	lost         loss        // its server
	lastHeard    *wire.Error // from that; nil for nothing

	defines *sqlparse.Leavings // what the functions may leave that it has defined; nil unless it has outdated the catalog
}

// block is the transaction block that the client is in, for as long as no server
// is indispensable for it: BEGIN was answered here, and what was carried out since,
// if anything, has only read. Such a block can be begun again elsewhere at any
// moment, for READ COMMITTED takes a new snapshot for each statement.
type block struct {
	loose bool // false as well when there is no block
	read  bool // something: it is too late for SET TRANSACTION ISOLATION LEVEL
	modes sqlparse.Modes
}

// loss is what the client knows of its lost transaction.
type loss uint8

const (
	notLost    loss = iota
	lostUntold      // nothing yet: its next request gets the reason as an error
	lostTold        // the reason; further requests get PostgreSQL's 25P02
)

// begin is a BEGIN that no server has seen.
func (x *transaction) begin(m sqlparse.Modes) {
	x.status, x.block = wire.TxActive, block{loose: true, modes: m}
}

// end is its COMMIT or ROLLBACK.
func (x *transaction) end() { x.status, x.block, x.lost = wire.TxIdle, block{}, notLost }

// fail notes that a block without a server has failed, and returns the client's status.
func (x *transaction) fail() wire.TxStatus {
	if x.status != wire.TxIdle {
		x.lost, x.status, x.block = lostTold, wire.TxFailed, block{}
	}
	return x.status
}

// lose notes that the server is gone, which has said something last or nothing.
func (x *transaction) lose(words *wire.Error) {
	x.lost, x.status, x.block, x.lastHeard = lostUntold, wire.TxFailed, block{}, words
}

// tell notes that the client has been told of the loss; answered is whether the
// transaction's fate is known: then it has failed, and the client owes its end.
func (x *transaction) tell(known bool) wire.TxStatus {
	after := wire.TxIdle
	if x.status != wire.TxIdle && known {
		x.lost, after = lostTold, wire.TxFailed
	}
	x.status, x.wrote, x.block = after, false, block{}
	return after
}

// advance notes an answered batch.
func (x *transaction) advance(status wire.TxStatus, wrote bool) {
	x.status, x.wrote = status, x.wrote || wrote
}

// follow notes what a batch has made of the block, and reports whether it is tied to its
// server. A failed one that is chained loses its modes in PostgreSQL, READ ONLY too, but for
// what a BEGIN behind that has said: it can't stay on a standby.
func (x *transaction) follow(status wire.TxStatus, e *effects, j joining, onStandby bool) (tied bool) {
	switch {
	case e.ends && x.status == wire.TxFailed && status == wire.TxActive && onStandby:
		x.block = block{loose: true, modes: e.modes}
		return false
	case status != wire.TxActive || j.tying:
		x.block = block{}
	case j.opening != nil:
		x.block = block{loose: true, read: j.reading, modes: j.opening.Modes}
	default:
		x.block.read = x.block.read || j.reading
	}
	return j.tying
}
