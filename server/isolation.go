package server

import (
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/pool"
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/routing"
	"github.com/pgherd/pgherd/server/internal/message"
	"github.com/pgherd/pgherd/server/internal/pgerr"
	"github.com/pgherd/pgherd/server/internal/state"
	"github.com/pgherd/pgherd/sqlparse"
)

// A backend caches plans for prepared statements and inside PL/pgSQL functions. The planner stores
// the result of an IMMUTABLE function in the plan, even if the function reads a setting such as
// the tenant. So once a statement has reached such a function, the connection runs DISCARD PLANS
// before it serves other settings: at the start of a lease, or after SET within one.

const discardPlans = "DISCARD PLANS"

// discardForeignState runs at the start of a lease, and discards the plans and sequence values that
// other sessions have left in the backend. It reports whether it has left the values to discardSequencesInBatch.
func (u *exchange) discardForeignState() (inBatch bool) {
	server := u.session.server
	var discards []string
	if must := u.mustDiscardSequences(); must && u.acceptsHiddenStatement() {
		inBatch = true
	} else if must {
		discards, server.Sequences = append(discards, discardSequences), pool.SequenceValues{}
	}
	if !server.Plans.ValidFor(server.Settings) {
		discards = append(discards, discardPlans)
		server.Plans.RecordDiscard()
	}
	if discards != nil {
		u.sendHidden(discards...)
	}
	return inBatch
}

// acceptsHiddenStatement reports whether the scanned batch behaves the same if another statement runs first in its
// transaction.
func (u *exchange) acceptsHiddenStatement() bool {
	b := &u.ahead.batch
	return b.takesSnapshot() && b.begin == nil && b.executes == 1 && !b.isQuery
}

// isolate runs before a statement is sent for execution. It keeps the statement from seeing what
// other sessions have left in the backend. simple is true for a simple Query. If it returns
// an error, the statement must be refused; that happens only to a Query with several statements.
func (u *exchange) isolate(f *sqlparse.Facts, simple bool) *wire.Error {
	s := u.session
	version := s.catalogVersion()
	reach := u.reachOf(f)
	if reach.Has(routing.ReachUnproven) && s.leasedNode.role == cluster.Primary {
		u.pipeline.Open().AddUnproven()
	}
	if s.InSessionMode() {
		return nil
	}
	u.noteResidue(f, reach, version)
	if !u.guardSequences(f, simple) {
		return pgerr.NoSequenceValue()
	}
	for _, name := range f.Executes {
		if inner := s.Statements.Get(name).Facts(); inner != nil {
			u.guardSequences(inner, simple)
		}
	}
	plans := &s.server.Plans
	changes := u.changesSettings(f, reach)
	if reach.Has(routing.ReachImmutable) {
		u.guardPlans(f, changes, simple)
		plans.RecordCached(s.server.Settings)
	}
	switch {
	case changes:
		plans.SettingsChanged()
	case f.Traits.Has(sqlparse.Ends), f.Kind == sqlparse.RollbackTo:
		plans.SettingsReverted(false)
	}
	return nil
}

// noteParameterTypes records the code that a statement can reach because its Parse message, and not its SQL, names
// a user-defined type.
func (u *exchange) noteParameterTypes(statement []byte) {
	s := u.session
	if !s.catalog().ReachOfTypes().Has(routing.ReachCode) || s.InSessionMode() || !message.HasUserTypes(u.bodyOf(statement)) {
		return
	}
	s.noteCode()
	if s.leasedNode.role == cluster.Primary {
		u.pipeline.Open().AddUnproven()
	}
}

// isolateEarly discards the plans before a Parse that starts a batch, for commands such as CALL that
// must be alone in their transaction. At their Bind it would be too late.
func (u *exchange) isolateEarly(f *sqlparse.Facts) {
	if message.HasFixedColumns(f) || !u.betweenTransactions() || u.session.InSessionMode() {
		return
	}
	if reach := u.reachOf(f); reach.Has(routing.ReachImmutable) {
		u.guardPlans(f, u.changesSettings(f, reach), false)
	}
}

