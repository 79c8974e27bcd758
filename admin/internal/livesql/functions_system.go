package livesql

import (
	"slices"
	"strconv"
	"strings"

	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
)

// systemFunctions returns the functions that describe the session and the objects in pg_catalog.
func systemFunctions() map[string]any {
	user := func(r *run) string { return r.env.User }
	database := func(r *run) string { return r.env.Database }
	return map[string]any{
		"current_user session_user current_role user() text": user,
		"current_database current_catalog() text":            database,
		"current_schema() text":                              "public",
		"current_schemas(bool) _text":                        searchPath,
		"version() text":                                     func(r *run) string { return r.env.Version },
		"current_setting(text, bool?) text":                  currentSetting,
		"pg_advisory_unlock_all() text":                      "", // Pools call it when they take a connection back.
		"set_config(text, printed, bool) text":               setConfig,
		"pg_typeof(typename) text":                           func(name string) string { return name },
		"num_nulls(printed...) int4":                         func(values ...any) int { return len(values) - countNonNull(values...) },
		"num_nonnulls(printed...) int4":                      countNonNull,

		"format_type(oid, any?) text": func(oid int64, _ ...any) string { return formatType(oid) }, "regtype(oid) text": formatType,
		"regclass(oid) text": func(r *run, oid int64) string {
			if t := r.catalog.tableOf(oid); t != nil {
				return t.Name
			}
			return strconv.FormatInt(oid, 10)
		},
		"to_regtype(text) oid": func(name string) any {
			if t := typeOf(name, 0); t != Unknown {
				return int64(t.OID())
			}
			return nil
		},
		"regnamespace(oid) text": func(oid int64) string { return map[int64]string{catalogOID: "pg_catalog", publicOID: "public"}[oid] },
		"obj_description(oid, text?) text": func(r *run, oid int64, _ ...string) any {
			if t := r.catalog.tableOf(oid); t != nil && t.Help != "" {
				return t.Help
			}
			return nil
		},
		"shobj_description(oid, text) text": nil,
		"col_description(oid, int4) text": func(r *run, oid, number int64) any {
			if t := r.catalog.tableOf(oid); t != nil && number >= 1 && number <= int64(len(t.Columns)) {
				return t.Columns[number-1].Help
			}
			return nil
		},
		"pg_get_constraintdef(oid, bool?) text": nil, "pg_tablespace_location(oid) text": "",
		"pg_get_expr(text, oid, bool?) text": func(text string, _ int64, _ ...bool) string { return text },
		"pg_get_userbyid(oid) text":          catalogOwner,
		// Privilege arrays have type text in the console.
		"array_to_string(text, text) text": func(privileges, _ string) string { return privileges },
		// This overload is also for privilege arrays.
		"array_length(text, int4) int4":                                                                                nil,
		"pg_table_is_visible pg_type_is_visible pg_function_is_visible(oid) bool":                                      true,
		"has_table_privilege has_schema_privilege has_database_privilege pg_has_role(printed, printed, printed?) bool": true,
		"pg_table_size pg_total_relation_size pg_relation_size pg_database_size(any) int8":                             0,
		"pg_is_in_recovery() bool": false, "pg_backend_pid() int4": 0,
		"pg_client_encoding() text": "UTF8", "pg_encoding_to_char(int4) text": "UTF8",
		"inet_server_addr() text": nil, "inet_server_port() int4": nil,
	}
}

func setConfig(r *run, name, value string, local bool) string {
	if r.env.SetConfig != nil {
		if err := r.env.SetConfig(name, value, local); err != nil {
			panic(err)
		}
	}
	return value
}

func currentSetting(r *run, name string, missingOK ...bool) any {
	if value, known := r.env.Settings[strings.ToLower(name)]; known {
		return value
	}
	if !first(missingOK) {
		panic(wire.NewError(sqlstate.UndefinedObject, "unrecognized configuration parameter %q", name).
			WithHint("pool_settings has the configuration of pgherd, and pool_node_settings that of the nodes"))
	}
	return nil
}

// searchPath implements current_schemas, which includes pg_catalog if implicit is true.
func searchPath(implicit bool) []any {
	if implicit {
		return []any{"pg_catalog", "public"}
	}
	return []any{"public"}
}

func countNonNull(values ...any) int {
	return len(slices.DeleteFunc(slices.Clone(values), func(v any) bool { return v == nil }))
}

func formatType(oid int64) string {
	if oid == 0 {
		return "-"
	}
	t := TypeOf(uint32(oid))
	if t == Unknown {
		return "???"
	}
	return t.String()
}

func (c *Catalog) tableOf(oid int64) *Table {
	if n := oid - firstOID; n >= 0 && n < int64(len(c.tables)) {
		return c.tables[n]
	}
	return nil
}
