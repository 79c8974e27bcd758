package failover

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"slices"
	"strings"
	"syscall"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/pgherd/pgherd/failover/decide"
	"github.com/pgherd/pgherd/failover/positions"
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/node"
	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/text"
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/sql"
)

// applicationName is the application_name of the engine's connections.
const applicationName = positions.ApplicationName

// connect opens an ordinary connection to n.
func connect(ctx context.Context, n cluster.Node, c cluster.Credentials) (*pgx.Conn, error) {
	return connectFor(ctx, n, c, node.Purpose{Application: applicationName})
}

// connectFor is node.Connect with an error that names the node.
func connectFor(ctx context.Context, n cluster.Node, c cluster.Credentials, p node.Purpose) (*pgx.Conn, error) {
	conn, err := node.Connect(ctx, n, c, p)
	if _, invalid := errors.AsType[*pgconn.ParseConfigError](err); invalid {
		return nil, fmt.Errorf("node %d: invalid connection parameters: %w", n.ID, err)
	}
	if err != nil {
		return nil, &connectError{n, err}
	}
	return conn, nil
}

// connectError reports that a node could not be reached, or has refused the login.
type connectError struct {
	node cluster.Node
	err  error
}

func (e *connectError) Error() string {
	return fmt.Sprintf("node %d: could not connect to %s: %s", e.node.ID, e.node.Address(), errorDetail(e.err))
}

func (e *connectError) Unwrap() error { return e.err }

// classifyError maps a connection or query error to an Outcome.
func classifyError(err error) decide.Outcome {
	var pg *pgconn.PgError
	var network net.Error
	switch {
	case err == nil:
		return decide.Alive
	case cluster.IsLocalResourceShortage(err):
		return decide.Unknown
	case errors.As(err, &pg):
		return classifySQLState(pg.Code)
	case errors.Is(err, syscall.ECONNREFUSED), errors.Is(err, fs.ErrNotExist):
		return decide.Refused
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, os.ErrDeadlineExceeded),
		errors.As(err, &network) && network.Timeout():
		return decide.TimedOut
	}
	return decide.Broken
}

// classifySQLState maps an SQLSTATE to an Outcome. Any code not listed shows that the server is
// running.
func classifySQLState(code string) decide.Outcome {
	switch code {
	case sqlstate.CannotConnectNow:
		return decide.Starting
	case sqlstate.AdminShutdown, sqlstate.CrashShutdown:
		return decide.Broken
	}
	return decide.Rejected
}

// isShutdownError reports whether err is the message that a backend sends during a deliberate shutdown.
// The backends of a killed postmaster send the same SQLSTATE (admin_shutdown), but from the secure_*
// routines, where they wait for the client.
func isShutdownError(err error) bool {
	var code, routine string
	if pg, ok := errors.AsType[*pgconn.PgError](err); ok {
		code, routine = pg.Code, pg.Routine
	} else if pooled, ok := errors.AsType[*wire.Error](err); ok {
		code, routine = pooled.Code, pooled.Routine
	}
	return code == sqlstate.AdminShutdown && !strings.HasPrefix(routine, "secure_")
}

// isCrashError reports whether err is the last message of a backend that has crashed, or whose postmaster has.
func isCrashError(err error) bool {
	pg, ok := errors.AsType[*pgconn.PgError](err)
	return ok && (pg.SeverityUnlocalized == "PANIC" || (pg.Code == sqlstate.AdminShutdown && !isShutdownError(err)))
}

// errorDetail formats err as one line for a node's reason.
func errorDetail(err error) string {
	var pg *pgconn.PgError
	switch o := classifyError(err); {
	case errors.As(err, &pg) && pg.Code == sqlstate.InvalidCatalogName && !isStorageError(err):
		return pg.Message + "; set monitor.database to an existing database and restart pgherd"
	case o == decide.Refused:
		return "connection refused"
	case o == decide.TimedOut:
		return "timed out waiting for an answer"
	}
	return text.WithoutLocalPorts(node.Reason(err))
}

// isStorageError reports whether err shows that a server cannot open its own files. Messages may be
// translated, so the error is recognized by the source file that raises it.
func isStorageError(err error) bool {
	pg, ok := errors.AsType[*pgconn.PgError](err)
	if !ok {
		return false
	}
	switch pg.Code {
	case sqlstate.UndefinedFile, sqlstate.IOError, sqlstate.InsufficientPrivilege, sqlstate.InternalError, sqlstate.DataCorrupted:
		return slices.Contains([]string{"md.c", "relmapper.c", "controldata_utils.c", "slru.c", "fd.c"}, pg.File)
	case sqlstate.InvalidCatalogName: // A database that does not exist has no detail, but one whose directory is missing does.
		return pg.Detail != "" && pg.File == "postinit.c"
	}
	return false
}

// queryBasics reads a node's identity, role and WAL positions. Even a very busy node can answer this
// query.
func queryBasics(ctx context.Context, conn *pgx.Conn, r *decide.Report) error {
	var inRecovery bool
	var timeline, version, resumed, flushed int64
	var wal cluster.WALSizes
	var received, replayed string
	var from decide.Receiver
	err := conn.QueryRow(ctx, sql.Probe).Scan(&inRecovery, &r.SystemID, &timeline, &received, &replayed,
		&from.Status, &from.Host, &from.Port, &version, &r.Paused, &r.Started, &r.EndUnknown, &resumed, &flushed, &wal.Block, &wal.Segment,
		&r.CleanStart, &r.Uptime, &r.Ended.Xmax, &r.Ended.Running)
	if err != nil {
		return err
	}
	r.Timeline, r.TimelineUncertain, r.Major = cluster.Timeline(timeline), inRecovery && from.Status == "", int(version/10000)
	r.IP, _, _ = net.SplitHostPort(conn.PgConn().Conn().RemoteAddr().String()) // A Unix-domain socket has none.
	r.Resumed, r.Flushed = cluster.LSN(resumed), cluster.LSN(flushed)
	if flushed%wal.Block != 0 { // A flush stops inside a record only at a page boundary, and a crash discards such a record.
		r.Durable = r.Flushed
	}
	if r.Received, err = cluster.ParseLSN(received); err != nil {
		return err
	}
	if r.Replayed, err = cluster.ParseLSN(replayed); err != nil {
		return err
	}
	r.Role = cluster.Standby
	if !inRecovery {
		r.Role = cluster.Primary
		r.Received, r.Replayed = wal.RecordEnd(r.Received), wal.RecordEnd(r.Replayed)
	}
	r.Received = max(r.Received, r.Durable) // A commit may come between the two positions of the query.
	return nil
}
