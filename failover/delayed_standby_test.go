package failover

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/pgherd/pgherd/failover/decide"
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// TestDelayedStandbyIsNotChosen checks that a standby with recovery_min_apply_delay is not promoted if
// another standby is available.
func TestDelayedStandbyIsNotChosen(t *testing.T) {
	t.Parallel()
	r := newRig(t, 2)
	r.setApplyDelay(1)
	r.write(0, 2)
	r.pg.Kill(0)
	r.await("the promotion of node 2", func(s *cluster.Snapshot) bool { return s.WritableNode() == 2 })
}

// TestDelayedStandbyIsTheLastChoice checks that a delayed standby is promoted if it is the only one,
// after replaying all WAL that it has received. It also checks that the hooks run.
func TestDelayedStandbyIsTheLastChoice(t *testing.T) {
	t.Parallel()
	r := newRig(t, 1, func(c *decide.Config) {
		c.FailoverCommand, c.FollowPrimaryCommand = "echo lost %d of %P, now %m at %r; exit 3", "echo %d follows %m"
	})
	r.setApplyDelay(1)
	r.write(0)
	sent, conn := r.pg.Position(0), r.pg.Conn(1)
	pgtest.Await(t, 10*time.Second, "node 1 to receive it", func() bool {
		var got string
		err := conn.QueryRow(t.Context(), "SELECT pg_last_wal_receive_lsn()::text").Scan(&got)
		at, bad := cluster.ParseLSN(got)
		return err == nil && bad == nil && at >= sent
	})
	r.pg.Kill(0)
	r.await("the promotion of node 1", func(s *cluster.Snapshot) bool { return s.WritableNode() == 1 })
	var rows int
	if err := r.pg.Conn(1).QueryRow(t.Context(), "SELECT count(*) FROM t").Scan(&rows); err != nil || rows != 1 {
		t.Errorf("%d rows, %v; want 1", rows, err)
	}
	for _, want := range []string{"failover_command failed", "exit status 3", "lost 0 of 0, now 1 at", "0 follows 1"} {
		r.await("the event: "+want, func(*cluster.Snapshot) bool { return r.hasEvent(want) })
	}
}

func (r *rig) setApplyDelay(id cluster.NodeID) {
	r.t.Helper()
	if err := alterSystem(context.Background(), r.pg.Conn(id), map[string]string{"recovery_min_apply_delay": "1h"}); err != nil {
		r.t.Fatal(err)
	}
	r.await("the delay to be seen", func(*cluster.Snapshot) bool {
		var delayed bool
		err := r.pg.Conn(id).QueryRow(context.Background(), "SELECT current_setting('recovery_min_apply_delay') = '1h'").Scan(&delayed)
		return err == nil && delayed
	})
}

func (r *rig) hasEvent(text string) bool {
	for _, e := range r.events.List() {
		if strings.Contains(e.Text, text) {
			return true
		}
	}
	return false
}
