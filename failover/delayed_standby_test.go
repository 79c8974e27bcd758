package failover

import (
	"context"
	"fmt"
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

// TestCanceledFailoverLeavesDelayedStandby lets a silent primary return during a failover that cannot fence it.
func TestCanceledFailoverLeavesDelayedStandby(t *testing.T) {
	t.Parallel()
	r := newRigOn(t, pgtest.Cluster(t, 2, pgtest.WithShape(pgtest.DefaultTimers())), defaultProbeTimeout,
		func(c *decide.Config) { c.Nodes[0].Access, c.FenceCommand = cluster.AccessNone, "exit 1" })
	r.write(0, 1, 2)
	r.setApplyDelay(2)
	r.write(0, 1)
	pgtest.Await(t, 15*time.Second, "the engine to see the delay", func() bool {
		plan, err := r.engine.Explain(t.Context(), 2, decide.Switchover)
		return err == nil && strings.Contains(fmt.Sprint(plan.Obstacles), "replays with a delay")
	})
	r.pg.Freeze(0)
	r.await("the end of the failover", func(*cluster.Snapshot) bool { return r.hasEvent("failover given up") })
	r.pg.Thaw(0)
	r.await("the primary", func(s *cluster.Snapshot) bool { return s.WritableNode() == 0 })
	r.write(0, 1)
	r.awaitTrue(2, "SELECT pg_last_wal_receive_lsn() >= $1::text::pg_lsn", r.pg.Position(0).String())
}

func (r *rig) setApplyDelay(id cluster.NodeID) {
	r.t.Helper()
	if err := alterSystem(context.Background(), r.pg.Conn(id), map[string]string{"recovery_min_apply_delay": "1h"}); err != nil {
		r.t.Fatal(err)
	}
	direct := r.pg.Conn(id)
	r.await("the delay to be seen", func(*cluster.Snapshot) bool {
		var delayed bool
		err := direct.QueryRow(context.Background(), "SELECT current_setting('recovery_min_apply_delay') = '1h'").Scan(&delayed)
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
