package admin

import (
	"context"
	"slices"
	"strings"

	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
)

// pgpoolCommands returns Pgpool-II's PGPOOL SHOW, SET and RESET. The parameters that Pgpool-II lets a
// session set are accepted, but have no effect in pgherd.
func pgpoolCommands(d Deps) commandTable {
	return commandTable{pgpoolShow(d), pgpoolSet(d), pgpoolReset(d)}
}

func pgpoolShow(d Deps) command {
	return command{
		words:     []string{"PGPOOL", "SHOW"},
		usage:     "name | backend | health_check | ALL",
		help:      "show a parameter or a group of parameters, by Pgpool-II's name",
		privilege: privilegeNone,
		columns:   textColumns("item", "value", "description"),
		parse: func(a *args) (runFunc, error) {
			name, ok := a.name()
			if !ok {
				a.expected = append(a.expected, "the name of a parameter", "ALL")
				return nil, a.fail()
			}
			chosen, err := matchParameters(d, name)
			if err != nil {
				return nil, err
			}
			if len(chosen) == 1 && chosen[0].name == name.identifier() {
				a.override = &command{words: []string{"PGPOOL", "SHOW"}, privilege: privilegeNone, columns: textColumns(chosen[0].name)}
				return valueRows([][]any{{chosen[0].value}}), a.end()
			}
			return valueRows(parameterRows(chosen)), a.end()
		},
	}
}

func valueRows(rows [][]any) runFunc {
	return func(context.Context, func(string)) ([][]any, error) { return rows, nil }
}

func parameterRows(list []parameter) [][]any {
	var rows [][]any
	for _, p := range list {
		rows = append(rows, []any{p.name, p.value, p.description})
	}
	return rows
}

// matchParameters returns the parameters that a name selects: a single parameter, the elements of an
// array (backend_hostname), a group (backend, health_check), or all.
func matchParameters(d Deps, name token) ([]parameter, error) {
	wanted := name.identifier()
	var group []parameter
	for _, p := range pgpoolParameters(d) {
		switch {
		case p.name == wanted:
			return []parameter{p}, nil
		case wanted == "all" || strings.TrimRight(p.name, "0123456789") == wanted ||
			(slices.Contains([]string{"backend", "health_check"}, wanted) && strings.HasPrefix(p.name, wanted+"_")):
			group = append(group, p)
		}
	}
	if len(group) == 0 {
		return nil, unknownParameter(name)
	}
	return group, nil
}

func unknownParameter(name token) error {
	e := wire.NewError(sqlstate.UndefinedObject, "config variable %q not found", name.identifier()).WithHint("PGPOOL SHOW ALL lists the available parameters")
	e.Position = name.position
	return e
}

func pgpoolSet(d Deps) command {
	return command{
		words:     []string{"PGPOOL", "SET"},
		usage:     "name TO value",
		help:      "accept a session parameter of Pgpool-II, for compatibility; it has no effect",
		privilege: privilegeNone,
		tag:       "SET",
		parse: func(a *args) (runFunc, error) {
			name, err := sessionParameter(d, a)
			if err != nil {
				return nil, err
			}
			if !a.try("TO") && a.peek().text != "=" {
				a.expected = append(a.expected, "=")
				return nil, a.fail()
			}
			if len(a.rest()) == 0 {
				a.expected = []string{"a value", "DEFAULT"}
				return nil, a.fail()
			}
			return withoutEffect(name), nil
		},
	}
}

func pgpoolReset(d Deps) command {
	return command{
		words:     []string{"PGPOOL", "RESET"},
		usage:     "name | ALL",
		help:      "undo PGPOOL SET; it has no effect",
		privilege: privilegeNone,
		tag:       "RESET",
		parse: func(a *args) (runFunc, error) {
			if a.try("ALL") {
				return valueRows(nil), a.end()
			}
			name, err := sessionParameter(d, a)
			if err != nil {
				return nil, err
			}
			return withoutEffect(name), a.end()
		},
	}
}

// sessionParameter consumes the name of a parameter that a session may set.
func sessionParameter(d Deps, a *args) (string, error) {
	name, ok := a.name()
	if !ok {
		a.expected = append(a.expected, "the name of a parameter")
		return "", a.fail()
	}
	wanted := name.identifier()
	if slices.Contains(sessionParameters(), wanted) {
		return wanted, nil
	}
	if _, err := matchParameters(d, name); err != nil {
		return "", err
	}
	e := wire.NewError(sqlstate.CannotChangeParameter, "parameter %q cannot be changed in a session", wanted).WithHint("change it in the configuration file and RELOAD")
	e.Position = name.position
	return "", e
}

// sessionParameters returns the parameters that have session context in Pgpool-II 4.7.
func sessionParameters() []string {
	return []string{"log_statement", "log_per_node_statement", "notice_per_node_statement", "log_client_messages", "log_backend_messages",
		"log_error_verbosity", "log_min_messages", "client_min_messages", "check_unlogged_table", "allow_sql_comments",
		"client_idle_limit", "client_idle_limit_in_recovery"}
}

func withoutEffect(name string) runFunc {
	return func(_ context.Context, progress func(string)) ([][]any, error) {
		progress("session parameter " + name + " has no effect in pgherd")
		return nil, nil
	}
}

// emptyViews returns the views of PgBouncer 1.25 for features that pgherd does not have. They exist so
// that programs that query them get no rows instead of an error. The members of a fleet are in
// pool_fleet, and host names are resolved by the operating system.
func emptyViews() []view {
	empty := func(name, help string, columns ...column[noData]) view {
		v := view{name: name, help: help, privilege: privilegeStats, style: pgbouncerStyle}
		return withColumns(v, noRows, columns)
	}
	unused := func(name string, typ columnType) column[noData] {
		return column[noData]{name, typ, "Not used.", always[noData](nil)}
	}
	return []view{
		empty("peers", "no rows: see SHOW POOL_FLEET", unused("peer_id", typeInt4),
			unused("host", typeText), unused("port", typeInt4), unused("pool_size", typeInt4)),
		empty("peer_pools", "no rows: see SHOW POOL_FLEET", unused("peer_id", typeInt4),
			unused("cl_active_cancel_req", typeInt4), unused("cl_waiting_cancel_req", typeInt4),
			unused("sv_active_cancel", typeInt4), unused("sv_login", typeInt4)),
		empty("dns_hosts", "no rows: pgherd uses the system's resolver", unused("hostname", typeText),
			unused("ttl", typeInt8), unused("addrs", typeText)),
		empty("dns_zones", "no rows: pgherd uses the system's resolver", unused("zonename", typeText),
			unused("serial", typeInt8), unused("count", typeInt4)),
	}
}
