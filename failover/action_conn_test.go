package failover

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// TestActionConn checks that actions reuse one connection per node, that a broken connection is
// replaced, and that a slow action does not block another action.
func TestActionConn(t *testing.T) {
	t.Parallel()
	r := newRig(t, 1)
	session := func(during func()) (pid uint32) {
		t.Helper()
		err := r.engine.runner.withActionConn(t.Context(), 1, func(c *pgx.Conn) error {
			pid = c.PgConn().PID()
			during()
			_, err := c.Exec(t.Context(), "SELECT 1")
			return err
		})
		if err != nil {
			t.Error(err)
		}
		return pid
	}
	nothing := func() {}
	var first uint32
	// The engine's own actions may use it too.
	pgtest.Await(t, 20*time.Second, "two actions with the same session", func() bool {
		first = session(nothing)
		return session(nothing) == first
	})
	var concurrent uint32
	if outer := session(func() { concurrent = session(nothing) }); concurrent == outer {
		t.Error("two actions had one connection at the same time")
	}
	r.pg.Exec(1, "SELECT pg_terminate_backend($1)", first)
	direct := r.pg.Conn(1)
	pgtest.Await(t, 10*time.Second, "the session to end", func() (ended bool) {
		err := direct.QueryRow(t.Context(), "SELECT NOT EXISTS (SELECT FROM pg_stat_activity WHERE pid = $1)", first).Scan(&ended)
		return err == nil && ended
	})
	if next := session(nothing); next == first {
		t.Error("a session that has ended was used")
	}
	var failed uint32
	err := r.engine.runner.withActionConn(t.Context(), 1, func(c *pgx.Conn) error {
		failed = c.PgConn().PID()
		return context.Canceled
	})
	if next := session(nothing); next == failed || !errors.Is(err, context.Canceled) {
		t.Errorf("after an action that failed with %v its session was used", err)
	}
}
