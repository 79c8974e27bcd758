package state

import (
	"encoding/binary"

	"github.com/pgherd/pgherd/internal/pool"
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/sqlparse"
)

// Unnamed is the client's unnamed statement. It outlives the lease of the server connection that parsed
// it.
type Unnamed struct {
	// body is the part of the Parse message after the name, followed by the Description. It is nil if there is no statement.
	body     []byte
	facts    *sqlparse.Facts
	server   *pool.Conn    // server is the connection on which the statement is currently parsed, or nil.
	reported pool.Settings // reported has the same meaning as in prepared.

	streamed  bool   // streamed is set if the body was too large to keep, so the statement exists only on server.
	reused    bool   // reused is set if the statement has a name on server, under which other sessions find it too.
	changed   bool   // changed is set if the next use must fail, because the result columns have changed.
	described uint32 // described is the length of the Description.
}

func (u *Unnamed) Body() []byte            { return u.body[:len(u.body)-int(u.described)] }
func (u *Unnamed) Facts() *sqlparse.Facts  { return u.facts }
func (u *Unnamed) Reported() pool.Settings { return u.reported }
func (u *Unnamed) Reused() bool            { return u.reused }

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
func (u *Unnamed) ParsedOn(server *pool.Conn) bool { return u.server == server }

// StreamedOn reports whether only this server connection has the statement.
func (u *Unnamed) StreamedOn(server *pool.Conn) bool { return u.streamed && u.server == server }

// MarkParsed records that a server connection has the statement. reused is set if it has a name there.
func (u *Unnamed) MarkParsed(server *pool.Conn, reused bool) { u.server, u.reused = server, reused }

// MarkUnparsed records that no server connection has the statement.
func (u *Unnamed) MarkUnparsed() { u.server = nil }

// ClearSQL forgets the statement, which a simple Query drops.
func (u *Unnamed) ClearSQL() { *u = Unnamed{server: u.server, reported: u.reported, reused: u.reused} }

// Description returns what a server has told the client of the statement: the body of the ParameterDescription, followed by
// the signature of the columns. It is empty if the client has not asked.
func (u *Unnamed) Description() []byte { return u.body[len(u.body)-int(u.described):] }

// DescribeParameters begins the Description.
func (u *Unnamed) DescribeParameters(types []byte) {
	u.body, u.described = append(u.Body(), types...), uint32(len(types))
}

// DescribeColumns completes the Description.
func (u *Unnamed) DescribeColumns(signature string) {
	u.body, u.described = append(u.body, signature...), u.described+uint32(len(signature))
}

// AsDescribed returns the body with the parameter types that the client knows, and the signature of the columns that it
// knows, or "".
func (u *Unnamed) AsDescribed() (body, columns string) {
	d := u.Description()
	if len(d) < 2 {
		return string(u.Body()), ""
	}
	sql, _, _ := wire.CString(u.body)
	end := min(len(d), 2+4*int(binary.BigEndian.Uint16(d)))
	return string(sql) + "\x00" + string(d[:end]), string(d[end:])
}

// MarkChanged records that a server has found other columns than the client knows.
func (u *Unnamed) MarkChanged() { u.server, u.changed = nil, true }

// TakeChanged reports once whether MarkChanged was called.
func (u *Unnamed) TakeChanged() (changed bool) {
	changed, u.changed = u.changed, false
	return changed
}
