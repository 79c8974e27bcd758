package sql

import (
	"encoding/hex"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// The statements in this file run on clients' server connections, under whatever search_path the
// client, its role or the owner of the database has set. They must therefore qualify every function,
// relation, type and operator with pg_catalog, and must not use syntax that looks up an operator by
// name, such as IN, NULLIF, USING or a simple CASE.

const (
	equals    = " OPERATOR(pg_catalog.=) "
	notEquals = " OPERATOR(pg_catalog.<>) "
)

// ReadCommitted begins a query of pgherd's own outside a transaction block. With the session's defaults, the query could
// wait for a safe snapshot, fail to serialize, or be refused by a standby.
const ReadCommitted = "SET transaction_isolation = 'read committed';"

const (
	// DefaultIsolation returns the row ('is', default_transaction_isolation).
	DefaultIsolation = "SELECT 'is', pg_catalog.current_setting('default_transaction_isolation')"

	// IsolationAndStart adds the row "started", which has the value of StartMicroseconds.
	IsolationAndStart = DefaultIsolation + ` UNION ALL SELECT 'started',
 (extract(epoch FROM pg_catalog.pg_postmaster_start_time()) OPERATOR(pg_catalog.*) 1000000)::pg_catalog.int8::pg_catalog.text`

	// RoleDefaults returns the rows of IsolationAndStart, the row ('triggers', '') if there are login
	// triggers, the rows ('database', the database's OID) and ('', the role's OID), and the name and value
	// of each parameter that ALTER ROLE or ALTER DATABASE has set.
	RoleDefaults = IsolationAndStart + `
 UNION ALL SELECT 'triggers', '' FROM pg_catalog.pg_event_trigger e WHERE ` + isLoginTrigger + `
 UNION ALL SELECT 'database', d.oid::pg_catalog.text FROM pg_catalog.pg_database d WHERE d.datname` + equals + `pg_catalog.current_database()
 UNION ALL SELECT '', r.oid::pg_catalog.text FROM pg_catalog.pg_roles r WHERE r.rolname` + equals + `SESSION_USER
 UNION SELECT pg_catalog.lower(n), pg_catalog.current_setting(n, true) FROM pg_catalog.pg_roles r,
  pg_catalog.pg_db_role_setting s, pg_catalog.unnest(s.setconfig) c, pg_catalog.split_part(c, '=', 1) n
  WHERE r.rolname` + equals + `SESSION_USER AND s.setrole` + equals + `ANY (ARRAY[0, r.oid])
  AND s.setdatabase` + equals + `ANY (ARRAY[0, (SELECT d.oid FROM pg_catalog.pg_database d
   WHERE d.datname` + equals + `pg_catalog.current_database())])`

	// SettingValues takes an array of parameter names and returns each name with its value.
	SettingValues = `SELECT n, coalesce(pg_catalog.current_setting(n, true), '') FROM pg_catalog.unnest($1::pg_catalog.text[]) n`

	// LoginOnlyParameters lists the parameters that can be set only when a connection starts.
	LoginOnlyParameters = ReadCommitted + `SELECT pg_catalog.lower(name) FROM pg_catalog.pg_settings WHERE context` + equals + `ANY ('{backend,superuser-backend}')`

	// ListeningChannels lists the channels that the connection listens to.
	ListeningChannels = "SELECT pg_catalog.pg_listening_channels()"

	// ResetSession does what DISCARD ALL does, except that prepared statements, plans and sequence values
	// stay. It must start a transaction.
	ResetSession = "SET TRANSACTION ISOLATION LEVEL READ COMMITTED;" + ResetInBlock
	// BeginReset and ResetInBlock do the same in a transaction block. RESET ALL comes first, because it ends the timeouts.
	BeginReset   = "BEGIN ISOLATION LEVEL READ COMMITTED"
	ResetInBlock = "RESET ALL;RESET SESSION AUTHORIZATION;RESET ROLE;CLOSE ALL;UNLISTEN *;SELECT pg_catalog.pg_advisory_unlock_all();DISCARD TEMP"

	// ConfiguredIsolation returns the isolation level that applies without a setting of the session, which it resets.
	ConfiguredIsolation = "RESET default_transaction_isolation;SHOW default_transaction_isolation"

	isLoginTrigger = `e.evtevent` + equals + `'login' AND e.evtenabled` + notEquals + `'D'`

	// sessionSettings lists the parameters set in the session, except the transaction's own.
	sessionSettings = `SELECT name, pg_catalog.current_setting(name) FROM pg_catalog.pg_settings WHERE source` + equals + `'session'
  AND name` + notEquals + `ALL ('{transaction_isolation,transaction_read_only,transaction_deferrable}')`
	roleUnless = `SELECT 'role', pg_catalog.current_setting('role') WHERE pg_catalog.current_setting('role')` + notEquals
)

// Each of these returns one row if the session has state of its kind: an empty name, and the kind of
// state.
const (
	// HoldsTemporaryTable queries pg_depend, which has an index for finding the objects of a schema.
	HoldsTemporaryTable = `SELECT '', 'temporary table' WHERE pg_catalog.pg_my_temp_schema()` + notEquals + `0
  AND EXISTS (SELECT FROM pg_catalog.pg_depend WHERE refclassid` + equals + `'pg_catalog.pg_namespace'::pg_catalog.regclass
   AND refobjid` + equals + `pg_catalog.pg_my_temp_schema())`
	HoldsAdvisoryLock = `SELECT '', 'advisory lock' WHERE EXISTS
  (SELECT FROM pg_catalog.pg_locks WHERE locktype` + equals + `'advisory' AND pid` + equals + `pg_catalog.pg_backend_pid())`
	HoldsCursor  = `SELECT '', 'holdable cursor' WHERE EXISTS (SELECT FROM pg_catalog.pg_cursors WHERE is_holdable)`
	HoldsChannel = `SELECT '', 'listen' WHERE EXISTS (SELECT FROM pg_catalog.pg_listening_channels())`
)

// HoldsStatements returns a row for each prepared statement whose name does not begin with prefix. The
// first column is empty, and the second is "prepare " followed by the name.
func HoldsStatements(prefix string) string {
	return `SELECT '', pg_catalog.textcat('prepare ', name) FROM pg_catalog.pg_prepared_statements
  WHERE NOT pg_catalog.starts_with(name, ` + Literal(prefix) + `)`
}

// LoginSettings returns the name and value of each parameter that connect_query and login triggers have
// set. Custom parameters are not listed in pg_settings, so their names are extracted from the code that
// set them.
func LoginSettings(connectQuery string) string {
	return `WITH source AS (SELECT p.prosrc AS code FROM pg_catalog.pg_event_trigger e, pg_catalog.pg_proc p
  WHERE ` + isLoginTrigger + ` AND p.oid` + equals + `e.evtfoid UNION ALL SELECT ` + Literal(connectQuery) + `)
` + sessionSettings + `
 UNION ` + roleUnless + `'none'
 UNION SELECT pg_catalog.lower(w[1]), pg_catalog.current_setting(w[1], true)
  FROM source, pg_catalog.regexp_matches(code, '[[:alpha:]_][[:alnum:]_$]*[.][[:alpha:]_][[:alnum:]_$]*', 'g') w
  WHERE pg_catalog.current_setting(w[1], true)` + notEquals + `''`
}

// AllSettings returns name and value of the parameters that the session has set: those in
// pg_settings, the given unlisted ones, and session_authorization and role unless they have the given
// values. Values are in the database's encoding, in bytea's escape format.
func AllSettings(user, role string, unlisted []string) string {
	query := sessionSettings + "\n UNION ALL " + identity(user, role)
	if len(unlisted) > 0 {
		query += " UNION ALL " + namedSettings(unlisted)
	}
	return encoded(query)
}

// NamedSettings is like AllSettings for the given parameters only, and takes a tenth of the time.
func NamedSettings(names []string) string { return encoded(namedSettings(names)) }

// Identity is like AllSettings for session_authorization and role only.
func Identity(user, role string) string { return encoded(identity(user, role)) }

func identity(user, role string) string {
	return `SELECT 'session_authorization', SESSION_USER::pg_catalog.text WHERE SESSION_USER` + notEquals + Literal(user) + `
 UNION ALL ` + roleUnless + Literal(role)
}

func namedSettings(names []string) string {
	return `SELECT n, pg_catalog.current_setting(n, true) FROM pg_catalog.unnest(` + textArray(slices.Compact(slices.Sorted(slices.Values(names)))) +
		`) n WHERE pg_catalog.current_setting(n, true) IS NOT NULL`
}

func encoded(settings string) string {
	return `SELECT pg_catalog.lower(n), pg_catalog.encode(pg_catalog.convert_to(v, pg_catalog.getdatabaseencoding()), 'escape') FROM (` +
		settings + `) AS s(n, v)`
}

// Set sets a parameter for the session. For a list of quoted elements, SET would take the whole
// value as one element, so those parameters need the slower set_config.
func Set(name, value string) string {
	if isQuotedList(name) {
		return "SELECT pg_catalog.set_config(" + Literal(name) + "," + Literal(value) + ",false);"
	}
	if value == "" && strings.Contains(name, ".") { // An empty placeholder must not become the value of an extension that is loaded later.
		return Reset(name) + "SELECT pg_catalog.set_config(" + Literal(name) + ",'',false) WHERE pg_catalog.current_setting(" + Literal(name) + ")" + notEquals + "'';"
	}
	return "SET " + parameterName(name) + " TO " + Literal(value) + ";"
}

func isQuotedList(name string) bool {
	return slices.Contains([]string{"search_path", "temp_tablespaces", "local_preload_libraries",
		"session_preload_libraries"}, name)
}

// SetIfReset is Set for a parameter that keeps its value unless that is the one that RESET gives it.
func SetIfReset(name, value string) string {
	return fmt.Sprintf(`SELECT pg_catalog.set_config(%[1]s, CASE WHEN pg_catalog.set_config(%[1]s, NULL, false)
OPERATOR(pg_catalog.=) was THEN %[2]s ELSE was END, false) FROM (SELECT pg_catalog.current_setting(%[1]s, true) AS was OFFSET 0) AS setting`,
		Literal(name), Literal(value))
}

// SetOnlyIfReset is like SetIfReset, but does not turn the value of a SET LOCAL into that of the session.
func SetOnlyIfReset(name, value string) string {
	return fmt.Sprintf(`SELECT CASE WHEN pg_catalog.set_config(%[1]s, NULL, true) OPERATOR(pg_catalog.=) was
THEN pg_catalog.set_config(%[1]s, %[2]s, false) ELSE pg_catalog.set_config(%[1]s, was, true) END
FROM (SELECT pg_catalog.current_setting(%[1]s, true) AS was OFFSET 0) AS setting`, Literal(name), Literal(value))
}

// listElement matches a quoted or an unquoted element of a list; see SplitIdentifierString in PostgreSQL.
var listElement = regexp.MustCompile(`"((?:[^"]|"")*)"|[^",\s]+`)

// SetWithoutSnapshot is Set for a transaction that may have yet to take its snapshot. The server shows a list in
// its own spelling afterward.
func SetWithoutSnapshot(name, value string) string {
	elements := []string{Literal(value)}
	if found := listElement.FindAllStringSubmatch(value, -1); isQuotedList(name) && found != nil {
		elements = nil
		for _, element := range found {
			switch text := element[0]; {
			case text[0] == '"':
				elements = append(elements, Literal(strings.ReplaceAll(element[1], `""`, `"`)))
			case strings.HasSuffix(name, "_libraries"):
				elements = append(elements, Literal(text))
			default:
				elements = append(elements, Literal(lowerASCII(text)))
			}
		}
	}
	return "SET " + parameterName(name) + " TO " + strings.Join(elements, ",") + ";"
}

func lowerASCII(text string) string {
	lower := []byte(text)
	for i, c := range lower {
		if 'A' <= c && c <= 'Z' {
			lower[i] += 'a' - 'A'
		}
	}
	return string(lower)
}

// Reset restores the value that a parameter had after the login.
func Reset(name string) string {
	switch name {
	case "session_authorization":
		return "RESET SESSION AUTHORIZATION;"
	case "role":
		return "RESET ROLE;"
	}
	return "RESET " + parameterName(name) + ";"
}

// Show returns the value of a parameter, and fails with 42704 if the server does not have it.
func Show(name string) string { return "SHOW " + parameterName(name) + ";" }

// PrepareListener sets the application name and encoding of a connection that only listens, and turns
// off the timeouts that would end it. It needs no privilege to read the catalog.
func PrepareListener(applicationName, encoding string) string {
	return ReadCommitted + Set("application_name", applicationName) + Set("client_encoding", encoding) + `
SELECT pg_catalog.set_config(n, '0', false) FROM pg_catalog.unnest(` + textArray([]string{"idle_session_timeout", "statement_timeout"}) + `) n
 WHERE pg_catalog.current_setting(n, true) IS NOT NULL`
}

// Listen starts listening to a channel.
func Listen(channel string) string { return "LISTEN " + identifier(channel) }

// Unlisten stops listening to a channel.
func Unlisten(channel string) string { return "UNLISTEN " + identifier(channel) }

// Recode converts each of the names from the given encoding to the connection's client encoding.
func Recode(names []string, encoding string) string {
	inHex := make([]string, len(names))
	for i, name := range names {
		inHex[i] = hex.EncodeToString([]byte(name))
	}
	return "SELECT pg_catalog.convert_from(pg_catalog.decode(c, 'hex'), " + Literal(encoding) + ") FROM pg_catalog.unnest(" +
		textArray(inHex) + ") WITH ORDINALITY AS n(c, i) ORDER BY i"
}

// Signal calls pg_terminate_backend or pg_cancel_backend.
func Signal(terminate bool, pid uint32) string {
	if terminate {
		return fmt.Sprintf("SELECT pg_catalog.pg_terminate_backend(%d)", pid)
	}
	return fmt.Sprintf("SELECT pg_catalog.pg_cancel_backend(%d)", pid)
}

// ForcedDrop returns no row unless the current role may drop a database. The row says whether the database has a
// backend that this role may not terminate.
func ForcedDrop(database string) string {
	return `SELECT EXISTS (SELECT FROM pg_catalog.pg_stat_activity a WHERE a.datid` + equals + `d.oid
  AND NOT pg_catalog.pg_has_role(a.usesysid, 'USAGE')) AND NOT pg_catalog.pg_has_role('pg_signal_backend', 'USAGE')
 FROM pg_catalog.pg_database d WHERE d.datname` + equals + Literal(database) + `
  AND pg_catalog.pg_has_role(d.datdba, 'USAGE')`
}

// CommitPosition returns the primary's insert and flush positions (pg_lsn). It follows a commit on a client's server connection.
const CommitPosition = "SELECT pg_catalog.pg_current_wal_insert_lsn(), pg_catalog.pg_current_wal_flush_lsn()"

// AwaitReplay waits on a standby until that has replayed the position $1, for at most $2 and at most 20 milliseconds. It returns
// the replay position (pg_lsn), and then the process ID of the WAL receiver (int4), which every role may see. Either
// may be NULL, and the row may be missing after a timeout. The series is in a select list, where it is not stored first.
const AwaitReplay = `SELECT pg_catalog.pg_last_wal_replay_lsn(), (pg_catalog.pg_stat_get_wal_receiver()).pid
 FROM (SELECT pg_catalog.generate_series(0, 20)) AS attempts
 WHERE CASE WHEN pg_catalog.pg_last_wal_replay_lsn() OPERATOR(pg_catalog.>=) $1::pg_catalog.pg_lsn THEN true
 WHEN (pg_catalog.clock_timestamp() OPERATOR(pg_catalog.-) pg_catalog.statement_timestamp())
 OPERATOR(pg_catalog.>=) ('1 ms'::pg_catalog.interval OPERATOR(pg_catalog.*) $2::pg_catalog.int4) THEN true
 ELSE pg_catalog.pg_sleep(0.001) IS NULL END LIMIT 1`

// WriteTemporaryFile fails if a node has no room for a temporary file of about 1 MB.
const WriteTemporaryFile = "SET work_mem = '64kB'; SELECT FROM pg_catalog.generate_series(1, 75000) LIMIT 1"

// TableOf resolves the name of an index or a partitioned table as the session's next statement will, and returns the OID
// of the table. It returns no row if the standbys cannot read such a table. The names are in UTF-8, and schema may be "".
func TableOf(schema, name string) string {
	qualified := identifier(name)
	if schema != "" {
		qualified = identifier(schema) + "." + qualified
	}
	relation := fmt.Sprintf("pg_catalog.to_regclass(pg_catalog.convert_from(pg_catalog.decode('%x', 'hex'), 'UTF8'))", qualified)
	return "SELECT coalesce(i.indrelid, c.oid) FROM pg_catalog.pg_class c" +
		" LEFT JOIN pg_catalog.pg_index i ON i.indexrelid" + equals + "c.oid" +
		" WHERE c.oid" + equals + relation + "::pg_catalog.oid AND c.relpersistence" + equals + "'p'" +
		" AND (c.relkind" + equals + "'i' OR c.relkind" + equals + "'p')"
}

// RequireReadCommitted fails at any other isolation level, which cannot change once a SELECT has taken its snapshot.
const RequireReadCommitted = "SELECT WHERE pg_catalog.set_config('transaction_isolation', 'read committed', true) IS NULL"
