package server

import (
	"context"
	"time"

	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/routing"
	"github.com/pgherd/pgherd/server/internal/explain"
	"github.com/pgherd/pgherd/server/internal/local"
	"github.com/pgherd/pgherd/server/internal/message"
	"github.com/pgherd/pgherd/server/internal/pgerr"
	"github.com/pgherd/pgherd/server/internal/pipeline"
	"github.com/pgherd/pgherd/server/internal/state"
	"github.com/pgherd/pgherd/server/internal/stream"
	"github.com/pgherd/pgherd/sqlparse"
)

// isForServer reports whether the statement must go to the server, because it signals a real backend, takes the
// process ID from a Bind parameter, or shows a parameter that the session may have set.
func (ex *exchange) isForServer(q *local.Statement) bool {
	switch {
	case q == nil:
		return false
	case q.Kind == local.KindParameter:
		return ex.serverMayHave(q.SQL) || ex.session.Tx.Status() == wire.TxFailed
	}
	return q.Kind == local.KindSignal && !ex.session.signalsClient(q.Signal)
}

// handleLocalFrame handles a message that concerns a local statement. handled is false for any other
// message, and done is false until the whole message has arrived.
func (ex *exchange) handleLocalFrame(typ byte, size int) (done, handled bool) {
	switch typ {
	case wire.Query, wire.Parse:
	case wire.Bind, wire.Describe, wire.Execute, wire.Close:
		if !ex.session.Statements.Locals.InUse() {
			return false, false
		}
	default:
		return false, false
	}
	if size > stream.MaxBufferedFrame {
		return false, false
	}
	if !ex.input.HasWholeFrame(size) {
		return false, true
	}
	e := ex.pendingReplyFor(typ, ex.input.Pending()[wire.HeaderLen:size])
	if e.Local == nil {
		return false, false
	}
	e.Local.End = ex.input.Offset() + size
	if e.Request == pipeline.Parse {
		ex.pipeline.Expect(e)
	} else {
		ex.pipeline.ExpectLocal(e)
	}
	ex.retry.consumeInput(size)
	ex.emitLocal()
	return true, true
}

// bindSignal returns the local statement that results from binding a signal's parameter, or nil if the
// signal is for the server.
func (s *session) bindSignal(q *local.Statement, values []byte) *local.Statement {
	if x := q.Signal.Bind(values); x != nil && s.signalsClient(x) {
		return &local.Statement{Kind: local.KindSignal, Signal: x}
	}
	return nil
}

// pendingReplyFor returns the reply that a message requires. If the result has no local statement, the
// message is for the server.
func (ex *exchange) pendingReplyFor(typ byte, body []byte) pipeline.Reply {
	first, rest, _ := wire.CString(body)
	known := &ex.session.Statements.Locals
	switch typ {
	case wire.Query:
		q := local.Parse(first)
		if ex.isForServer(q) {
			return pipeline.Reply{}
		}
		return pipeline.Reply{Request: pipeline.LocalQuery, Local: ex.resolveLocalStatement(q)}
	case wire.Parse:
		return ex.handleLocalParse(string(first), rest)
	case wire.Bind:
		statement, values, _ := wire.CString(rest)
		return pipeline.Reply{Request: pipeline.LocalBind,
			Local: known.Bind(first, statement, func(q *local.Statement) *local.Statement {
				return ex.session.bindSignal(q, values)
			})}
	case wire.Execute:
		q := ex.resolveLocalStatement(known.Portal(first))
		if q != nil && q.Err != nil {
			return ex.request.rejectLocal(message.HiddenName, q, q.Err)
		}
		return pipeline.Reply{Request: pipeline.LocalExecute, Local: q}
	case wire.Close:
		return pipeline.Reply{Request: pipeline.LocalClose, Local: known.Target(first, true)}
	}
	if len(first) > 0 && first[0] == 'P' {
		return pipeline.Reply{Request: pipeline.LocalDescribe, Local: known.Target(first, false)}
	}
	return pipeline.Reply{Request: pipeline.LocalDescribeStatement, Local: known.Target(first, false)}
}

