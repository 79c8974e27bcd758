package state

import (
	"slices"
	"strings"

	"github.com/pgherd/pgherd/internal/pool"
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/sql"
	"github.com/pgherd/pgherd/sqlparse"
)

// A statement can change session state in ways that pgherd cannot track: in a transaction block that
// may be rolled back, through a function, in SQL that the parser does not understand, or by trying a
// lock that it may not get. In these cases pgherd queries the server. This state query runs when the
// transaction has ended, before another session can get the connection, and covers only the kinds of
// state that are unknown.
const (
	unknownSettings = sqlparse.StateSettings
	unknownPins     = sqlparse.StateQueryable&^sqlparse.StateSettings | sqlparse.StateLocks
)

// QueryResult collects the rows of a state query.
type QueryResult struct {
	settings map[string]string
	prepared map[string]struct{} // prepared holds the names of the prepared statements.
	held     sqlparse.State
	failed   bool
	asked    sqlparse.State
	names    []string     // names lists the settings that are queried by name.
	check    *Unconfirmed // check gets the row instead, if the query is the catalog check.
}

// Fail records that the state query has failed.
func (r *QueryResult) Fail() { r.failed = true }

// heldQueries find the kinds of state that cannot move to another server connection.
var heldQueries = [...]struct {
	pin sqlparse.Pin
	sql string
}{
	{sqlparse.PinTempTable, sql.HoldsTemporaryTable},
	{sqlparse.PinAdvisoryLock, sql.HoldsAdvisoryLock},
	{sqlparse.PinHoldCursor, sql.HoldsCursor},
	{sqlparse.PinListen, sql.HoldsChannel},
	{sqlparse.PinPrepare, sql.HoldsStatements(pool.SharedPrefix)},
}

// BeginStateQuery returns the query for the unknown state, or "", and the value that collects its rows. Each row has a name
// and a value. The name is empty for state that pins the session, and is otherwise the name of a setting.
//
// After code that is not proven harmless, the query also reads the known settings back. They do not count as unknown
// meanwhile, because the code's source shows no change, and a lost connection would end the session.
func (s *Session) BeginStateQuery(server *pool.Conn, user string) (string, QueryResult) {
	r := QueryResult{asked: s.OnServer.unknown}
	if server.Residue.SettingsUnread() && !s.InSessionMode() {
		r.names = s.Settings.unreported(server.Reported)
	}
	server.Residue.RecordSettingsRead()
	if len(r.names) > 0 {
		r.asked |= sqlparse.StateNamedSettings
	}
	if r.asked == 0 {
		return "", r
	}
	r.settings, r.prepared = map[string]string{}, map[string]struct{}{}
	r.names = slices.Concat(r.names, s.OnServer.queryNames().settings, s.OnServer.queryNames().defaults)
	var parts []string
	usualUser, usualRole := s.omittedValue(server, pool.SessionAuthorization, user), s.omittedValue(server, pool.Role, "none")
	switch {
	case r.asked.Has(unknownSettings):
		parts = append(parts, sql.AllSettings(usualUser, usualRole, s.customSettingNames(r.names)))
	case r.asked.Has(sqlparse.StateNamedSettings):
		parts = append(parts, sql.NamedSettings(slices.DeleteFunc(slices.Clone(r.names), sqlparse.SetsRole)))
		if slices.ContainsFunc(r.names, sqlparse.SetsRole) {
			parts = append(parts, sql.Identity(usualUser, usualRole))
		}
	}
	for i := range heldQueries {
		if r.asked.Has(heldQueries[i].pin.State()) {
			parts = append(parts, heldQueries[i].sql)
		}
	}
	return strings.Join(parts, "\n UNION ALL "), r
}

// unreported returns the names of the session's settings, except those that the server has reported to be unchanged.
func (s *Settings) unreported(reported pool.Settings) (names []string) {
	all := reported.List()
	for _, e := range s.current.List() {
		if !slices.ContainsFunc(all, func(r pool.Setting) bool { return r.Value == e.Value && strings.EqualFold(r.Name, e.Name) }) {
			names = append(names, e.Name)
		}
	}
	return names
}

// withPlaceholders marks the empty custom parameters of an answer that the session cannot have given that value.
func (s *Session) withPlaceholders(found pool.Settings) pool.Settings {
	known := s.Settings.current.List()
	for _, e := range found.List() {
		hadValue := slices.ContainsFunc(known, func(k pool.Setting) bool { return k.Name == e.Name && !k.Placeholder })
		if e.IsCustom() && e.Value == "" && !hadValue && !slices.Contains(s.OnServer.queryNames().settings, e.Name) {
			found = found.Put(pool.Setting{Name: e.Name, Placeholder: true})
		}
	}
	return found
}

