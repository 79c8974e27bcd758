package server

import (
	"github.com/pgherd/pgherd/internal/wire"
)

// Who prepares a statement with PQprepare waits for the answer, with all connections of
// a program that has one thread; and the servers may all be held by those, in
// transactions that do not go on meanwhile (pgbench -M prepared). So a statement that a
// server has parsed before is answered at once instead of waiting in line: it is parsed on the
// server that is to execute it, as it is whenever that has it not.

func (s *session) parsedName(statement string) parsedName {
	return parsedName{database: s.database, user: s.serverUser(), statement: statement}
}

// noteParsed notes that the server has parsed what e was about, if that concerns others.
func (u preparer) noteParsed(e *expected) {
	s := u.session
	if e.request != reqParse || e.client == "" || e.statement == "" || u.shadows() {
		return
	}
	if p := s.statements.named[e.client]; p.statement.Shared() && !p.statement.IsDescribed() {
		s.worker.srv.parses.add(s.parsedName(p.statement.Name))
	}
}

// answerParse answers the batch if it is nothing but a Parse that can be answered before there is a server.
func (u responder) answerParse() bool {
	s := u.session
	name, body, ok := u.loneParse()
	if !ok || len(u.ahead.facts) != 1 || s.keepsNames() || s.tx.status == wire.TxFailed {
		return false
	}
	f := u.ahead.facts[0]
	if _, taken := s.statements.named[name]; taken || len(f.Executes) > 0 {
		return false
	}
	p := prepared{statement: s.shared(body, f), facts: f, since: s.worker.srv.parses.next()}
	if !s.worker.srv.parses.has(s.parsedName(p.statement.Name)) {
		return false
	}
	if s.crowded([]byte(name), len(body)) != nil {
		return false
	}
	s.remember(name, p)
	s.crowd.counters.ClientParses++
	u.output.frame(wire.ParseComplete, "")
	u.answerReady()
	u.passOver()
	return true
}

// loneParse is the name and the rest of a named Parse, if that and Sync are all of the
// batch that gather has looked at.
func (u responder) loneParse() (name string, body []byte, ok bool) {
	b := u.input.pending()
	if u.ahead.batch.size == 0 || u.ahead.batch.size > len(b) {
		return "", nil, false
	}
	typ, size := wire.Peek(b)
	if typ != wire.Parse || size >= u.ahead.batch.size || u.ahead.batch.size-size != wire.HeaderLen || b[size] != wire.Sync {
		return "", nil, false
	}
	text, body, ok := wire.CString(b[wire.HeaderLen:size])
	return string(text), body, ok && len(text) > 0
}
