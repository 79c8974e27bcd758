package state

import (
	"strings"

	"github.com/pgherd/pgherd/internal/pool"
	"github.com/pgherd/pgherd/server/internal/local"
	"github.com/pgherd/pgherd/sqlparse"
)

// StatementsRecord holds a client's prepared statements for a takeover. It is encoded with gob, so its
// field names and those of its nested records must not change.
type StatementsRecord struct {
	Named   []PreparedRecord
	Unnamed *PreparedRecord // Unnamed is nil if the session has no unnamed statement.
	// Privates counts the statements that were prepared for this session only.
	Privates uint64
	// Questions holds the prepared statements that pgherd answers itself.
	Questions []local.LocalStatementRecord
}

// PreparedRecord is a prepared statement of a session.
type PreparedRecord struct {
	Name      string // Name is the client's name for the statement.
	Statement pool.StatementRecord
	Used      bool          // Used is set once the client may know the result columns.
	Outgrown  bool          // Outgrown is set if the result columns have changed, so that the next use must fail.
	Reported  pool.Settings // Reported holds the server's parameters at Parse, which determine how the SQL is encoded.
}

// Record returns the statements, for a takeover.
func (s *Statements) Record() StatementsRecord {
	r := StatementsRecord{Privates: s.privateCount, Questions: s.Locals.Record()}
	for name, p := range s.named {
		r.Named = append(r.Named, PreparedRecord{Name: name, Statement: p.statement.Record(), Used: p.used, Outgrown: p.resultTypeChanged, Reported: p.reported})
	}
	if s.Unnamed.body != nil {
		body, columns := s.Unnamed.AsDescribed()
		r.Unnamed = &PreparedRecord{Statement: pool.StatementRecord{Body: body, Described: s.Unnamed.described > 0, Columns: columns}, Reported: s.Unnamed.reported}
	}
	return r
}

// RestoreStatements recreates the statements that a client prepared in the predecessor process. No
// server connection of this process has parsed them yet. factsOf parses a statement in the encoding
// that the reported parameters describe.
func (s *Session) RestoreStatements(r StatementsRecord, factsOf func(st pool.Statement, reported pool.Settings) *sqlparse.Facts) {
	s.Statements.privateCount = r.Privates
	for _, p := range r.Named {
		st := p.Statement.Statement()
		s.OnServer.streamed = s.OnServer.streamed || st.Streamed()
		s.PutStatement(p.Name, Prepared{statement: st, facts: factsOf(st, p.Reported), used: p.Used, resultTypeChanged: p.Outgrown, reported: p.Reported})
	}
	if p := r.Unnamed; p != nil {
		s.Statements.SetUnnamed([]byte(p.Statement.Body), factsOf(p.Statement.Statement(), p.Reported), nil, p.Reported)
		if _, types, _ := strings.Cut(p.Statement.Body, "\x00"); p.Statement.Described {
			s.Statements.Unnamed.DescribeParameters([]byte(types))
			s.Statements.Unnamed.DescribeColumns(p.Statement.Columns)
		}
	}
	for _, q := range r.Questions {
		s.Statements.Locals.Restore(q)
		if q.Name == "" && !q.DecidedAtBind {
			s.Statements.DropUnnamed()
		}
	}
}

// SettingsRecord holds the settings of a transferred session.
type SettingsRecord struct {
	Initial, Current, Base, Reported pool.Settings
	Isolation                        string // Isolation is the nodes' default isolation level.
}

// Record returns the settings, for a takeover.
func (s *Settings) Record() SettingsRecord {
	return SettingsRecord{s.initial, s.current, s.serverBase, s.reported, s.defaultIsolation.String()}
}

// Restore undoes Record.
func (s *Settings) Restore(r SettingsRecord) {
	s.initial, s.current, s.serverBase, s.reported, s.defaultIsolation = r.Initial, r.Current, r.Base, r.Reported, parseIsolation(r.Isolation)
	s.deriveTransactionDefaults()
}
