package state

import (
	"slices"
	"strings"

	"github.com/pgherd/pgherd/internal/pool"
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/server/internal/charset"
	"github.com/pgherd/pgherd/sqlparse"
)

// The changes of a session's parameters take effect when their transaction ends. There are three ways to learn the result:
//
//  1. The SQL or the reply shows it. That is so for most SET, RESET and set_config in a transaction that has committed or
//     rolled back as a whole.
//  2. The server is asked for a parameter by name, if only its value is unknown.
//  3. The server lists all parameters that the session has set. That takes ten times as long, but only pg_settings shows
//     whether a change that may have been rolled back, or whose order is unknown, has left a parameter at its default.

// settingChange is one change of a parameter for the session.
type settingChange struct {
	sqlparse.Setting
	exact bool // exact is set if Setting shows the result.
}

// pendingSettings holds the changes of a transaction that has not ended.
type pendingSettings struct {
	changes []settingChange
	inDoubt bool // inDoubt is set if some of them may not be in effect even if the transaction commits.
}

// maxPendingChanges limits the memory for a long transaction. Beyond that, the server is asked.
const maxPendingChanges = 256

// changes returns the batch's changes in order. Unless allReturned is true, the order of those by set_config is
// unknown, and they come last.
func (e *settingEffects) changes(encoding *charset.Encoding) (list []settingChange) {
	add := func(set sqlparse.Setting, exact bool) {
		if outlastsTransaction(set) {
			list = append(list, settingChange{set, exact && encoding.ValuesAreExact([]sqlparse.Setting{set})})
		}
	}
	calls, unknown := e.returned, e.customNames
	if e.allReturned() {
		unknown = nil
	} else {
		calls = nil
	}
	for i := range len(e.settings) + 1 {
		for ; len(calls) > 0 && calls[0].Follows == i; calls = calls[1:] {
			add(sqlparse.Setting{Name: sqlparse.ParameterName(calls[0].Name), Value: calls[0].value}, charset.IsASCII(calls[0].Name))
		}
		if i < len(e.settings) {
			add(e.settings[i], showsResult(e.settings[i], e.inexact))
		}
	}
	for _, name := range unknown {
		add(sqlparse.Setting{Name: sqlparse.ParameterName(name)}, false)
	}
	return list
}

// showsResult reports whether the SQL of a SET or RESET shows the parameter's value. inexact is sqlparse.Details.Inexact,
// which always has the role; see tracksRole.
func showsResult(set sqlparse.Setting, inexact []string) bool {
	if sqlparse.SetsRole(set.Name) {
		return set.Reset || set.Value != ""
	}
	return !slices.Contains(inexact, set.Name)
}

// tracksRole reports whether the effect of a change of the role or the session authorization is the same in all versions of
// PostgreSQL. They differ in what a change of the latter does to a role that the session got at login.
func (s *Session) tracksRole(set sqlparse.Setting) bool {
	_, hasAuthorization := s.Settings.current.Lookup(pool.SessionAuthorization)
	switch {
	case s.InSessionMode():
		return false
	case set.Name == pool.Role && (!set.Reset || !hasAuthorization):
		return true
	}
	return set.Reset && !s.Settings.gotRoleAtLogin()
}

func (s *Settings) gotRoleAtLogin() bool {
	given := slices.Concat(s.initial.List(), s.serverBase.RoleDefaults().List())
	return slices.ContainsFunc(given, func(e pool.Setting) bool { return sqlparse.SetsRole(e.Name) })
}

// reportedNames has the names under which a server reports the values that it completes.
var reportedNames = map[string]string{"datestyle": "DateStyle", "timezone": "TimeZone"}

// Foresight is what is known of a statement's changes of settings before it runs.
type Foresight struct {
	NeedsQuery   bool // NeedsQuery is set if only a state query will show their result.
	NeedsCatalog bool // NeedsCatalog is set if the server may check a value against the catalog, as it does for a role.
}

// Foresee returns the Foresight of a query with Facts.OnlyChangesSession. d may be nil.
func (s *Session) Foresee(d *sqlparse.Details) (f Foresight) {
	if d == nil {
		return f
	}
	f.NeedsQuery = d.Unparsed
	for _, set := range d.Settings {
		known := showsResult(set, d.Inexact) || (reportedNames[set.Name] != "" && !set.Reset)
		f.NeedsQuery = f.NeedsQuery || !known || (sqlparse.SetsRole(set.Name) && !s.tracksRole(set))
		f.NeedsCatalog = f.NeedsCatalog || !(set.Reset || set.ResetAll || pool.NeedsNoCatalog(set.Name))
	}
	for _, call := range d.SetConfig.Returned {
		name := sqlparse.ParameterName(call.Name)
		f.NeedsQuery = f.NeedsQuery || name == pool.SessionAuthorization
		f.NeedsCatalog = f.NeedsCatalog || !pool.NeedsNoCatalog(name)
	}
	return f
}

