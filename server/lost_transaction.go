package server

import (
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/server/internal/state"
	"github.com/pgherd/pgherd/server/internal/stream"
	"github.com/pgherd/pgherd/sqlparse"
)

// When a server connection is lost in the middle of a transaction, the client still believes that it is
// in that transaction. pgherd then answers in place of the server until the client ends it. As in any
// failed transaction, everything except COMMIT and ROLLBACK is rejected.

// answerInLostTx answers one frame of the client. It returns false while the frame is incomplete.
func (ex *exchange) answerInLostTx(typ byte, size int) bool {
	if size > stream.MaxBufferedFrame {
		ex.rejectInLostTx(typ)
		return ex.dropFrame(size)
	}
	if !ex.input.HasWholeFrame(size) {
		return false
	}
	body := ex.input.Pending()[wire.HeaderLen:size]
	switch {
	case typ == wire.Query:
		if ex.queryInLostTx(body) {
			return true
		}
	case typ == wire.FunctionCall:
		ex.rejectInLostTx(typ)
	case ex.pipeline.Skipping():
	default:
		ex.extendedInLostTx(typ, body)
	}
	ex.retry.consumeInput(size)
	return true
}

// rejectInLostTx answers a frame that cannot end the transaction with an error.
func (ex *exchange) rejectInLostTx(typ byte) {
	if ex.pipeline.Skipping() {
		return
	}
	ex.sendError(ex.session.Tx.LossError())
	if typ == wire.Query || typ == wire.FunctionCall {
		ex.output.AddReady(ex.session.Tx.Status())
		return
	}
	ex.pipeline.SkipToSync()
}

// queryInLostTx answers a simple Query, including ReadyForQuery. If the query continues after the end
// of the transaction, it returns true and leaves the rest for a server to execute.
func (ex *exchange) queryInLostTx(body []byte) (rest bool) {
	sql, _, _ := wire.CString(body)
	f := ex.session.parse(sql)
	n, first := 0, f.Traits.Has(sqlparse.Ends)
	if f.Traits.Has(sqlparse.MultiStatement) {
		n, first = ex.session.currentEncoding().SplitAfterTransactionEnd(sql)
	}
	switch {
	case !first:
		ex.sendError(ex.session.Tx.LossError())
	case n > 0:
		if ex.endLostTx(ex.session.worker.parser.Parse(sql[:n])) {
			commentOut(sql[:n])
			return true
		}
	default:
		ex.endLostTx(f)
	}
	ex.output.AddReady(ex.session.Tx.Status())
	return false
}

// endLostTx ends the lost transaction with the statement f. Like PostgreSQL in a failed transaction, it
// answers COMMIT with the tag ROLLBACK, and AND CHAIN opens the next transaction. If the client has
// written and has not been told of the loss, COMMIT gets an error instead, because few clients check
// the tag. endLostTx then returns false.
func (ex *exchange) endLostTx(f *sqlparse.Facts) bool {
	s := ex.session
	ex.lostTxEnd = nil
	if s.Tx.LostWrites() && f.Kind != sqlparse.Rollback {
		ex.sendError(ex.session.Tx.LossError())
		s.Tx.End()
		return false
	}
	s.Tx.End()
	if f.Traits.Has(sqlparse.Begins) {
		s.Tx.Begin(sqlparse.Modes{})
	}
	ex.output.AddCommandComplete("ROLLBACK")
	return true
}

// parseInLostTx stores the statement of a Parse message if it ends the transaction, and returns false
// otherwise.
func (ex *exchange) parseInLostTx(body []byte) bool {
	s := ex.session
	name, rest, _ := wire.CString(body)
	sql, _, ok := wire.CString(rest)
	facts := s.worker.parser.Parse(sql)
	if !ok || !facts.Traits.Has(sqlparse.Ends) {
		return false
	}
	ex.lostTxEnd = facts
	if len(name) == 0 {
		s.Statements.SetUnnamed(rest, facts, nil, s.Settings.Reported())
	} else {
		s.PutStatement(string(name), state.NewPrepared(s.SharedStatement(rest, facts), facts, s.cluster.parses.next()))
	}
	return true
}

// extendedInLostTx answers the extended protocol messages for COMMIT or ROLLBACK in place of the
// server. Close also succeeds, and all other messages get an error.
func (ex *exchange) extendedInLostTx(typ byte, body []byte) {
	switch typ {
	case wire.Parse:
		if ex.parseInLostTx(body) {
			ex.output.AddFrame(wire.ParseComplete, "")
			return
		}
	case wire.Bind:
		_, rest, _ := wire.CString(body)
		name, _, _ := wire.CString(rest)
		ex.ahead.unnamed = ex.session.Statements.Unnamed.Facts()
		if f := ex.ahead.factsOf(name); f != nil && f.Traits.Has(sqlparse.Ends) {
			ex.lostTxEnd = f
			ex.output.AddFrame(wire.BindComplete, "")
			return
		}
	case wire.Describe:
		if ex.lostTxEnd != nil {
			ex.describeNoData(body)
			return
		}
	case wire.Execute:
		if ex.lostTxEnd != nil {
			if !ex.endLostTx(ex.lostTxEnd) {
				ex.pipeline.SkipToSync()
			}
			return
		}
	case wire.Close:
		ex.output.AddFrame(wire.CloseComplete, "")
		return
	}
	ex.sendError(ex.session.Tx.LossError())
	ex.pipeline.SkipToSync()
}
