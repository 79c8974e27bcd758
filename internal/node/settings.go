package node

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/pgherd/pgherd/internal/node/privilege"
	"github.com/pgherd/pgherd/sql"
)

// DisableStatementLogging keeps later statements on conn out of the server's log, as far as the role's
// privileges allow. Use it for statements that contain a password, and for those that run several times
// per second, which would fill the disk of a server that logs all statements. Errors are still logged.
func DisableStatementLogging(ctx context.Context, conn *pgx.Conn) {
	setStatementLogging(ctx, conn, false)
}

// RestoreStatementLogging undoes DisableStatementLogging.
func RestoreStatementLogging(ctx context.Context, conn *pgx.Conn) {
	setStatementLogging(ctx, conn, true)
}

func setStatementLogging(ctx context.Context, conn *pgx.Conn, on bool) {
	superuser := conn.PgConn().ParameterStatus("is_superuser") == "on"
	if superuser || majorVersion(conn) >= privilege.MinVersionParameterGrants {
		// The error is ignored. A server that refuses just keeps logging, and a broken connection fails
		// the next query.
		_, _ = conn.Exec(ctx, sql.SetRecording(on, superuser))
	}
}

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
