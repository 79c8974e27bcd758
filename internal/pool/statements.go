package pool

import (
	"container/list"
	"crypto/sha256"
	"encoding/hex"
	"slices"
	"strconv"
	"strings"
	"unique"

	"github.com/pgherd/pgherd/sqlparse"
)

// Statement is a prepared statement, interned. What sessions share has a Name made from
// its text and from what else decides what it means.
type Statement struct {
	body    unique.Handle[string]
	context unique.Handle[string] // see Settings.PlanContext
	columns unique.Handle[string] // of its result, as Described was told; zero before that
	Name    string
	SQL     bool // made by PREPARE, whose text the body is
}

// SharedPrefix begins the names that shared statements have on the servers.
const SharedPrefix = "pgherd_"

// NewStatement makes a Statement from a Parse message's body behind the name. Those
// with the same body and context are one.
func NewStatement(body []byte, context string) Statement {
	return Statement{body: unique.Make(string(body)), context: unique.Make(context)}.named()
}

// Described is the statement as a server has understood it: with the types of its
// parameters, a ParameterDescription's body, and with a text that stands for its columns.
// Parsed anew, it keeps the types, as in PostgreSQL.
func (s Statement) Described(types []byte, columns string) Statement {
	sql, _, _ := strings.Cut(s.Body(), "\x00")
	s.body, s.columns = unique.Make(sql+"\x00"+string(types)), unique.Make(columns)
	return s.named()
}

// Private reports whether no other Parse stands for it: see PrivateContext.
func (s Statement) Private() bool {
	return s.Shared() && strings.HasPrefix(s.context.Value(), unshared)
}

// Within is the statement in another context, that of private ones excepted.
func (s Statement) Within(context string) Statement {
	if s.context.Value() == context || s.Private() {
		return s
	}
	s.context = unique.Make(context)
	return s.named()
}

// unshared begins the context of statements that nobody shares.
const unshared = "\x00"

// PrivateContext is one that no two statements with different numbers have in common.
func PrivateContext(session, number uint64) string {
	return unshared + strconv.FormatUint(session, 10) + "\x00" + strconv.FormatUint(number, 10)
}

func (s Statement) named() Statement {
	parts := s.Body() + "\x00" + s.context.Value()
	if s.IsDescribed() {
		parts += "\x00" + s.columns.Value()
	}
	s.Name = digest(parts)
	return s
}

// IsDescribed reports whether it is known what the statement comes to.
func (s Statement) IsDescribed() bool { return s.columns != unique.Handle[string]{} }

// SameColumns reports whether two statements that are described have the same result.
func (s Statement) SameColumns(other Statement) bool { return s.columns == other.columns }

func digest(text string) string {
	sum := sha256.Sum256([]byte(text))
	return hex.EncodeToString(sum[:16])
}

// NewSQLStatement makes a Statement from the text of PREPARE. The context decides what its
// constants mean.
func NewSQLStatement(text, context string) Statement {
	return Statement{body: unique.Make(text), Name: "sql_" + digest(text+"\x00"+context), SQL: true}
}

// NewOwnStatement makes a Statement that has the client's name on the server too,
// from a Parse message's body.
func NewOwnStatement(name string, body []byte) Statement {
	return Statement{body: unique.Make(string(body)), Name: name}
}

// streamed is the Name of all statements that were passed on without being kept.
const streamed = "streamed"

// NewStreamedStatement makes a Statement whose text nobody has kept: it is on one
// connection only, under the client's name.
func NewStreamedStatement() Statement {
	return Statement{body: unique.Make(""), Name: streamed}
}

// Streamed reports whether the text is unknown, so that no other connection can be
// given the statement.
func (s Statement) Streamed() bool { return s.Name == streamed }

// Shared reports whether other sessions may use the statement.
func (s Statement) Shared() bool { return s.context != unique.Handle[string]{} }

// Body is the query, its NUL, and the parameter types, as in Parse; or the text of
// PREPARE.
func (s Statement) Body() string { return s.body.Value() }

// PlanContext is the settings that decide what a statement means when it is parsed,
// or how it is planned.
func (s Settings) PlanContext() string {
	var context strings.Builder
	for _, e := range s.List() {
		if ShapesPlans(e.Name) {
			context.WriteString(e.Name + "\x00" + e.Value + "\x00")
		}
	}
	return context.String()
}

// ShapesPlans says whether a parameter is part of the PlanContext.
func ShapesPlans(name string) bool {
	switch name {
	case "search_path", Role, SessionAuthorization, "row_security", "plan_cache_mode":
		return true
	}
	return sqlparse.ShapesConstants(name) || strings.HasPrefix(name, "enable_")
}

// Statements are the prepared statements of one connection by name, the least
// recently used first to go. What a name stands for there is the Name of a
// Statement, or another word of the holder's.
//
// A statement means what it did when it was parsed: PostgreSQL finds out the types of its
// parameters then, and what its names stand for. So those who share statements say since
// when one must have been parsed to mean the same to them.
type Statements struct {
	byName map[string]*list.Element
	shared map[string]*list.Element // by the Name of the Statement: the one parsed last
	order  list.List                // of *kept; the front was used last
	names  uint64                   // given out by NewName

	// For unnamed ones.
	key      []byte
	settings Settings // that context was made of
	context  string
}

