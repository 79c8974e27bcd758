package pool

import (
	"container/list"
	"crypto/sha256"
	"encoding/hex"
	"iter"
	"maps"
	"slices"
	"strconv"
	"strings"
	"unique"

	"github.com/pgherd/pgherd/sqlparse"
)

// Statement is an interned prepared statement. The Name of a shared statement is a hash of its SQL and
// of everything else that affects its meaning.
type Statement struct {
	body    unique.Handle[string]
	context unique.Handle[string] // context is usually the result of Settings.PlanContext.
	columns unique.Handle[string] // columns describes the result. It is zero until WithDescription is called.
	Name    string
	SQL     bool // SQL is set if the body is the text of a PREPARE command.
}

// SharedPrefix is the prefix of the names that shared statements have on server connections.
const SharedPrefix = "pgherd_"

// NewStatement creates a shared Statement from the part of a Parse message's body that follows the
// name. Statements with the same body and context are equal.
func NewStatement(body []byte, context string) Statement {
	return Statement{body: unique.Make(string(body)), context: unique.Make(context)}.withName()
}

// WithDescription returns the statement as a backend has described it. types is the body of the
// ParameterDescription, and columns identifies the result columns. When the statement is parsed again
// it keeps these parameter types, as it would in PostgreSQL.
func (s Statement) WithDescription(types []byte, columns string) Statement {
	sql, _, _ := strings.Cut(s.Body(), "\x00")
	s.body, s.columns = unique.Make(sql+"\x00"+string(types)), unique.Make(columns)
	return s.withName()
}

// Private reports whether the statement's context is a PrivateContext, so that no other Parse maps to
// it.
func (s Statement) Private() bool {
	return s.Shared() && strings.HasPrefix(s.context.Value(), privatePrefix)
}

// WithContext returns the statement with another context. A private statement is returned unchanged.
func (s Statement) WithContext(context string) Statement {
	if s.context.Value() == context || s.Private() {
		return s
	}
	s.context = unique.Make(context)
	return s.withName()
}

// privatePrefix is the prefix of the context of private statements.
const privatePrefix = "\x00"

// PrivateContext returns a context that is unique to the given session and statement number.
func PrivateContext(session, number uint64) string {
	return privatePrefix + strconv.FormatUint(session, 10) + "\x00" + strconv.FormatUint(number, 10)
}

func (s Statement) withName() Statement {
	parts := s.Body() + "\x00" + s.context.Value()
	if s.IsDescribed() {
		parts += "\x00" + s.columns.Value()
	}
	s.Name = digest(parts)
	return s
}

// IsDescribed reports whether the statement's parameter types and result columns are known.
func (s Statement) IsDescribed() bool { return s.columns != unique.Handle[string]{} }

// SameColumns reports whether two described statements have the same result columns.
func (s Statement) SameColumns(other Statement) bool { return s.columns == other.columns }

func digest(text string) string {
	sum := sha256.Sum256([]byte(text))
	return hex.EncodeToString(sum[:16])
}

// NewSQLStatement creates a Statement from the text of a PREPARE command. The context determines how
// its constants are interpreted.
func NewSQLStatement(text, context string) Statement {
	return Statement{body: unique.Make(text), Name: "sql_" + digest(text+"\x00"+context), SQL: true}
}

// NewClientNamedStatement creates a Statement that keeps the client's name on the server connection.
// body is the part of the Parse message's body that follows the name.
func NewClientNamedStatement(name string, body []byte) Statement {
	return Statement{body: unique.Make(string(body)), Name: name}
}

// streamedName is the Name of all statements that were forwarded without storing their SQL.
const streamedName = "streamed"

// NewStreamedStatement creates a Statement whose SQL was not stored. It exists on only one connection,
// under the client's name.
func NewStreamedStatement() Statement {
	return Statement{body: unique.Make(""), Name: streamedName}
}

// Streamed reports whether the statement's SQL is unknown, so that it cannot be prepared on another
// connection.
func (s Statement) Streamed() bool { return s.Name == streamedName }

// Shared reports whether other sessions may use the statement.
func (s Statement) Shared() bool { return s.context != unique.Handle[string]{} }

