package server

import (
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/server/internal/message"
	"github.com/pgherd/pgherd/server/internal/pipeline"
	"github.com/pgherd/pgherd/server/internal/state"
	"github.com/pgherd/pgherd/server/internal/stream"
	"github.com/pgherd/pgherd/sqlparse"
)

// answerLocally answers a request without a server if shortcutFor allows that, and reports whether it
// did. The server's copy of a closed statement is closed later, when its name or its cache slot is
// needed.
func (ex *exchange) answerLocally(c shortcutRequest) bool {
	switch how, _ := ex.shortcutFor(c); how {
	case answerClose:
		ex.answerClose(c.body)
		ex.retry.consumeInput(wire.HeaderLen + len(c.body))
		return true
	case answerBlock, answerReset:
		ex.answerFrames(ex.input.Pending()[:ex.ahead.batch.size])
	case answerDeallocate:
		ex.answerDeallocate()
	case answerParse:
		ex.answerParse()
	default:
		return false
	}
	ex.ahead.clearFacts()
	ex.retry.consumeInput(ex.ahead.batch.size)
	return true
}

func (ex *exchange) answerClose(body []byte) {
	switch kind, name, _ := message.ParseTarget(body); {
	case kind == 'P': // a session without a server connection has no portals
	case len(name) == 0:
		ex.session.Statements.DropUnnamed()
	default:
		ex.session.Statements.Remove(string(name))
	}
	ex.output.AddFrame(wire.CloseComplete, "")
}

func (ex *exchange) answerDeallocate() {
	name := ex.deallocatedName()
	ex.session.Statements.DropUnnamed()
	ex.session.Statements.Remove(name)
	ex.output.AddCommandComplete("DEALLOCATE")
	ex.answerReady()
}

// answerParse only records the statement. The server that first executes it also parses it.
func (ex *exchange) answerParse() {
	s, f := ex.session, ex.ahead.facts[0]
	name, body, _ := ex.ahead.standaloneParse()
	s.PutStatement(name, state.NewPrepared(s.SharedStatement(body, f), f, s.cluster.parses.next()))
	s.group.Counts().ClientParses++
	ex.output.AddFrame(wire.ParseComplete, "")
	ex.answerReady()
}

func (s *session) parsedName(statement string) parsedName {
	return parsedName{database: s.Database, user: s.serverUser(), statement: statement}
}

// recordParsed records that a server has accepted a shared statement; see isKnownParse.
func (pr *preparer) recordParsed(e *pipeline.Reply) {
	s := pr.session
	if e.Request != pipeline.Parse || e.ClientName == "" || e.ServerName == "" || pr.needsPrivateStatement() {
		return
	}
	if p := s.Statements.Get(e.ClientName); p.Statement().Shared() && !p.Statement().IsDescribed() {
		s.cluster.parses.add(s.parsedName(p.Statement().Name))
	}
}

// answerFrames answers the messages that run the batch's sole statement, which is a reset, or begins or ends a block.
func (ex *exchange) answerFrames(b []byte) {
	for len(b) > 0 {
		typ, size := wire.Peek(b)
		ex.answerFrame(typ, b[wire.HeaderLen:size])
		b = b[size:]
	}
}

func (ex *exchange) answerFrame(typ byte, body []byte) {
	s, f := ex.session, ex.ahead.batch.soleStatement
	switch typ {
	case wire.Query:
		s.Statements.DropUnnamed()
		ex.answerStatement(f)
		ex.answerReady()
	case wire.Parse:
		_, rest, _ := wire.CString(body)
		s.Statements.SetUnnamed(rest, f, nil, s.Settings.Reported())
		ex.output.AddFrame(wire.ParseComplete, "")
	case wire.Bind:
		ex.output.AddFrame(wire.BindComplete, "")
	case wire.Describe:
		describeNoData(&ex.output, body)
	case wire.Execute:
		ex.answerStatement(f)
	case wire.Sync:
		ex.answerReady()
	}
}

// answerStatement executes BEGIN, COMMIT, ROLLBACK or a reset without a server.
func (ex *exchange) answerStatement(f *sqlparse.Facts) {
	s := ex.session
	if f.Resets != nil {
		ex.answerReset(f.Resets)
		return
	}
	if f == ex.ahead.batch.begin {
		s.Tx.Begin(f.Modes)
	} else {
		if s.Tx.HasSnapshot() { // The cache has answered its reads.
			s.group.Counts().Transactions++
		}
		s.Tx.End()
	}
	ex.output.AddCommandComplete(f.Tag)
}

// unlockAllColumn is the RowDescription body of SELECT pg_advisory_unlock_all(), whose type is void.
const unlockAllColumn = "\x00\x01pg_advisory_unlock_all\x00" + "\x00\x00\x00\x00" + "\x00\x00" + "\x00\x00\x08\xe6" +
	"\x00\x04" + "\xff\xff\xff\xff" + "\x00\x00"

func (ex *exchange) answerReset(resets []sqlparse.SessionReset) {
	ex.fallback = fallback{} // A server may have had the batch before.
	ex.session.ResetLocally(resets)
	ex.session.updateRouting()
	for _, r := range resets {
		if r.Tag == sqlparse.TagUnlockAll {
			ex.output.AddFrame(wire.RowDescription, unlockAllColumn)
			ex.output.Add(appendTextRow(nil, ""))
		}
		ex.output.AddCommandComplete(r.Tag)
	}
}

func (ex *exchange) answerReady() {
	if !ex.withholdReady(ex.session.Tx.Status()) {
		ex.output.AddReady(ex.session.Tx.Status())
	}
	ex.session.recordReady(ex.session.Tx.Status())
}

// describeNoData answers a Describe message for a statement without parameters and rows.
func describeNoData(output *stream.Output, body []byte) {
	if len(body) > 0 && body[0] == 'S' {
		output.AddFrame(wire.ParameterDescription, "\x00\x00")
	}
	output.AddFrame(wire.NoData, "")
}
