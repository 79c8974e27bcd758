package pool

import (
	"slices"
	"strings"
	"time"

	"github.com/pgherd/pgherd/internal/durations"
	"github.com/pgherd/pgherd/internal/pgversion"
	"github.com/pgherd/pgherd/sql"
)

// These parameters change the current role, which determines what other parameters may be set.
const (
	Role                 = "role"
	SessionAuthorization = "session_authorization"
)

// Step is one SET or RESET in a sequence that changes a connection's settings.
type Step struct {
	Setting
	Reset bool // Reset restores the value from login. Value is then unused.
}

// Steps returns the steps that change a connection's settings from s to want, in an order that
// PostgreSQL accepts. The current role is reset first and set last, because only the login user is sure
// to be allowed the other steps. search_path is set before parameters whose values it resolves.
// Timeouts are reset first and set last, so that they do not apply to the other steps.
func (s Settings) Steps(want Settings) []Step {
	if s == want {
		return nil
	}
	before, after := s.List(), want.List()
	steps := diffSteps(before, after, func(name string) bool { return !isIdentityParam(name) })
	if identityChanges := diffSteps(before, after, isIdentityParam); len(identityChanges) > 0 || slices.ContainsFunc(steps, func(t Step) bool { return !isAlwaysSettable(t.Name) }) {
		steps = append(steps, identitySteps(before, after)...)
	}
	slices.SortStableFunc(steps, func(a, b Step) int { return a.rank() - b.rank() })
	return steps
}

// diffSteps returns the steps for the parameters that match include. A timeout that changes is reset
// before it is set again, and so is a parameter whose new value would keep a part of the old one.
func diffSteps(before, after []Setting, include func(name string) bool) (steps []Step) {
	for _, e := range before {
		at, kept := find(after, e.Name)
		startsOver := kept && after[at].Value != e.Value && (isTimeoutParam(e.Name) || after[at].IsPartial())
		if include(e.Name) && (!kept || startsOver) {
			steps = append(steps, Step{Setting{Name: e.Name}, true})
			// A timer that expires just as the RESET ends cancels the next statement. That must be
			// pgherd's own, which can be repeated, and not the next client's.
			if isTimeoutParam(e.Name) && isShortTimeout(e.Value) {
				steps = append(steps, Step{Setting{Name: e.Name}, true})
			}
		}
	}
	for _, e := range after {
		at, known := find(before, e.Name)
		if include(e.Name) && !(known && before[at] == e) {
			steps = append(steps, Step{Setting: e})
		}
	}
	return steps
}

// identitySteps returns the steps that reset the connection's role and session authorization and then
// set the wanted ones.
func identitySteps(before, after []Setting) (steps []Step) {
	if slices.ContainsFunc(before, func(e Setting) bool { return isIdentityParam(e.Name) }) {
		steps = append(steps, Step{Setting{Name: SessionAuthorization}, true}, Step{Setting{Name: Role}, true})
	}
	for _, e := range after {
		if isIdentityParam(e.Name) {
			steps = append(steps, Step{Setting: e})
		}
	}
	return steps
}

// The ranks of steps, in the order in which they run. Steps gives the reasons.
const (
	rankResetTimeout = iota
	rankResetAuthorization
	rankResetRole
	rankResetOther
	rankSetSearchPath
	rankSetOther
	rankSetAuthorization
	rankSetRole
	rankSetTimeout
)

// rank returns the step's sort key.
func (s Step) rank() int {
	switch {
	case s.Reset && isTimeoutParam(s.Name):
		return rankResetTimeout
	case s.Reset && s.Name == SessionAuthorization:
		return rankResetAuthorization
	case s.Name == Role && (s.Reset || s.Value == "none"): // The login user has the most privileges.
		return rankResetRole
	case s.Reset:
		return rankResetOther
	case s.Name == "search_path":
		return rankSetSearchPath
	case s.Name == SessionAuthorization:
		return rankSetAuthorization
	case s.Name == Role:
		return rankSetRole
	case isTimeoutParam(s.Name):
		return rankSetTimeout
	}
	return rankSetOther
}

// isIdentityParam reports whether a parameter changes the role that a connection acts as.
func isIdentityParam(name string) bool { return name == Role || name == SessionAuthorization }

