package e2e

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

func (r *rig) mustRun(c *pgx.Conn, statements ...string) {
	r.Helper()
	for _, s := range statements {
		if _, err := c.Exec(r.Context(), s); err != nil {
			r.Fatalf("%s: %v", s, err)
		}
	}
}

// TestSwitchoverReleasesSecondConnection checks that a request survives a switchover although it cannot finish
// before a held write has.
func TestSwitchoverReleasesSecondConnection(t *testing.T) {
	pgtest.Long(t)
	pgtest.Timed(t) // The checkpoint must end while the advisory lock is still new; see newPinAge in package server.
	t.Parallel()
	r := startRig(t, 1, "")
	r.mustPSQL("bench", "CREATE TABLE t (n int)")
	request, second, console := r.client(), r.client(), r.open("pgpool", "")
	for i, c := range []struct{ begin, end string }{{"BEGIN", "COMMIT"}, {"SELECT pg_advisory_lock(1)", "SELECT pg_advisory_unlock(1)"}} {
		r.awaitStreaming()
		r.mustRun(request, c.begin, "INSERT INTO t VALUES (1)")
		done := make(chan error, 1)
		go func() {
			_, err := console.Exec(t.Context(), fmt.Sprint("PROMOTE NODE ", 1-i))
			done <- err
		}()
		pgtest.Await(t, time.Minute, "writes to be held", func() bool { return r.app.Topology().Current().Hold == cluster.HoldWrites })
		r.mustRun(second, "INSERT INTO t VALUES (2)")
		r.mustRun(request, c.end)
		if err := <-done; err != nil {
			t.Fatal(err)
		}
	}
	if sum := r.mustPSQL("bench", "SELECT sum(n) FROM t"); sum != "6\n" {
		t.Errorf("the rows add up to %s", sum)
	}
}

// TestSwitchoverRepeatsRead checks that a switchover does not wait for a read that would never end on the old primary.
func TestSwitchoverRepeatsRead(t *testing.T) {
	t.Parallel()
	r := startRig(t, 1, "")
	r.awaitStreaming()
	reader, direct := r.client(), r.cluster.Conn(0)
	r.mustRun(reader, "CREATE TABLE t AS SELECT 7 AS n")
	pgtest.Await(t, time.Minute, "the catalog to show the table", func() bool {
		return strings.Contains(r.mustPSQL("bench", "EXPLAIN ROUTE SELECT n FROM t"), "balanced")
	})
	r.mustRun(reader, "SET pgherd.route = 'primary'")
	r.mustRun(direct, "BEGIN", "LOCK t")
	n, done := 0, make(chan error, 1)
	go func() { done <- reader.QueryRow(t.Context(), "SELECT n FROM t", pgx.QueryExecModeExec).Scan(&n) }()
	pgtest.Await(t, time.Minute, "the read to wait", func() (waits bool) {
		return direct.QueryRow(t.Context(), "SELECT EXISTS (SELECT FROM pg_locks WHERE NOT granted)").Scan(&waits) == nil && waits
	})
	if out := r.mustPSQL("pgpool", "PROMOTE NODE 1"); strings.Contains(out, "have not finished") {
		t.Errorf("the switchover has waited for the read:\n%s", out)
	}
	if err := <-done; err != nil || n != 7 {
		t.Errorf("the read returned %d, %v", n, err)
	}
}
