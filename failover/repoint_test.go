package failover

import (
	"testing"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// TestStandbyWasAwayDuringAFailover checks that a standby that was down during a failover is repointed
// automatically when it returns, even if pgherd was restarted in between.
func TestStandbyWasAwayDuringAFailover(t *testing.T) {
	pgtest.Long(t)
	t.Parallel()
	// Replication is asynchronous, because the absence of a synchronous standby would block the failover.
	r := newRigOn(t, pgtest.Cluster(t, 2, pgtest.WithSetting("synchronous_standby_names", "")))
	r.write(0, 1, 2)
	r.pg.Kill(2)
	r.await("node 2 down", func(s *cluster.Snapshot) bool { return s.Nodes[2].Status == cluster.Down })
	r.pg.Kill(0)
	r.await("the promotion of node 1", func(s *cluster.Snapshot) bool { return s.WritableNode() == 1 })
	r.write(1)
	r.stop()
	r.start()
	r.pg.Start(2)
	r.await("node 2 to follow node 1", func(s *cluster.Snapshot) bool { return s.WritableNode() == 1 && r.streaming(s, 2) })
	r.awaitFollower(1, 2)
	var rows int
	if err := r.pg.Conn(2).QueryRow(t.Context(), "SELECT count(*) FROM t").Scan(&rows); err != nil || rows != 2 {
		t.Errorf("%d rows, %v; want 2", rows, err)
	}
}
