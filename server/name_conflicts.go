package server

import (
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/server/internal/pipeline"
	"github.com/pgherd/pgherd/server/internal/state"
	"github.com/pgherd/pgherd/sqlparse"
)

// mustWaitForNames reports whether a message must wait until the earlier batches are answered. For a
// large message, b is only the beginning.
func (pr *preparer) mustWaitForNames(typ byte, b []byte) bool {
	q, s := pr.pipeline, pr.session
	if q.Unanswered() == 0 || (typ != wire.Parse && q.NameChanges()+q.UnnamedChanges() == 0) {
		return false
	}
	name, rest, _ := wire.CString(b[wire.HeaderLen:])
	switch typ {
	case wire.Query:
		return q.NameChanges() > 0 && pr.pipeline.SQLConflicts(s.parse(name))
	case wire.Parse:
		return (len(name) > 0 && pr.transactionMayFail()) || (q.NameChanges() > 0 && pr.parseConflicts(string(name), rest))
	case wire.Bind:
		name, _, _ = wire.CString(rest)
		return pr.useConflicts(string(name))
	case wire.Describe, wire.Close:
		return len(name) > 0 && name[0] == 'S' && (typ == wire.Describe || len(name) > 1) && pr.useConflicts(string(name[1:]))
	}
	return false
}

// mustWaitForTag reports whether a message must wait for a PREPARE or DEALLOCATE just before it in its batch. Their
// effect is recorded when the command tag arrives, and that of a message when it is encoded.
func (pr *preparer) mustWaitForTag(typ byte) bool {
	pending := pr.pipeline.Outstanding()
	if len(pending) == 0 || !pr.pipeline.Open().NeedsTags() {
		return false
	}
	switch typ {
	case wire.Parse, wire.Bind, wire.Describe, wire.Close, wire.Query, wire.FunctionCall:
		last := &pending[len(pending)-1]
		return last.Request == pipeline.Execute && last.Facts != nil && last.Facts.Traits.Has(sqlparse.Prepares)
	}
	return false
}

// parseConflicts is mustWaitForNames for a Parse. body is the part of the message after the name.
func (pr *preparer) parseConflicts(name string, body []byte) bool {
	sql, _, _ := wire.CString(body)
	f := pr.session.parse(sql)
	return pr.pipeline.SQLConflicts(f) || (name != "" && pr.pipeline.NameConflicts(name, ""))
}

// transactionMayFail reports whether the earlier batches may leave the open batch in a failed
// transaction. A Parse fails there, and only the server can report that.
func (pr *preparer) transactionMayFail() bool {
	return !pr.session.usesClientNames() &&
		(pr.session.Tx.Status() != wire.TxIdle || pr.pipeline.AnyUnanswered((*state.Effects).Begins))
}

// useConflicts is mustWaitForNames for a message that uses a prepared statement.
func (pr *preparer) useConflicts(name string) bool {
	if name == "" {
		return pr.pipeline.UnnamedUncertain() || pr.pipeline.SQLConflicts(pr.session.Statements.Unnamed.Facts())
	}
	if pr.pipeline.NameChanges() == 0 {
		return false
	}
	p := pr.session.Statements.Get(name)
	server, _ := pr.session.server.Statements.Find(p.Statement().Name, p.ParseSeq())
	return pr.pipeline.NameConflicts(name, server) || pr.pipeline.SQLConflicts(p.Facts())
}
