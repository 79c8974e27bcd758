package admin

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/text"
	"github.com/pgherd/pgherd/internal/wire"
)

// parameterCommands returns SET, RESET and SHOW for PostgreSQL's session parameters. They must precede console, to
// which they pass the statements about configuration keys.
func (s *session) parameterCommands(console commandTable) commandTable {
	t := commandTable{
		s.unlessKey(console, sessionCommand("SET", "SET", s.parseSet)),
		s.unlessKey(console, sessionCommand("RESET", "RESET", s.parseReset)),
		sessionCommand("SET SESSION", "SET", s.parseSet),
		plainCommand("RESET ALL", "RESET", func() { s.noteChangedKeys("RESET ALL"); s.resetAll() }),
		plainCommand("DISCARD ALL", "DISCARD ALL", func() {
			if s.hasSetKey { // Pools send this all the time.
				s.noteChangedKeys("DISCARD ALL")
			}
			s.resetAll()
			s.deallocateAll()
		}),
	}
	for name := range s.parameters.shown() {
		show := showSettingCommand(name, "", strings.ToUpper(name))
		show.parse = noArgs(func(context.Context, func(string)) ([][]any, error) {
			return [][]any{{s.parameters.shown()[name]}}, nil
		})
		t = append(t, show)
	}
	return t
}

// unlessKey makes c yield to the console's command of the same name if a configuration key follows.
func (s *session) unlessKey(console commandTable, c command) command {
	forKeys := &console[slices.IndexFunc(console, func(other command) bool { return other.name() == c.name() })]
	parseParameter := c.parse
	c.parse = func(a *args) (runFunc, error) {
		if !isSetting(s.selected.deps, settingName(a.tokens)) {
			return parseParameter(a)
		}
		run, err := forKeys.parse(a)
		a.override, s.hasSetKey = forKeys, true
		return run, err
	}
	return c
}

// parseSet reads what follows SET or SET SESSION.
func (s *session) parseSet(a *args) (sessionEffect, error) {
	local := a.try("LOCAL")
	switch {
	case a.tryWords("CHARACTERISTICS AS TRANSACTION"):
		return s.parseModes(a, defaultReadOnly)
	case a.tryWords("TRANSACTION"):
		return s.parseModes(a, readOnly)
	case a.tryWords("CONSTRAINTS"):
		a.rest()
		return func() error { return nil }, nil
	}
	name, hasOwnSyntax, err := a.sessionParameterName()
	if err != nil {
		return nil, err
	}
	if !a.try("TO") && !a.trySymbol("=") && !hasOwnSyntax {
		return nil, a.fail()
	}
	first := a.peek()
	value, isDefault, err := a.settingValue()
	if isDefault {
		value = ""
	} else if e := checkParameter(name, value); err == nil && e != nil {
		e.Position = first.position
		return nil, e
	}
	if first.kind == tokenWord {
		value = strings.ToLower(value)
	}
	return func() error { return s.setParameter("SET", name, value, local) }, err
}

func (s *session) parseReset(a *args) (sessionEffect, error) {
	name, _, err := a.sessionParameterName()
	return func() error { return s.setParameter("RESET", name, "", false) }, err
}

// sessionParameterName consumes a name, or the keywords that stand for one.
func (a *args) sessionParameterName() (name string, hasOwnSyntax bool, err error) {
	ownSyntax := map[string]string{
		"TIME ZONE":                   "timezone",
		"NAMES":                       "client_encoding",
		"SCHEMA":                      "search_path",
		"ROLE":                        "role",
		"AUTHORIZATION":               "session_authorization",
		"SESSION AUTHORIZATION":       "session_authorization",
		"XML OPTION":                  "xmloption",
		"TRANSACTION ISOLATION LEVEL": "transaction_isolation",
	}
	for words, name := range ownSyntax {
		if a.tryWords(words) {
			return name, true, nil
		}
	}
	name, _, err = a.parameterName()
	a.expected = nil
	return name, false, err
}