type kept struct {
	name, statement string
	parsed          uint64 // when, as the holders count time; 0 for what nobody else can use
	replaced        bool   // by a newer one, or unknown to those who would look for it
}

// Len is how many are prepared.
func (s *Statements) Len() int { return len(s.byName) }

// NewName is a name that the connection has not had for a shared statement yet.
func (s *Statements) NewName() string {
	s.names++
	return SharedPrefix + strconv.FormatUint(s.names, 10)
}

// Find is the name of a shared statement that was parsed at a time or later. It counts as
// used.
func (s *Statements) Find(statement string, since uint64) (name string, ok bool) {
	e, ok := s.shared[statement]
	return s.lend(e, ok, since)
}

func (s *Statements) lend(e *list.Element, found bool, since uint64) (name string, ok bool) {
	if !found {
		return "", false
	}
	k := e.Value.(*kept)
	if k.parsed < since {
		return "", false
	}
	s.order.MoveToFront(e)
	return k.name, true
}

// FindUnnamed is Find for a statement that its client has no name for: a Parse message's body
// behind the name, and the settings under which it was parsed.
func (s *Statements) FindUnnamed(settings Settings, body []byte, since uint64) (name string, ok bool) {
	s.key = s.appendKey(s.key[:0], settings, body)
	e, ok := s.shared[string(s.key)]
	return s.lend(e, ok, since)
}

// Unnamed is what such a statement is called in Add.
func (s *Statements) Unnamed(settings Settings, body []byte) string {
	return string(s.appendKey(nil, settings, body))
}

// appendKey appends what stands for an unnamed statement.
func (s *Statements) appendKey(key []byte, settings Settings, body []byte) []byte {
	if s.context == "" || settings != s.settings { // most often they are those of the last one
		s.settings, s.context = settings, unnamedPrefix+settings.PlanContext()
	}
	return append(append(append(key, s.context...), 0), body...)
}

// unnamedPrefix is not how a Statement's Name begins.
const unnamedPrefix = "\x00"

// Holds is what a name stands for on the connection; false for nothing.
func (s *Statements) Holds(name string) (statement string, ok bool) {
	if e, ok := s.byName[name]; ok {
		return e.Value.(*kept).statement, true
	}
	return "", false
}

// Means reports whether a name stands for a statement that was parsed at a time or later.
func (s *Statements) Means(name, statement string, since uint64) bool {
	e, ok := s.byName[name]
	return ok && e.Value.(*kept).statement == statement && e.Value.(*kept).parsed >= since
}

// Add notes a shared statement that is being parsed. The name of one to close is returned,
// and what it stood for, if there are more than limit or if one has been replaced.
func (s *Statements) Add(name, statement string, parsed uint64, limit int) (evicted, what string) {
	s.Put(name, statement, parsed)
	s.share(s.byName[name], statement)
	for e := s.order.Back(); e != s.order.Front(); e = e.Prev() {
		oldest := e.Value.(*kept)
		if !oldest.replaced && s.order.Len() <= limit {
			return "", ""
		}
		if oldest.statement != streamed {
			s.Remove(oldest.name)
			return oldest.name, oldest.statement
		}
	}
	return "", ""
}

// Settle notes what a shared statement has turned out to be.
func (s *Statements) Settle(name, statement string) {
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
		older.Value.(*kept).replaced = true
		s.order.MoveToBack(older)
	}
	e.Value.(*kept).statement = statement
	s.shared[statement] = e
}

func (s *Statements) unshare(e *list.Element) {
	if k := e.Value.(*kept); s.shared[k.statement] == e {
		delete(s.shared, k.statement)
	}
}

// Put notes what a name stands for from now on, whatever the limit, and when that was parsed.
func (s *Statements) Put(name, statement string, parsed uint64) {
	if s.byName == nil {
		s.byName = map[string]*list.Element{}
	}
	s.Remove(name)
	s.byName[name] = s.order.PushFront(&kept{name: name, statement: statement, parsed: parsed})
}

// Restore notes a statement that Add or Remove has given up, and that was not
// closed after all. It goes with the next Add, or the next that passes the limit.
func (s *Statements) Restore(name, statement string) {
	if s.byName != nil && s.byName[name] == nil {
		k := &kept{name: name, statement: statement, replaced: strings.HasPrefix(name, SharedPrefix)}
		s.byName[name] = s.order.PushBack(k)
	}
}

// Remove forgets a statement: it failed or was closed.
func (s *Statements) Remove(name string) {
	if e, ok := s.byName[name]; ok {
		s.unshare(e)
		s.order.Remove(e)
		delete(s.byName, name)
	}
}

// Clear forgets all: DISCARD ALL or DEALLOCATE ALL.
func (s *Statements) Clear() {
	clear(s.byName)
	clear(s.shared)
	s.order.Init()
}

// SameConstants reports whether constants in SQL mean the same under both settings.
func SameConstants(a, b Settings) bool {
	shapes := func(e Setting) bool { return sqlparse.ShapesConstants(e.Name) }
	return !slices.ContainsFunc(a.Changes(b), shapes) && !slices.ContainsFunc(b.Changes(a), shapes)
}
