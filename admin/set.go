package admin

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
)

// set returns the SET command, which changes the running configuration. It accepts pgherd's keys
// (pool.size) and the names of PgBouncer and Pgpool-II (default_pool_size), which take
// those programs' values. Other names belong to the session.
func set(d Deps) command {
	return command{
		words: []string{"SET"},
		usage: "key = value",
		help:  "change a configuration key until the next RELOAD; SHOW POOL_SETTINGS lists the keys",
		tag:   "SET",
		parse: func(a *args) (runFunc, error) {
			key := settingName(a.tokens)
			value, isDefault, err := a.assignedValue(key)
			if err != nil {
				return nil, err
			}
			a.logText, a.value = "SET "+key, recordedValue(d, key, value)
			if isDefault {
				a.value = "DEFAULT"
				return changeSetting(func() ([]string, error) { return d.Process.Reset(ownKey(key)) }), nil
			}
			return changeSetting(func() ([]string, error) {
				own, translated, notes, err := translateSetting(d, key, value)
				if err != nil {
					return nil, err
				}
				changes, err := d.Process.Set(own, translated)
				return append(notes, changes...), err
			}), nil
		},
	}
}

// reset returns the RESET command, which undoes SET.
func reset(d Deps) command {
	return command{
		words: []string{"RESET"},
		usage: "key",
		help:  "undo SET: give a configuration key its value from the file again",
		tag:   "RESET",
		parse: func(a *args) (runFunc, error) {
			key := settingName(a.tokens)
			a.skipKey(key)
			return changeSetting(func() ([]string, error) { return d.Process.Reset(ownKey(key)) }), a.end()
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
// parameter. That is so if the name contains a dot, is a top-level key of the file, or is a name of
// PgBouncer or Pgpool-II.
func isSetting(d Deps, name string) bool {
	if ownKey(name) != name || strings.Contains(name, ".") {
		return true
	}
	return slices.ContainsFunc(d.Config().Settings(), func(s config.Setting) bool {
		first, _, _ := strings.Cut(s.Key, ".")
		return first == name
	})
}

// assignedValue consumes "key = value" or "key TO value".
func (a *args) assignedValue(key string) (value string, isDefault bool, _ error) {
	a.skipKey(key)
	if !a.try("TO") && a.peek().text != "=" {
		a.expected = append(a.expected, "=")
		return "", false, a.fail()
	}
	if a.peek().text == "=" {
		a.next()
	}
	return a.settingValue()
}

// settingValue consumes the rest of the statement. Unless that is a single quoted string, it is returned as written.
func (a *args) settingValue() (value string, isDefault bool, _ error) {
	first := a.peek()
	rest := a.rest()
	switch {
	case len(rest) == 0:
		a.expected = []string{"a value"}
		return "", false, a.fail()
	case len(rest) == 1 && first.kind == tokenQuoted:
		return first.literal(), false, nil
	}
	return strings.TrimSpace(first.rest[:len(first.rest)-len(a.peek().rest)]), len(rest) == 1 && first.is("DEFAULT"), nil
}

// ownKey returns pgherd's key for a name of PgBouncer or Pgpool-II, and any other name unchanged.
func ownKey(name string) string {
	if p, ok := config.FindParameter(name, config.PgBouncer, config.Pgpool); ok {
		return p.Key
	}
	return name
}

// translateSetting converts a name and a value of PgBouncer or Pgpool-II to pgherd's form. Other keys are returned
// unchanged.
func translateSetting(d Deps, name, value string) (key, translated string, notes []string, err error) {
	p, ok := config.FindParameter(name, config.PgBouncer, config.Pgpool)
	isOwnList := ok && p.IsList() && p.Program == config.PgBouncer && strings.HasPrefix(value, "[")
	if !ok || isOwnList || p.Restart {
		return ownKey(name), value, nil, nil
	}
	t, err := p.Translate(value, d.Config().Pool.MaxClients)
	if t.Note != "" {
		notes = []string{t.Note}
	}
	if items, isList := t.Value.([]string); isList {
		list, err := json.Marshal(items) // JSON is YAML.
		return t.Key, string(list), notes, err
	}
	return t.Key, fmt.Sprint(t.Value), notes, err
}
