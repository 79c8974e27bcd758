package privilege

import (
	"slices"

	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/sql"
)

// Feature is a feature of pgherd that needs privileges.
type Feature int

const (
	Monitoring      Feature = iota // Monitoring reads the nodes' roles, upstreams and WAL positions, which routing depends on.
	Failover                       // Failover covers the settings, slots and promotion of a failover or switchover.
	SyncReplication                // SyncReplication is failover.synchronous.
	Demote                         // Demote is a switchover from a primary that cannot be stopped.
	BaseBackup                     // BaseBackup covers base backups, and standbys that log in with the account.
	Rewind                         // Rewind is pg_rewind.
)

// kind is the type of a privilege, which decides how it is checked and granted.
type kind int

const (
	member kind = iota
	attribute
	execute
	view
	alterSystem
	set
	superuser
	settingEnabled
)

// Right is one privilege that a feature needs.
type Right struct {
	feature Feature
	kind    kind
	object  string
}

// Missing lists the privileges that an account lacks on a node, ordered by feature.
type Missing []Right

// minVersionAllowAlterSystem is the first major version with allow_alter_system.
const minVersionAllowAlterSystem = 17

// MinVersionParameterGrants is the first major version with GRANT ... ON PARAMETER and pg_checkpoint.
const MinVersionParameterGrants = 15

// All returns all privileges that pgherd needs on a PostgreSQL major version.
func All(major int) Missing {
	list := Missing{{Monitoring, member, "pg_monitor"}, {Failover, attribute, "REPLICATION"}}
	for _, f := range []string{"pg_promote(boolean, integer)", "pg_reload_conf()", "pg_wal_replay_resume()", "pg_show_all_file_settings()"} {
		list = append(list, Right{Failover, execute, f})
	}
	list = append(list, Right{Failover, view, "pg_file_settings"})
	list = append(list, parameterRights(major)...)
	list = append(list, Right{Demote, member, "pg_signal_backend"}, Right{BaseBackup, attribute, "REPLICATION"})
	for _, f := range []string{"pg_ls_dir(text, boolean, boolean)", "pg_stat_file(text, boolean)",
		"pg_read_binary_file(text)", "pg_read_binary_file(text, bigint, bigint, boolean)"} {
		list = append(list, Right{Rewind, execute, f})
	}
	return list
}

// parameterRights returns the privileges for the parameters that a change of primary writes, and for
// those that keep a password out of the server's log.
func parameterRights(major int) Missing {
	if major < MinVersionParameterGrants {
		return Missing{{Failover, superuser, "ALTER SYSTEM and CHECKPOINT"}}
	}
	var list Missing
	for _, p := range []string{"primary_conninfo", "primary_slot_name", "recovery_min_apply_delay", "default_transaction_read_only"} {
		list = append(list, Right{Failover, alterSystem, p})
	}
	for _, p := range []string{"log_statement", "log_min_duration_statement", "log_min_error_statement"} {
		list = append(list, Right{Failover, set, p})
	}
	if major >= minVersionAllowAlterSystem {
		list = append(list, Right{Failover, settingEnabled, "allow_alter_system"})
	}
	return append(list, Right{Failover, member, "pg_checkpoint"}, Right{SyncReplication, alterSystem, "synchronous_standby_names"})
}

// CheckSQL returns an SQL expression that is true if the current user has r.
func (r Right) CheckSQL() string {
	switch r.kind {
	case member:
		return sql.MemberOf(r.object)
	case attribute:
		return sql.MayReplicate
	case execute:
		return sql.HasPrivilege("function", r.object, "EXECUTE")
	case view:
		return sql.HasPrivilege("table", r.object, "SELECT")
	case alterSystem:
		return sql.HasPrivilege("parameter", r.object, "ALTER SYSTEM")
	case set:
		return sql.HasPrivilege("parameter", r.object, "SET")
	case settingEnabled:
		return sql.IsOn(r.object)
	}
	return "(" + sql.IsSuperuser + ")"
}

// IsDenied reports whether err is PostgreSQL's insufficient_privilege, or feature_not_supported, which
// ALTER SYSTEM returns while allow_alter_system is off.
func IsDenied(err error) bool {
	code := sqlstate.Of(err)
	return code == sqlstate.InsufficientPrivilege || code == sqlstate.FeatureNotSupported
}

// For returns the missing privileges that the given features need.
func (m Missing) For(features ...Feature) Missing {
	var found Missing
	for _, r := range m {
		if slices.Contains(features, r.feature) {
			found = append(found, r)
		}
	}
	return found
}

// Without removes the privileges of a feature whose work pgherd has done on the node's host instead.
// Role attributes stay in the list.
func (m Missing) Without(feature Feature) Missing {
	return slices.DeleteFunc(slices.Clone(m), func(r Right) bool { return r.feature == feature && r.kind != attribute })
}
