package admin

import (
	"maps"
	"slices"
	"strings"

	"github.com/jackc/pgproto3/v2"

	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
)

// The console has no transactions. It accepts them because drivers open them by themselves, and warns whoever might
// rely on one.

func (s *session) transactionCommands() commandTable {
	return commandTable{
		sessionCommand("BEGIN", "BEGIN", s.parseBegin),
		sessionCommand("START TRANSACTION", "START TRANSACTION", s.parseBegin),
		sessionCommand("COMMIT", "COMMIT", s.parseEnd), sessionCommand("END", "COMMIT", s.parseEnd),
		sessionCommand("ROLLBACK", "ROLLBACK", s.parseRollback), sessionCommand("ABORT", "ROLLBACK", s.parseRollback),
		sessionCommand("SAVEPOINT", "SAVEPOINT", ignoreName), sessionCommand("RELEASE", "RELEASE", ignoreName),
	}
}

func (a *args) skipTransactionWord() { _ = a.tryWords("WORK") || a.tryWords("TRANSACTION") }

func (s *session) parseBegin(a *args) (sessionEffect, error) {
	a.skipTransactionWord()
	setModes, err := s.parseModes(a, readOnly)
	return func() error {
		if s.tx == 'I' {
			s.tx, s.ranInBlock = 'T', nil
		}
		return setModes()
	}, err
}

// parseModes reads transaction modes. READ ONLY and READ WRITE set the given parameter.
func (s *session) parseModes(a *args, parameter string) (sessionEffect, error) {
	ignored := []string{"ISOLATION LEVEL SERIALIZABLE", "ISOLATION LEVEL REPEATABLE READ",
		"ISOLATION LEVEL READ COMMITTED", "ISOLATION LEVEL READ UNCOMMITTED", "DEFERRABLE", "NOT DEFERRABLE"}
	for value := ""; ; {
		switch {
		case a.tryWords("READ ONLY"):
			value = "on"
		case a.tryWords("READ WRITE"):
			value = "off"
		case a.peek().text == ",":
			a.next()
		case slices.ContainsFunc(ignored, a.tryWords):
		case value == "":
			return func() error { return nil }, nil
		default:
			return func() error { return s.setParameter("SET", parameter, value, false) }, nil
		}
	}
}

func (s *session) parseEnd(a *args) (sessionEffect, error) {
	if a.tryWords("PREPARED") {
		return nil, wire.NewError(sqlstate.FeatureNotSupported, "the console has no prepared transactions").
			WithHint("run the statement in the database in which the transaction was prepared")
	}
	a.skipTransactionWord()
	chains := !a.tryWords("AND NO CHAIN") && a.tryWords("AND CHAIN")
	return func() error {
		maps.DeleteFunc(s.parameters.local, func(name, _ string) bool { return !chains || name != readOnly })
		s.ranInBlock = nil
		if !chains {
			s.tx = 'I'
		}
		return nil
	}, nil
}

func (s *session) parseRollback(a *args) (sessionEffect, error) {
	parseRest := s.parseEnd
	a.skipTransactionWord()
	if a.tryWords("TO") {
		parseRest = ignoreName
	}
	end, err := parseRest(a)
	return func() error {
		if len(s.ranInBlock) > 0 {
			s.warn(wire.NewError(sqlstate.ActiveTransaction,
				"the rollback has not undone %s", strings.Join(s.ranInBlock, ", ")).
				WithHint("console commands cannot be rolled back; SHOW POOL_EVENTS lists what has happened"))
		}
		return end()
	}, err
}

// warnBeforeCommand runs before a command that changes something.
func (s *session) warnBeforeCommand(name string) {
	warnings := s.parameters.warningsFor(name)
	if s.tx != 'I' {
		warnings = append(warnings,
			wire.NewError(sqlstate.ActiveTransaction, "%s takes effect at once, although a transaction is open", name))
	}
	for _, w := range warnings {
		s.warn(w)
		s.out.flush() // The next flush returns an error again.
	}
	if !slices.Contains(s.ranInBlock, name) {
		s.ranInBlock = append(s.ranInBlock, name)
	}
}

func (s *session) warn(e *wire.Error) { s.notify("WARNING", e) }

// notify queues a message. A running command may call it only if it reports no progress, which is written concurrently.
func (s *session) notify(severity string, e *wire.Error) {
	if len(s.out.buf) < 2*flushSize { // set_config may run for a million rows.
		s.out.add((*pgproto3.NoticeResponse)(errorResponse(severity, e)))
	}
}
