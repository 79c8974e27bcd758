// Package local recognizes the statements that pgherd answers itself, and keeps those that a session has
// prepared.
package local

import (
	"unicode/utf8"

	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/sqlparse"
)

// Statement is a statement that pgherd answers itself: EXPLAIN ROUTE, a console command that
// Pgpool-II accepts in any session, SHOW of a parameter that no server knows yet,
// or a signal to another client. If the session has a server
// connection, the answer is sent in order with that connection's replies.
type Statement struct {
	Kind   Kind
	SQL    string // SQL is the statement to explain, the whole console command, or the name of the parameter.
	Offset int    // Offset is the number of characters before sql in the client's query.
	End    int    // End is where the message ends in the client's input, counted from the start of the exchange.

	Signal        *Signal
	decidedAtBind bool   // decidedAtBind is set if the server has parsed the statement, and Bind decides who is signaled.
	ConsoleReply  []byte // ConsoleReply holds the messages with which the console answered.
	// Err is the reason why the statement is rejected, or nil.
	Err *wire.Error
}

// Kind is the kind of a Statement.
type Kind int

const (
	KindExplainRoute Kind = iota
	KindConsole           // a command that the console answers
	KindSignal            // a signal to another client
	KindParameter         // SHOW of one of pgherd's parameters
)

// Parse returns the local statement in sql, or nil if the SQL is for a server.
func Parse(sql []byte) *Statement {
	if at, ok := sqlparse.ParseExplainRoute(sql); ok {
		return &Statement{SQL: string(sql[at:]), Offset: utf8.RuneCount(sql[:at])}
	}
	if sqlparse.IsConsoleCommand(sql) {
		return &Statement{Kind: KindConsole, SQL: string(sql)}
	}
	if name := sqlparse.ParseShowOwnParameter(sql); name != "" {
		return &Statement{Kind: KindParameter, SQL: name}
	}
	if x := parseSignal(sql); x != nil {
		return &Statement{Kind: KindSignal, Signal: x}
	}
	return nil
}

// maxLocalStatements is how many local statements, such as EXPLAIN ROUTE, a session may have prepared
// at a time.
const maxLocalStatements = 100

// Set holds the local statements that a client has prepared, and the portals bound to them.
type Set struct {
	names *names // names is nil until the session prepares a local statement.
}

type names struct{ statements, portals map[string]*Statement }

// InUse reports whether the session has ever prepared a local statement. Only then may bind, portal and
// target be called.
func (s *Set) InUse() bool { return s.names != nil }

// Store makes name refer to a local statement.
func (s *Set) Store(name string, q *Statement) {
	if s.names == nil {
		s.names = &names{map[string]*Statement{}, map[string]*Statement{}}
	}
	s.names.statements[name] = q
}

// StoreDeferred records that name refers to a statement that the server parses, but that Bind may turn
// into a local statement. q is nil for an ordinary statement.
func (s *Set) StoreDeferred(name string, q *Statement) {
	switch {
	case q != nil && s.CheckLimit(name) == nil:
		q.decidedAtBind = true
		s.Store(name, q)
	case s.names != nil:
		delete(s.names.statements, name)
	}
}

// CheckLimit returns an error if preparing a local statement under name would exceed
// maxLocalStatements.
func (s *Set) CheckLimit(name string) *wire.Error {
	if s.names == nil || len(s.names.statements) < maxLocalStatements {
		return nil
	}
	if _, ok := s.names.statements[name]; ok {
		return nil
	}
	return wire.Errorf(sqlstate.ConfigurationLimitExceeded, "too many prepared statements that pgherd answers itself (the limit is %d)", maxLocalStatements).
		WithHint("Close the prepared EXPLAIN ROUTE statements, console commands and signal calls that are no longer needed.")
}

// Bind binds a statement to a portal, and returns the portal's local statement, or nil if the portal is
// on the server. decide is called for a statement that was stored with StoreDeferred.
func (s *Set) Bind(portal, statement []byte, decide func(*Statement) *Statement) *Statement {
	q := s.names.statements[string(statement)]
	delete(s.names.portals, string(portal))
	if q != nil && q.decidedAtBind {
		q = decide(q)
	}
	if q != nil {
		s.names.portals[string(portal)] = q
	}
	return q
}

// Portal returns the local statement that is bound to a portal, or nil.
func (s *Set) Portal(name []byte) *Statement { return s.names.portals[string(name)] }

// Target returns the local statement to which a Describe or Close message refers, or nil if the message
// is for the server. name starts with S for a statement or P for a portal. If closes is set, the name is
// removed.
func (s *Set) Target(name []byte, closes bool) *Statement {
	if len(name) == 0 {
		return nil
	}
	names := s.names.statements
	if name[0] == 'P' {
		names = s.names.portals
	}
	q := names[string(name[1:])]
	if closes {
		delete(names, string(name[1:]))
	}
	if q != nil && q.decidedAtBind {
		return nil
	}
	return q
}

// LocalStatementRecord is a prepared statement that pgherd answers itself, such as EXPLAIN ROUTE.
type LocalStatementRecord struct {
	Name string
	// ForConsole is set for a console command.
	ForConsole bool
	// ShowsParameter is set if SQL is the name of a parameter to show.
	ShowsParameter bool
	SQL            string
	// At is the number of characters before SQL in the client's query.
	At int
	// Signal is the name of the function if the statement signals a process, and PID is its argument.
	Signal string
	PID    uint32
	// DecidedAtBind is set if the statement is also prepared on the server.
	DecidedAtBind bool
}

// Record returns the prepared statements, for a takeover.
func (s *Set) Record() (all []LocalStatementRecord) {
	if s.names == nil {
		return nil
	}
	for name, q := range s.names.statements {
		r := LocalStatementRecord{Name: name, ForConsole: q.Kind == KindConsole, SQL: q.SQL, At: q.Offset, DecidedAtBind: q.decidedAtBind}
		r.ShowsParameter = q.Kind == KindParameter
		if q.Signal != nil {
			r.Signal, r.PID = q.Signal.Function, q.Signal.PID
		}
		all = append(all, r)
	}
	return all
}

// Restore recreates a statement that record has returned.
func (s *Set) Restore(r LocalStatementRecord) {
	q := &Statement{SQL: r.SQL, Offset: r.At}
	switch {
	case r.ForConsole:
		q.Kind = KindConsole
	case r.ShowsParameter:
		q.Kind = KindParameter
	case r.Signal != "":
		q.Kind, q.Signal = KindSignal, &Signal{Function: r.Signal, PID: r.PID}
	}
	if r.DecidedAtBind {
		s.StoreDeferred(r.Name, q)
	} else {
		s.Store(r.Name, q)
	}
}
