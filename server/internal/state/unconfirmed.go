package state

import (
	"slices"
	"time"

	"github.com/pgherd/pgherd/internal/pool"
	"github.com/pgherd/pgherd/routing"
	"github.com/pgherd/pgherd/sqlparse"
)

// maxUnconfirmedSize limits the memory for unconfirmed statements, in bytes. Each counts as at least
// unconfirmedOverhead.
const maxUnconfirmedSize, unconfirmedOverhead = 256 << 10, 1 << 10

// Unconfirmed lists the statements that were judged by a catalog snapshot that may be out of date.
type Unconfirmed struct {
	Version uint64 // Version is the version of the snapshot when the first statement was judged.
	// CheckAfter is the time after which the catalog must have been checked, or zero if it need not be.
	CheckAfter time.Time
	Changed    bool // Changed is set if the statements suggest that the catalog has changed.
	Notified   bool // Notified is set while a wake-up by the catalog is outstanding.
	// Unjudged is set if a statement has not waited for the first read of the catalog. Even a read may then have run code.
	Unjudged   bool
	Inspection string // Inspection identifies the check that is under way, unless that is the fingerprint.

	checkSent  time.Time // checkSent is when the check was sent whose result has not been taken yet.
	checkRow   [2]string
	statements []unconfirmedStatement
	size       int
	holds      bool // holds is set if the session keeps its server connection until the catalog is read.
}

type unconfirmedStatement struct {
	facts *sqlparse.Facts
	sql   string // sql is "" unless the statement executes strings or could not be parsed.
}

// Unconfirmed returns the session's unconfirmed statements, or nil if there is nothing to confirm.
func (s *ServerState) Unconfirmed() *Unconfirmed {
	if s.toQuery == nil {
		return nil
	}
	return s.toQuery.unconfirmed
}

// BeginUnconfirmed is like Unconfirmed, but starts a list if there is none.
func (s *ServerState) BeginUnconfirmed(version uint64) *Unconfirmed {
	q := s.queryNames()
	if q.unconfirmed == nil {
		q.unconfirmed = &Unconfirmed{Version: version}
	}
	return q.unconfirmed
}

// Add adds a statement. sql is needed only if its facts do not show what it runs.
func (u *Unconfirmed) Add(f *sqlparse.Facts, sql string) {
	next := unconfirmedStatement{f, sql}
	if u.size > maxUnconfirmedSize || slices.Contains(u.statements, next) {
		return
	}
	u.size += unconfirmedOverhead + len(sql)
	if u.size <= maxUnconfirmedSize {
		u.statements = append(u.statements, next)
	}
}

// BeginCheck records that the catalog check is being sent, and returns the value that collects its result.
func (u *Unconfirmed) BeginCheck(now time.Time) QueryResult {
	u.checkSent = now
	return QueryResult{check: u}
}

// TakeCheck returns the result of the catalog check once. sent is zero if there is none, and the row is
// empty if the check failed.
func (u *Unconfirmed) TakeCheck() (sent time.Time, row [2]string) {
	sent, row, u.checkSent, u.checkRow = u.checkSent, u.checkRow, time.Time{}, [2]string{}
	return sent, row
}

// Statements returns the statements, or nil if their facts do not show all that they have run.
func (u *Unconfirmed) Statements() (all []*sqlparse.Facts) {
	for _, s := range u.statements {
		if s.sql != "" || u.size > maxUnconfirmedSize {
			return nil
		}
		all = append(all, s.facts)
	}
	return all
}

// MayHaveRunCode reports whether one of the statements may have run code that c does not describe.
func (u *Unconfirmed) MayHaveRunCode(c *routing.Catalog) bool {
	return u.size > maxUnconfirmedSize || slices.ContainsFunc(u.statements, func(s unconfirmedStatement) bool { return c.MayRunCode(s.facts) })
}

// MayHaveRunUnknownCode is MayHaveRunCode for the statements for which c has unknown code.
func (u *Unconfirmed) MayHaveRunUnknownCode(c *routing.Catalog) bool {
	unknown := func(s unconfirmedStatement) bool { return c.For(s.facts).HasUnknownCode() && c.MayRunCode(s.facts) }
	if u.Unjudged && c.IsPlaceholder() {
		return true
	}
	return c.HasUnknownCode() && (u.size > maxUnconfirmedSize || slices.ContainsFunc(u.statements, unknown))
}

// SideEffects returns the side effects that the statements have according to c.
func (u *Unconfirmed) SideEffects(c *routing.Catalog) (l sqlparse.SideEffects) {
	if u.size > maxUnconfirmedSize {
		l.Merge(c.AllSideEffects())
	}
	for _, s := range u.statements {
		l.Merge(c.SideEffects(s.facts))
		if s.sql != "" {
			l.Merge(c.SideEffectsOfStatements(s.sql))
		}
	}
	return l
}

// HoldForCatalog pins the session until Confirm is called.
func (s *Session) HoldForCatalog(server *pool.Conn) {
	s.OnServer.Unconfirmed().holds = true
	s.updatePin(server)
}

// Confirm ends the list of unconfirmed statements. late holds the side effects that they turn out to
// have had, which the next state query then covers.
func (s *Session) Confirm(late sqlparse.SideEffects, server *pool.Conn) {
	held := s.OnServer.toQuery.unconfirmed.holds
	s.OnServer.toQuery.unconfirmed = nil
	if held {
		s.updatePin(server)
	}
	var e Effects
	e.AddSideEffects(late)
	if len(e.customNames) > 0 || e.unknown.Has(sqlparse.StateNamedSettings) {
		s.askServer(unknownSettings, e.customNames...) // The change may have been rolled back.
	}
	s.pinFor(e.pin)
	s.noteUnknown(&e)
}

// AddTemporaryCode records the side effects of a temporary function, which no catalog snapshot has.
func (s *ServerState) AddTemporaryCode(l sqlparse.SideEffects) {
	q := s.queryNames()
	if q.temporaryCode == nil {
		q.temporaryCode = new(sqlparse.SideEffects)
	}
	q.temporaryCode.Merge(l)
}

// TemporaryCode returns the side effects of the session's temporary functions, or nil if it has none.
func (s *ServerState) TemporaryCode() *sqlparse.SideEffects {
	if s.toQuery == nil {
		return nil
	}
	return s.toQuery.temporaryCode
}
