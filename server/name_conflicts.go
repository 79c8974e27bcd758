package server

import (
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/server/internal/state"
)

// mustWaitForNames reports whether a message must wait until the earlier batches are answered. For a
// large message, b is only the beginning.
func (u *exchange) mustWaitForNames(typ byte, b []byte) bool {
	q, s := &u.pipeline, u.session
	if q.Unanswered() == 0 || (typ != wire.Parse && q.NameChanges()+q.UnnamedChanges() == 0) {
		return false
	}
	name, rest, _ := wire.CString(b[wire.HeaderLen:])
	switch typ {
	case wire.Query:
		return q.NameChanges() > 0 && u.pipeline.SQLConflicts(s.parse(name))
	case wire.Parse:
		return (len(name) > 0 && u.transactionMayFail()) || (q.NameChanges() > 0 && u.parseConflicts(string(name), rest))
	case wire.Bind:
		name, _, _ = wire.CString(rest)
		return u.useConflicts(string(name))
	case wire.Describe, wire.Close:
		return len(name) > 0 && name[0] == 'S' && (typ == wire.Describe || len(name) > 1) && u.useConflicts(string(name[1:]))
	}
	return false
}

// parseConflicts is mustWaitForNames for a Parse. body is the part of the message after the name.
func (u *exchange) parseConflicts(name string, body []byte) bool {
	sql, _, _ := wire.CString(body)
	f := u.session.parse(sql)
	return u.pipeline.SQLConflicts(f) || (name != "" && u.pipeline.NameConflicts(name, ""))
}

// transactionMayFail reports whether the earlier batches may leave the open batch in a failed
// transaction. A Parse fails there, and only the server can report that.
func (u *exchange) transactionMayFail() bool {
	return !u.session.usesClientNames() && (u.session.Tx.Status() != wire.TxIdle || u.pipeline.AnyUnanswered((*state.Effects).Begins))
}

// useConflicts is mustWaitForNames for a message that uses a prepared statement.
func (u *exchange) useConflicts(name string) bool {
	if name == "" {
		return u.pipeline.UnnamedUncertain() || u.pipeline.SQLConflicts(u.session.Statements.Unnamed.Facts())
	}
	if u.pipeline.NameChanges() == 0 {
		return false
	}
	p := u.session.Statements.Get(name)
	server, _ := u.session.server.Statements.Find(p.Statement().Name, p.ParseSeq())
	return u.pipeline.NameConflicts(name, server) || u.pipeline.SQLConflicts(p.Facts())
}

// saveUnnamed takes the unnamed statement that is about to be replaced, if the server may skip the
// replacement. Otherwise it returns nil.
func (u *exchange) saveUnnamed() *state.Unnamed {
	if !u.pipeline.NextMayBeSkipped() {
		return nil
	}
	return u.session.Statements.TakeUnnamed()
}
