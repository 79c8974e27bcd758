package pipeline

import (
	"strings"

	"github.com/pgherd/pgherd/internal/pool"
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/sqlparse"
)

// WithClientName returns a copy of an error in which the server-side name of a shared statement is
// replaced by the client's name. It returns nil if the error mentions no such name.
func (q *Queue) WithClientName(e *wire.Error) *wire.Error {
	server := q.SharedNameIn(e)
	if server == "" {
		return nil
	}
	copied := *e
	copied.Message = strings.ReplaceAll(e.Message, server, q.First().SharedClientName)
	return &copied
}

// SharedNameIn returns the server-side name of the shared statement that an error mentions. It returns
// "" if there is none, or if the failed request uses no shared statement.
func (q *Queue) SharedNameIn(e *wire.Error) string {
	name := findSharedName(e.Message)
	if first := q.First(); first.SharedClientName == "" && first.ReusedName != name {
		return ""
	}
	return name
}

// findSharedName returns the first server-side name of a shared statement in a message, or "".
func findSharedName(message string) string {
	_, rest, found := strings.Cut(message, pool.SharedPrefix)
	number := rest[:len(rest)-len(strings.TrimLeft(rest, "0123456789"))]
	if !found || number == "" {
		return ""
	}
	return pool.SharedPrefix + number
}

// WithoutPosition returns a copy of an error without its position, if the position refers to rewritten
// SQL that the client never saw. Otherwise it returns nil.
func (q *Queue) WithoutPosition(e *wire.Error) *wire.Error {
	if !q.First().Rewritten || e.Position == 0 {
		return nil
	}
	copied := *e
	copied.Position = 0
	return &copied
}

// FailedFacts returns the facts of the statement that caused the current error.
func (q *Queue) FailedFacts() *sqlparse.Facts {
	if f := q.First().Facts; f != nil {
		return f
	}
	if f := q.CurrentEffects().Facts(); f != nil {
		return f
	}
	return &sqlparse.Facts{} // The message executes no statement.
}
