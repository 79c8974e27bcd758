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

// isForServer reports whether the statement must go to the server, because it signals a real backend or
// takes the process ID from a Bind parameter.
func (s *session) isForServer(q *local.Statement) bool {
	return q != nil && q.Kind == local.KindSignal && !s.signalsClient(q.Signal)
}

// handleLocalFrame handles a message that concerns a local statement. handled is false for any other
// message, and done is false until the whole message has arrived.
func (u *exchange) handleLocalFrame(typ byte, size int) (done, handled bool) {
	switch typ {
	case wire.Query, wire.Parse:
	case wire.Bind, wire.Describe, wire.Execute, wire.Close:
		if !u.session.Statements.Locals.InUse() {
			return false, false
		}
	default:
		return false, false
	}
	if size > stream.MaxBufferedFrame {
		return false, false
	}
	if !u.input.HasWholeFrame(size) {
		return false, true
	}
	e := u.pendingReplyFor(typ, u.input.Pending()[wire.HeaderLen:size])
	if e.Local == nil {
		return false, false
	}
	e.Local.End = u.input.Offset() + size
	if e.Request == pipeline.Parse {
		u.pipeline.Expect(e)
	} else {
		u.pipeline.ExpectLocal(e)
	}
	u.consumeInput(size)
	u.emitLocal()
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
func (u *exchange) pendingReplyFor(typ byte, body []byte) pipeline.Reply {
	first, rest, _ := wire.CString(body)
	known := &u.session.Statements.Locals
	switch typ {
	case wire.Query:
		q := local.Parse(first)
		if u.session.isForServer(q) {
			return pipeline.Reply{}
		}
		return pipeline.Reply{Request: pipeline.LocalQuery, Local: u.resolveLocalStatement(q)}
	case wire.Parse:
		return u.handleLocalParse(string(first), rest)
	case wire.Bind:
		statement, values, _ := wire.CString(rest)
		return pipeline.Reply{Request: pipeline.LocalBind, Local: known.Bind(first, statement, func(q *local.Statement) *local.Statement { return u.session.bindSignal(q, values) })}
	case wire.Execute:
		q := u.resolveLocalStatement(known.Portal(first))
		if q != nil && q.Err != nil {
			return u.rejectLocal(message.HiddenName, q, q.Err)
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
func (u *exchange) handleLocalParse(name string, rest []byte) pipeline.Reply {
	sql, _, _ := wire.CString(rest)
	q := local.Parse(sql)
	if q == nil || u.session.isForServer(q) {
		u.session.Statements.Locals.StoreDeferred(name, q)
		return pipeline.Reply{}
	}
	if len(u.ahead.facts) > 0 {
		u.nextFacts(sql) // Consume the facts that the lookahead stored for this message.
	}
	if e := u.session.Statements.Locals.CheckLimit(name); e != nil {
		q.Err = e
	}
	if e := u.session.validateLocal(q); e != nil {
		return u.rejectLocal(name, q, e)
	}
	u.session.Statements.Locals.Store(name, q)
	if name == "" {
		u.session.Statements.DropUnnamed()
	}
	return pipeline.Reply{Request: pipeline.LocalParse, Local: q}
}

// rejectLocal fails a local statement, so that the following messages are skipped up to Sync. If the
// session has a server connection, the server does the skipping.
func (u *exchange) rejectLocal(name string, q *local.Statement, e *wire.Error) pipeline.Reply {
	if u.session.server == nil {
		u.pipeline.SkipToSync()
		return pipeline.Reply{Request: pipeline.LocalError, Local: q}
	}
	reply := u.rejectParse(name, e)
	reply.Local = q
	return reply
}

// writeLocalReply appends the reply to a message about a local statement.
func (u *exchange) writeLocalReply(e *pipeline.Reply) {
	switch e.Request {
	case pipeline.LocalBind:
		u.output.AddFrame(wire.BindComplete, "")
	case pipeline.LocalDescribeStatement:
		u.output.AddFrame(wire.ParameterDescription, "\x00\x00")
		fallthrough
	case pipeline.LocalDescribe:
		u.answerColumns(e.Local)
	case pipeline.LocalExecute:
		u.answerRows(e.Local)
	case pipeline.LocalQuery:
		u.answerQuery(e.Local)
	case pipeline.LocalError:
		u.sendError(u.session.validateLocal(e.Local))
	}
}

func (u *exchange) answerQuery(q *local.Statement) {
	if e := u.session.validateLocal(q); e != nil {
		u.sendError(e)
	} else {
		u.answerColumns(q)
		u.answerRows(q)
	}
	u.output.AddReady(u.session.Tx.Status())
}

func (u *exchange) answerColumns(q *local.Statement) {
	switch q.Kind {
	case local.KindExplainRoute:
		u.output.AddFrame(wire.RowDescription, planColumn)
		return
	case local.KindSignal:
		u.output.AddFrame(wire.RowDescription, q.Signal.RowDescription())
		return
	}
	columns, _ := u.session.describeLocal(q)
	u.output.Add(columns)
}

// answerRows appends the result of a local statement: the route, the console's reply or the result of
// the signal.
func (u *exchange) answerRows(q *local.Statement) {
	switch q.Kind {
	case local.KindConsole:
		u.output.Add(q.ConsoleReply)
		return
	case local.KindSignal:
		u.answerSignal(q.Signal)
		return
	}
	for _, line := range u.explain(q.SQL) {
		u.output.Add(appendPlanRow(nil, u.session.currentEncoding().Encode(line)))
	}
	u.output.AddCommandComplete("EXPLAIN")
}

// validateLocal returns the error with which the statement fails, or nil if it can be answered.
func (s *session) validateLocal(q *local.Statement) *wire.Error {
	switch {
	case q.Err != nil:
		return q.Err
	case q.Kind == local.KindSignal:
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

// planColumn is the RowDescription body of EXPLAIN: one column of type text.
const planColumn = "\x00\x01QUERY PLAN\x00" + "\x00\x00\x00\x00" + "\x00\x00" + "\x00\x00\x00\x19" + "\xff\xff" + "\xff\xff\xff\xff" + "\x00\x00"

func appendPlanRow(b []byte, line string) []byte {
	return wire.AppendDataRow(b, [][]byte{[]byte(line)})
}

// dryRun returns the input that routing would get for the statement, and a copy of the session's
// routing state.
func (u *exchange) dryRun(f *sqlparse.Facts) (routing.Input, routing.Session) {
	batchBefore, before := u.ahead.batch, u.ahead.routingInfo
	defer func() { u.ahead.batch, u.ahead.routingInfo = batchBefore, before }()
	u.ahead.batch, u.ahead.routingInfo = batch{}, routingInfo{}
	u.ahead.routingInfo.add(f, u.session)
	need := u.statementNeed(f)
	if u.session.PrimaryOnly() {
		need = routing.Write
	}
	in := u.routingInput(need)
	in.Quick, in.CarriesProof = u.isQuickOnIdlePrimary(), u.mayCarryProof()
	return in, u.session.route
}

// fixedRoute returns the route if the session is tied to its current server connection, and nil
// otherwise.
func (u *exchange) fixedRoute() *routing.Route {
	s := u.session
	reason, fixed := map[state.Tie]routing.Reason{state.TiedByBlock: routing.InBlock, state.TiedByPin: routing.Pinned, state.TiedByMode: routing.SessionBound}[s.Tie()]
	if s.server == nil || !fixed {
		return nil
	}
	return &routing.Route{Node: s.server.Node(), Reason: reason}
}

// explain returns the output lines of EXPLAIN ROUTE, which say where a query would be routed now and
// why. It does not change the session's routing state.
func (u *exchange) explain(sql string) []string {
	u.session.followReload()
	f := u.session.resolveFacts(u.session.parse([]byte(sql)))
	in, session := u.dryRun(f)
	lines := explain.Lines(explain.Query{SQL: sql, Facts: f, Need: needOf(f), Cause: u.session.catalog().CauseOf(f)}, in, session, u.fixedRoute())
	if u.session.cluster.cache != nil {
		lines = append(lines, u.explainCache(sql, in.Need))
	}
	return lines
}

// consoleQueryTimeout limits how long the console may take to answer a statement in an ordinary
// session. The console only reads from memory.
const consoleQueryTimeout = 5 * time.Second

// resolveLocalStatement returns a copy of a local statement with the console's reply, or with the error
// that rejects the statement or signal. It waits off the event loop.
func (u *exchange) resolveLocalStatement(q *local.Statement) *local.Statement {
	if q == nil || q.Kind == local.KindExplainRoute || u.pipeline.Skipping() {
		return q
	}
	resolved := *q
	if q.Kind == local.KindSignal {
		resolved.Err = u.authorizeSignal(q.Signal)
		return &resolved
	}
	if _, resolved.Err = u.session.describeLocal(q); resolved.Err != nil {
		return &resolved
	}
	w, user := u.session.worker, u.session.User
	var answer []byte
	var err error
	u.task.Await(func() {
		ctx, cancel := context.WithTimeout(w.consoles.consoleCtx, consoleQueryTimeout)
		defer cancel()
		answer, err = w.consoles.console.Answer(ctx, user, resolved.SQL)
	})
	u.awaitResume()
	resolved.ConsoleReply, resolved.Err = answer, pgerr.AsWireError(err)
	return &resolved
}

// describeLocal returns the frame that describes the result columns, or the error that makes the
// statement invalid.
func (s *session) describeLocal(q *local.Statement) ([]byte, *wire.Error) {
	columns, err := s.worker.consoles.console.Describe(s.User, q.SQL)
	return columns, pgerr.AsWireError(err)
}
