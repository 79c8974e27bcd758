package server

import (
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/server/internal/pipeline"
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
		ex.lostTx.reject(typ)
		return ex.dropFrame(size)
	}
	if !ex.input.HasWholeFrame(size) {
		return false
	}
	body := ex.input.Pending()[wire.HeaderLen:size]
	switch {
	case typ == wire.Query:
		if ex.lostTx.answerQuery(body) {
			return true
		}
	case typ == wire.FunctionCall:
		ex.lostTx.reject(typ)
	case ex.pipeline.Skipping():
		return ex.skipFrame(size)
	default:
		ex.lostTx.answerExtended(typ, body)
	}
	ex.retry.consumeInput(size)
	return true
}

// lostTransaction writes those answers.
type lostTransaction struct {
	session  *session
	ahead    *lookahead
	output   *stream.Output
	pipeline *pipeline.Queue

	ending *sqlparse.Facts // ending is the COMMIT or ROLLBACK in the current batch, or nil.
}

func (t *lostTransaction) sendError() {
	e := t.session.Tx.LossError()
	t.session.countError(e)
	t.output.AddError(e)
}

// reject answers a frame that cannot end the transaction with an error.
func (t *lostTransaction) reject(typ byte) {
	if t.pipeline.Skipping() {
		return
	}
	t.sendError()
	if typ == wire.Query || typ == wire.FunctionCall {
		t.output.AddReady(t.session.Tx.Status())
		return
	}
	t.pipeline.SkipToSync()
}

// answerQuery answers a simple Query, including ReadyForQuery. If the query continues after the end
// of the transaction, it returns true and leaves the rest for a server to execute.
func (t *lostTransaction) answerQuery(body []byte) (rest bool) {
	sql, _, _ := wire.CString(body)
	f := t.session.parse(sql)
	n, first := 0, f.Traits.Has(sqlparse.Ends)
	if f.Traits.Has(sqlparse.MultiStatement) {
		n, first = t.session.currentEncoding().SplitAfterTransactionEnd(sql)
	}
	switch {
	case !first:
		t.sendError()
	case n > 0:
		if t.end(t.session.worker.parser.Parse(sql[:n])) {
			commentOut(sql[:n])
			return true
		}
	default:
		t.end(f)
	}
	t.output.AddReady(t.session.Tx.Status())
	return false
}

// end ends the lost transaction with the statement f. Like PostgreSQL in a failed transaction, it
// answers COMMIT with the tag ROLLBACK, and AND CHAIN opens the next transaction. If the client has
// written and has not been told of the loss, COMMIT gets an error instead, because few clients check
// the tag. end then returns false.
func (t *lostTransaction) end(f *sqlparse.Facts) bool {
	s := t.session
	t.ending = nil
	if s.Tx.LostWrites() && f.Kind != sqlparse.Rollback {
		t.sendError()
		s.Tx.End()
		return false
	}
	s.Tx.End()
	if f.Traits.Has(sqlparse.Begins) {
		s.Tx.Begin(sqlparse.Modes{})
	}
	t.output.AddCommandComplete("ROLLBACK")
	return true
}

// parse stores the statement of a Parse message if it ends the transaction, and returns false
// otherwise.
func (t *lostTransaction) parse(body []byte) bool {
	s := t.session
	name, rest, _ := wire.CString(body)
	sql, _, ok := wire.CString(rest)
	facts := s.worker.parser.Parse(sql)
	if !ok || !facts.Traits.Has(sqlparse.Ends) {
		return false
	}
	t.ending = facts
	if len(name) == 0 {
		s.Statements.SetUnnamed(rest, facts, nil, s.Settings.Reported())
	} else {
		s.PutStatement(string(name), state.NewPrepared(s.SharedStatement(rest, facts), facts, s.cluster.parses.next()))
	}
	return true
}

// answerExtended answers the extended protocol messages for COMMIT or ROLLBACK in place of the
// server. Close also succeeds, and all other messages get an error.
func (t *lostTransaction) answerExtended(typ byte, body []byte) {
	switch typ {
	case wire.Parse:
		if t.parse(body) {
			t.output.AddFrame(wire.ParseComplete, "")
			return
		}
	case wire.Bind:
		_, rest, _ := wire.CString(body)
		name, _, _ := wire.CString(rest)
		t.ahead.unnamed = t.session.Statements.Unnamed.Facts()
		if f := t.ahead.factsOf(name); f != nil && f.Traits.Has(sqlparse.Ends) {
			t.ending = f
			t.output.AddFrame(wire.BindComplete, "")
			return
		}
	case wire.Describe:
		if t.ending != nil {
			describeNoData(t.output, body)
			return
		}
	case wire.Execute:
		if t.ending != nil {
			if !t.end(t.ending) {
				t.pipeline.SkipToSync()
			}
			return
		}
	case wire.Close:
		t.output.AddFrame(wire.CloseComplete, "")
		return
	}
	t.sendError()
	t.pipeline.SkipToSync()
}