// guardPlans discards the cached plans unless they are valid for the statement. changes is true if
// the statement itself may change settings.
func (u *exchange) guardPlans(f *sqlparse.Facts, changes, simple bool) {
	server := u.session.server
	plans := &server.Plans
	unconfirmed := u.pipeline.AnyUnanswered(func(e *state.Effects) bool { return e.DiscardsPlans() || plans.Changing() })
	if !unconfirmed && (plans.Empty() || (!changes && plans.ValidFor(server.Settings))) {
		return
	}
	if u.runHiddenBefore(discardPlans, f, simple) {
		u.pipeline.Open().AddDiscardPlans()
		plans.RecordDiscard()
	}
}

// reach returns the Reach of a statement. Parse and Bind need it several times in one exchange, so the
// last result is cached for as long as the catalog snapshot stays the same.
func (u *exchange) reach(f *sqlparse.Facts) routing.Reach {
	last, c := &u.ahead.reach, u.session.catalog()
	if last.facts != f || last.catalog != c {
		*last = cachedReach{f, c, u.session.reach(f)}
	}
	return last.reach
}

type cachedReach struct {
	facts   *sqlparse.Facts
	catalog *routing.Catalog
	reach   routing.Reach
}

// reachOf returns the Reach of a statement and of the prepared statements that it executes.
func (u *exchange) reachOf(f *sqlparse.Facts) routing.Reach {
	s := u.session
	reach := u.reach(f)
	for _, name := range f.Executes {
		if inner := s.Statements.Get(name).Facts(); inner != nil {
			reach |= s.reach(inner)
		}
	}
	return reach
}

// changesSettings reports whether a statement may change a setting, if only for its transaction.
func (u *exchange) changesSettings(f *sqlparse.Facts, reach routing.Reach) bool {
	const settings = sqlparse.StateSettings | sqlparse.StateNamedSettings | sqlparse.StateLocalSettings | sqlparse.StateHidden | sqlparse.StateDynamic
	switch f.Kind {
	case sqlparse.Set, sqlparse.Reset, sqlparse.Discard, sqlparse.Unknown:
		return true
	}
	return f.Traits.Has(sqlparse.MultiStatement) || f.State.Has(settings) || reach.Has(routing.ReachSettings) ||
		(reach.Has(routing.ReachUnproven) && u.session.sideEffects(f).State.Has(settings))
}

// runHiddenBefore makes the server run a hidden statement before the client's statement f, and reports
// whether that is possible here. It is impossible in a failed transaction, before SET TRANSACTION
// (which must precede any snapshot), and in the batch of a command that must be alone in its
// transaction.
func (u *exchange) runHiddenBefore(sql string, f *sqlparse.Facts, simple bool) bool {
	s, q := u.session, &u.pipeline
	switch {
	case u.betweenTransactions():
		u.sendHidden(sql)
	case s.Tx.Status() == wire.TxFailed && q.Unanswered() == 0 && q.Open().Facts() == nil:
		return false
	case f.Modes != sqlparse.Modes{} && s.Tx.Status() != wire.TxIdle:
		return false
	case simple:
		from := len(q.Outstanding())
		u.executeHidden("", sql)
		u.syncSilently(from)
	case f.Kind == sqlparse.DDL && !f.Traits.Has(sqlparse.Sequences), f.Kind == sqlparse.Vacuum, f.Kind == sqlparse.Utility:
		return false
	default:
		u.executeHidden("", sql)
	}
	return true
}

func (u *exchange) betweenTransactions() bool {
	return u.pipeline.AtBoundary() && u.pipeline.Unanswered() == 0 && u.session.Tx.Status() == wire.TxIdle
}

// noteBackendState records what an answered batch has left in the backend. After an error, a
// hidden DISCARD in the batch may not have run.
func (u *exchange) noteBackendState(e *state.Effects, failed bool, after wire.TxStatus) {
	server := u.session.server
	switch {
	case failed && e.DiscardsPlans():
		server.Plans.Invalidate()
	case !failed && e.DiscardsSequences():
		server.Sequences.Mixed = false
	}
	if failed || after == wire.TxIdle {
		server.Plans.SettingsReverted(after == wire.TxIdle && u.pipeline.Empty())
	}
	u.recordSequenceEffects(e, after)
}
