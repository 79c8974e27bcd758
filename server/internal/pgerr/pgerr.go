// Package pgerr builds the errors and notices that pgherd itself sends to clients, and classifies the
// errors that servers report.
package pgerr

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
)

// These errors end a session without a message to the client.
var (
	ErrClientGone = errors.New("client disconnected")
	ErrTerminate  = errors.New("client sent Terminate")
)

// The following functions build the errors and notices that pgherd itself sends to clients.

func TooManyClients(limit int) *wire.Error {
	return wire.Fatalf(sqlstate.TooManyConnections, "sorry, too many clients already").WithHint("pool.max_clients allows " + strconv.Itoa(limit) + ".")
}

func TooManyClientsFor(what, name string, limit int, key string) *wire.Error {
	return wire.Fatalf(sqlstate.TooManyConnections, "too many clients for %s %q", what, name).WithHint(key + " allows " + strconv.Itoa(limit) + ".")
}

func TransactionBlock() *wire.Error {
	return wire.Errorf(sqlstate.FeatureNotSupported, "transaction blocks are not allowed in pool mode statement").
		WithHint("Send the statements one at a time, or set pool.mode to transaction.")
}

func QueryTimeout() *wire.Error {
	return wire.Errorf(sqlstate.QueryCanceled, "canceling statement due to query_timeout")
}

func TransactionTimeout() *wire.Error {
	return wire.Fatalf(sqlstate.TransactionTimeout, "terminating connection due to transaction_timeout")
}

func IdleTransaction() *wire.Error {
	return wire.Fatalf(sqlstate.IdleInTransactionTimeout, "terminating connection due to idle_transaction_timeout")
}

func ClientIdle() *wire.Error {
	return wire.Fatalf(sqlstate.IdleSessionTimeout, "terminating connection due to client_idle_timeout")
}

// NoticeWaiting tells a client that it is waiting for a server connection. holders lists the sessions
// that have pinned connections, with their reasons, and may be empty.
func NoticeWaiting(database, holders string) *wire.Error {
	n := wire.Errorf(sqlstate.SuccessfulCompletion, "no server connection for database %q is free yet, waiting in the queue", database)
	n.Severity, n.Hint = "NOTICE", hintHolders(holders)
	return n
}

// noMajority replaces "no primary" in messages when the primary may be healthy, but this fleet member
// is not allowed to use it.
const noMajority = "this pgherd does not reach a majority of its fleet"

func NoticeNoPrimary(snap *cluster.Snapshot) *wire.Error {
	n := wire.Errorf(sqlstate.SuccessfulCompletion, "there is no primary at the moment, waiting for one")
	if snap.PrimaryHidden {
		n.Message = noMajority + ", waiting until it does"
	} else if snap.Upgrading {
		n.Message = "the primary is being upgraded, waiting for it"
	} else if snap.OnlyStandbys {
		n.Message = "no standby is in service at the moment, waiting for one"
	}
	n.Severity = "NOTICE"
	return n
}

// InvalidSetting is PostgreSQL's error for an invalid parameter value, with a hint that lists the
// valid values.
func InvalidSetting(name, value, valid string) *wire.Error {
	return wire.Errorf(sqlstate.InvalidParameterValue, "invalid value for parameter %q: %q", name, value).WithHint("Available values: " + valid + ".")
}

func PreparedSizeLimit(limit int64) *wire.Error {
	return wire.Errorf(sqlstate.ConfigurationLimitExceeded, "the session's prepared statements exceed max_prepared_statements_size (%s)", config.Size(limit)).
		WithHint("Close or DEALLOCATE statements that are no longer needed, or raise pool.max_prepared_statements_size.")
}

func Shutdown() *wire.Error {
	return wire.Fatalf(sqlstate.AdminShutdown, "terminating connection due to administrator command")
}

func QueryWait(holders string) *wire.Error {
	hint := "Raise pool.size or pool.query_wait_timeout, or look for long transactions."
	return wire.Errorf(sqlstate.ConnectionException, "no server connection became free within query_wait_timeout").
		WithHint(strings.TrimSpace(hint + " " + hintHolders(holders)))
}

