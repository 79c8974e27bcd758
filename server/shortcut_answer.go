package server

import (
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/server/internal/message"
	"github.com/pgherd/pgherd/server/internal/pipeline"
	"github.com/pgherd/pgherd/server/internal/state"
	"github.com/pgherd/pgherd/sqlparse"
)

// answerLocally answers a request without a server if shortcutFor allows that, and reports whether it
// did. The server's copy of a closed statement is closed later, when its name or its cache slot is
// needed.
func (u *exchange) answerLocally(c shortcutRequest) bool {
	switch how, _ := u.shortcutFor(c); how {
	case answerClose:
		u.answerClose(c.body)
		u.consumeInput(wire.HeaderLen + len(c.body))
		return true
	case answerBlock:
		u.answerFrames(u.input.Pending()[:u.ahead.batch.size])
	case answerDeallocate:
		u.answerDeallocate()
	case answerParse:
		u.answerParse()
	default:
		return false
	}
	u.ahead.clearFacts()
	u.consumeInput(u.ahead.batch.size)
	return true
}

func (u *exchange) answerClose(body []byte) {
	switch kind, name, _ := message.ParseTarget(body); {
	case kind == 'P': // a session without a server connection has no portals
	case len(name) == 0:
		u.session.Statements.DropUnnamed()
	default:
		u.session.Statements.Remove(string(name))
	}
	u.output.AddFrame(wire.CloseComplete, "")
}

func (u *exchange) answerDeallocate() {
	name := u.deallocatedName()
	u.session.Statements.DropUnnamed()
	u.session.Statements.Remove(name)
	u.output.AddCommandComplete("DEALLOCATE")
	u.answerReady()
}

// answerParse only records the statement. The server that first executes it also parses it.
func (u *exchange) answerParse() {
	s, f := u.session, u.ahead.facts[0]
	name, body, _ := u.standaloneParse()
	s.PutStatement(name, state.NewPrepared(s.SharedStatement(body, f), f, s.cluster.parses.next()))
	s.group.Counts().ClientParses++
	u.output.AddFrame(wire.ParseComplete, "")
	u.answerReady()
}

func (s *session) parsedName(statement string) parsedName {
	return parsedName{database: s.Database, user: s.serverUser(), statement: statement}
}

// recordParsed records that a server has accepted a shared statement; see isKnownParse.
func (u *exchange) recordParsed(e *pipeline.Reply) {
	s := u.session
	if e.Request != pipeline.Parse || e.ClientName == "" || e.ServerName == "" || u.needsPrivateStatement() {
		return
	}
	if p := s.Statements.Get(e.ClientName); p.Statement().Shared() && !p.Statement().IsDescribed() {
		s.cluster.parses.add(s.parsedName(p.Statement().Name))
	}
}

// answerFrames answers the messages that run the batch's sole statement, which begins or ends a block.
func (u *exchange) answerFrames(b []byte) {
	for len(b) > 0 {
		typ, size := wire.Peek(b)
		u.answerFrame(typ, b[wire.HeaderLen:size])
		b = b[size:]
	}
}

func (u *exchange) answerFrame(typ byte, body []byte) {
	s, f := u.session, u.ahead.batch.soleStatement
	switch typ {
	case wire.Query:
		s.Statements.DropUnnamed()
		u.answerStatement(f)
		u.answerReady()
	case wire.Parse:
		_, rest, _ := wire.CString(body)
		s.Statements.SetUnnamed(rest, f, nil, s.Settings.Reported())
		u.output.AddFrame(wire.ParseComplete, "")
	case wire.Bind:
		u.output.AddFrame(wire.BindComplete, "")
	case wire.Describe:
		u.describeNoData(body)
	case wire.Execute:
		u.answerStatement(f)
	case wire.Sync:
		u.answerReady()
	}
}

// answerStatement executes BEGIN, COMMIT or ROLLBACK without a server.
func (u *exchange) answerStatement(f *sqlparse.Facts) {
	s := u.session
	if f == u.ahead.batch.begin {
		s.Tx.Begin(f.Modes)
	} else {
		if s.Tx.HasSnapshot() { // The cache has answered its reads.
			s.group.Counts().Transactions++
		}
		s.Tx.End()
	}
	u.output.AddCommandComplete(f.Tag)
}

func (u *exchange) answerReady() {
	if !u.withholdReady(u.session.Tx.Status()) {
		u.output.AddReady(u.session.Tx.Status())
	}
	u.session.recordReady(u.session.Tx.Status())
}

// describeNoData answers a Describe message for a statement without parameters and rows.
func (u *exchange) describeNoData(body []byte) {
	if len(body) > 0 && body[0] == 'S' {
		u.output.AddFrame(wire.ParameterDescription, "\x00\x00")
	}
	u.output.AddFrame(wire.NoData, "")
}
