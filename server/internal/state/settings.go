package state

import (
	"cmp"
	"slices"
	"strings"

	"github.com/pgherd/pgherd/internal/pool"
	"github.com/pgherd/pgherd/sqlparse"
)

// Settings holds a session's parameters and the transaction defaults that follow from them.
type Settings struct {
	initial    pool.Settings // initial holds the settings from the startup packet.
	current    pool.Settings // current is initial plus the client's later changes.
	serverBase pool.Settings // serverBase holds the defaults of a server connection as of the client's login.
	reported   pool.Settings // reported holds the values that the client has received in ParameterStatus messages.

	sessionMode      bool               // sessionMode is set in pool mode session.
	roleUnknown      bool               // roleUnknown is set from SET ROLE and the like until the server has reported the outcome.
	constantsDiffer  bool               // constantsDiffer is set if Effects.ChangesConstants was true in the open transaction.
	isolation        sqlparse.Isolation // isolation is the isolation level of a transaction whose BEGIN specifies none.
	defaultIsolation sqlparse.Isolation // defaultIsolation is the nodes' default isolation level.
	// reloads is the low byte of the number of reloads that defaultIsolation reflects, and defaultUnknown is set
	// while a later one may have changed it.
	reloads        uint8
	defaultUnknown bool
	readOnly       bool // readOnly is set if transactions are read-only unless BEGIN says otherwise.
}

func (s *Settings) Initial() pool.Settings  { return s.initial }
func (s *Settings) Current() pool.Settings  { return s.current }
func (s *Settings) Reported() pool.Settings { return s.reported }
func (s *Settings) Base() pool.Settings     { return s.serverBase }
func (s *Settings) ConstantsDiffer() bool   { return s.constantsDiffer }
func (s *Settings) RoleUnknown() bool       { return s.roleUnknown }

// SetInitial starts the session with the settings from its startup packet.
func (s *Settings) SetInitial(initial pool.Settings) {
	s.initial, s.current = initial, initial
	s.deriveTransactionDefaults()
}

// CompleteInitial replaces a value of the startup packet with one that means the same on every server connection.
func (s *Settings) CompleteInitial(e pool.Setting) {
	s.initial, s.current = s.initial.Put(e), s.current.Put(e)
}

// ApplyConnectSettings starts the session with the parameters that connect_query and login event
// triggers have set. The client's own settings take precedence.
func (s *Settings) ApplyConnectSettings(base pool.Settings) {
	s.current = s.current.Over(base.ConnectSettings())
}

// Greet records the defaults that apply at login, and the parameters that the client receives.
func (s *Settings) Greet(base, reported pool.Settings, isolation string) {
	s.serverBase, s.reported, s.defaultIsolation = base, reported, parseIsolation(isolation)
	s.deriveTransactionDefaults()
}

// Report records that the client is told a server's parameters, and returns those that have changed.
func (s *Settings) Report(now pool.Settings) (changed []pool.Setting) {
	changed, s.reported = s.reported.Changes(now), now
	return changed
}

// ApplicationName returns the current application_name.
func (s *Settings) ApplicationName() string {
	name, _ := s.current.Lookup("application_name")
	return name
}

// Remove drops the parameters of steps that a pooled server connection has rejected.
func (s *Settings) Remove(steps []pool.Step) {
	for _, t := range steps {
		s.initial, s.current = s.initial.Without(t.Name), s.current.Without(t.Name)
	}
	s.deriveTransactionDefaults()
}

// deriveTransactionDefaults recomputes isolation and readOnly from the current settings.
func (s *Settings) deriveTransactionDefaults() {
	s.readOnly, s.isolation = false, s.defaultIsolation
	if s.defaultUnknown && s.isolation != sqlparse.SerializableLevel {
		s.isolation = sqlparse.IsolationDefault
	}
	for _, e := range s.current.List() {
		switch e.Name {
		case "default_transaction_isolation":
			s.isolation = parseIsolation(e.Value)
		case "default_transaction_read_only":
			s.readOnly = isTrue(e.Value)
		}
	}
}

// Isolation returns the level of a transaction whose BEGIN specifies none. It is IsolationDefault if that is unknown.
func (s *Settings) Isolation() sqlparse.Isolation { return s.isolation }

// FollowsReload reports whether the session knows the default isolation level after a number of reloads.
func (s *Settings) FollowsReload(reloads uint8) bool {
	return s.reloads == reloads && !s.defaultUnknown
}

// IsolationUnknown reports whether only the primary can tell the level of the session's transactions.
func (s *Settings) IsolationUnknown() bool {
	return s.defaultUnknown && s.isolation == sqlparse.IsolationDefault
}

