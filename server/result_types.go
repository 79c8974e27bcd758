package server

import (
	"bytes"

	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/routing"
	"github.com/pgherd/pgherd/server/internal/message"
	"github.com/pgherd/pgherd/server/internal/pgerr"
	"github.com/pgherd/pgherd/server/internal/pipeline"
	"github.com/pgherd/pgherd/server/internal/state"
)

// PostgreSQL fixes a statement's parameter types when it parses the statement, and refuses to execute
// it if its result columns have changed since ("cached plan must not change result type"). Sessions
// that share server connections get the same behavior. Every client Parse goes to a server, which then
// describes the statement. The session uses only server-side copies that were parsed since then and
// have the same description. If the statement must be parsed again, pgherd uses the same parameter
// types and compares the result columns before it forwards the client's next message. The same holds for the
// unnamed statement, once the client has had it described.

// describeAfterParse sends a hidden Describe for a statement that was just parsed. private is set if
// other sessions must not use the statement.
func (pr *preparer) describeAfterParse(server string, p state.Prepared, private bool) {
	pr.request.buf = message.AppendForStatement(pr.request.buf, wire.Describe, server)
	pr.pipeline.Expect(pipeline.Reply{Request: pipeline.DescribeStatement, Visibility: pipeline.Hidden, Facts: p.Facts(),
		DescribeCheck: &pipeline.DescribeCheck{ClientName: p.Name(), ServerName: server, Statement: p.Statement(),
			Private: private}})
}

// onDescribeReply handles a reply to the Describe of a statement. It may give up the server connection.
func (ex *exchange) onDescribeReply(typ byte, frame []byte) error {
	e := ex.pipeline.First()
	in := e.DescribeCheck
	switch {
	case e.DescribesUnnamed:
		ex.prepared.recordUnnamedDescription(typ, frame)
		return nil
	case in == nil:
		return nil
	case typ == wire.ParameterDescription:
		in.ParamTypes = bytes.Clone(frame[wire.HeaderLen:])
		return nil
	case in.ClientName == "" && in.Columns != message.ColumnSignature(typ, frame, e.Facts):
		return ex.onUnnamedChanged(in)
	case in.ClientName == "":
		return nil
	}
	found := in.Statement.WithDescription(in.ParamTypes, message.ColumnSignature(typ, frame, e.Facts))
	s := ex.session
	if !in.Private {
		s.server.Statements.Rekey(in.ServerName, found.Name)
	}
	p := s.Statements.Get(in.ClientName)
	if p.Name() == "" || p.Statement() != in.Statement { // The client has closed the statement in the meantime.
		return nil
	}
	if p.ClientKnowsColumns() && !found.SameColumns(p.Statement()) {
		ex.onResultTypeChanged(p)
		return nil
	}
	s.Statements.Redefine(p, found)
	return nil
}

func (pr *preparer) recordUnnamedDescription(typ byte, frame []byte) {
	switch n := &pr.session.Statements.Unnamed; {
	case n.Body() == nil || n.Facts() != pr.pipeline.First().Facts || pr.pipeline.UnnamedChanges() > 0:
		// It has been replaced.
	case typ == wire.ParameterDescription:
		n.DescribeParameters(frame[wire.HeaderLen:])
	default:
		n.DescribeColumns(message.ColumnSignature(typ, frame, n.Facts()))
	}
}

// verifyUnnamed is verifyColumns for the unnamed statement, which has just been parsed again. Some drivers
// cause that for every query, so a read that can be taken back does not wait for the answer.
func (pr *preparer) verifyUnnamed(columns string) frameResult {
	if columns == "" {
		return advanced
	}
	check := &pipeline.DescribeCheck{Columns: columns,
		Overtaken: pr.retry.mode.readOnly() && pr.retry.canMove() && !pr.pipeline.ClientWaiting()}
	pr.request.buf = message.AppendForStatement(pr.request.buf, wire.Describe, "")
	pr.pipeline.Expect(pipeline.Reply{Request: pipeline.DescribeStatement, Visibility: pipeline.Hidden,
		Facts: pr.session.Statements.Unnamed.Facts(), DescribeCheck: check})
	if check.Overtaken {
		return advanced
	}
	return needsEarlyReply
}

// onUnnamedChanged is onResultTypeChanged for the unnamed statement.
func (ex *exchange) onUnnamedChanged(check *pipeline.DescribeCheck) error {
	switch {
	case ex.retry.mode.readOnly() && ex.retry.canMove():
		ex.spendRetry(routing.StandbyRefused, pgerr.ResultTypeChanged()) // On the primary, the batch waits for the check.
		ex.dropServerAndRetry()
	case check.Overtaken:
		return ex.handleConnLost(pgerr.ResultTypeChanged())
	default:
		ex.session.Statements.Unnamed.MarkChanged()
	}
	return nil
}

// verifyColumns checks that a statement has the result columns that the client knows on this server
// connection too. It returns needsEarlyReply until the server has answered.
func (pr *preparer) verifyColumns(p state.Prepared) (string, frameResult) {
	s := pr.session
	if p.ResultTypeChanged() {
		s.Statements.SetResultTypeChanged(p, false)
		pr.pipeline.Expect(pr.request.rejectParse(p.Name(), pgerr.ResultTypeChanged()))
		return message.HiddenName, advanced
	}
	if pr.pipeline.DescribePending(p.Name()) {
		return "", needsEarlyReply
	}
	if now := p.Statement().WithContext(s.PlanContext(p.Facts())); now != p.Statement() {
		return pr.ensurePrepared(s.Statements.Redefine(p, now))
	}
	pr.prepare(p, pipeline.Reply{Request: pipeline.Parse, Visibility: pipeline.Hidden, Facts: p.Facts()})
	return "", needsEarlyReply
}

// onResultTypeChanged handles a statement whose result columns differ from those that the client knows.
// A read on a standby is retried on the primary, because the standby may not have replayed a change
// that the client has seen. Otherwise the statement's next use fails.
func (ex *exchange) onResultTypeChanged(p state.Prepared) {
	s := ex.session
	if ex.retry.mode.readOnly() && !s.onPrimary() && s.Unpinned() {
		next := ex.spendRetry(routing.StandbyRefused, pgerr.ResultTypeChanged())
		if next.Runs() {
			ex.dropServerAndRetry()
			return
		}
	}
	s.Statements.SetResultTypeChanged(p, true)
}

// expectUse returns the pending reply for a request that uses the prepared statement p. For a named,
// shared statement it records that the client now knows the result columns. client and server are the
// statement's names on each side.
func (pr *preparer) expectUse(r pipeline.Request, p state.Prepared, client []byte, server string) pipeline.Reply {
	if len(client) == 0 {
		return pipeline.Reply{Request: r, Facts: p.Facts(), ReusedName: server,
			DescribesUnnamed: r == pipeline.DescribeStatement}
	}
	if !p.Statement().Shared() {
		return pipeline.Reply{Request: r, Facts: p.Facts()}
	}
	pr.session.Statements.MarkUsed(p)
	return pipeline.Reply{Request: r, SharedClientName: p.Name(), Facts: p.Facts()}
}