// Body returns the query, its NUL terminator and the parameter types, as in a Parse message. For a SQL
// statement it returns the text of the PREPARE command.
func (s Statement) Body() string { return s.body.Value() }

// PlanContext encodes the settings that affect how a statement is parsed or planned.
func (s Settings) PlanContext() string {
	var context strings.Builder
	for _, e := range s.List() {
		if AffectsPlans(e.Name) {
			context.WriteString(e.Name + "\x00" + e.Value + "\x00")
		}
	}
	return context.String()
}

// AffectsPlans reports whether a parameter is part of the PlanContext.
func AffectsPlans(name string) bool {
	switch name {
	case "search_path", Role, SessionAuthorization, "row_security", "plan_cache_mode":
		return true
	}
	return sqlparse.AffectsConstants(name) || strings.HasPrefix(name, "enable_")
}

// Statements tracks the prepared statements of one connection by name, with least-recently-used
// eviction. Each name maps to a key, which is the Name of a Statement or another string that the caller
// chooses.
//
// PostgreSQL resolves parameter types and object names at parse time, so the meaning of a statement
// depends on when it was parsed. A session that wants to share a statement therefore passes the
// earliest parse time that it accepts.
type Statements struct {
	byName      map[string]*list.Element
	clientNames map[string]string        // clientNames maps each name without SharedPrefix to its key.
	shared      map[string]*list.Element // shared maps a key to the most recently parsed statement with that key.
	order       list.List                // order has *statementEntry values, most recently used first.
	nameCounter uint64                   // nameCounter counts the names returned by NewName.

	// The remaining fields are a buffer and a cache for the keys of unnamed statements.
	key      []byte
	settings Settings // settings are the settings from which context was computed.
	context  string
}

type statementEntry struct {
	name, statement string
	// parsed is the parse time on the caller's clock, or 0 if no other session may use the statement.
	parsed   uint64
	replaced bool // replaced is set if Find can no longer return the statement.
}

// Len returns the number of prepared statements.
func (s *Statements) Len() int { return len(s.byName) }

// ClientNames returns the names that clients have chosen, with their keys. The caller may remove them while it iterates.
func (s *Statements) ClientNames() iter.Seq2[string, string] { return maps.All(s.clientNames) }

// HasClientNames reports whether there are any.
func (s *Statements) HasClientNames() bool { return len(s.clientNames) > 0 }

func (s *Statements) index(name string, e *list.Element) {
	s.byName[name] = e
	if !strings.HasPrefix(name, SharedPrefix) {
		s.clientNames[name] = e.Value.(*statementEntry).statement
	}
}

// NewName returns a name for a shared statement that has not been used on this connection.
func (s *Statements) NewName() string {
	s.nameCounter++
	return SharedPrefix + strconv.FormatUint(s.nameCounter, 10)
}

// Find returns the name of the shared statement with the given key, if it was parsed at or after since.
// It marks the statement as recently used.
func (s *Statements) Find(statement string, since uint64) (name string, ok bool) {
	e, ok := s.shared[statement]
	return s.useIfFresh(e, ok, since)
}

func (s *Statements) useIfFresh(e *list.Element, found bool, since uint64) (name string, ok bool) {
	if !found {
		return "", false
	}
	k := e.Value.(*statementEntry)
	if k.parsed < since {
		return "", false
	}
	s.order.MoveToFront(e)
	return k.name, true
}

// FindUnnamed is like Find for a client's unnamed statement. body is the part of the Parse message's
// body that follows the name, and settings are those in effect for the Parse.
func (s *Statements) FindUnnamed(settings Settings, body []byte, since uint64) (name string, ok bool) {
	s.key = s.appendKey(s.key[:0], settings, body)
	e, ok := s.shared[string(s.key)]
	return s.useIfFresh(e, ok, since)
}

// UnnamedKey returns the key to pass to Add for an unnamed statement.
func (s *Statements) UnnamedKey(settings Settings, body []byte) string {
	return string(s.appendKey(nil, settings, body))
}

