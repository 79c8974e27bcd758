// Package sql has every query that pgherd composes for PostgreSQL. Long ones are files that
// are compiled in. Outside this package there are only commands that look up no name, such as SET,
// DISCARD and BEGIN.
//
// No query may call a function or operator that the owner of a database has defined, because it may
// run as a superuser. There are two kinds of queries:
//
//   - Those in session.go run on clients' server connections, and qualify every name.
//   - All others run on pgherd's own connections, which cluster.Node.OwnConninfo starts with
//     search_path set to pg_catalog.
//
// TestShadowedNames runs all of them in a database where every name that they use is shadowed.
package sql

import _ "embed"

// Probe returns one row that describes a node's role and WAL positions:
//
//	in_recovery        bool
//	system_identifier  text, as a decimal number
//	timeline           int8: a primary's current timeline. On a standby, the newer of the
//	                   timelines of the WAL receiver and the last restartpoint, which is
//	                   out of date until one of them has passed a timeline switch
//	received           text: the end of the node's WAL. On a standby, the greater of the
//	                   received and replayed LSNs; on a primary, the insert LSN
//	replayed           text: a standby's replay LSN, or a primary's insert LSN
//	receiver_status    text: pg_stat_wal_receiver.status, or "" without a WAL receiver
//	sender_host        text: the host that the WAL receiver is connected to, or ""
//	sender_port        int4: its port, or 0
//	version_num        int4: server_version_num
//	replay_paused      bool
//	started            int8: the result of StartMicroseconds
//	open               bool: whether a standby is still replaying the WAL on its own disk,
//	                   so that it does not know where that WAL ends
//	resumed            int8: on a primary, an upper bound for the end of its WAL at the time
//	                   when it began to accept writes
//	flushed            int8: a primary's flush LSN
//	wal_block_size     int8
//	wal_segment_size   int8
//	clean_start        bool: whether a primary has started without recovery
//	uptime             interval: the time since the server's start
//	xmax               int8: the xmax of a snapshot from before the positions
//	running            int8: the number of transactions that this snapshot lists as in progress
//
// LSNs of type text are in PostgreSQL's format, and are "0/0" if a standby has none. The columns from
// pg_stat_wal_receiver are filled in only for a superuser or a member of pg_read_all_stats
// (pg_monitor).
//
//go:embed probe.sql
var Probe string

// Position returns a node's WAL position as one text column. On a primary this is the end of the last
// record before pg_current_wal_insert_lsn(). On a standby it is pg_last_wal_replay_lsn(), or "0/0" if
// nothing has been replayed.
//
//go:embed position.sql
var Position string

// WALSizes returns the sizes of a WAL page and of a WAL segment in bytes (int8).
const WALSizes = "SELECT current_setting('wal_block_size')::int8, pg_size_bytes(current_setting('wal_segment_size'))"

// PrimaryPosition returns a primary's snapshot, its insert and flush positions, the time of its last reload,
// DatabasesFingerprint, the count of SnapshotAndAssigned and synchronous_standby_names, all as text. The fingerprint is ""
// unless withDatabases is true. Reads wait for this query, so it leaves the correction that Position makes to its caller.
func PrimaryPosition(withDatabases bool) string {
	fingerprint := "''"
	if withDatabases {
		fingerprint = DatabasesFingerprint
	}
	return "SELECT pg_current_snapshot()::text, pg_current_wal_insert_lsn()::text, pg_current_wal_flush_lsn()::text, " +
		"pg_conf_load_time()::text, (" + fingerprint + "), " + assignedXIDs + "::text, current_setting('synchronous_standby_names')"
}

const assignedXIDs = "age(pg_snapshot_xmax(pg_current_snapshot())::xid)"

// StandbyPosition returns one row that shows how far a standby has replayed and whether it can advance:
//
//	position         text: pg_last_wal_replay_lsn(), or "0/0"
//	paused           bool: whether a replay pause has been requested
//	delay            float8: recovery_min_apply_delay in seconds
//	receiver_status  text: pg_stat_wal_receiver.status, or "" without a WAL receiver
//	receiver_pid     int8, or 0. Together with receiver_start it identifies the stream
//	receiver_start   text: the LSN at which the stream began
//	timeline         int8: the timeline of the last WAL received, or 0
//	cancels_reads    bool: whether VACUUM on the primary can make replay cancel a read
//
// The position is read before the WAL receiver's state, so all WAL up to that position had been
// replayed when the state was read.
//
//go:embed standby_position.sql
var StandbyPosition string

// SnapshotAndAssigned returns a primary's snapshot (text), and how many transaction IDs have been assigned from its xmax on
// (int4). The row is missing in recovery. Together they cover RunningTransactions, at a fraction of the cost.
const SnapshotAndAssigned = "SELECT pg_current_snapshot()::text, " + assignedXIDs + " WHERE NOT pg_is_in_recovery()"

// RunningTransactions lists a primary's transactions that have an ID and whose effects may not be
// visible yet, even if they have committed. It returns one int8[] of IDs without their epoch, or no row in recovery.
// A transaction that has left the list is visible to all transactions that begin afterwards.
//
//go:embed running.sql
var RunningTransactions string

// CommittedTransactions returns those transactions in $1 (int8[] of xid8 values) that a standby shows
// as committed. The result is one int8[].
//
//go:embed finished.sql
var CommittedTransactions string

// CommittingTransactions returns those transactions in $1, as for CommittedTransactions, whose commit may
// be waiting for synchronous replication on the primary.
//
//go:embed committing.sql
var CommittingTransactions string

// RoleAndTimeline returns whether a node is in recovery (bool), and its timeline if it is a primary
// (int8, 0 in recovery).
//
//go:embed lead.sql
var RoleAndTimeline string

// Receiver describes a standby's WAL receiver in one row, or returns no row if there is none. To
// identify the upstream node, compare the row with each node's result of Replication.
//
//	status       text: starting, streaming, waiting and so on, or "" if the role may not see it
//	pid          int8
//	start        text: the LSN at which the stream began
//	age          float8: seconds since the WAL receiver started; it connects immediately
//	slot         text: the replication slot, or ""
//	conninfo     text: the connection string, without passwords
//	sender_host  text: the upstream host, as spelled in conninfo
//	sender_port  int4
//	silence      float8: seconds since the last message from the WAL sender
//	start_stamp, message_stamp  float8: the times behind age and silence, which no step of the clock changes
//
//go:embed receiver.sql
var Receiver string

// Replication returns one row for each of a node's WAL senders:
//
//	application_name  text
//	state             text: startup, catchup, streaming, backup or stopping
//	sync_state        text: async, potential, sync or quorum
//	sent, write, flush, replay  text: LSNs, or "0/0" if not known yet
//	pid               int8
//	age               float8: seconds since the connection was opened
//	slot              text: the replication slot, or ""
//	username          text
//	client_addr       text: "" for a Unix-domain socket
//	start_stamp       float8: the time behind age
//
// The state columns are empty unless the role is a member of pg_read_all_stats.
//
//go:embed replication.sql
var Replication string

// ReplayStall returns no row unless a standby's WAL replay waits for a lock. Its columns are
// holders and waiters, both int8[] of process IDs. The role needs pg_read_all_stats.
//
//go:embed replay_stall.sql
var ReplayStall string

// ReplayBlockers finds the backends that block a standby's replay. The file describes its parameters and columns.
//
//go:embed replay_blockers.sql
var ReplayBlockers string
