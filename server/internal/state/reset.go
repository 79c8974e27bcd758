package state

import (
	"slices"
	"strings"

	"github.com/pgherd/pgherd/internal/pool"
	"github.com/pgherd/pgherd/sqlparse"
)

func (s *Settings) setCurrent(now pool.Settings) {
	s.current = now
	s.deriveTransactionDefaults()
}

// after returns what a SET or RESET makes of the settings of the session, or of its server connection.
func (s *Settings) after(before pool.Settings, set sqlparse.Setting) pool.Settings {
	switch {
	case set.ResetAll: // That keeps the role and the session authorization (GUC_NO_RESET_ALL).
		now := s.afterDiscard(before)
		for _, name := range [...]string{pool.Role, pool.SessionAuthorization} {
			if value, has := before.Lookup(name); has {
				now = now.With(name, value)
			}
		}
		return now
	case set.Reset && set.Name == pool.SessionAuthorization:
		return s.afterReset(s.afterReset(before, set.Name), pool.Role)
	case set.Reset:
		return s.afterReset(before, set.Name)
	}
	return before.With(set.Name, set.Value)
}

// afterReset returns one parameter to its value in the startup packet, or else to its default. A custom parameter
// stays defined.
func (s *Settings) afterReset(before pool.Settings, name string) pool.Settings {
	if value, given := s.initial.Lookup(name); given {
		return before.With(name, value)
	}
	if !strings.Contains(name, ".") {
		return before.Without(name)
	}
	if _, alwaysDefined := s.serverBase.RoleDefaults().Lookup(name); alwaysDefined {
		return before.Without(name)
	}
	return before.Put(pool.Setting{Name: name, Placeholder: true})
}

// afterDiscard is afterReset for all parameters.
func (s *Settings) afterDiscard(before pool.Settings) pool.Settings {
	now := s.initial
	for _, e := range before.List() {
		if e.IsCustom() {
			now = s.afterReset(now, e.Name)
		}
	}
	return now
}

// afterResets returns the session's settings after the statements.
func (s *Settings) afterResets(resets []sqlparse.SessionReset) pool.Settings {
	now := s.current
	for _, r := range resets {
		switch {
		case r.Tag == sqlparse.TagDiscardAll:
			now = s.afterDiscard(now)
		case r.Setting != sqlparse.Setting{}:
			now = s.after(now, r.Setting)
		}
	}
	return now
}

// mayReportChange reports whether a server might send ParameterStatus on the way from the current settings to others.
func (s *Settings) mayReportChange(now pool.Settings) bool {
	if now == s.current {
		return false
	}
	differs := func(a, b pool.Settings, name string) bool {
		first, inFirst := a.Lookup(name)
		second, inSecond := b.Lookup(name)
		return first != second || inFirst != inSecond
	}
	_, hasRole := now.Lookup(pool.Role)
	if differs(s.current, now, pool.Role) && (hasRole || differs(s.reported, s.serverBase, "is_superuser")) {
		return true
	}
	return slices.ContainsFunc(s.reported.List(), func(e pool.Setting) bool { return differs(s.current, now, strings.ToLower(e.Name)) })
}

// MayResetLocally reports whether pgherd knows the whole effect and reply of the statements, in a session without a
// server connection. Such a session has no temporary tables, locks or cursors.
func (s *Session) MayResetLocally(resets []sqlparse.SessionReset) bool {
	untracked := func(r sqlparse.SessionReset) bool {
		return sqlparse.SetsRole(r.Setting.Name) && !s.tracksRole(r.Setting)
	}
	return len(resets) > 0 && s.MayRelease() && !slices.ContainsFunc(resets, untracked) &&
		!s.Settings.mayReportChange(s.Settings.afterResets(resets))
}

// ResetLocally executes such statements. A backend in which the session has run code is reset at its next lease.
func (s *Session) ResetLocally(resets []sqlparse.SessionReset) {
	s.Settings.setCurrent(s.Settings.afterResets(resets))
	s.OnServer.CountChange()
	for _, r := range resets {
		switch r.Tag {
		case sqlparse.TagDiscardAll:
			s.OnServer.discardAll()
			s.Statements.removeAll()
		case sqlparse.TagDeallocateAll:
			s.Statements.removeAll()
		case sqlparse.TagDiscardSequences:
			s.OnServer.ForgetSequences()
		}
	}
}
