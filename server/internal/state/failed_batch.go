package state

import (
	"cmp"
	"iter"
	"slices"

	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/sqlparse"
)

// This file has the first rule of Session: what remains of a session after pgherd has failed or lost its batches.

// AddSettingChange records a statement that the client means to reset the session, or to change its settings beyond the
// transaction. The statement need not reach a server.
func (e *Effects) AddSettingChange() { e.changesSettings = true }

// ChangesSettings reports whether the batch has such a statement.
func (e *Effects) ChangesSettings() bool { return e.changesSettings }

// ShowsSettingChange reports whether the SQL of a statement shows that it is one. d may be nil.
func ShowsSettingChange(f *sqlparse.Facts, d *sqlparse.Details) bool {
	switch {
	case f.Kind == sqlparse.Discard, f.Traits.Has(sqlparse.Configures), f.State.Has(sqlparse.StateSettings):
		return true
	case d == nil:
		return false
	}
	runsItsWords := d.Unparsed || f.Kind == sqlparse.Unknown || f.State.Has(sqlparse.StateDynamic)
	return slices.ContainsFunc(d.Settings, outlastsTransaction) || (runsItsWords && NamesSettingChange(d.SideEffects))
}

// NamesSettingChange reports whether code has a SET, a RESET or a call of set_config for the session.
func NamesSettingChange(l sqlparse.SideEffects) bool {
	return len(l.Settings)+len(l.Resets) > 0 || l.State.Has(sqlparse.StateHidden)
}

// NoteOwnError records that the batch fails with an error that a direct connection to the primary would not give.
func (e *Effects) NoteOwnError(err *wire.Error) { e.ownError = cmp.Or(e.ownError, err) }

// OwnError returns that error, or nil.
func (e *Effects) OwnError() *wire.Error { return e.ownError }

// OnlyBegins reports whether the batch has nothing but BEGIN.
func (e *Effects) OnlyBegins() bool { return e.statements == 1 && e.begins && e.facts.Tag != "" }

// Remains is what is left of a session whose unanswered batches are lost.
type Remains uint8

const (
	RemainsIdle          Remains = iota
	RemainsInFailedBlock         // The client has opened a transaction block, and must still end it.
	NothingRemains               // The session's settings may not be those that the client expects.
)

// AfterLoss follows the client's view of its transaction through lost batches. mayHaveCommitted is false if the client
// is told that they were rolled back.
func (t *Transaction) AfterLoss(batches iter.Seq[*Effects], mayHaveCommitted bool) Remains {
	inBlock, changed := t.status != wire.TxIdle, t.changedSettings
	for e := range batches {
		staysInBlock := (inBlock || e.begins) && !e.ends && !e.discards
		onlyEnds := e.statements == 1 && e.ends && e.facts.Tag != ""
		onlyRollsBack := onlyEnds && e.facts.Kind == sqlparse.Rollback
		switch {
		case staysInBlock:
			inBlock = true
			changed = changed || e.changesSettings
		case e.changesSettings, e.ends && changed && mayHaveCommitted && !onlyRollsBack:
			return NothingRemains
		case onlyEnds, e.ends && mayHaveCommitted:
			inBlock, changed = false, false
		}
	}
	if inBlock {
		return RemainsInFailedBlock
	}
	return RemainsIdle
}

// ForgetLostUnknown precedes Detach if the session's server connection is lost. It drops the questions about an open
// transaction, which is rolled back, and those that ask only whether a parameter exists. What is still unknown
// afterward has been committed, and is lost.
func (s *Session) ForgetLostUnknown() {
	k := &s.OnServer
	rolledBack := s.Tx.status != wire.TxIdle && (k.toQuery == nil || !k.toQuery.committed)
	if rolledBack || !k.hasUnknownValues() {
		k.ClearUnknown()
	}
}

func (s *ServerState) hasUnknownValues() bool {
	return s.unknown&^sqlparse.StateNamedSettings != 0 || (s.toQuery != nil && len(s.toQuery.settings) > 0)
}
