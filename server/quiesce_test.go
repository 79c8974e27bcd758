package server

import (
	"testing"

	"github.com/pgherd/pgherd/internal/cluster"
)

// TestQueuedWriteIsHeld checks that a write which was routed before the writes were held does not start afterward.
// Quiesce may already have returned by then, and the primary would be stopped under that write.
func TestQueuedWriteIsHeld(t *testing.T) {
	t.Parallel()
	r := newRig(t, trust, withPoolSize(1))
	r.cluster.Exec(0, "create table t (n int)")
	direct := r.cluster.Conn(0)
	holder, writer := r.raw(), r.raw()
	queueWrite := func() {
		holder.do("begin; insert into t values (0)", "C:BEGIN C:INSERT_0_1 Z:T")
		writer.send(mQuery("insert into t values (1)"))
		await(t, func() bool { return r.queued() == 1 })
	}

	queueWrite()
	r.changeTopology(func(s *cluster.Snapshot) { s.Hold = cluster.HoldWrites })
	holder.do("rollback", "C:ROLLBACK Z:I")
	if err := r.server.Quiesce(t.Context(), 0); err != nil {
		t.Fatal(err)
	}
	if n := query[int](t, direct, "select count(*) from t"); n != 0 {
		t.Error("the queued write has run while the writes were held")
	}
	r.changeTopology(func(s *cluster.Snapshot) { s.Hold = cluster.HoldNone })
	writer.want(1, "C:INSERT_0_1 Z:I")

	queueWrite() // Another change of the topology does not hold it up.
	r.changeTopology(func(s *cluster.Snapshot) { s.FailoverPaused = true })
	holder.do("rollback", "C:ROLLBACK Z:I")
	writer.want(1, "C:INSERT_0_1 Z:I")
}

// TestQueuedReadAvoidsDrainingStandby checks that a read which was queued for a standby does not start there once the
// standby is draining. Another change of the topology leaves the read on its standby.
func TestQueuedReadAvoidsDrainingStandby(t *testing.T) {
	t.Parallel()
	r := newRig(t, withStandbys(1), trust, withPoolSize(1))
	r.cluster.Exec(0, "create table t (n int)")
	r.awaitCaughtUp()
	holder, reader := r.raw(), r.raw()
	const read = "/*pgherd: node=1*/ select pg_is_in_recovery(), count(*) from t"
	queueRead := func(change func(*cluster.Snapshot)) {
		holder.do("/*pgherd: node=1*/ begin read only", "C:BEGIN Z:T")
		if holder.firstValue(read) != "t" {
			t.Fatal("the transaction does not run on the standby")
		}
		reader.send(mQuery(read))
		await(t, func() bool { return r.queued() == 1 })
		r.changeTopology(change)
		holder.do("rollback", "C:ROLLBACK Z:I")
	}

	queueRead(func(s *cluster.Snapshot) { s.FailoverPaused = true })
	reader.want(1, "T D:t,0 C:SELECT_1 Z:I")
	queueRead(func(s *cluster.Snapshot) { s.Nodes[1].Draining = true })
	reader.want(1, "T D:f,0 C:SELECT_1 Z:I")
}
