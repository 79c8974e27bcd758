package state

import (
	"slices"
	"strings"

	"github.com/pgherd/pgherd/internal/pool"
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/sqlparse"
)

// StartupValuesReset returns the startup packet's values for the settings that the batch has reset, and that have
// been neither set again nor restored.
func (s *Settings) StartupValuesReset(e *Effects) []pool.Setting {
	if e.discards {
		return inSettableOrder(s.initial)
	}
	latest := s.StartupValuesResetBy(e.settings[e.partlyRestored:])
	if e.partlyRestored == e.restored {
		return latest
	}
	isRestored := func(value pool.Setting) bool { return anyRoleMaySet(value) && !slices.Contains(latest, value) }
	return slices.DeleteFunc(s.StartupValuesResetBy(e.settings[e.restored:]), isRestored)
}

func anyRoleMaySet(value pool.Setting) bool { return sqlparse.SameOnAllNodes(value.Name) }

// StartupValuesResetBy returns the startup packet's values for the settings that statements reset and do not set again.
func (s *Settings) StartupValuesResetBy(statements []sqlparse.Setting) []pool.Setting {
	if len(statements) == 0 { // This runs after every batch.
		return nil
	}
	var reset pool.Settings
	for _, set := range statements {
		value, given := s.initial.Lookup(set.Name)
		switch {
		case set.ResetAll: // That keeps the role and the session authorization.
			reset = reset.Over(s.initial.Without(pool.Role).Without(pool.SessionAuthorization))
		case set.Name == pool.SessionAuthorization && set.Reset: // That resets the role too.
			for _, name := range []string{pool.SessionAuthorization, pool.Role} {
				if value, given := s.initial.Lookup(name); given {
					reset = reset.With(name, value)
				}
			}
		case set.Local || !given:
		case set.Reset:
			reset = reset.With(set.Name, value)
		default:
			reset = reset.Without(set.Name)
		}
	}
	return inSettableOrder(reset)
}

// SettableMidBatch returns those of the values that can be restored before the batch e has ended, and whether that is all.
// After SET ROLE, the session may not be allowed to set the others until a later statement has reset the role.
func (s *Settings) SettableMidBatch(values []pool.Setting, e *Effects, loginUser string) (settable []pool.Setting, all bool) {
	isOther := func(name, value string) bool { return sqlparse.SetsRole(name) && value != "none" && value != loginUser }
	hasRole := slices.ContainsFunc(s.current.List(), func(set pool.Setting) bool { return isOther(set.Name, set.Value) })
	setsRole := slices.ContainsFunc(e.settings, func(set sqlparse.Setting) bool { return !set.Reset && isOther(set.Name, set.Value) })
	if e.discards || (!hasRole && !setsRole) {
		return values, true
	}
	settable = slices.DeleteFunc(slices.Clone(values), func(value pool.Setting) bool { return !anyRoleMaySet(value) })
	return settable, len(settable) == len(values)
}

// inSettableOrder lists settings with the role after the others, because that role may not be allowed to set them.
func inSettableOrder(settings pool.Settings) (list []pool.Setting) {
	for _, step := range (pool.Settings{}).Steps(settings) {
		list = append(list, step.Setting)
	}
	return list
}

// StartupValuesCodeMayReset returns the startup packet's values for the settings that the batch's code may have reset,
// if a query may check them now. after is the status of the batch's ReadyForQuery.
func (s *Settings) StartupValuesCodeMayReset(e *Effects, after wire.TxStatus) (values []pool.Setting) {
	awaitsSnapshot := after == wire.TxActive && e.ends && !e.takesSnapshot
	if len(e.codeResets) == 0 || awaitsSnapshot {
		return nil
	}
	resetsAll := slices.Contains(e.codeResets, "all")
	for _, given := range inSettableOrder(s.initial) {
		mayBeReset := slices.Contains(e.codeResets, given.Name) || (resetsAll && !sqlparse.SetsRole(given.Name))
		// A parameter that the session has emptied looks as if it was reset. It must not get its old value back.
		if current, _ := s.current.Lookup(given.Name); mayBeReset && current != "" {
			values = append(values, given)
		}
	}
	return values
}

// HasRunResets reports whether the open batch has resets, and has executed all statements that change parameters.
func (e *Effects) HasRunResets() bool {
	return e.resets && e.unexecuted == nil && !e.abandonedSetting
}

// NoteRestored records that the startup values are restored after the batch's settings, except for the last n. Unless
// all is set, that is true only of the values that any role may set.
func (e *Effects) NoteRestored(n int, all bool) {
	e.partlyRestored = max(e.partlyRestored, len(e.settings)-n)
	if all {
		e.restored = e.partlyRestored
		e.discards = false
	}
}

// MaySetInCode reports whether the batch may have set a parameter with set_config or in a function, in an unknown order
// with its resets.
func (e *Effects) MaySetInCode(name string) bool {
	return !sqlparse.SetsRole(name) && slices.ContainsFunc(e.customNames, func(other string) bool { return strings.EqualFold(name, other) })
}
