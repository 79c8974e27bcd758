package server

import (
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/pool"
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/routing"
	"github.com/pgherd/pgherd/server/internal/message"
	"github.com/pgherd/pgherd/server/internal/pgerr"
	"github.com/pgherd/pgherd/server/internal/pipeline"
	"github.com/pgherd/pgherd/server/internal/state"
	"github.com/pgherd/pgherd/sqlparse"
)

// A backend caches plans for prepared statements and inside PL/pgSQL functions. The planner stores
// the result of an IMMUTABLE function in the plan, even if the function reads a setting such as
// the tenant. So once a statement has reached such a function, the connection runs DISCARD PLANS
// before it serves other settings: at the start of a lease, or after SET within one.

const discardPlans = "DISCARD PLANS"

// isolator keeps a session from seeing the plans and sequence values that other sessions have left in its backend, and
// records what the session leaves there.
type isolator struct {
	session  *backendState
	judge    statementJudge
	ahead    *lookahead
	request  *requestWriter
	pipeline *pipeline.Queue

	// sequenceDeadline is when the session stops holding its connection after a write, or zero; see sequences.go.
	sequenceDeadline time.Time
}

// discardForeignState runs at the start of a lease, and discards the plans and sequence values that
// other sessions have left in the backend. It reports whether it has left the values to discardSequencesInBatch.
func (i *isolator) discardForeignState() (inBatch bool) {
	server := i.session.server
	var discards []string
	if must := i.mustDiscardSequences(); must && i.ahead.batch.acceptsHiddenStatement() {
		inBatch = true
	} else if must {
		discards, server.Sequences = append(discards, discardSequences), pool.SequenceValues{}
	}
	if !server.Plans.ValidFor(server.Settings) || i.discardsPlansBeforeBegin() {
		discards = append(discards, discardPlans)
		server.Plans.RecordDiscard()
	}
	if discards != nil {
		i.request.sendHidden(discards...)
	}
	return inBatch
}

// discardsPlansBeforeBegin reports whether guardPlans would otherwise have to split the scanned batch.
func (i *isolator) discardsPlansBeforeBegin() bool {
	if i.session.server.Plans.Empty() || !i.ahead.takesSnapshotMidway() {
		return false
	}
	f := i.ahead.batch.firstStatement
	return f == nil || i.ahead.reachOf(f).Has(routing.ReachImmutable)
}

// isolate runs before a statement is sent for execution. It keeps the statement from seeing what
// other sessions have left in the backend. simple is true for a simple Query. If it returns
// an error, the statement must be refused; that happens only to a Query with several statements.
func (i *isolator) isolate(f *sqlparse.Facts, simple bool) *wire.Error {
	s := i.session
	version := i.judge.catalogVersion()
	reach := i.ahead.reachOf(f)
	if reach.Has(routing.ReachUnproven) && s.leasedNode.role == cluster.Primary {
		i.pipeline.Open().AddUnproven()
	}
	if s.InSessionMode() {
		return nil
	}
	i.noteResidue(f, reach, version)
	if !i.guardSequences(f, simple) {
		return pgerr.NoSequenceValue()
	}
	for _, name := range f.Executes {
		if inner := s.Statements.Get(name).Facts(); inner != nil {
			i.guardSequences(inner, simple)
		}
	}
	plans := &s.server.Plans
	changes := i.changesSettings(f, reach)
	if reach.Has(routing.ReachImmutable) {
		i.guardPlans(f, changes, simple)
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
func (i *isolator) noteParameterTypes(statement []byte) {
	s := i.session
	if !i.judge.catalog().ReachOfTypes().Has(routing.ReachCode) || s.InSessionMode() ||
		!message.HasUserTypes(s.bodyOf(statement)) {
		return
	}
	s.noteCode()
	if s.leasedNode.role == cluster.Primary {
		i.pipeline.Open().AddUnproven()
	}
}

// needsOwnTransaction reports whether a statement may behave differently after a hidden one in its implicit
// transaction; see pipeline.Queue.OnlyHiddenInTransaction.
func needsOwnTransaction(f *sqlparse.Facts) bool {
	switch f.Kind {
	case sqlparse.Execute, sqlparse.Explain, sqlparse.CopyFrom, sqlparse.CopyTo, sqlparse.Begin:
		return false
	}
	return !message.HasFixedColumns(f)
}

// mustKnowTransaction reports whether the Bind of such a statement waits for the earlier batches. They decide whether
// pgherd may commit the hidden statements that it may need.
func (i *isolator) mustKnowTransaction(f *sqlparse.Facts) bool {
	return i.pipeline.Unanswered() > 0 && needsOwnTransaction(f) && f.Tag == "" && i.mayNeedHidden(f)
}

// isolateEarly runs the discards for such a statement before a Parse that starts a batch. They then need no COMMIT,
// for which the server would log a warning.
func (i *isolator) isolateEarly(f *sqlparse.Facts) {
	if message.HasFixedColumns(f) || !i.request.betweenTransactions() || i.session.InSessionMode() {
		return
	}
	if f.Kind == sqlparse.Call || f.Kind == sqlparse.Do {
		i.guardSequences(f, false)
	}
	if reach := i.ahead.reachOf(f); reach.Has(routing.ReachImmutable) {
		i.guardPlans(f, i.changesSettings(f, reach), false)
	}
}

// guardPlans discards the cached plans unless they are valid for the statement. changes is true if
// the statement itself may change settings.
func (i *isolator) guardPlans(f *sqlparse.Facts, changes, simple bool) {
	server := i.session.server
	plans := &server.Plans
	unconfirmed := i.pipeline.AnyUnanswered(func(e *state.Effects) bool { return e.DiscardsPlans() || plans.Changing() })
	if !unconfirmed && (plans.Empty() || (!changes && plans.ValidFor(server.Settings))) {
		return
	}
	if i.request.runHiddenBefore(discardPlans, f, simple) {
		i.pipeline.Open().AddDiscardPlans()
		plans.RecordDiscard()
	}
}

// changesSettings reports whether a statement may change a setting, if only for its transaction.
func (i *isolator) changesSettings(f *sqlparse.Facts, reach routing.Reach) bool {
	const settings = sqlparse.StateSettings | sqlparse.StateNamedSettings | sqlparse.StateLocalSettings |
		sqlparse.StateHidden | sqlparse.StateDynamic
	switch f.Kind {
	case sqlparse.Set, sqlparse.Reset, sqlparse.Discard, sqlparse.Unknown:
		return true
	}
	return f.Traits.Has(sqlparse.MultiStatement) || f.State.Has(settings) || reach.Has(routing.ReachSettings) ||
		(reach.Has(routing.ReachUnproven) && i.judge.sideEffects(f).State.Has(settings))
}

// noteBackendState records what an answered batch has left in the backend. After an error, a
// hidden DISCARD in the batch may not have run.
func (i *isolator) noteBackendState(e *state.Effects, failed bool, after wire.TxStatus) {
	server := i.session.server
	switch {
	case failed && e.DiscardsPlans():
		server.Plans.Invalidate()
	case !failed && e.DiscardsSequences():
		server.Sequences.Mixed = false
	}
	if failed || after == wire.TxIdle {
		server.Plans.SettingsReverted(after == wire.TxIdle && i.pipeline.Empty())
	}
	i.recordSequenceEffects(e, after)
}
