package server

import (
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/server/internal/state"
)

// mustWaitForNames reports whether a message must wait until the earlier batches are answered. For a
// large message, b is only the beginning.
func (ex *exchange) mustWaitForNames(typ byte, b []byte) bool {
	q, s := &ex.pipeline, ex.session
	if q.Unanswered() == 0 || (typ != wire.Parse && q.NameChanges()+q.UnnamedChanges() == 0) {
		return false
	}
	name, rest, _ := wire.CString(b[wire.HeaderLen:])
	switch typ {
	case wire.Query:
		return q.NameChanges() > 0 && ex.pipeline.SQLConflicts(s.parse(name))
	case wire.Parse:
		return (len(name) > 0 && ex.transactionMayFail()) || (q.NameChanges() > 0 && ex.parseConflicts(string(name), rest))
	case wire.Bind:
		name, _, _ = wire.CString(rest)
		return ex.useConflicts(string(name))
	case wire.Describe, wire.Close:
		return len(name) > 0 && name[0] == 'S' && (typ == wire.Describe || len(name) > 1) && ex.useConflicts(string(name[1:]))
	}
	return false
}

// parseConflicts is mustWaitForNames for a Parse. body is the part of the message after the name.
func (ex *exchange) parseConflicts(name string, body []byte) bool {
	sql, _, _ := wire.CString(body)
	f := ex.session.parse(sql)
	return ex.pipeline.SQLConflicts(f) || (name != "" && ex.pipeline.NameConflicts(name, ""))
}

// transactionMayFail reports whether the earlier batches may leave the open batch in a failed
// transaction. A Parse fails there, and only the server can report that.
func (ex *exchange) transactionMayFail() bool {
	return !ex.session.usesClientNames() && (ex.session.Tx.Status() != wire.TxIdle || ex.pipeline.AnyUnanswered((*state.Effects).Begins))
}

// useConflicts is mustWaitForNames for a message that uses a prepared statement.
func (ex *exchange) useConflicts(name string) bool {
	if name == "" {
		return ex.pipeline.UnnamedUncertain() || ex.pipeline.SQLConflicts(ex.session.Statements.Unnamed.Facts())
	}
	if ex.pipeline.NameChanges() == 0 {
		return false
	}
	p := ex.session.Statements.Get(name)
	server, _ := ex.session.server.Statements.Find(p.Statement().Name, p.ParseSeq())
	return ex.pipeline.NameConflicts(name, server) || ex.pipeline.SQLConflicts(p.Facts())
}
