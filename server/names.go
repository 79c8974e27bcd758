package server

import (
	"slices"
	"strconv"
	"strings"

	"github.com/pgherd/pgherd/internal/pool"
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/sqlparse"
)

// The names in PREPARE, EXECUTE and DEALLOCATE are passed on as they stand. Before
// such a statement its names mean on the server what they mean in the session: the
// session's statement, or nothing. Where the session keeps its server, they do.

// nameInQuery prepares for a simple Query that names statements. Sync keeps a
// failure to do so apart from the query.
func (u preparer) nameInQuery(f *sqlparse.Facts, d *sqlparse.Details, text func() []byte) {
	before := len(u.pipeline.due) - u.pipeline.head
	u.encoder().noteCalls(f, text)
	u.nameInText(f, d)
	u.syncSilently(before)
}

// syncSilently ends the requests after the first n outstanding ones with a Sync, if there are
// any, and keeps their errors from the client.
func (u preparer) syncSilently(n int) {
	added := u.pipeline.due[u.pipeline.head+n:]
	if len(added) == 0 {
		return
	}
	for i := range added {
		added[i].visibility = silent
	}
	u.request = wire.AppendFrame(u.request, wire.Sync, "")
	u.pipeline.expect(expected{request: reqSync, visibility: silent})
}

// nameInText does so in the extended protocol, in front of Bind.
func (u preparer) nameInText(f *sqlparse.Facts, d *sqlparse.Details) {
	if f.Traits.Has(sqlparse.Prepares) {
		u.pipeline.encoding.blind = u.pipeline.encoding.blind || d.Unread
		u.pipeline.encoding.forgets = u.pipeline.encoding.forgets || len(d.Namings) == 0
		for _, n := range d.Namings {
			u.matchName(n.Name, u.standIn)
			u.naming(n)
		}
	}
	for _, name := range f.Executes {
		u.matchName(name, u.executing)
		for _, n := range u.pipeline.encoding.named { // by the batch itself
			if n.name == name {
				u.executes(n.prepared)
			}
		}
	}
}

// executable has what EXECUTE names ready for its Parse, when the columns are found out,
// or its Describe.
func (u preparer) executable(f *sqlparse.Facts) {
	if f == nil {
		return
	}
	for _, name := range f.Executes {
		u.matchName(name, func(name string) { u.prepareOwn(name, u.session.statements.named[name]) })
	}
}

// naming notes what PREPARE or DEALLOCATE will have done when its tag comes.
func (u preparer) naming(n sqlparse.Naming) {
	next := named{name: n.Name}
	if n.Inner != nil {
		context := u.session.context(n.Inner)
		if u.shadows() {
			context = u.session.privateContext()
		}
		next.prepared = prepared{statement: pool.NewSQLStatement(n.Text, context), facts: n.Inner, since: u.session.worker.srv.parses.next()}
	}
	if strings.HasPrefix(n.Name, pool.SharedPrefix) && !u.session.keepsNames() { // it may be taken for one of ours
		u.pipeline.encoding.pin = sqlparse.PinPrepare
	}
	u.pipeline.encoding.named = append(u.pipeline.encoding.named, next)
}

// matchName makes a name mean on the server what it means in the session: prepare is
// called for the session's statement of that name; if there is none, the name is freed.
// What the batch itself has named or deallocated before is right on the server by then.
func (u preparer) matchName(name string, prepare func(name string)) {
	if slices.ContainsFunc(u.pipeline.encoding.named, func(n named) bool { return n.name == name }) {
		return
	}
	if _, ok := u.session.statements.named[name]; ok && !u.pipeline.encoding.forgets {
		prepare(name)
		return
	}
	u.vacate(name)
}

// executing has the session's statement ready under its own name.
func (u preparer) executing(name string) {
	p := u.session.statements.named[name]
	u.prepareOwn(name, p)
	if p.statement.Streamed() {
		u.pipeline.encoding.unknown |= unknownSettings | unknownPins
	}
	u.executes(p)
}

// lend has a name mean on the server what it means in the session, for a function whose text
// names it, or that carries out a text which does.
func (u preparer) lend(name string) {
	if u.session.keepsNames() || slices.Contains(u.pipeline.encoding.lent, name) {
		return
	}
	u.pipeline.encoding.lent = append(u.pipeline.encoding.lent, name)
	u.matchName(name, u.executing)
}

// learnNames notes which statements functions have deallocated or prepared; names are all
// that are in use on the server. The text of such a statement is known there only.
func (u preparer) learnNames(names map[string]struct{}) {
	s := u.session
	for _, name := range s.state.named().statements {
		_, left := names[name]
		if _, known := s.server.Statements.Holds(name); known && !left {
			s.server.Statements.Remove(name)
			s.statements.unname(name)
		}
	}
	s.state.named().statements = nil
	for name := range names {
		if _, known := s.server.Statements.Holds(name); !known {
			p := prepared{statement: pool.NewStreamedStatement(), facts: s.worker.srv.parser.Unseen()}
			s.remember(name, p)
			s.server.Statements.Put(name, p.statement.Name, 0)
			s.state.streamed = true
		}
	}
}

// executes notes what carrying out a statement does to the session.
func (u preparer) executes(p prepared) {
	if p.facts == nil {
		return
	}
	text := func() []byte { return statementText(p.statement) }
	if d := u.session.texts().details(p.facts, text); d != nil {
		if u.pipeline.encoding.facts != nil && u.pipeline.encoding.facts.Kind == sqlparse.Explain { // it may not be carried out
			u.pipeline.encoding.unknown |= unknownSettings | unknownPins
			return
		}
		u.pipeline.encoding.note(u.session.catalogUser().judged(p.facts), d)
		if len(d.Configured.Numbers) > 0 {
			u.pipeline.encoding.pin = sqlparse.PinSessionSet // the names are expressions
		}
	}
	u.encoder().noteCalls(p.facts, text)
}

