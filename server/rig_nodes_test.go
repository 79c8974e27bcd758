package server

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// This file has the helpers that act on the nodes, or find out which node serves a read.

// direct returns a client that is connected directly to the primary.
func (r *rig) direct() *rawClient {
	r.Helper()
	addr := r.addr
	defer func() { r.addr = addr }()
	r.addr = r.cluster.Node(0).Address()
	secret, _ := r.server.auth.Users().ServerSecret("bench")
	c := r.dialRaw()
	c.login("bench", secret, "bench")
	return c
}

func (r *rig) exec(c *pgx.Conn, sql string) {
	r.Helper()
	if _, err := c.Exec(context.Background(), sql, pgx.QueryExecModeSimpleProtocol); err != nil {
		r.Fatalf("%s: %v", sql, err)
	}
}

func (r *rig) execAll(c *pgx.Conn, statements ...string) {
	r.Helper()
	for _, sql := range statements {
		if _, err := c.Exec(r.Context(), sql); err != nil {
			r.Fatalf("%s: %v", sql, err)
		}
	}
}

// terminateBackends terminates the backends of a node that serve clients.
func (r *rig) terminateBackends(node cluster.NodeID) {
	r.Helper()
	conn := r.cluster.Conn(node)
	const servers = "from pg_stat_activity where usename = 'bench' and backend_type = 'client backend' and pid <> pg_backend_pid() and query not like '%lsn%'"
	query[int](r.T, conn, "select count(pg_terminate_backend(pid)) "+servers)
	await(r.T, func() bool { return query[int](r.T, conn, "select count(*) "+servers) == 0 })
}

// busyBackends counts the backends that are not idle and whose query contains marker.
func (r *rig) busyBackends(marker string) int {
	c, err := r.cluster.Connect(r.Context(), 0, "postgres")
	if err != nil {
		r.Fatal(err)
	}
	defer c.Close(r.Context())
	return query[int](r.T, c, "select count(*) from pg_stat_activity where state <> 'idle' and pid <> pg_backend_pid() and query like '%' || $1 || '%'", marker)
}

func (r *rig) awaitCaughtUp() {
	for _, n := range r.cluster.Nodes()[1:] {
		r.cluster.AwaitCaughtUp(0, n.ID)
	}
}

// waitForStandby makes a read wait for a lagging standby instead of running on the primary. A standby
// can lag for many seconds, because the primary is slow to flush WAL that no commit follows.
func waitForStandby(s *rigConfig) {
	s.Routing.CatchupWait = testTimeout * 3 / 4
}

const (
	whichNode        = "select standby from place" // The view hides pg_is_in_recovery, which would affect routing.
	onStandbyInBlock = "T D:t C:SELECT_1 Z:T"
	onPrimaryInBlock = "T D:f C:SELECT_1 Z:T"
	begun            = "C:BEGIN Z:T"
	committed        = "C:COMMIT Z:I"
	rolledBack       = "C:ROLLBACK Z:I"
)

// standbyProbeBody completes the definition of a function that reports whether it runs on a standby.
// pgherd treats a setting with a computed name as an application's setting, so the function may run on
// any node.
const standbyProbeBody = " returns bool language sql stable as 'select current_setting(lower(''in_hot_standby''))::bool'"

// wantNode checks where queries run. If standby is set, it waits until they reach the standby, because
// the standby and the catalog snapshot may lag. Otherwise they must run on the primary.
func (r *rig) wantNode(c *pgx.Conn, standby bool, queries ...string) {
	r.Helper()
	for _, sql := range queries {
		if standby {
			pgtest.Await(r, 20*time.Second, sql+" on the standby", func() bool { return r.ranOnStandby(c, sql) })
		} else if r.ranOnStandby(c, sql) {
			r.Errorf("%s: ran on the standby", sql)
		}
	}
}

// awaitOnStandby waits until a statement that matches the pattern sleeps on the standby.
func (r *rig) awaitOnStandby(t *testing.T, like string) {
	t.Helper()
	watch := r.cluster.Conn(1)
	await(t, func() bool {
		return query[int](t, watch, "select count(*) from pg_stat_activity where state = 'active' and wait_event = 'PgSleep' and query like $1", like) > 0
	})
}

// awaitReadOn repeats a read until the given node serves it. A session may have to wait for a token
// before it can change its standby.
func (r *rig) awaitReadOn(c *pgx.Conn, sql string, want int) {
	r.Helper()
	for deadline := time.Now().Add(testTimeout); time.Now().Before(deadline); {
		before := r.server.Selects(cluster.NodeID(want))
		r.exec(c, sql+" 1")
		if r.server.Selects(cluster.NodeID(want)) > before {
			return
		}
	}
	r.Errorf("%s: never answered by node %d", sql, want)
}

// openOnStandby counts the clients' open transactions on node 1.
func (r *rig) openOnStandby() int {
	return query[int](r.T, r.cluster.Conn(1), "select count(*) from pg_stat_activity where usename = 'bench' and application_name = '' and state like 'idle in%'")
}

// explainRoute runs EXPLAIN ROUTE and returns its output.
func explainRoute(t *testing.T, c *pgx.Conn, sql string, mode pgx.QueryExecMode) string {
	t.Helper()
	rows, err := c.Query(context.Background(), "explain route "+sql, mode)
	if err != nil {
		t.Fatal(err)
	}
	lines, err := pgx.CollectRows(rows, pgx.RowTo[string])
	if err != nil {
		t.Fatalf("%s: %v", sql, err)
	}
	return strings.Join(lines, "\n")
}

// newestWrite describes the last write that reads must see.
func (r *rig) newestWrite() string {
	_, withoutPosition := r.server.cluster.writes.Before(0)
	return fmt.Sprint(withoutPosition, r.server.cluster.writes.Newest())
}
