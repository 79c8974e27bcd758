package server

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// TestManualRetryLoop runs the manual's loop, and cuts the server connection while a trigger waits for a lock. An immediate
// trigger waits in the middle of the transaction, and a deferred one in its COMMIT.
func TestManualRetryLoop(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile("../docs/applications.md")
	if err != nil {
		t.Fatal(err)
	}
	_, loop, _ := strings.Cut(string(page), "```python\n")
	loop, _, _ = strings.Cut(loop, "```")
	const caller = `
import sys
time.sleep = lambda _: print(sys.exc_info()[1].sqlstate)
with psycopg.connect(sys.argv[1], autocommit=True) as conn:
    run_once(conn, "first", lambda c: c.execute(f"set constraints all {sys.argv[2]}; insert into orders default values"))`
	r := schemaRig(t, `create table requests (id text primary key); create table orders ();
		create function hold() returns trigger language plpgsql as 'begin perform pg_advisory_xact_lock(1); return null; end';
		create constraint trigger hold after insert on orders deferrable for each row execute function hold()`, withPoolSize(2))
	direct := r.cluster.Conn(0)
	for timing, code := range map[string]string{"immediate": "40001", "deferred": "08007"} {
		pgtest.Step(t, code, func(t *testing.T) {
			var out strings.Builder
			cmd := exec.CommandContext(t.Context(), pgtest.Python(t, "psycopg"), "-c", loop+caller, r.dsn(), timing)
			cmd.Stdout, cmd.Stderr = &out, &out
			mustExec(t, direct, "truncate requests, orders; select pg_advisory_lock(1)")
			if err := cmd.Start(); err != nil {
				t.Fatal(err)
			}
			const waiting = "select count(*) from pg_locks where not granted"
			await(t, func() bool { return query[int](t, direct, waiting) == 1 })
			r.server.DisconnectNode(0)
			await(t, func() bool { return query[int](t, direct, waiting) == 2 }) // The second attempt waits for the first.
			mustExec(t, direct, "select pg_advisory_unlock(1)")
			if err := cmd.Wait(); err != nil || out.String() != code+"\n" {
				t.Errorf("the loop ends with %v after these errors: %s", err, &out)
			}
			if n := query[int](t, direct, "select count(*) from orders"); n != 1 {
				t.Errorf("there are %d orders", n)
			}
		})
	}
}
