package rights

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/pgherd/pgherd/internal/cluster"
)

// Connect opens a connection for pgherd's own work, and disables the timeouts that the node sets for
// ordinary sessions. config comes from certs.ConnConfig.
func Connect(ctx context.Context, config *pgx.ConnConfig) (*pgx.Conn, error) {
	conn, err := pgx.ConnectConfig(ctx, config)
	if err != nil {
		return nil, &connectError{err}
	}
	if err := disableTimeouts(ctx, conn); err != nil {
		_ = conn.Close(ctx) // The first error is the more useful one.
		return nil, err
	}
	return conn, nil
}

// connectError shortens a connection error to one line. pgx reports every attempt, and with
// sslmode=prefer the first one usually says only that the server has no TLS.
type connectError struct{ err error }

func (f *connectError) Error() string { return Reason(f.err) }

// Reason returns the cause of a connection error in one line.
func Reason(err error) string {
	if stale, ok := errors.AsType[*cluster.StalePasswordError](err); ok {
		return Reason(stale.Refusal) + "; " + stale.Cause.Error()
	}
	var pgErr *pgconn.PgError
	if !errors.As(err, &pgErr) {
		attempts := strings.Split(strings.TrimSpace(err.Error()), "\n")
		return strings.TrimSpace(attempts[len(attempts)-1])
	}
	if pgErr.Detail != "" {
		return pgErr.Message + ": " + strings.TrimSuffix(pgErr.Detail, ".") + " (SQLSTATE " + pgErr.Code + ")"
	}
	return pgErr.Message + " (SQLSTATE " + pgErr.Code + ")"
}

func (f *connectError) Unwrap() error { return f.err }

// disableTimeouts turns off idle_session_timeout, which would close an idle connection that is kept for
// later use, and transaction_timeout, which would end a long checkpoint. The other timeouts are
// disabled in the startup packet (cluster.Node.OwnConninfo), but older servers reject a login that
// names these two.
func disableTimeouts(ctx context.Context, conn *pgx.Conn) error {
	limits := ""
	if majorVersion(conn) >= 14 {
		limits += "SET idle_session_timeout = 0;"
	}
	if majorVersion(conn) >= 17 {
		limits += "SET transaction_timeout = 0;"
	}
	if limits == "" {
		return nil
	}
	return conn.PgConn().Exec(ctx, limits).Close() // Use a simple Query, because this may be a replication connection.
}

// majorVersion returns the server's major version.
func majorVersion(conn *pgx.Conn) (major int) {
	// The value looks like "17.4 (Debian)" or "19beta1".
	_, _ = fmt.Sscan(conn.PgConn().ParameterStatus("server_version"), &major)
	return major
}