// isTimeoutParam reports whether a parameter aborts statements that take too long.
func isTimeoutParam(name string) bool {
	return name == "statement_timeout" || name == "transaction_timeout"
}

// MustPrecedeTempTables reports whether a parameter can be changed only before the backend has first
// used a temporary table.
func MustPrecedeTempTables(name string) bool { return name == "temp_buffers" }

// Apply returns the settings that result from applying the step to before.
func (s Step) Apply(before Settings) Settings {
	if s.Reset {
		return before.Without(s.Name)
	}
	return before.Put(s.Setting)
}

// SQL returns the step's statement.
func (s Step) SQL() string {
	if s.Reset {
		return sql.Reset(s.Name)
	}
	return s.Setting.SQL()
}

// StepsSQL returns the SQL that executes all steps.
func StepsSQL(steps []Step) string {
	var text strings.Builder
	for _, t := range steps {
		text.WriteString(t.SQL())
	}
	if takesSnapshot := strings.Contains(text.String(), "SELECT"); takesSnapshot {
		return sql.ReadCommitted + text.String()
	}
	return text.String()
}

// ShortestSQL is like StepsSQL for steps that lead to want and cannot fail. It starts over with RESET ALL if that
// takes fewer statements, as for a program that connects and sets many parameters in each request.
func (c *Conn) ShortestSQL(steps []Step, want Settings) string {
	needsOwnStep := func(e Setting) bool {
		return isTimeoutParam(e.Name) || (!isAlwaysSettable(e.Name) && e.Name != "timezone")
	}
	if len(steps) <= 2 || c.Residue.Possible() || slices.ContainsFunc(c.Settings.List(), needsOwnStep) {
		return StepsSQL(steps)
	}
	if fresh := (Settings{}).Steps(want); len(fresh)+1 < len(steps) {
		return "RESET ALL;" + StepsSQL(fresh)
	}
	return StepsSQL(steps)
}

// CannotFail reports whether steps that succeeded on another connection are sure to succeed on a
// connection with settings s, unless one IsCustom. If so, the caller need not wait for their result.
func (s Settings) CannotFail(steps []Step) bool {
	set := s.List()
	if slices.ContainsFunc(set, func(e Setting) bool { return isTimeoutParam(e.Name) && isShortTimeout(e.Value) }) {
		return false
	}
	return !slices.ContainsFunc(steps, func(t Step) bool {
		if t.Reset { // An ordinary role may not reset what a superuser has set.
			return !isAlwaysSettable(t.Name) && !isIdentityParam(t.Name) && t.Name != "timezone"
		}
		if pgversion.RefusedSince(t.Name, t.Value) != 0 { // The other connection may have preceded a major upgrade.
			return true
		}
		_, known := find(set, t.Name)
		return !isAlwaysSettable(t.Name) && !(known && strings.Contains(t.Name, "."))
	})
}

// NeedsNoCatalog reports whether a standby judges the values of a parameter alike however far it has replayed.
func NeedsNoCatalog(name string) bool {
	return isAlwaysSettable(name) || name == "timezone" || strings.Contains(name, ".")
}

// isAlwaysSettable reports whether every connection accepts the same values for a parameter, regardless
// of its role, the catalog, files and other settings. Parameters of extensions and applications are
// excluded, because a backend may not know them yet.
func isAlwaysSettable(name string) bool {
	switch name {
	case "application_name", "search_path", "client_encoding", "client_min_messages", "datestyle", "intervalstyle",
		"extra_float_digits", "bytea_output", "standard_conforming_strings", "row_security", "work_mem",
		"default_transaction_isolation", "default_transaction_read_only", "default_transaction_deferrable",
		"statement_timeout", "lock_timeout", "transaction_timeout", "idle_in_transaction_session_timeout", "idle_session_timeout":
		return true
	}
	return false
}

// isShortTimeout reports whether a timeout is so short that a busy backend could exceed it while
// setting a parameter.
func isShortTimeout(value string) bool {
	timeout, err := durations.Parse(value, time.Millisecond)
	return err != nil || (timeout != 0 && timeout < time.Second)
}