// noteNames finds the names of settings among the parameters of Bind. rest is what
// follows the statement's name; it may end early.
func (u encoder) noteNames(d *sqlparse.Details, rest []byte) {
	if d == nil {
		return
	}
	for i, name := range u.pipeline.encoding.mentioned {
		if number, err := strconv.Atoi(strings.TrimPrefix(name, "$")); err == nil {
			name, _ = bindParameter(rest, number)
			u.pipeline.encoding.mentioned[i] = strings.ToLower(name)
		}
	}
	for _, number := range d.Configured.Numbers {
		name, ok := bindParameter(rest, number)
		if !ok {
			u.pipeline.encoding.pin = sqlparse.PinSessionSet
		}
		u.pipeline.encoding.names = append(u.pipeline.encoding.names, name)
	}
}

// bindParameter is the n-th parameter of Bind, of which b is what follows the names.
// Text looks the same in both formats.
func bindParameter(b []byte, n int) (string, bool) {
	for i, value := range bindValues(b) {
		if i == n {
			return string(value), true
		}
	}
	return "", false
}

// statementText is the query of a statement; that of one made by PREPARE begins
// with PREPARE.
func statementText(st pool.Statement) []byte {
	sql, _, found := strings.Cut(st.Body(), "\x00")
	if !found {
		sql = st.Body()
	}
	return []byte(sql)
}

// prepareOwn prepares a statement under the client's own name.
func (u preparer) prepareOwn(name string, p prepared) {
	s := u.session
	if s.keepsNames() {
		return
	}
	if s.server.Statements.Means(name, p.statement.Name, p.since) {
		return
	}
	u.vacate(name)
	body, written := s.texts().respelled(p.statement.Body(), p.reported)
	if p.statement.Streamed() || !written { // its server is gone: this one says that there is no such statement
		return
	}
	if p.statement.SQL {
		u.executeHidden(name, body)
	} else {
		u.request = appendParse(u.request, name, body)
		u.pipeline.expect(expected{request: reqParse, visibility: hidden, statement: name})
	}
	parsed := s.worker.srv.parses.now()
	if u.ownConstants() {
		parsed = 0
	}
	s.server.Statements.Put(name, p.statement.Name, parsed)
}

// executeHidden carries out a PREPARE of a name within a batch. One that failed
// has left the hidden statement behind.
func (u preparer) executeHidden(name, sql string) {
	u.closeName(hiddenName, "")
	u.request = appendHidden(u.request, sql)
	for _, r := range [...]request{reqParse, reqBind} {
		u.pipeline.expect(expected{request: r, visibility: hidden})
	}
	u.pipeline.expect(expected{request: reqExecute, visibility: hidden, statement: name})
	u.pipeline.expect(expected{request: reqClose, visibility: hidden})
	u.closeName(hiddenName, "")
}

// appendHidden appends the frames that carry out a statement under the hidden name.
func appendHidden(b []byte, sql string) []byte {
	b = appendParse(b, hiddenName, sql+"\x00\x00\x00")
	return wire.AppendFrame(appendExecute(b, hiddenName, hiddenName), wire.Close, "P"+hiddenName+"\x00")
}

// appendExecute appends the frames that bind a portal to a statement without parameters and carry it out.
func appendExecute(b []byte, portal, statement string) []byte {
	b = wire.AppendFrame(b, wire.Bind, portal+"\x00"+statement+"\x00\x00\x00\x00\x00\x00\x00")
	return wire.AppendFrame(b, wire.Execute, portal+"\x00\x00\x00\x00\x00")
}

// emptyStatement is what a stand-in holds.
const emptyStatement = "empty"

// standIn has the name in use on the server, for a PREPARE or Parse that is to fail
// or a DEALLOCATE that is to succeed: an empty query will do.
func (u preparer) standIn(name string) {
	s := u.session
	if _, ok := s.server.Statements.Holds(name); ok || s.keepsNames() {
		return
	}
	u.request = appendParse(u.request, name, "\x00\x00\x00")
	u.pipeline.expect(expected{request: reqParse, visibility: hidden, statement: name})
	s.server.Statements.Put(name, emptyStatement, 0)
}

// vacate frees a name on the server that means something else there.
func (u preparer) vacate(name string) {
	statements := &u.session.server.Statements
	if what, ok := statements.Holds(name); ok && what != name && !u.session.keepsNames() { // a shared one is nobody's own
		statements.Remove(name)
		u.closeName(name, what)
	}
}

// closeName closes what is, or may be, prepared under a name on the server.
func (u preparer) closeName(name, what string) {
	b, at := wire.Begin(u.request, wire.Close)
	u.request = wire.End(wire.AppendString(append(b, 'S'), name), at)
	u.pipeline.expect(expected{request: reqClose, visibility: hidden, statement: name, closes: what})
}

// showError shows the reason instead of the consequence where a statement that the
// client names could not be made ready.
func (u decoder) showError(frame []byte, visible bool) {
	if !visible || u.current.withheld == nil {
		u.output.show(frame, visible)
		return
	}
	u.output.show(frame, false)
	u.output.detour()
	u.sayError(u.current.withheld)
	u.current.withheld = nil
}
