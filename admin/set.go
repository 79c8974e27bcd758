package admin

import (
	"context"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/text"
	"github.com/pgherd/pgherd/internal/wire"
)

// set returns the SET command, which changes the running configuration. It accepts pgherd's keys
// (pool.size) and PgBouncer's names (default_pool_size). SET of any other name, which drivers send,
// changes nothing and is allowed for every user.
func set(d Deps) command {
	return command{
		words: []string{"SET"},
		usage: "key = value",
		help:  "change a configuration key until the next RELOAD; SHOW POOL_SETTINGS lists the keys",
		tag:   "SET",
		parse: func(a *args) (runFunc, error) {
			key := settingName(a.tokens)
			if !isSetting(d, key) {
				a.rest()
				a.override = &command{words: []string{"SET"}, privilege: privilegeNone, tag: "SET"}
				return ignoreSetting(d, "SET", key), nil
			}
			value, err := a.assignedValue(key)
			if err != nil {
				return nil, err
			}
			a.logText, a.value = "SET "+key, recordedValue(d, key, value)
			return changeSetting(func() ([]string, error) { return d.Process.Set(translateSetting(d, key, value)) }), nil
		},
	}
}

// reset returns the RESET command, which undoes SET. Like that, it accepts and ignores a driver's parameters.
func reset(d Deps) command {
	return command{
		words: []string{"RESET"},
		usage: "key",
		help:  "undo SET: give a configuration key its value from the file again",
		tag:   "RESET",
		parse: func(a *args) (runFunc, error) {
			key := settingName(a.tokens)
			if !isSetting(d, key) {
				a.rest()
				a.override = &command{words: []string{"RESET"}, privilege: privilegeNone, tag: "RESET"}
				return ignoreSetting(d, "RESET", key), nil
			}
			a.skipKey(key)
			key, _ = translateSetting(d, key, "")
			return changeSetting(func() ([]string, error) { return d.Process.Reset(key) }), a.end()
		},
	}
}

func changeSetting(change func() (notes []string, err error)) runFunc {
	return func(_ context.Context, progress func(string)) ([][]any, error) {
		notes, err := change()
		for _, note := range notes {
			progress(note)
		}
		if err != nil {
			return nil, wire.NewError(sqlstate.InvalidParameterValue, "%s", err.Error()).
				WithHint("SHOW POOL_SETTINGS lists the keys, their values, and which of them can be set")
		}
		return nil, nil
	}
}

func (a *args) skipKey(key string) {
	for range 2*strings.Count(key, ".") + 1 {
		a.next()
	}
}

// ignoreSetting returns the runFunc for SET or RESET of an unknown name. If the name resembles a configuration key,
// it sends a notice that nothing has changed.
func ignoreSetting(d Deps, verb, key string) runFunc {
	return func(_ context.Context, progress func(string)) ([][]any, error) {
		candidates := map[string]string{}
		for _, s := range d.Config().Settings() {
			candidates[strings.ReplaceAll(s.Key, ".", "_")] = s.Key
		}
		for _, name := range pgbouncerNames() {
			candidates[name] = name
		}
		near := text.Nearest(key, slices.Sorted(maps.Keys(candidates)))
		if near != "" && !slices.Contains(driverSettings(), key) {
			progress(verb + " " + key + " had no effect: did you mean " + candidates[near] + "?")
		}
		return nil, nil
	}
}

// driverSettings returns the parameters that drivers set and that could be mistaken for mistyped
// configuration keys.
func driverSettings() []string {
	return []string{"statement_timeout", "lock_timeout", "transaction_timeout", "idle_in_transaction_session_timeout", "application_name",
		"client_encoding", "client_min_messages", "datestyle", "timezone", "search_path", "extra_float_digits", "intervalstyle", "bytea_output"}
}

// settingName returns the name at the start of tokens, which may contain dots.
func settingName(tokens []token) (name string) {
	for i := 0; tokens[i].kind == tokenWord || (i > 0 && tokens[i].kind == tokenNumber); i += 2 {
		name += tokens[i].identifier()
		if tokens[i+1].text != "." {
			break
		}
		name += "."
	}
	return name
}

// isSetting reports whether SET of name refers to pgherd's configuration rather than to a driver's
// parameter. That is so if the name contains a dot, is a top-level key of the file, or is one of
// PgBouncer's names.
func isSetting(d Deps, name string) bool {
	if _, known := keyForPgBouncerName(name); known || strings.Contains(name, ".") {
		return true
	}
	return slices.ContainsFunc(d.Config().Settings(), func(s config.Setting) bool {
		first, _, _ := strings.Cut(s.Key, ".")
		return first == name
	})
}

// assignedValue consumes "key = value" or "key TO value" and returns the value. Unless the value is a
// single quoted string, it is returned as written.
func (a *args) assignedValue(key string) (string, error) {
	a.skipKey(key)
	if !a.try("TO") && a.peek().text != "=" {
		a.expected = append(a.expected, "=")
		return "", a.fail()
	}
	if a.peek().text == "=" {
		a.next()
	}
	first := a.peek()
	rest := a.rest()
	switch {
	case len(rest) == 0:
		a.expected = []string{"a value"}
		return "", a.fail()
	case len(rest) == 1 && first.kind == tokenQuoted:
		return first.literal(), nil
	}
	return strings.TrimSpace(first.rest[:len(first.rest)-len(a.peek().rest)]), nil
}

// keyForPgBouncerName returns pgherd's key for one of PgBouncer's parameter names.
func keyForPgBouncerName(name string) (string, bool) {
	for key, theirs := range pgbouncerNames() {
		if theirs == name {
			return key, true
		}
	}
	return "", false
}

// translateSetting converts a PgBouncer name and value to pgherd's form. PgBouncer gives durations in
// seconds without a unit. Other keys are returned unchanged.
func translateSetting(d Deps, key, value string) (string, string) {
	own, ok := keyForPgBouncerName(key)
	if !ok {
		return key, value
	}
	all := d.Config().Settings()
	i := slices.IndexFunc(all, func(s config.Setting) bool { return s.Key == own })
	if i < 0 {
		return own, value
	}
	_, durationErr := time.ParseDuration(all[i].Value)
	if _, err := strconv.ParseFloat(value, 64); err == nil && durationErr == nil && all[i].Value != "0" {
		value += "s"
	}
	return own, value
}
