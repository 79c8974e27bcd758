package state

import (
	"github.com/pgherd/pgherd/internal/pool"
	"github.com/pgherd/pgherd/server/internal/local"
	"github.com/pgherd/pgherd/sqlparse"
)

// Statements holds the prepared statements of one session.
type Statements struct {
	named        map[string]Prepared
	size         int64  // size is the estimated memory, in bytes, of all named statements.
	privateCount uint64 // privateCount counts the statements that were prepared for this session only.
	Unnamed      Unnamed
	Locals       local.Set
}

// Prepared is one of a client's named statements.
type Prepared struct {
	name      string
	statement pool.Statement
	facts     *sqlparse.Facts
	parseSeq  uint64 // parseSeq is the sequence number of the client's Parse among those of all sessions.
	used      bool   // used is set once the client may know the result columns.
	// resultTypeChanged is set if the result columns differ on the server connection that is about to
	// run the statement.
	resultTypeChanged bool
	reported          pool.Settings // reported holds the server's parameters at Parse, which determine how the SQL is encoded.
	settings          pool.Settings // settings holds the session's settings at the statement's last use.
}

func (p Prepared) Name() string              { return p.name }
func (p Prepared) Statement() pool.Statement { return p.statement }
func (p Prepared) Facts() *sqlparse.Facts    { return p.facts }
func (p Prepared) ParseSeq() uint64          { return p.parseSeq }
func (p Prepared) ResultTypeChanged() bool   { return p.resultTypeChanged }
func (p Prepared) Reported() pool.Settings   { return p.reported }

// statementOverhead is the approximate memory, in bytes, that a prepared statement needs in addition to
// its name and SQL.
const statementOverhead = 256

// size estimates the memory, in bytes, that the statement occupies in its session.
func (p Prepared) size() int64 {
	return int64(len(p.name) + len(p.statement.Body()) + statementOverhead)
}

// PutStatement stores a prepared statement under a name.
func (s *Session) PutStatement(name string, p Prepared) {
	if p.name == "" { // A statement that already has a name is being restored by an undo.
		p.settings = s.Settings.current
	}
	s.Statements.put(name, p, s.Settings.reported)
}

// put stores a statement under a name. A new statement is recorded as encoded according to reported; a
// restored statement keeps its own parameters.
func (s *Statements) put(name string, p Prepared, reported pool.Settings) {
	if s.named == nil {
		s.named = map[string]Prepared{}
	}
	s.Remove(name)
	p.name = name
	if p.reported == (pool.Settings{}) {
		p.reported = reported
	}
	s.named[name] = p
	s.size += p.size()
}

// FactsOf returns the facts of a named or the unnamed statement, or nil if there is none.
func (s *Statements) FactsOf(name []byte) *sqlparse.Facts {
	if len(name) == 0 {
		return s.Unnamed.facts
	}
	return s.named[string(name)].facts
}

// Lookup returns a copy of the named statement, for a later undo, or nil if there is none.
func (s *Statements) Lookup(name string) *Prepared {
	if p, ok := s.named[name]; ok {
		return &p
	}
	return nil
}

// update stores changed information about an existing statement.
func (s *Statements) update(p Prepared) { s.named[p.name] = p }

// Remove deletes a named statement, if it exists.
func (s *Statements) Remove(name string) {
	if p, ok := s.named[name]; ok {
		s.size -= p.size()
		delete(s.named, name)
	}
}

// removeAll deletes all named statements.
func (s *Statements) removeAll() {
	clear(s.named)
	s.size = 0
}

// PlanContext returns everything besides the SQL that determines what a statement means. For EXECUTE,
// this includes the statement that the name refers to at Parse.
func (s *Session) PlanContext(f *sqlparse.Facts) string {
	context := s.Settings.current.PlanContext()
	for _, name := range f.Executes {
		context += "\x00" + s.Statements.named[name].statement.Name
	}
	return context
}

// SharedStatement returns the shared statement that the body of a Parse message identifies in this
// session.
func (s *Session) SharedStatement(body []byte, f *sqlparse.Facts) pool.Statement {
	return pool.NewStatement(body, s.PlanContext(f))
}

// ClientKnowsColumns reports whether the client may rely on the statement's result columns.
func (p Prepared) ClientKnowsColumns() bool { return p.used && p.statement.IsDescribed() }

