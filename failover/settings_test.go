package failover

import (
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/pgherd/pgherd/failover/decide"
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/node"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// TestSettingsForTheNewRole checks that a failover overrides settings that would keep a standby from
// becoming a writable primary or from following the new primary.
func TestSettingsForTheNewRole(t *testing.T) {
	t.Parallel()
	r := newRig(t, 2)
	r.stop()
	for id := cluster.NodeID(1); id < 3; id++ {
		r.pg.Exec(id, "ALTER SYSTEM SET recovery_target_timeline = 'current'")
		r.pg.Exec(id, "ALTER SYSTEM SET default_transaction_read_only = on")
		r.pg.Stop(id)
		r.pg.Start(id)
	}
	r.start()
	r.await("all nodes up", r.allUp)
	r.write(0, 1, 2)
	r.pg.Kill(0)
	r.await("a new primary", func(s *cluster.Snapshot) bool { return s.WritableNode() > 0 && r.streaming(s, 3-s.WritableNode()) })
	r.awaitIdle() // The failover restarts the other standby after it has repointed it.
	p := r.topology.Current().WritableNode()
	r.write(p)
	r.pg.AwaitCaughtUp(p, 3-p)
}

// TestSettingsOfOrdinarySessions checks that session defaults do not affect pgherd's connections. For
// example, a standby rejects serializable transactions.
func TestSettingsOfOrdinarySessions(t *testing.T) {
	t.Parallel()
	r := newRig(t, 1)
	r.stop()
	for id := range cluster.NodeID(2) {
		r.pg.Exec(id, "ALTER SYSTEM SET default_transaction_isolation = 'serializable'")
		r.pg.Exec(id, "ALTER SYSTEM SET statement_timeout = '1ms'")
		r.pg.Stop(id)
		r.pg.Start(id)
	}
	r.start()
	r.await("all nodes up", r.allUp)
	if err := r.engine.Promote(t.Context(), 1, decide.Switchover, nil); err != nil {
		t.Fatal(err)
	}
}

// TestTimeoutsOfOrdinarySessions checks that session timeouts are disabled on pgherd's connections, so
// that they cannot interrupt an action such as a long checkpoint. The set of timeouts depends on the
// server's version.
func TestTimeoutsOfOrdinarySessions(t *testing.T) {
	t.Parallel()
	pg := pgtest.Cluster(t, 0)
	limits := func(conn *pgx.Conn, where string) []string {
		t.Helper()
		rows, _ := conn.Query(t.Context(), "SELECT name FROM pg_settings WHERE name IN ('statement_timeout', 'lock_timeout', 'idle_session_timeout', 'transaction_timeout') AND "+where)
		names, err := pgx.CollectRows(rows, pgx.RowTo[string])
		if err != nil {
			t.Fatal(err)
		}
		return names
	}
	for _, name := range limits(pg.Conn(0), "true") {
		pg.Exec(0, "ALTER SYSTEM SET "+name+" = '1h'")
	}
	pg.Stop(0)
	pg.Start(0)
	conn, err := connect(t.Context(), pg.Node(0), pg.Credentials())
	if err != nil {
		t.Fatal(err)
	}
	defer node.Close(conn)
	if left := limits(conn, "setting <> '0'"); len(left) > 0 {
		t.Errorf("pgherd's own connection has %v", left)
	}
}
