package failover

import (
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// TestExternalPromotion checks that pgherd accepts a promotion that was made while it was not running.
// The test stops the primary, promotes a standby and repoints the other one. pgherd must use the
// promoted node as the primary and promote no other node.
func TestExternalPromotion(t *testing.T) {
	t.Parallel()
	r := newRig(t, 2)
	r.write(0, 1, 2)
	r.stop()
	r.pg.Stop(0)
	r.pg.Exec(1, "SELECT pg_promote()")
	standby := r.pg.Conn(2)
	if err := alterSystem(t.Context(), standby, map[string]string{"primary_conninfo": r.pg.Node(1).PrimaryConninfo(r.pg.Node(2), r.config.Monitor)}); err != nil {
		t.Fatal(err)
	}
	r.pg.Exec(2, "ALTER SYSTEM SET primary_slot_name = ''")
	r.pg.Reload(2)
	conn := r.pg.Conn(1)
	pgtest.Await(t, 30*time.Second, "node 2 to follow node 1", func() bool {
		var streaming bool
		err := conn.QueryRow(t.Context(), "SELECT count(*) > 0 FROM pg_stat_replication WHERE state = 'streaming'").Scan(&streaming)
		return err == nil && streaming
	})
	r.write(1, 2)
	r.start()
	r.await("node 1 to be accepted as the primary", func(s *cluster.Snapshot) bool {
		return s.WritableNode() == 1 && s.Nodes[2].Status == cluster.Up && s.Nodes[0].Status == cluster.Down
	})
	changes, err := r.engine.Changes(t.Context())
	if err != nil || len(changes) != 1 || changes[0].Kind != "outside" || changes[0].From != 0 || changes[0].To != 1 {
		t.Errorf("the history of the changes: %+v, %v", changes, err)
	}
	var recovery bool
	if err := r.pg.Conn(2).QueryRow(t.Context(), "SELECT pg_is_in_recovery()").Scan(&recovery); err != nil || !recovery {
		t.Errorf("node 2 has been promoted as well: %v", err)
	}
}