// handleLocalParse registers the statement of a Parse message if it is local. Otherwise it records that
// the name no longer refers to a local statement.
func (ex *exchange) handleLocalParse(name string, rest []byte) pipeline.Reply {
	sql, _, _ := wire.CString(rest)
	q := local.Parse(sql)
	if q == nil || ex.isForServer(q) {
		if q != nil && q.Kind == local.KindParameter { // Its Bind is for the server too.
			q = nil
		}
		ex.session.Statements.Locals.StoreDeferred(name, q)
		return pipeline.Reply{}
	}
	if len(ex.ahead.facts) > 0 {
		ex.ahead.nextFacts(sql) // Consume the facts that the lookahead stored for this message.
	}
	if e := ex.session.Statements.Locals.CheckLimit(name); e != nil {
		q.Err = e
	}
	if e := ex.session.validateLocal(q); e != nil {
		return ex.request.rejectLocal(name, q, e)
	}
	ex.session.Statements.Locals.Store(name, q)
	if name == "" {
		ex.session.Statements.DropUnnamed()
	}
	return pipeline.Reply{Request: pipeline.LocalParse, Local: q}
}

// writeLocalReply appends the reply to a message about a local statement.
func (ex *exchange) writeLocalReply(e *pipeline.Reply) {
	switch e.Request {
	case pipeline.LocalBind:
		ex.output.AddFrame(wire.BindComplete, "")
	case pipeline.LocalDescribeStatement:
		ex.output.AddFrame(wire.ParameterDescription, "\x00\x00")
		fallthrough
	case pipeline.LocalDescribe:
		ex.answerColumns(e.Local)
	case pipeline.LocalExecute:
		ex.answerRows(e.Local)
	case pipeline.LocalQuery:
		ex.answerQuery(e.Local)
	case pipeline.LocalError:
		ex.sendError(ex.session.validateLocal(e.Local))
	}
}

func (ex *exchange) answerQuery(q *local.Statement) {
	if e := ex.session.validateLocal(q); e != nil {
		ex.sendError(e)
	} else {
		ex.answerColumns(q)
		ex.answerRows(q)
	}
	ex.output.AddReady(ex.session.Tx.Status())
}

func (ex *exchange) answerColumns(q *local.Statement) {
	switch q.Kind {
	case local.KindExplainRoute:
		ex.output.AddFrame(wire.RowDescription, textColumn("QUERY PLAN"))
		return
	case local.KindParameter:
		ex.output.AddFrame(wire.RowDescription, textColumn(q.SQL))
		return
	case local.KindSignal:
		ex.output.AddFrame(wire.RowDescription, q.Signal.RowDescription())
		return
	}
	columns, _ := ex.session.describeLocal(q)
	ex.output.Add(columns)
}

// answerRows appends the result of a local statement: the route, the console's reply or the result of
// the signal.
func (ex *exchange) answerRows(q *local.Statement) {
	switch q.Kind {
	case local.KindParameter:
		ex.output.Add(appendTextRow(nil, ex.session.routingParameter(q.SQL)))
		ex.output.AddCommandComplete("SHOW")
		return
	case local.KindConsole:
		ex.output.Add(q.ConsoleReply)
		return
	case local.KindSignal:
		ex.answerSignal(q.Signal)
		return
	}
	for _, line := range ex.explain(q.SQL) {
		ex.output.Add(appendTextRow(nil, ex.session.currentEncoding().Encode(line)))
	}
	ex.output.AddCommandComplete("EXPLAIN")
}

// validateLocal returns the error with which the statement fails, or nil if it can be answered.
func (s *session) validateLocal(q *local.Statement) *wire.Error {
	switch {
	case q.Err != nil:
		return q.Err
	case q.Kind == local.KindSignal, q.Kind == local.KindParameter:
		return nil
	case q.Kind == local.KindConsole:
		_, e := s.describeLocal(q)
		return e
	}
	if f := s.worker.parser.Parse([]byte(q.SQL)); f.Kind != sqlparse.Empty {
		return nil
	}
	e := wire.Errorf(sqlstate.SyntaxError, "EXPLAIN ROUTE has no statement to explain")
	e.Position = q.Offset + 1
	return e
}

