package pool

import (
	"slices"
	"time"

	"github.com/pgherd/pgherd/internal/reactor"
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/sql"
)

// Residue says whether a backend may have session state that Conn.Settings does not describe. The zero
// value stands for a backend that is known to have none.
type Residue struct {
	possible bool
	// judgedBy is the version of the catalog snapshot that proved the earliest statement since the last
	// reset harmless, or 0 if no statement needed one.
	judgedBy uint64
}

// RecordCode records a statement that may have run code that is not proven harmless.
func (r *Residue) RecordCode() { r.possible = true }

// RecordHarmless records a statement that a version of the catalog snapshot proves harmless.
func (r *Residue) RecordHarmless(version uint64) {
	if r.judgedBy == 0 {
		r.judgedBy = version
	}
}

// Possible reports whether RecordCode was called.
func (r *Residue) Possible() bool { return r.possible }

// JudgedBy returns the version of the catalog snapshot that must still be right for the backend to have
// no such state, or 0.
func (r *Residue) JudgedBy() uint64 { return r.judgedBy }

// RecordReset records that the backend runs sql.ResetSession.
func (c *Conn) RecordReset() { c.Settings, c.Residue = Settings{}, Residue{} }

// reset runs sql.ResetSession and waits for the result.
func (c *Conn) reset(t *reactor.Task, deadline time.Time) error {
	reply, _, err := c.roundTrip(t, wire.AppendQuery(nil, sql.ResetSession), maxParameterBytes, deadline)
	if err != nil {
		return err
	}
	if at := slices.IndexFunc(reply, func(m Message) bool { return m.Type == wire.ErrorResponse }); at >= 0 {
		return wire.ParseError(reply[at].Body)
	}
	c.RecordReset()
	return nil
}

// AcceptsAgain reports whether a connection with settings s can be expected to accept steps after a
// reset, because they cannot fail or only restore what it had.
func (s Settings) AcceptsAgain(steps []Step) bool {
	return s.CannotFail(slices.DeleteFunc(slices.Clone(steps), func(t Step) bool {
		value, had := s.Lookup(t.Name)
		return had && value == t.Value
	}))
}