func outlastsTransaction(set sqlparse.Setting) bool {
	return !set.Local && !belongsToTransaction(set.Name)
}

func belongsToTransaction(name string) bool {
	return slices.Contains([]string{"transaction", "transaction snapshot", "transaction_isolation", "transaction_read_only",
		"transaction_deferrable", "seed"}, name)
}

// applySettings records the changes of an answered batch, and reports whether the tracked settings have changed.
func (s *Session) applySettings(e *Effects, o Outcome) (changed bool) {
	var pending pendingSettings
	if q := s.OnServer.toQuery; q != nil {
		pending, q.pending = q.pending, pendingSettings{}
	}
	ofBatch := e.changes(o.Encoding)
	pending.changes = append(pending.changes, ofBatch...)
	if len(pending.changes) == 0 {
		return false
	}
	unordered := e.resets && !e.allReturned()
	pending.inDoubt = pending.inDoubt || o.Failed || e.rolledBack || e.abandonedSetting || unordered
	blockRolledBack := e.rolledBack && !e.committed && !o.Failed && len(ofBatch) == 0
	// A procedure can commit before it fails.
	batchRolledBack := o.Failed && s.Tx.status == wire.TxIdle && !e.ends && !e.wrote && len(e.customNames) == len(e.returned)
	switch {
	case o.After != wire.TxIdle && !e.ends && len(pending.changes) <= maxPendingChanges:
		s.OnServer.queryNames().pending = pending
	case o.After == wire.TxIdle && (blockRolledBack || batchRolledBack):
		e.mentioned = append(e.mentioned, namesOf(pending.changes)...)
	case o.After == wire.TxIdle && !pending.inDoubt:
		for _, change := range pending.changes {
			s.applyChange(change, o.Server)
		}
		return true
	default:
		s.askServer(unknownSettings, namesOf(pending.changes)...)
	}
	return false
}

func namesOf(changes []settingChange) (names []string) {
	for _, change := range changes {
		names = append(names, change.Name)
	}
	return names
}

// applyChange applies a change that has committed.
func (s *Session) applyChange(c settingChange, server *pool.Conn) {
	if name := reportedNames[c.Name]; name != "" && !c.exact && !c.Reset {
		c.Value, c.exact = server.Reported.Lookup(name)
	}
	if c.Name == pool.Role && c.Value == "none" && !s.Settings.gotRoleAtLogin() {
		c.Setting = sqlparse.Setting{Name: pool.Role, Reset: true}
	}
	switch {
	case sqlparse.SetsRole(c.Name) && !s.tracksRole(c.Setting), !c.exact && !c.Reset:
		s.askServer(sqlparse.StateNamedSettings, c.Name)
	case !c.exact:
		s.askServer(unknownSettings, c.Name)
	case c.Reset || c.ResetAll:
		s.cancelQuestions(c.Setting)
		s.applySetting(c.Setting, server)
	default:
		s.applySetting(c.Setting, server)
	}
}

// askServer adds to the next state query. In session mode there is none, because the session keeps its connection anyway.
func (s *Session) askServer(kinds sqlparse.State, names ...string) {
	if !s.InSessionMode() {
		s.OnServer.MarkUnknown(kinds, names...)
	}
}

// cancelQuestions keeps the state query from taking the default of a parameter that has been reset for the session's value.
func (s *Session) cancelQuestions(reset sqlparse.Setting) {
	q := s.OnServer.toQuery
	if q == nil {
		return
	}
	asked := q.settings
	q.settings = nil
	for _, name := range asked {
		switch isReset := name == reset.Name || (reset.ResetAll && !sqlparse.SetsRole(name)); {
		case !isReset:
			q.settings = append(q.settings, name)
		case strings.Contains(name, "."):
			s.markDefaultUnknown(name)
		}
	}
}

// MayHaveSet reports whether the session, its role or its open transaction may have given a custom parameter a value.
func (s *Session) MayHaveSet(name string) bool {
	value, defined := s.Settings.current.Over(s.Settings.serverBase.RoleDefaults()).Lookup(name)
	isTracked := !s.InSessionMode() && !isPermanentPin(s.OnServer.pin)
	if value != "" || (defined && s.Tx.status != wire.TxIdle) || !isTracked {
		return true
	}
	q := s.OnServer.toQuery
	return q != nil && slices.Contains(slices.Concat(q.mentioned, q.settings, namesOf(q.pending.changes)), name)
}

// hasPendingSettings reports whether the open transaction has changed a parameter for the session.
func (s *ServerState) hasPendingSettings() bool {
	return s.toQuery != nil && len(s.toQuery.pending.changes) > 0
}

// NoteEnd records a command tag that ends a transaction, or a part of it.
func (e *Effects) NoteEnd(committed bool) {
	e.committed = e.committed || committed
	e.rolledBack = e.rolledBack || !committed
}