func hintHolders(holders string) string {
	if holders == "" {
		return ""
	}
	return "Pinned sessions are holding server connections (pool.max_pinned allows extra connections for them): " + holders + "."
}

func CommitUnconfirmed() *wire.Error {
	e := wire.Fatalf(sqlstate.TransactionResolutionUnknown, "query_timeout ended the wait for synchronous replication, so the outcome of the commit is unknown").
		WithHint("Check whether the transaction took effect before you repeat it. CHECK in the console shows what commits wait for.")
	e.Detail = "The transaction has committed on the primary, but a failover may lose it."
	return e
}

// CutOff refuses a login. Its SQLSTATE makes libpq try the next host.
func CutOff() *wire.Error {
	return wire.Fatalf(sqlstate.CannotConnectNow, noMajority+", so it accepts no new clients").WithHint(hintOtherMember)
}

const hintOtherMember = "Connect to another member, or start the members that are down. SHOW POOL_FLEET in the console lists them."

func NoPrimary(snap *cluster.Snapshot) *wire.Error {
	if snap.PrimaryHidden {
		return wire.Errorf(sqlstate.CannotConnectNow, noMajority+", so it may not use the primary").
			WithHint(hintOtherMember)
	}
	const hint = "SHOW POOL_NODES in the console shows the state of the nodes."
	switch {
	case snap.OnlyStandbys && snap.CatalogNode() == cluster.NoNode:
		return wire.Errorf(sqlstate.CannotConnectNow, "no standby is in service at the moment").WithHint(hint)
	case snap.OnlyStandbys:
		return wire.Errorf(sqlstate.ReadOnlyTransaction, "there is no primary: this pgherd has only standbys behind it").WithHint("Connect to the primary.")
	case snap.Upgrading:
		return wire.Errorf(sqlstate.CannotConnectNow, "the primary is being upgraded").WithHint("FINISH UPGRADE or CANCEL UPGRADE in the console resumes writes.")
	case snap.ByOthers:
		return wire.Errorf(sqlstate.CannotConnectNow, "there is no primary at the moment").WithHint(hint + " Another tool manages the failover.")
	}
	return wire.Errorf(sqlstate.CannotConnectNow, "there is no primary at the moment").WithHint(hint + " PROMOTE NODE n promotes a standby.")
}

func PrimaryVisibilityTimeout(standby cluster.NodeID) *wire.Error {
	where := standby.Label()
	if standby == cluster.FormerNode {
		where = "a removed node"
	}
	return wire.Errorf(sqlstate.ConnectionException, "data that was read on %s did not become visible on the primary within query_wait_timeout", where).
		WithHint("Check whether a transaction is waiting for synchronous standbys (wait_event SyncRep in pg_stat_activity), " +
			"and whether the primary responds.")
}

// ReadUnconfirmed is for a linearizable read that cannot leave its standby.
func ReadUnconfirmed(standby cluster.NodeID) *wire.Error {
	return wire.Errorf(sqlstate.SerializationFailure, "could not confirm that the primary shows the data that this statement read on node %d", standby).
		WithHint("Retry the transaction, and check whether commits wait for a synchronous standby.")
}

func Canceled() *wire.Error {
	return wire.Errorf(sqlstate.QueryCanceled, "canceling statement due to user request")
}

func UnknownOutcome(node int) *wire.Error {
	return wire.Errorf(sqlstate.TransactionResolutionUnknown, "node %d was lost before it answered: whether the transaction was committed is unknown", node).
		WithHint("Check whether the transaction took effect before you retry it.")
}

func RolledBack(node int) *wire.Error {
	return wire.Errorf(sqlstate.SerializationFailure, "node %d was lost in the middle of the transaction, which was rolled back", node).
		WithHint("Retry the transaction.")
}

func ReadLost(node int) *wire.Error {
	return wire.Errorf(sqlstate.ConnectionFailure, "node %d was lost in the middle of the result", node).
		WithHint("Retry the statement.")
}

// NotRetried is the error for a read that has lost its server connection, and gets no further attempt.
func NotRetried(node int, reason string) *wire.Error {
	return wire.Errorf(sqlstate.ConnectionFailure, "could not finish the statement on node %d: %s", node, reason).
		WithHint("The statement itself may be the cause. Check the server log of that node before you run it again.")
}