// appendKey appends the key of an unnamed statement.
func (s *Statements) appendKey(key []byte, settings Settings, body []byte) []byte {
	if s.context == "" || settings != s.settings { // The settings are usually the same as last time.
		s.settings, s.context = settings, unnamedPrefix+settings.PlanContext()
	}
	return append(append(append(key, s.context...), 0), body...)
}

// unnamedPrefix distinguishes the keys of unnamed statements, because no Statement's Name starts with
// it.
const unnamedPrefix = "\x00"

// Lookup returns the key of the statement that is prepared under name, if there is one.
func (s *Statements) Lookup(name string) (statement string, ok bool) {
	if e, ok := s.byName[name]; ok {
		return e.Value.(*statementEntry).statement, true
	}
	return "", false
}

// Matches reports whether name refers to the given statement and was parsed at or after since.
func (s *Statements) Matches(name, statement string, since uint64) bool {
	e, ok := s.byName[name]
	return ok && e.Value.(*statementEntry).statement == statement && e.Value.(*statementEntry).parsed >= since
}

// Add records a shared statement that is being parsed. If there are more than limit statements, or one
// has been replaced, Add evicts a statement and returns its name and key. The caller must close the
// evicted statement.
func (s *Statements) Add(name, statement string, parsed uint64, limit int) (evicted, evictedStatement string) {
	s.Put(name, statement, parsed)
	s.share(s.byName[name], statement)
	for e := s.order.Back(); e != s.order.Front(); e = e.Prev() {
		oldest := e.Value.(*statementEntry)
		if !oldest.replaced && s.order.Len() <= limit {
			return "", ""
		}
		if oldest.statement != streamedName {
			s.Remove(oldest.name)
			return oldest.name, oldest.statement
		}
	}
	return "", ""
}

// Rekey changes the key of a shared statement, for example after the backend has described it.
func (s *Statements) Rekey(name, statement string) {
	if e, ok := s.byName[name]; ok {
		s.unshare(e)
		s.share(e, statement)
	}
}

func (s *Statements) share(e *list.Element, statement string) {
	if s.shared == nil {
		s.shared = map[string]*list.Element{}
	}
	if older := s.shared[statement]; older != nil && older != e {
		older.Value.(*statementEntry).replaced = true
		s.order.MoveToBack(older)
	}
	e.Value.(*statementEntry).statement = statement
	s.shared[statement] = e
}

func (s *Statements) unshare(e *list.Element) {
	if k := e.Value.(*statementEntry); s.shared[k.statement] == e {
		delete(s.shared, k.statement)
	}
}

// Put records that name refers to statement and when it was parsed. It ignores the limit.
func (s *Statements) Put(name, statement string, parsed uint64) {
	if s.byName == nil {
		s.byName = map[string]*list.Element{}
		s.clientNames = map[string]string{}
	}
	s.Remove(name)
	s.index(name, s.order.PushFront(&statementEntry{name: name, statement: statement, parsed: parsed}))
}

// Restore adds back a statement that Add or Remove dropped but that was not closed after all. A shared
// statement is evicted by the next Add, and any other by the next Add that exceeds the limit.
func (s *Statements) Restore(name, statement string) {
	if s.byName != nil && s.byName[name] == nil {
		k := &statementEntry{name: name, statement: statement, replaced: strings.HasPrefix(name, SharedPrefix)}
		s.index(name, s.order.PushBack(k))
	}
}

// Remove forgets a statement that failed to parse or was closed.
func (s *Statements) Remove(name string) {
	if e, ok := s.byName[name]; ok {
		s.unshare(e)
		s.order.Remove(e)
		delete(s.byName, name)
		delete(s.clientNames, name)
	}
}

// Clear forgets all statements, after DISCARD ALL or DEALLOCATE ALL.
func (s *Statements) Clear() {
	clear(s.byName)
	clear(s.clientNames)
	clear(s.shared)
	s.order.Init()
}

// SameConstants reports whether constants in SQL mean the same under both settings.
func SameConstants(a, b Settings) bool {
	affectsConstants := func(e Setting) bool { return sqlparse.AffectsConstants(e.Name) }
	return !slices.ContainsFunc(a.Changes(b), affectsConstants) && !slices.ContainsFunc(b.Changes(a), affectsConstants)
}
