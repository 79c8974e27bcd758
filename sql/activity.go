package sql

// These are the times of a row of pg_stat_activity that identify its backend and its transaction, in
// microseconds since 1970. They are 0 if there is no transaction or the role may not see them.
const (
	backendStart     = `coalesce((extract(epoch FROM backend_start) * 1000000)::int8, 0)`
	transactionStart = `coalesce((extract(epoch FROM xact_start) * 1000000)::int8, 0)`
)

// Backends returns a row for each of a node's processes. Unless the role is a member of pg_read_all_stats,
// only the process ID, the two names and the blockers are filled in.
//
//	pid                                     int8
//	backend_type                            text
//	usename, application_name               text
//	client_addr                             text: "" for a Unix-domain socket
//	state, wait_event_type, wait_event      text
//	backend_start, xact_start               int8: microseconds since 1970
//	the ages of state_change and xact_start interval
//	blockers                                int8[]: process IDs, and 0 for a prepared transaction
//
// pg_blocking_pids does not support the startup process, whose blockers come from pg_locks.
const Backends = `SELECT pid::int8, coalesce(backend_type, ''), coalesce(usename::text, ''),
       coalesce(application_name, ''), coalesce(host(client_addr), ''),
       coalesce(state, ''), coalesce(wait_event_type, ''), coalesce(wait_event, ''),
       ` + backendStart + `, ` + transactionStart + `,
       coalesce(now() - state_change, '0'), coalesce(now() - xact_start, '0'),
       CASE WHEN backend_type = 'startup' AND wait_event_type = 'Lock'
            THEN ARRAY(SELECT held.pid::int8 FROM pg_locks AS wanted JOIN pg_locks AS held USING (database, relation)
                        WHERE wanted.pid = a.pid AND NOT wanted.granted AND held.granted AND held.pid <> a.pid)
            WHEN wait_event_type = 'Lock' OR backend_start IS NULL THEN pg_blocking_pids(pid)::int8[]
       END
  FROM pg_stat_activity AS a`

// ContestedLocks returns the locks that are awaited, the ACCESS EXCLUSIVE locks, which standbys take too,
// and the locks of prepared transactions:
//
//	pid                   int8: 0 for a prepared transaction
//	object                text: identifies what is locked
//	granted               bool
//	gid, owner, database  text: from pg_prepared_xacts, or ""
//	age                   interval: the time since the transaction was prepared
const ContestedLocks = `WITH locks AS MATERIALIZED (SELECT * FROM pg_locks WHERE NOT granted OR pid IS NULL OR mode = 'AccessExclusiveLock')
SELECT coalesce(l.pid, 0)::int8,
       concat_ws('/', l.locktype, l.database, l.relation, l.page, l.tuple, l.virtualxid, l.transactionid, l.classid, l.objid, l.objsubid),
       l.granted, coalesce(p.gid, ''), coalesce(p.owner::text, ''), coalesce(p.database::text, ''), coalesce(now() - p.prepared, '0')
  FROM locks AS l
  LEFT JOIN (locks AS own JOIN pg_prepared_xacts AS p ON p.transaction = own.transactionid AND own.pid IS NULL)
         ON l.pid IS NULL AND own.virtualtransaction = l.virtualtransaction`

// TerminateBackend ends the backend with the process ID $1, if its backend_start and xact_start are still
// $2 and $3, as in Backends. It returns whether the signal was sent (bool), or no row.
const TerminateBackend = `SELECT pg_terminate_backend(pid) FROM pg_stat_activity
 WHERE pid = $1::int8 AND ` + backendStart + ` = $2 AND ` + transactionStart + ` = $3`

// TerminateOlderBackends ends the client backends among the process IDs $1 that are older than $2 seconds, as far as
// the user may, and returns their number.
const TerminateOlderBackends = `SELECT
	count(CASE WHEN NOT (` + isProtectedBackend + `) THEN pg_terminate_backend(pid) END)
	FROM pg_stat_activity a WHERE pid = ANY($1::int4[]) AND backend_type = 'client backend'
	AND backend_start < now() - make_interval(secs => $2::float8)`
