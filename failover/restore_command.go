package failover

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/pgherd/pgherd/failover/decide"
	"github.com/pgherd/pgherd/sql"

	"github.com/jackc/pgx/v5"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/host"
	"github.com/pgherd/pgherd/internal/sleep"
)

// A server always waits for its restore_command, even during a promotion, and the archive may have
// failed together with the primary. That wait cannot be interrupted: if a signal kills the command,
// recovery fails and the server exits. The only remedy is to restart the server without the command,
// which needs access to the node's host.

// restoreCommandTimeout is how long restoring one file may take. It is capped at half of the action's
// timeout.
const restoreCommandTimeout = 5 * time.Second

var errRestoreHangs = errors.New("PostgreSQL is waiting for a restore_command that has not finished; add a timeout to that command")

// restoreWatch detects a startup process that hangs in restore_command.
type restoreWatch struct {
	timeout time.Duration // timeout is 0 to wait forever.
	at      cluster.LSN
	since   time.Time // since is when the current wait began, or zero if the process is not waiting.
}

// watchRestore returns a restoreWatch for an action that does not need the archive. It never fires for
// a node whose host pgherd cannot access.
func (r *runner) watchRestore(a decide.Action) restoreWatch {
	if !r.node(a.Node).Access.HasHostAccess() {
		return restoreWatch{}
	}
	return restoreWatch{timeout: min(restoreCommandTimeout, r.actionTimeout(a)/2)}
}

// hangs reports whether restore_command has exceeded the timeout. Call it repeatedly with the replay
// position and the startup process's wait event.
func (w *restoreWatch) hangs(now time.Time, at cluster.LSN, event string) bool {
	switch {
	case event != "RestoreCommand":
		w.since = time.Time{}
	case w.since.IsZero() || at != w.at:
		w.at, w.since = at, now
	}
	return w.timeout > 0 && !w.since.IsZero() && now.Sub(w.since) > w.timeout
}

// retryWithoutArchive calls f. If f finds that restore_command hangs, it restarts the server without
// the command and calls f once more.
func (r *runner) retryWithoutArchive(ctx context.Context, id cluster.NodeID, f func() (decide.Result, error)) (decide.Result, error) {
	found, err := f()
	if !errors.Is(err, errRestoreHangs) {
		return found, err
	}
	r.log.Warn("restore_command hangs; restarting the server without it", "node", id)
	var command, file string
	err = r.withNewConn(ctx, id, func(c *pgx.Conn) error {
		return c.QueryRow(ctx, sql.RestoreCommandSource).Scan(&command, &file)
	})
	if err == nil {
		err = r.restartWith(ctx, id, map[string]string{"restore_command": disabledRestoreCommand(command, file)})
	}
	if err != nil {
		return found, err
	}
	return f()
}

// disabledRestoreCommand returns a temporary restore_command that never finds a file. command is the
// node's own, and file is where that is set.
func disabledRestoreCommand(command, file string) string {
	if file != "" && !strings.HasSuffix(file, "/postgresql.auto.conf") {
		command = ""
	}
	return host.TemporaryRestoreCommand("exit 1", command)
}

// timelineSwitchTimeout is how long a standby stays without its restore_command while it streams an
// older timeline.
const timelineSwitchTimeout = 2 * time.Second

// awaitTimeline lets a standby that runs without its restore_command reach the timeline of a.To. A standby asks
// its archive at each change of timeline, so it would hang there again.
func (r *runner) awaitTimeline(ctx context.Context, c *pgx.Conn, a decide.Action) {
	var command string
	var own, source decide.Report
	if c.QueryRow(ctx, sql.RestoreCommand).Scan(&command) != nil || !strings.Contains(command, host.RestoreCommandMarker) ||
		r.identifyServer(ctx, r.node(a.To), &source) != nil {
		return
	}
	for end := time.Now().Add(timelineSwitchTimeout); time.Now().Before(end); sleep.For(ctx, minWaitInterval) {
		if queryBasics(ctx, c, &own) != nil || own.Timeline >= source.Timeline {
			return
		}
	}
}

// needsOwnRestoreCommand reports whether a server's current restore_command is a temporary one that has not been
// reset yet. PostgreSQL 13 keeps running the temporary command after the reset, until it restarts.
func needsOwnRestoreCommand(ctx context.Context, c *pgx.Conn, current string) bool {
	if _, temporary := host.OwnRestoreCommand(current); !temporary {
		return false
	}
	var awaitsRestart bool
	return c.QueryRow(ctx, sql.RestoreCommandAwaitsRestart).Scan(&awaitsRestart) != nil || !awaitsRestart
}

// reenableRestoreCommand restores the original restore_command on a server that has left recovery or is
// streaming.
func (r *runner) reenableRestoreCommand(ctx context.Context, c *pgx.Conn, id cluster.NodeID) {
	var now string
	err := c.QueryRow(ctx, sql.RestoreCommand).Scan(&now)
	command, disabled := host.OwnRestoreCommand(now)
	switch {
	case err != nil || !disabled:
	case command == "":
		err = r.resetSystem(ctx, c, id, "restore_command")
	default:
		err = r.alterSystem(ctx, c, id, map[string]string{"restore_command": command})
	}
	if err != nil {
		r.log.Warn("could not re-enable restore_command", "node", id, "error", err)
	}
}