// FollowReload records the level in the primary's configuration files, which is "" if it is unknown. As in
// PostgreSQL, a default that the session got from its role or database takes precedence.
func (s *Settings) FollowReload(reloads uint8, level string) {
	s.reloads, s.defaultUnknown = reloads, false
	switch _, given := s.serverBase.RoleDefaults().Lookup(pool.DefaultIsolation); {
	case given:
	case level == "":
		s.defaultUnknown = true
	default:
		s.defaultIsolation = parseIsolation(level)
	}
	s.deriveTransactionDefaults()
}

// KeepIsolation returns to the last known default level, until the next call of FollowReload.
func (s *Settings) KeepIsolation() {
	if s.defaultUnknown {
		s.reloads, s.defaultUnknown = 0, false
		s.deriveTransactionDefaults()
	}
}

// parseIsolation parses a value of default_transaction_isolation.
func parseIsolation(value string) sqlparse.Isolation {
	for i := sqlparse.ReadUncommitted; i <= sqlparse.SerializableLevel; i++ {
		if strings.EqualFold(i.String(), value) {
			return i
		}
	}
	return sqlparse.IsolationDefault
}

// isTrue parses a boolean parameter as PostgreSQL's parse_bool does.
func isTrue(value string) bool {
	value = strings.ToLower(value)
	return value == "on" || value == "1" || (value != "" && (strings.HasPrefix("true", value) || strings.HasPrefix("yes", value)))
}

// IsReadOnly reports whether a transaction block with these modes is READ ONLY.
func (s *Settings) IsReadOnly(m sqlparse.Modes) bool {
	return m.Access == sqlparse.ReadOnly || (m.Access == sqlparse.AccessDefault && s.readOnly)
}

// CurrentRole returns the role that the session acts as between transactions.
func (s *Settings) CurrentRole(loginUser string) string {
	settings := s.current.Over(s.serverBase.RoleDefaults())
	if role, set := settings.Lookup(pool.Role); set && role != "none" {
		return role
	}
	if user, set := settings.Lookup(pool.SessionAuthorization); set {
		return user
	}
	return loginUser
}

// BlockScope says on which nodes the statements of a transaction block may run.
type BlockScope int

const (
	ScopePrimary BlockScope = iota // SERIALIZABLE, REPEATABLE READ that may write, READ WRITE
	ScopeOneNode                   // REPEATABLE READ, READ ONLY: the first statement chooses the node for the whole block
	ScopeAnyNode                   // READ COMMITTED: reads may use standbys until a statement needs the primary
)

// BlockScope returns the scope of a block that BEGIN opens with these modes. The session's defaults
// apply to the modes that BEGIN omits.
func (s *Session) BlockScope(m sqlparse.Modes) BlockScope {
	isolation := cmp.Or(m.Isolation, s.Settings.isolation)
	switch {
	case m.Access == sqlparse.ReadWrite, s.PrimaryOnly(), isolation == sqlparse.SerializableLevel:
		return ScopePrimary
	case m.Isolation == sqlparse.IsolationDefault && s.Settings.IsolationUnknown():
		return ScopePrimary
	case isolation != sqlparse.RepeatableRead:
		return ScopeAnyNode
	case s.Settings.IsReadOnly(m):
		return ScopeOneNode
	}
	return ScopePrimary
}

// MayBeSerializable reports whether a transaction without modes may run as SERIALIZABLE on the session's server connection.
func (s *Session) MayBeSerializable() bool {
	return s.Settings.isolation == sqlparse.SerializableLevel || s.defaultLevelUnknown() || s.OnServer.hasPendingSettings()
}

// defaultLevelUnknown reports whether only the server knows the session's default isolation level.
func (s *Session) defaultLevelUnknown() bool {
	k := &s.OnServer
	isAsked := k.toQuery != nil && slices.Contains(k.toQuery.settings, pool.DefaultIsolation)
	anyMayHaveChanged := k.unknown.Has(unknownSettings) || isPermanentPin(k.pin)
	return isAsked || anyMayHaveChanged || s.Settings.IsolationUnknown()
}

// hasPendingIsolation reports whether the open transaction has set the default level.
func (k *ServerState) hasPendingIsolation() bool {
	setsIt := func(c settingChange) bool { return c.ResetAll || c.Name == pool.DefaultIsolation }
	return k.toQuery != nil && slices.ContainsFunc(k.toQuery.pending.changes, setsIt)
}

// MayRaiseLevel reports whether the batch names REPEATABLE READ, or may set a default other than READ COMMITTED.
func (e *Effects) MayRaiseLevel() bool { return e.namesRepeatable || e.mayRaiseDefault() }

func (e *Effects) mayRaiseDefault() bool {
	setsDefault := slices.ContainsFunc(e.settings, func(set sqlparse.Setting) bool {
		return set.ResetAll || (set.Name == pool.DefaultIsolation && parseIsolation(set.Value) != sqlparse.ReadCommitted)
	})
	maySetAnything := e.unknown.Has(unknownSettings) || isPermanentPin(e.pin)
	return setsDefault || maySetAnything || e.MaySetInCode(pool.DefaultIsolation)
}
