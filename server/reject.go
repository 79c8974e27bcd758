package server

import (
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/server/internal/local"
	"github.com/pgherd/pgherd/server/internal/message"
	"github.com/pgherd/pgherd/server/internal/pipeline"
	"github.com/pgherd/pgherd/server/internal/state"
	"github.com/pgherd/pgherd/sqlparse"
)

// rejectionSQL is sent in place of a statement that pgherd rejects. The resulting syntax error fails
// the transaction on the server, and the client gets pgherd's error instead. The words appear in the
// server's log.
const rejectionSQL = "refused by pgherd"

// rejectionInBlockSQL opens a transaction block and fails it. Unlike rejectionSQL it has no syntax error,
// which would keep BEGIN from running.
const rejectionInBlockSQL = "BEGIN; SELECT '" + rejectionSQL + "'::pg_catalog.int4"

// rejectQuery fails a simple Query with an error of pgherd's. before is the unnamed statement that the
// Query discards.
func (r *requestWriter) rejectQuery(e *wire.Error, before *state.Unnamed) {
	r.buf = wire.AppendQuery(r.buf, rejectionSQL)
	r.pipeline.Expect(pipeline.Reply{Request: pipeline.Query, ReplacementErr: e,
		UnnamedEffect: pipeline.ReplacesUnnamed, PreviousUnnamed: before})
	r.pipeline.FinishBatch()
}

// refuseQuery fails a Query without running any of its statements. If the Query starts with BEGIN, it leaves
// a failed transaction block, so that the client's next statements are not committed one by one.
func (ex *exchange) refuseQuery(f *sqlparse.Facts, e *wire.Error) {
	var begin *sqlparse.Facts
	if ex.session.opensBlock(f) {
		begin = ex.session.worker.parser.Parse([]byte("BEGIN"))
	}
	ex.request.refuseQuery(e, begin)
}

// refuseQuery encodes such a refusal. begin holds the facts of BEGIN if a failed block must remain, and is otherwise nil.
func (r *requestWriter) refuseQuery(e *wire.Error, begin *sqlparse.Facts) {
	before := r.saveUnnamed()
	r.session.Statements.Unnamed.ClearSQL()
	if begin == nil {
		r.rejectQuery(e, before)
		return
	}
	r.buf = wire.AppendQuery(r.buf, rejectionInBlockSQL)
	r.pipeline.Open().AddStatement(begin, nil)
	r.pipeline.Expect(pipeline.Reply{Request: pipeline.Query, ReplacementErr: e,
		UnnamedEffect: pipeline.ReplacesUnnamed, PreviousUnnamed: before})
	r.pipeline.FinishBatch()
}

// rejectParse fails a Parse with an error of pgherd's, and returns the reply to expect. Rejecting a
// named statement leaves the unnamed statement intact.
func (r *requestWriter) rejectParse(name string, e *wire.Error) pipeline.Reply {
	reply := pipeline.Reply{Request: pipeline.Parse, ReplacementErr: e}
	if name != "" {
		name = message.HiddenName
	} else {
		reply.UnnamedEffect, reply.PreviousUnnamed = pipeline.ReplacesUnnamed, r.saveUnnamed()
		r.session.Statements.DropUnnamed()
	}
	r.buf = message.AppendParse(r.buf, name, rejectionSQL+"\x00\x00\x00")
	return reply
}

// rejectLocal fails a local statement, so that the following messages are skipped up to Sync. If the
// session has a server connection, the server does the skipping.
func (r *requestWriter) rejectLocal(name string, q *local.Statement, e *wire.Error) pipeline.Reply {
	if r.session.server == nil {
		r.pipeline.SkipToSync()
		return pipeline.Reply{Request: pipeline.LocalError, Local: q}
	}
	reply := r.rejectParse(name, e)
	reply.Local = q
	return reply
}

// serverWillReject reports whether a single statement is certain to fail, because the transaction has failed
// and the statement does not end it.
func (r *requestWriter) serverWillReject(f *sqlparse.Facts) bool {
	if r.session.Tx.Status() != wire.TxFailed {
		return false
	}
	allowedAfterFailure := f.Traits.Has(sqlparse.Ends) || f.Kind == sqlparse.RollbackTo || f.Kind == sqlparse.Empty
	mayEndEarlier := r.pipeline.Open().Ends() || r.pipeline.Open().Facts() != nil || r.pipeline.Unanswered() > 0
	return !allowedAfterFailure && !mayEndEarlier
}

// cannotRun reports whether the server will answer a query only with the error of a failed transaction.
func (r *requestWriter) cannotRun(f *sqlparse.Facts) bool {
	return f.Kind != sqlparse.Unknown && !f.Traits.Has(sqlparse.MultiStatement) && r.serverWillReject(f)
}
