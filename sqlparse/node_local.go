package sqlparse

import (
	"strings"

	pg "github.com/pganalyze/pg_query_go/v5"
)

// IsNodeLocal reports whether a system view or function describes the node that it runs on rather than
// the data, so that a standby gives a different result.
func IsNodeLocal(name string) bool {
	switch name {
	case "pg_is_in_recovery", "pg_is_wal_replay_paused", "pg_get_wal_replay_pause_state",
		"pg_last_wal_receive_lsn", "pg_last_wal_replay_lsn", "pg_last_xact_replay_timestamp",
		"inet_server_addr", "inet_server_port", "pg_postmaster_start_time", "pg_conf_load_time",
		"pg_settings", "pg_show_all_settings", "pg_file_settings", "pg_hba_file_rules", "pg_ident_file_mappings",
		"pg_locks", "pg_replication_slots", "pg_get_replication_slots", "pg_replication_origin_status",
		"pg_backend_memory_contexts", "pg_shmem_allocations", "pg_shmem_allocations_numa", "pg_aios",
		"pg_dsm_registry_allocations", "pg_numa_available",
		"pg_control_checkpoint", "pg_control_init", "pg_control_recovery", "pg_control_system",
		"pg_current_snapshot", "txid_current_snapshot", // A standby's snapshot lacks the transactions in progress.
		"show_subscription_status", // This pglogical function shows whether the node's workers run.
		currentSetting:             // See readsNodeLocalSetting.
		return true
	}
	return strings.HasPrefix(name, "pg_stat_") || strings.HasPrefix(name, "pg_statio_")
}

// NeedsPrimary reports whether a system view or function must run on the primary although standbys also
// have it. Such an object describes the session, or its values on a standby are ahead of the primary's.
func NeedsPrimary(name string) bool {
	switch name {
	case "pg_cursors", "pg_cursor", "pg_prepared_statements", "pg_prepared_statement",
		"pg_prepared_xacts", "pg_listening_channels",
		"pg_sequences": // Sequence values are WAL-logged in advance, so standbys show higher values.
		return true
	}
	return false
}

// traitsOf returns the traits of a statement that uses the named system view or function.
func traitsOf(name string) Traits {
	switch {
	case NeedsPrimary(name):
		return PrimaryOnly
	case IsNodeLocal(name):
		return PrimaryOnly | NodeLocal
	}
	return 0
}

const currentSetting = "current_setting"

// readsNodeLocalSetting reports whether current_setting with this argument may return a node-specific
// value. It examines only a constant directly after the opening parenthesis, because only that constant
// is part of the shape.
func readsNodeLocalSetting(argument *pg.Node) bool {
	for {
		switch n := argument.GetNode().(type) {
		case *pg.Node_TypeCast:
			// The type precedes the constant, unlike in '...'::text.
			if n.TypeCast.Location < n.TypeCast.Arg.GetAConst().GetLocation() {
				return true
			}
			argument = n.TypeCast.Arg
		case *pg.Node_AExpr: // The name is concatenated; examine its first part.
			argument = n.AExpr.Lexpr
		default:
			return !SameOnAllNodes(argument.GetAConst().GetSval().GetSval())
		}
	}
}

// SameOnAllNodes reports whether a parameter has the same value on every node, because it is an
// application's custom parameter or follows the session. The argument may also be the beginning of a
// name.
func SameOnAllNodes(parameter string) bool {
	switch strings.ToLower(parameter) {
	case "application_name", "bytea_output", "client_encoding", "datestyle", "default_text_search_config", "intervalstyle",
		"is_superuser", "role", "search_path", "server_encoding", "server_version", "server_version_num", "session_authorization",
		"timezone":
		return true
	}
	return strings.Contains(parameter, ".")
}

// readsUniformSetting applies SameOnAllNodes to a call of current_setting found by the keyword scan.
// rest begins with the call's parentheses. A name that is not a constant is assumed to be an
// application's custom parameter.
func readsUniformSetting(rest string) bool {
	arguments := argumentsOf(rest)
	if len(arguments) == 0 {
		return true
	}
	constant, isConstant := strings.CutPrefix(strings.TrimLeft(arguments[0], " \t\r\n("), "'")
	constant, _, _ = strings.Cut(constant, "'")
	return !isConstant || SameOnAllNodes(constant)
}
