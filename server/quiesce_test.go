package server

import (
	"testing"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/pool"
)

// TestQueuedWriteIsHeld checks that a write which was routed before the writes were held does not start afterward.
// Quiesce may already have returned by then, and the primary would be stopped under that write.
func TestQueuedWriteIsHeld(t *testing.T) {
	t.Parallel()
	r := newRig(t, 0, func(s *rigConfig, p *pool.Config, _ *int) { s.Auth, p.Size = config.AuthTrust, 1 })
	r.cluster.Exec(0, "create table t (n int)")
	direct := r.cluster.Conn(0)
	holder, writer := r.raw(), r.raw()
	publish := func(change func(*cluster.Snapshot)) {
		s := r.topology.Current().Clone()
		change(s)
		r.topology.Publish(s)
	}
	queueWrite := func() {
		holder.do("begin; insert into t values (0)", "C:BEGIN C:INSERT_0_1 Z:T")
		writer.send(mQuery("insert into t values (1)"))
		await(t, func() bool { return r.queued() == 1 })
	}

	queueWrite()
	publish(func(s *cluster.Snapshot) { s.Hold = cluster.HoldWrites })
	holder.do("rollback", "C:ROLLBACK Z:I")
	if err := r.server.Quiesce(t.Context(), 0); err != nil {
		t.Fatal(err)
	}
	if n := query[int](t, direct, "select count(*) from t"); n != 0 {
		t.Error("the queued write has run while the writes were held")
	}
	publish(func(s *cluster.Snapshot) { s.Hold = cluster.HoldNone })
	writer.want(1, "C:INSERT_0_1 Z:I")

	queueWrite() // Another change of the topology does not hold it up.
	publish(func(s *cluster.Snapshot) { s.FailoverPaused = true })
	holder.do("rollback", "C:ROLLBACK Z:I")
	writer.want(1, "C:INSERT_0_1 Z:I")
}