const hintReadAgain = "Read the data again before you rely on it. Synchronous replication prevents such a loss."

// WritesLost is for a session whose position lies in WAL that is known to be lost. That position is an upper bound.
func WritesLost() *wire.Error {
	return wire.Errorf(sqlstate.SerializationFailure, "the failover may have lost what this session wrote or read last").
		WithHint("The new primary lacks WAL that the old one had written by then. " + hintReadAgain)
}

// WritesUnconfirmed is for a session whose position cannot be compared with the switch point.
func WritesUnconfirmed() *wire.Error {
	return wire.Errorf(sqlstate.SerializationFailure, "the failover may have lost what this session wrote or read last; pgherd could not tell").
		WithHint("Nothing proves that the new primary has that data. " + hintReadAgain)
}

func Aborted() *wire.Error {
	return wire.Errorf(sqlstate.InFailedTransaction, "current transaction is aborted, commands ignored until end of transaction block")
}

func PinLost(node int, pin string) *wire.Error {
	return wire.Fatalf(sqlstate.AdminShutdown, "node %d was lost together with this session's state (%s)", node, pin)
}

// SettingsLost ends a session because a change of its settings has failed with an error that is not PostgreSQL's own.
func SettingsLost(cause *wire.Error) *wire.Error {
	return wire.Fatalf(cause.Code, "terminating connection because the session's settings could not be changed: %s", cause.Message).
		WithHint("Later statements would have run with the former settings. Connect again.")
}

func Desync(what string) *wire.Error {
	return wire.Fatalf(sqlstate.ProtocolViolation, "the server's reply does not match the request: %s", what)
}

func IdleInRecovery() *wire.Error {
	return wire.Fatalf(sqlstate.AdminShutdown, "terminating connection: a node is being recovered").
		WithHint("The session was idle on a server connection for longer than recovery.client_idle_limit_in_recovery while " +
			"the second stage of the recovery was waiting. Connect again.")
}

func TooManyLogins() *wire.Error {
	return wire.Fatalf(sqlstate.TooManyConnections, "sorry, too many clients are logging in").
		WithHint("pgherd closed the login that had been silent the longest. pool.max_clients also limits the number of concurrent logins.")
}

// ResultTypeChanged returns PostgreSQL's error for a changed result type.
func ResultTypeChanged() *wire.Error {
	e := wire.Errorf(sqlstate.FeatureNotSupported, "cached plan must not change result type")
	e.Routine = RevalidateRoutine
	return e
}

// RevalidateRoutine is the routine name in PostgreSQL's error for a changed result type. Drivers such
// as JDBC and postgres.js prepare the statement again when they see it.
const RevalidateRoutine = "RevalidateCachedQuery"

func NoSequenceValue() *wire.Error {
	return wire.Errorf(sqlstate.NotInPrerequisiteState, "currval and lastval are not yet defined in this session")
}

// FinalWriteTimeout is how long a client has to read the error that explains its disconnection.
const FinalWriteTimeout = time.Second

func ListenLost() *wire.Error {
	return wire.Fatalf(sqlstate.ConnectionFailure, "terminating connection because its LISTEN channels could not be maintained").
		WithHint("Reconnect and run LISTEN again.")
}

// OldDatabase is the error for a server connection whose database is not the one that now has the name that
// the client asked for.
func OldDatabase(database string, node cluster.NodeID) *wire.Error {
	e := wire.Errorf(sqlstate.NotInPrerequisiteState, "the connection to node %d does not belong to the current database %q", node, database)
	e.Detail = "A database of that name has recently been created, renamed or dropped."
	return e.WithHint("Retry the transaction.")
}

// DatabaseInUse is PostgreSQL's error for a database that a statement needs for itself, while clients have
// transactions there.
func DatabaseInUse(database string, clients int) *wire.Error {
	e := wire.Errorf(sqlstate.ObjectInUse, "database %q is being accessed by other users", database).
		WithHint("End their transactions, which may run on standbys. SHOW CLIENTS in the console lists the clients.")
	e.Detail = fmt.Sprintf("Clients of pgherd that are in a transaction: %d.", clients)
	return e
}

