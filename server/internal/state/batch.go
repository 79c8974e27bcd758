package state

import (
	"slices"
	"strconv"
	"strings"

	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/server/internal/message"
	"github.com/pgherd/pgherd/sqlparse"
)

// This file has the operations with which the encoder adds to a batch's effects, other than by whole
// statements, and the questions that it asks about them.

// SetEnd records the offset in the exchange's input at which the batch ends so far.
func (e *Effects) SetEnd(offset int) { e.end = offset }

// AddUnknownWrite records a FunctionCall message, or a statement that pgherd has not seen prepared. Either may write.
func (e *Effects) AddUnknownWrite() { e.wrote = true }

// AddUnproven records a statement on the primary that is not proven to be a plain read.
func (e *Effects) AddUnproven() { e.mayWrite = true }

// AddStreamedQuery records a Query that is too large to analyze.
func (e *Effects) AddStreamedQuery() {
	e.wrote, e.unknown, e.checkAllTags = true, unknownSettings|unknownPins, true
	e.runsPastCommit = true
}

// AddUnknown records a statement that may change any state. If checkTags is set, it may also be a
// PREPARE or SET that only its command tag reveals.
func (e *Effects) AddUnknown(checkTags bool) {
	e.unknown |= unknownSettings | unknownPins
	e.checkAllTags = e.checkAllTags || checkTags
}

// AddPin records a reason to pin the session.
func (e *Effects) AddPin(p sqlparse.Pin) { e.pin = p }

// AddDiscardPlans records a hidden DISCARD PLANS.
func (e *Effects) AddDiscardPlans() { e.discardsPlans = true }

// AddDiscardSequences records a hidden DISCARD SEQUENCES.
func (e *Effects) AddDiscardSequences() { e.discardsSequences = true }

// UndoDiscardSequences records that it has failed.
func (e *Effects) UndoDiscardSequences() { e.discardsSequences = false }

// AddSequenceRead records a call of currval or lastval.
func (e *Effects) AddSequenceRead() { e.readsSequenceValue = true }

// AddRewrite records that the batch uses a shared statement in place of the client's own.
func (e *Effects) AddRewrite() { e.rewritten = true }

// AddPrepareCommands records a query that prepares or deallocates statements.
func (e *Effects) AddPrepareCommands(d *sqlparse.Details) {
	e.checkAllTags = e.checkAllTags || d.Unparsed
	e.deallocatesAll = e.deallocatesAll || (len(d.PrepareCommands) == 0 && !d.Unparsed)
}

// awaitsNameChange reports whether the tag of a PREPARE or DEALLOCATE is still missing.
func (e *Effects) awaitsNameChange() bool { return len(e.nameChanges) > 0 || e.deallocatesAll }

// AddNameChange records one PREPARE, or a DEALLOCATE if p is zero.
func (e *Effects) AddNameChange(name string, p Prepared) {
	e.nameChanges = append(e.nameChanges, nameChange{name, p})
}

// ChangesTo returns what AddNameChange has recorded for a name, in order.
func (e *Effects) ChangesTo(name string) (all []Prepared) {
	for _, n := range e.nameChanges {
		if n.name == name {
			all = append(all, n.Prepared)
		}
	}
	return all
}

// AddPreparedForFunction records that a function may use a prepared statement, and reports whether that
// is new.
func (e *Effects) AddPreparedForFunction(name string) bool {
	if slices.Contains(e.preparedForFunctions, name) {
		return false
	}
	e.preparedForFunctions = append(e.preparedForFunctions, name)
	return true
}

// RecordSettingNames resolves setting names that are passed as Bind parameters. rest is the part of the
// Bind message after the statement name, and may be truncated.
func (e *Effects) RecordSettingNames(d *sqlparse.Details, rest []byte) {
	if d == nil {
		return
	}
	for i, name := range e.mentioned {
		if number, err := strconv.Atoi(strings.TrimPrefix(name, "$")); err == nil {
			name, _ = message.BindParameter(rest, number)
			e.mentioned[i] = strings.ToLower(name)
		}
	}
	for _, number := range d.SetConfig.ParamNumbers {
		name, ok := message.BindParameter(rest, number)
		if !ok {
			e.pin = sqlparse.PinSessionSet
		}
		e.customNames = append(e.customNames, name)
	}
	e.nameReturned(rest)
}

// NoteOnlyChangesSession records that the batch does nothing else, so that its reply shows no data.
func (e *Effects) NoteOnlyChangesSession() { e.onlyChangesSession = true }

// OnlyChangesSession reports whether that was recorded.
func (e *Effects) OnlyChangesSession() bool { return e.onlyChangesSession }

// NoteError records a server's error for the batch.
func (e *Effects) NoteError(err *wire.Error) { e.unparsed.onError(err) }

// NeedsTags reports whether the batch's command tags must be passed to Session.OnTag.
func (e *Effects) NeedsTags() bool { return e.checkTags || e.checkAllTags }

// MayShadowTables reports whether the batch may create tables that other sessions do not see.
func (e *Effects) MayShadowTables() bool { return e.mayBeDDL || e.unknown&unknownPins != 0 }

// MayShadowTables reports whether the session may have tables that other sessions do not see.
func (s *Session) MayShadowTables() bool {
	return s.OnServer.pin != sqlparse.PinNone || s.Tx.ranDDL || s.OnServer.unknown&unknownPins != 0
}

// BlocksNextBatch reports whether the batch may change the prepared statements or the settings, or start
// listening, or may have to be sent again without its rewrite.
func (e *Effects) BlocksNextBatch() bool {
	maySet := e.changesSettings || e.resets || len(e.codeResets) > 0
	return maySet || e.rewritten || e.onlyChangesSession || e.checkTags || e.unknown.Has(sqlparse.StateChannels)
}

// LeavesNoState reports whether the batch neither changes session state nor ends a transaction block.
func (e *Effects) LeavesNoState() bool {
	mayChangeState := e.unknown&^sqlparse.StateLocalSettings != 0 || e.pin != sqlparse.PinNone || e.unparsed != nil || e.checkTags || len(e.settings) > 0
	return !mayChangeState && !e.ends
}

// OnlyBeginsOrEnds reports whether the batch is a single BEGIN, COMMIT or ROLLBACK.
func (e *Effects) OnlyBeginsOrEnds() bool { return e.statements == 1 && e.facts.Tag != "" }

// MayCommit reports whether the batch may write, so that it has something to commit.
func (e *Effects) MayCommit() bool { return e.wrote || e.mayWrite }

// MaySet reports whether the batch may have set or reset a parameter for which kind returns true.
func (e *Effects) MaySet(kind func(name string) bool) bool {
	all := func(set sqlparse.Setting) bool { return set.ResetAll }
	return slices.ContainsFunc(e.settings, all) || e.maySetByName(kind)
}

// maySetByName is like MaySet, but ignores RESET ALL.
func (e *Effects) maySetByName(kind func(name string) bool) bool {
	sets := func(set sqlparse.Setting) bool { return kind(set.Name) }
	return slices.ContainsFunc(e.settings, sets) || slices.ContainsFunc(e.customNames, kind) || slices.ContainsFunc(e.mentioned, kind)
}

// ChangesRole reports whether the batch may change the session's current role.
func (e *Effects) ChangesRole() bool { return e.maySetByName(sqlparse.SetsRole) }

// ChangesConstants reports whether the batch may change how constants are interpreted in SQL that is
// parsed later.
func (e *Effects) ChangesConstants() bool { return e.MaySet(sqlparse.AffectsConstants) }
