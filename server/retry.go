package server

import (
	"time"

	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/sqlparse"
)

// repeatable reports whether the current batch can be sent again on another server connection.
func (u rescue) repeatable() bool {
	return u.replay.whole() && u.session.unpinned() && !u.session.keepsServer()
}

// startOver closes the server connection in the middle of a batch, and has the batch encoded again.
func (u rescue) startOver() {
	u.session.dropServer()
	u.request, u.sent = u.request[:0], 0
	u.again()
}

// retryFailed is startOver for a batch that has just failed. It returns the server connection to
// its pool if the error has left nothing on it.
func (u rescue) retryFailed() {
	s := u.session
	if u.failsCleanly() && u.rollBack() {
		u.undoAll()
		for !u.pipeline.empty() {
			u.pipeline.pop()
		}
		u.noteBackendState(&u.pipeline.batches[0], true, wire.TxIdle)
		u.pace.sequenceWait = time.Time{}
		u.returnServer()
	}
	if s.server != nil {
		u.startOver()
		return
	}
	u.again()
}

// failsCleanly reports whether the server has all of the failed batch and nothing else, and the
// batch changes no session state.
func (u rescue) failsCleanly() bool {
	q := &u.pipeline
	if len(q.batches) != 1 || !q.boundary || len(u.request) > 0 || u.input.passing > 0 || q.copies > 0 || q.split != notSplit {
		return false
	}
	for i := q.head; i < len(q.due)-1; i++ {
		if q.due[i].request.ready() {
			return false
		}
	}
	e := &q.batches[0]
	return e.unknown == 0 && e.pin == sqlparse.PinNone && e.unread == nil && !e.tags && !e.ends && len(e.settings) == 0 && !u.session.state.listens
}

// rollBack reads the rest of the failed batch's answer and ends its transaction.
func (u rescue) rollBack() bool {
	u.output.detour()
	status, err := u.synchroniser().exchange(nil, resetTimeout, nil)
	if !ended(err) && status != wire.TxIdle {
		status, err = u.synchroniser().exchange(wire.AppendQuery(nil, "ROLLBACK"), resetTimeout, nil)
	}
	return !ended(err) && status == wire.TxIdle && len(u.output.reply.data()) == 0
}