// NewPrepared returns a statement that has no name yet.
func NewPrepared(st pool.Statement, f *sqlparse.Facts, parseSeq uint64) Prepared {
	return Prepared{statement: st, facts: f, parseSeq: parseSeq}
}

// IsOn reports whether a server connection has the statement under the client's name.
func (p Prepared) IsOn(server *pool.Conn) bool {
	what, ok := server.Statements.Lookup(p.name)
	return ok && what == p.statement.Name
}

// Get returns the statement of a name. It is zero if there is none.
func (s *Statements) Get(name string) Prepared { return s.named[name] }

// Find returns the statement of a name in a message. It does not allocate, however long the name is.
func (s *Statements) Find(name []byte) (p Prepared, ok bool) {
	p, ok = s.named[string(name)]
	return p, ok
}

// Has reports whether a name is in use.
func (s *Statements) Has(name string) bool {
	_, ok := s.named[name]
	return ok
}

// Count returns the number of named statements.
func (s *Statements) Count() int { return len(s.named) }

// SizeWith estimates the memory, in bytes, of all named statements and one more, whose name and SQL
// have n bytes.
func (s *Statements) SizeWith(n int) int64 { return s.size + int64(n+statementOverhead) }

// MarkUsed records that the client may know the result columns of p from now on.
func (s *Statements) MarkUsed(p Prepared) {
	if !p.used {
		p = s.named[p.name] // Reload the statement, because a Describe may have updated it.
		p.used = true
		s.update(p)
	}
}

// Redefine makes p refer to another form of its statement, and returns the result.
func (s *Statements) Redefine(p Prepared, st pool.Statement) Prepared {
	p.statement = st
	s.update(p)
	return p
}

// RequireParseAfter keeps p from using server-side copies that were parsed before this sequence number.
func (s *Statements) RequireParseAfter(p Prepared, parseSeq uint64) {
	p = s.named[p.name]
	if p.parseSeq < parseSeq {
		p.parseSeq = parseSeq
		s.update(p)
	}
}

// IsCurrentAndShared reports whether p is a described statement that sessions share, and was last used
// with the session's current settings.
func (s *Session) IsCurrentAndShared(p Prepared) bool {
	shared := p.name != "" && p.statement.Shared() && !p.statement.Private()
	sameSettings := p.settings == s.Settings.current && p.reported == s.Settings.reported
	return shared && p.statement.IsDescribed() && !p.resultTypeChanged && sameSettings
}

// SetResultTypeChanged records whether the next use of p must fail because its columns have changed.
func (s *Statements) SetResultTypeChanged(p Prepared, changed bool) {
	p.resultTypeChanged = changed
	s.update(p)
}

// PrivateContext returns a context that no other statement has, not even one of the same session.
func (s *Statements) PrivateContext(sessionID uint64) string {
	s.privateCount++
	return pool.PrivateContext(sessionID, s.privateCount)
}

// PutStreamed records a named statement that exists only on the session's server connection.
func (s *Session) PutStreamed(name string, f *sqlparse.Facts, server *pool.Conn) {
	p := Prepared{statement: pool.NewStreamedStatement(), facts: f}
	s.PutStatement(name, p)
	server.Statements.Put(name, p.statement.Name, 0)
	s.OnServer.streamed = true
}

// PrivatizeIfNeeded makes a shared statement private to the session once the session has changed a
// setting that affects how constants are interpreted. The server may analyze the statement again at any
// use, and other sessions must not get constants that were read under this session's settings.
// constantsDiffer says whether the open transaction may have changed such a setting.
func (s *Session) PrivatizeIfNeeded(p Prepared, constantsDiffer bool, server *pool.Conn, sessionID uint64) Prepared {
	if p.statement.Private() || (p.settings == s.Settings.current && !constantsDiffer) {
		return p
	}
	if constantsDiffer || !pool.SameConstants(p.settings, s.Settings.current) {
		name, found := server.Statements.Find(p.statement.Name, p.parseSeq)
		p.statement = p.statement.WithContext(s.Statements.PrivateContext(sessionID))
		if found {
			server.Statements.Rekey(name, p.statement.Name)
		}
	}
	p.settings = s.Settings.current
	s.Statements.update(p)
	return p
}