// setConfig implements the function set_config.
func (s *session) setConfig(name, value string, local bool) error {
	name = strings.ToLower(name)
	if e := checkParameter(name, value); e != nil {
		return e
	}
	return s.setParameter("SET", name, value, local)
}

// setParameter applies a valid value, or says that it does not. The value "" resets the parameter.
func (s *session) setParameter(verb, name, value string, local bool) error {
	local = local || name == readOnly
	switch {
	case isConfigurationKey(s.selected.deps, name), name == clusterSetting:
		return errNotForSession(name)
	case slices.Contains(driverParameters, name):
	case !isKeptParameter(name):
		s.notify("NOTICE", ignoredParameter(s.selected.deps, verb, name))
	case ineffectiveSafeguards[name] == hintRole && s.privilege() == privilegeAdmin:
		if restrains(value) && value != s.user {
			s.warn(wire.NewError(sqlstate.Warning, "SET %s had no effect: the session keeps the privileges of %q",
				name, s.user).WithHint(hintRole))
		}
	default:
		s.parameters.set(name, value, local)
		if local && s.tx == 'I' && !s.moreStatements && restrains(value) {
			s.warn(wire.NewError(sqlstate.Warning, "%s lasts only for a transaction, and none is open", name).
				WithHint("run BEGIN first, or use SET default_transaction_read_only or SET statement_timeout"))
		}
	}
	return nil
}

// isConfigurationKey is like isSetting, but excludes the dotted names that applications make up.
func isConfigurationKey(d Deps, name string) bool {
	section, _, _ := strings.Cut(name, ".")
	return isSetting(d, section)
}

func errNotForSession(key string) *wire.Error {
	return wire.NewError(sqlstate.FeatureNotSupported, "%s cannot be changed in this way", key).
		WithHintf("use SET %s = value, which lasts until RESET %[1]s", key)
}

// ignoredParameter returns the notice for a name that the console does not know.
func ignoredParameter(d Deps, verb, name string) *wire.Error {
	candidates := map[string]string{}
	for _, s := range d.Config().Settings() {
		candidates[strings.ReplaceAll(s.Key, ".", "_")] = s.Key
	}
	for _, p := range config.Parameters(config.PgBouncer) {
		candidates[p.Name] = p.Name
	}
	e := wire.NewError(sqlstate.SuccessfulCompletion, "%s %s had no effect", verb, name)
	if near := text.Nearest(name, slices.Sorted(maps.Keys(candidates))); near != "" {
		e.Message += ": did you mean " + candidates[near] + "?"
	}
	return e.WithHintf(
		"ALTER SYSTEM %s changes a parameter of the nodes, and SHOW POOL_SETTINGS lists pgherd's keys", verb)
}

// applyOptions takes the parameters of the startup packet. Warnings are sent with the first answer.
func (s *session) applyOptions(options map[string]string) {
	for name, value := range options {
		switch e := checkParameter(name, value); {
		case e != nil:
			s.warn(e)
		case isKeptParameter(name):
			s.parameters.startup[name] = value
		case !slices.Contains(driverParameters, name) && isConfigurationKey(s.selected.deps, name):
			s.warn(errNotForSession(name))
		}
	}
}

func (s *session) resetAll() {
	clear(s.parameters.session)
	maps.DeleteFunc(s.parameters.local, func(name, _ string) bool { return name != readOnly })
	s.resetCluster()
}

// noteChangedKeys tells an administrator which effects of SET a command has left.
func (s *session) noteChangedKeys(command string) {
	if s.privilege() != privilegeAdmin {
		return
	}
	if keys := s.selected.deps.Process.Overridden(); len(keys) > 0 {
		s.notify("NOTICE", wire.NewError(sqlstate.SuccessfulCompletion,
			"%s affects only this session, and has not reset %s",
			command, joinList(keys, "and")).WithHintf("run RESET %s, or RELOAD for all keys", keys[0]))
	}
}