// UsePrimaryHint tells a client how to keep a transaction off the standbys.
const UsePrimaryHint = "This transaction runs on a standby. To run it on the primary, execute SET pgherd.route = 'primary' before BEGIN."

// OnlyStandbysHint tells a client that pgherd cannot send anything to a primary.
const OnlyStandbysHint = "This pgherd has only standbys behind it. Send writes to the primary."

// AdvisoryLockOnStandby is the error for a statement that would take an advisory lock on a standby.
func AdvisoryLockOnStandby(snap *cluster.Snapshot, node cluster.NodeID) *wire.Error {
	e := wire.Errorf(sqlstate.ReadOnlyTransaction, "cannot take an advisory lock on node %d, which is a standby", node)
	e.Detail = "The lock would not exclude the sessions on other nodes."
	if snap.OnlyStandbys {
		return e.WithHint("This pgherd has only standbys behind it. Take the lock on the primary.")
	}
	return e.WithHint(UsePrimaryHint)
}

// StandbyBehind is the error for a statement that can neither leave its standby nor wait for it any longer.
func StandbyBehind(node cluster.NodeID, why string) *wire.Error {
	return wire.Errorf(sqlstate.SerializationFailure, "node %d has not replayed the writes that this statement must see, and %s", node, why).
		WithHint("Retry the transaction. " + UsePrimaryHint)
}

// SnapshotTakenEarly is for a statement that must precede the snapshot, after a Describe for which pgherd has taken it.
func SnapshotTakenEarly() *wire.Error {
	return wire.Errorf(sqlstate.SerializationFailure,
		"cannot run this statement, because describing a prepared statement has taken the transaction's snapshot").
		WithHint("Retry the transaction, or run LOCK and SET TRANSACTION before any statement is described.")
}

// LockInOpenBatch is for a query whose LOCK would follow the snapshot, because a hidden statement must precede the query.
func LockInOpenBatch() *wire.Error {
	return wire.Errorf(sqlstate.ActiveTransaction,
		"cannot run LOCK before the transaction's snapshot, because the query follows statements without a Sync").
		WithHint("Send a Sync before the query, or begin a transaction block first.")
}

// LeadingPartTooLong is for a query in which the first statement that takes a snapshot comes too late.
func LeadingPartTooLong(limit int) *wire.Error {
	return wire.Errorf(sqlstate.ProgramLimitExceeded,
		"the query begins with more than %d MB of comments and commands such as SET and LOCK", limit>>20).
		WithHint("Send its statements separately.")
}

// TooLongAfterTransactionEnd is for a query that begins by committing its transaction, and is too long for a syntax check.
func TooLongAfterTransactionEnd(limit int) *wire.Error {
	return wire.Errorf(sqlstate.ProgramLimitExceeded,
		"a query that commits its transaction and then continues cannot be longer than %d MB here", limit>>20).
		WithHint("Send COMMIT separately.")
}

// ReadInterrupted is for a read on a standby whose result concurrent DDL may change.
func ReadInterrupted(node cluster.NodeID, cause error) *wire.Error {
	e := wire.Errorf(sqlstate.SerializationFailure,
		"canceling the read on node %d, because DDL that runs CONCURRENTLY could not wait for it", node)
	e.Detail = fmt.Sprintf("Cause: %v.", cause)
	return e.WithHint("Retry the transaction.")
}

// PortalLost is for a portal that a transaction has left open on a standby, after the loss of that connection.
func PortalLost() *wire.Error {
	return wire.Errorf(sqlstate.SerializationFailure, "the open portal was lost with its connection to a standby").
		WithHint("Retry the transaction.")
}

// StandbyExposed is for a session that cannot leave a standby during concurrent DDL.
func StandbyExposed(node cluster.NodeID) *wire.Error {
	return wire.Errorf(sqlstate.SerializationFailure,
		"cannot read on node %d while DDL runs CONCURRENTLY, and the session cannot leave that node", node).
		WithHint("Retry the transaction. " + UsePrimaryHint)
}
