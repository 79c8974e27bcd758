package server

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/pool"
)

// TestPinnedSessionsLeaveRoom checks that pinned sessions leave server connections for other sessions,
// and that a client that times out in the queue is told which sessions are pinned.
func TestPinnedSessionsLeaveRoom(t *testing.T) {
	t.Parallel()
	r := newRig(t, func(c *rigConfig) {
		c.Auth, c.Pool.QueryWaitNotify = config.AuthTrust, 100*time.Millisecond
		c.pools.Limits = func(pool.Key) pool.Limits { return pool.Limits{Size: 2, MaxPinned: 2} }
	})
	writer := r.connect()
	for i := range 4 {
		if i > 0 {
			mustExec(t, writer, "create table if not exists t (i int)")
		}
		r.raw("application_name", "worker").do(fmt.Sprintf("select pg_advisory_lock(%d)", i), "T D: C:SELECT_1 Z:I")
	}
	// The short timeout applies only now, because it also limits the wait for a new server connection.
	r.reconfigure(func(c *rigConfig) { c.Pool.QueryWaitTimeout = time.Second })
	r.syncLoops()
	_, err := writer.Exec(t.Context(), "insert into t values (1)")
	var pgErr *pgconn.PgError
	if !errors.As(err, &pgErr) || pgErr.Code != "08000" || !strings.Contains(pgErr.Hint, "advisory lock: client ") || !strings.Contains(pgErr.Hint, "(worker, 127.0.0.1:") {
		t.Errorf("with four pinned: %v", err)
	}
}
