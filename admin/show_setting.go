package admin

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/text"
)

// showKey returns the command SHOW key, which takes the names that SET takes. It also gets every SHOW that
// names no view.
func showKey(d Deps, views []view) command {
	return command{
		words:     []string{"SHOW"},
		usage:     "key",
		help:      "show the value of one configuration key; SHOW POOL_SETTINGS lists the keys",
		privilege: privilegeStats,
		parse: func(a *args) (runFunc, error) {
			first, name := a.peek(), settingName(a.tokens)
			if _, known := settingValues(context.Background(), d)[name]; !known {
				return nil, unknownShowTarget(a, name, slices.Sorted(maps.Keys(settingValues(context.Background(), d))), views)
			}
			for range 2*strings.Count(name, ".") + 1 {
				a.next()
			}
			a.override = &command{words: []string{"SHOW", name}, privilege: privilegeStats, columns: textColumns(name)}
			return func(ctx context.Context, _ func(string)) ([][]any, error) {
				value, known := settingValues(ctx, d)[name]
				if !known { // The statement was prepared before a reload.
					return nil, first.invalid("the configuration no longer has the key %s", name)
				}
				return [][]any{{value}}, nil
			}, a.end()
		},
	}
}

// settingValues returns the current settings by pgherd's keys, in lower case, and by the names of PgBouncer and
// Pgpool-II, in those programs' formats.
func settingValues(ctx context.Context, d Deps) map[string]string {
	values, c := map[string]string{}, d.Config()
	for _, s := range c.Settings() {
		values[strings.ToLower(s.Key)] = visibleValue(ctx, s)
	}
	for _, p := range slices.Concat(config.Parameters(config.Pgpool), config.Parameters(config.PgBouncer)) {
		switch {
		case p.Inexact:
		case p.Private:
			values[p.Name] = values[p.Key]
		default:
			values[p.Name] = p.Format(c.Value(p.Key))
		}
	}
	return values
}

// unknownShowTarget returns the error for SHOW of a name that is neither a view nor one of keys. It suggests
// the most similar one, also if the name lacks a prefix such as "pool_" or "pool.".
func unknownShowTarget(a *args, name string, keys []string, views []view) error {
	var spellings []string // spellings has the views first, so that they win a tie.
	meant := map[string]string{}
	add := func(spelling, target string) {
		if meant[spelling] == "" {
			spellings, meant[spelling] = append(spellings, spelling), target
		}
	}
	for _, v := range views {
		add(v.name, strings.ToUpper(v.name))
	}
	for _, v := range views {
		add(strings.TrimPrefix(v.name, "pool_"), strings.ToUpper(v.name))
	}
	for _, key := range keys {
		add(key, key)
		add(key[strings.LastIndex(key, ".")+1:], key)
	}
	a.expected = []string{"the name of a view or a configuration key"}
	e := asSQLError(a.fail())
	if strings.Contains(name, ".") {
		e.Code, e.Message = sqlstate.UndefinedObject, "unrecognized configuration key \""+name+"\""
	}
	if meant[name] != "" {
		return e.WithHintf("did you mean SHOW %s?", meant[name])
	}
	const parameters = "SHOW POOL_NODE_SETTINGS has PostgreSQL's parameters"
	nearest := text.Nearest(name, spellings)
	mayBeParameter := !strings.Contains(name, ".") && slices.Contains(keys, meant[nearest])
	switch {
	case nearest == "", mayBeParameter && !strings.HasPrefix(name, nearest[:1]): // max_connections is not log_connections.
		return e.WithHint("HELP SHOW lists the views, and SHOW POOL_SETTINGS the keys; " + parameters)
	case mayBeParameter:
		return e.WithHintf("did you mean SHOW %s? %s", meant[nearest], parameters)
	}
	return e.WithHintf("did you mean SHOW %s?", meant[nearest])
}