// textColumn returns the body of a RowDescription with one column of type text.
func textColumn(name string) string {
	return "\x00\x01" + name + "\x00" + "\x00\x00\x00\x00" + "\x00\x00" + "\x00\x00\x00\x19" +
		"\xff\xff" + "\xff\xff\xff\xff" + "\x00\x00"
}

func appendTextRow(b []byte, line string) []byte {
	return wire.AppendDataRow(b, [][]byte{[]byte(line)})
}

// dryRun returns the input that routing would get for the statement, and a copy of the session's
// routing state.
func (ex *exchange) dryRun(f *sqlparse.Facts) (routing.Input, routing.Session) {
	batchBefore, before := ex.ahead.batch, ex.ahead.routingInfo
	defer func() { ex.ahead.batch, ex.ahead.routingInfo = batchBefore, before }()
	ex.ahead.batch, ex.ahead.routingInfo = batch{}, routingInfo{}
	ex.ahead.routingInfo.add(f, ex.session, ex.ahead.nodeCount())
	ex.ahead.addStatement(f)
	need := ex.ahead.batch.need()
	if ex.session.PrimaryOnly() {
		need = routing.Write
	}
	in := ex.routingInput(need)
	in.Quick, in.CarriesProof = ex.isQuickOnIdlePrimary(), ex.mayCarryProof()
	return in, ex.session.routing
}

// fixedRoute returns the route if the session is tied to its current server connection, and nil
// otherwise.
func (ex *exchange) fixedRoute() *routing.Route {
	s := ex.session
	reason, fixed := map[state.Tie]routing.Reason{
		state.TiedByBlock: routing.InBlock,
		state.TiedByPin:   routing.Pinned,
		state.TiedByMode:  routing.SessionBound,
	}[s.Tie()]
	if s.server == nil || !fixed {
		return nil
	}
	return &routing.Route{Node: s.server.Node(), Reason: reason}
}

// explain returns the output lines of EXPLAIN ROUTE, which say where a query would be routed now and
// why. It does not change the session's routing state.
func (ex *exchange) explain(sql string) []string {
	ex.session.followReload()
	f := ex.session.resolveFacts(ex.session.parse([]byte(sql)))
	in, session := ex.dryRun(f)
	lines := explain.Lines(explain.Query{SQL: sql, Facts: f, Need: needOf(f), Cause: ex.session.catalog().CauseOf(f)},
		in, session, ex.fixedRoute())
	if ex.session.cluster.cache != nil {
		lines = append(lines, ex.explainCache(sql, in.Need))
	}
	return lines
}

// consoleQueryTimeout limits how long the console may take to answer a statement in an ordinary
// session. The console only reads from memory.
const consoleQueryTimeout = 5 * time.Second

// resolveLocalStatement returns a copy of a local statement with the console's reply, or with the error
// that rejects the statement or signal. It waits off the event loop.
func (ex *exchange) resolveLocalStatement(q *local.Statement) *local.Statement {
	if q == nil || q.Kind == local.KindExplainRoute || q.Kind == local.KindParameter || ex.pipeline.Skipping() {
		return q
	}
	resolved := *q
	if q.Kind == local.KindSignal {
		resolved.Err = ex.authorizeSignal(q.Signal)
		return &resolved
	}
	_, resolved.Err = ex.session.describeLocal(q)
	if resolved.Err != nil {
		return &resolved
	}
	w, user := ex.session.worker, ex.session.User
	var answer []byte
	var err error
	ex.task.Await(func() {
		ctx, cancel := context.WithTimeout(w.consoles.consoleCtx, consoleQueryTimeout)
		defer cancel()
		answer, err = w.consoles.console.Answer(ctx, user, resolved.SQL)
	})
	ex.awaitResume()
	resolved.ConsoleReply, resolved.Err = answer, pgerr.AsWireError(err)
	return &resolved
}

// describeLocal returns the frame that describes the result columns, or the error that makes the
// statement invalid.
func (s *session) describeLocal(q *local.Statement) ([]byte, *wire.Error) {
	columns, err := s.worker.consoles.console.Describe(s.User, q.SQL)
	return columns, pgerr.AsWireError(err)
}
