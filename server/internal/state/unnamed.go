package state

import (
	"github.com/pgherd/pgherd/internal/pool"
	"github.com/pgherd/pgherd/sqlparse"
)

// Unnamed is the client's unnamed statement. It outlives the lease of the server connection that parsed
// it.
type Unnamed struct {
	body     []byte // body is the part of the Parse message after the name, or nil if there is no statement.
	facts    *sqlparse.Facts
	server   *pool.Conn    // server is the connection on which the statement is currently parsed, or nil.
	reported pool.Settings // reported has the same meaning as in prepared.

	streamed bool // streamed is set if the body was too large to keep, so the statement exists only on server.
	reused   bool // reused is set if the statement has a name on server, under which other sessions find it too.
}

func (n *Unnamed) Body() []byte            { return n.body }
func (n *Unnamed) Facts() *sqlparse.Facts  { return n.facts }
func (n *Unnamed) Reported() pool.Settings { return n.reported }
func (n *Unnamed) Reused() bool            { return n.reused }

// DropUnnamed discards the unnamed statement.
func (s *Statements) DropUnnamed() { s.Unnamed = Unnamed{} }

// SetUnnamed stores the unnamed statement. body is the part of its Parse message after the name.
func (s *Statements) SetUnnamed(body []byte, f *sqlparse.Facts, on *pool.Conn, reported pool.Settings) {
	s.Unnamed = Unnamed{body: append(s.Unnamed.body[:0], body...), facts: f, server: on, reported: reported}
}

// SetStreamedUnnamed records an unnamed statement that exists only on the current server connection.
func (s *Session) SetStreamedUnnamed(f *sqlparse.Facts, server *pool.Conn) {
	s.Statements.Unnamed, s.OnServer.streamed = Unnamed{facts: f, server: server, streamed: true}, true
}

// TakeUnnamed removes and returns the unnamed statement, so that PutUnnamed can put it back.
func (s *Statements) TakeUnnamed() *Unnamed {
	before := s.Unnamed
	s.Unnamed = Unnamed{}
	return &before
}

// PutUnnamed undoes TakeUnnamed.
func (s *Statements) PutUnnamed(before *Unnamed) { s.Unnamed = *before }

// ParsedOn reports whether a server connection has the statement.
func (n *Unnamed) ParsedOn(server *pool.Conn) bool { return n.server == server }

// StreamedOn reports whether only this server connection has the statement.
func (n *Unnamed) StreamedOn(server *pool.Conn) bool { return n.streamed && n.server == server }

// MarkParsed records that a server connection has the statement. reused is set if it has a name there.
func (n *Unnamed) MarkParsed(server *pool.Conn, reused bool) { n.server, n.reused = server, reused }

// MarkUnparsed records that no server connection has the statement.
func (n *Unnamed) MarkUnparsed() { n.server = nil }

// ClearSQL forgets the statement, which a simple Query drops.
func (n *Unnamed) ClearSQL() { n.body, n.facts = nil, nil }