// omittedValue returns the value of a parameter that the state query can leave out, because a new
// connection has it too. It returns "" if the startup packet sets the parameter, in which case every
// value must be reported.
func (s *Session) omittedValue(server *pool.Conn, name, value string) string {
	if _, asked := s.Settings.initial.Lookup(name); asked {
		return ""
	}
	if given, ok := server.Base.RoleDefaults().Lookup(name); ok { // The value comes from ALTER ROLE ... SET role.
		return given
	}
	return value
}

// customSettingNames returns the session's custom parameters. The server does not list them, so they
// must be queried by name.
func (s *Session) customSettingNames(recorded []string) (names []string) {
	for _, name := range recorded {
		if strings.Contains(name, ".") {
			names = append(names, name)
		}
	}
	for _, e := range s.Settings.current.List() {
		if strings.Contains(e.Name, ".") {
			names = append(names, e.Name)
		}
	}
	return names
}

// AddRow records one row of the state query.
func (r *QueryResult) AddRow(frame []byte) {
	row := wire.ParseTextRow(frame[wire.HeaderLen:])
	if len(row) != 2 {
		return
	}
	if r.check != nil {
		r.check.checkRow = [2]string(row)
		return
	}
	if row[0] != "" {
		r.settings[row[0]] = unescapeBytea(row[1])
		return
	}
	if name, found := strings.CutPrefix(row[1], "prepare "); found {
		r.prepared[name] = struct{}{}
		return
	}
	for i := range heldQueries {
		if row[1] == heldQueries[i].pin.String() {
			r.held |= heldQueries[i].pin.State()
		}
	}
}

// unescapeBytea decodes bytea's escape format, in which a backslash is followed by another backslash or
// by three octal digits.
func unescapeBytea(text string) string {
	if !strings.Contains(text, `\`) {
		return text
	}
	b := make([]byte, 0, len(text))
	for i := 0; i < len(text); i++ {
		switch {
		case text[i] != '\\' || i+1 == len(text):
			b = append(b, text[i])
		case text[i+1] == '\\':
			b, i = append(b, '\\'), i+1
		case i+3 < len(text):
			b, i = append(b, (text[i+1]-'0')<<6|(text[i+2]-'0')<<3|(text[i+3]-'0')), i+3
		}
	}
	return string(b)
}

// ApplyStateQuery applies the result of the state query to the session. If the query failed, the
// session is pinned to its connection.
func (s *Session) ApplyStateQuery(answer QueryResult, server *pool.Conn, parser *sqlparse.Parser) (settingsChanged bool) {
	if answer.check != nil {
		return false
	}
	if answer.failed && s.OnServer.unknown == 0 { // A timeout may have canceled it, so it gets a second attempt.
		s.OnServer.MarkUnknown(answer.asked, answer.names...)
		return false
	}
	asked, found := answer.asked, s.withPlaceholders(pool.NewSettings(answer.settings))
	s.OnServer.ClearUnknown()
	if answer.failed {
		s.pinFor(sqlparse.PinSessionSet)
		return false
	}
	s.Settings.roleUnknown = false
	switch {
	case asked.Has(unknownSettings):
		server.Settings, s.Settings.current = found, found.Over(s.Settings.initial)
		s.Settings.deriveTransactionDefaults()
	case asked.Has(sqlparse.StateNamedSettings):
		if slices.ContainsFunc(answer.names, sqlparse.SetsRole) { // The answer omits their usual values.
			server.Settings = server.Settings.Without(pool.Role).Without(pool.SessionAuthorization)
			s.Settings.current = s.Settings.current.Without(pool.Role).Without(pool.SessionAuthorization)
		}
		server.Settings, s.Settings.current = found.Over(server.Settings), found.Over(s.Settings.current)
		s.Settings.deriveTransactionDefaults()
	}
	if asked.Has(sqlparse.StatePrepared) {
		s.reconcileNames(answer.prepared, server, parser)
	}
	s.OnServer.held = s.OnServer.held&^asked | answer.held
	if asked.Has(sqlparse.StateLocks) {
		s.OnServer.locks = advisoryLocks{uncounted: answer.held.Has(sqlparse.StateLocks)}
	}
	s.updatePin(server)
	return asked.Has(unknownSettings | sqlparse.StateNamedSettings)
}

// reconcileNames records which statements functions have prepared or deallocated. names holds all names
// in use on the server connection. Only the backend knows the SQL of a statement that a function
// prepared, so pgherd treats that statement as streamed.
func (s *Session) reconcileNames(names map[string]struct{}, server *pool.Conn, parser *sqlparse.Parser) {
	for _, name := range s.OnServer.queryNames().statements {
		_, exists := names[name]
		if _, known := server.Statements.Lookup(name); known && !exists {
			server.Statements.Remove(name)
			s.Statements.Remove(name)
		}
	}
	s.OnServer.queryNames().statements = nil
	for name := range names {
		if _, known := server.Statements.Lookup(name); !known {
			s.PutStreamed(name, parser.OversizedFacts(), server)
		}
	}
}
