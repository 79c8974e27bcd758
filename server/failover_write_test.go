package server

import (
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// TestWriteAnsweredAfterFailover checks a write whose reply is still unread when its epoch ends.
func TestWriteAnsweredAfterFailover(t *testing.T) {
	t.Parallel()
	t.Run("a replaced primary confirms nothing", func(t *testing.T) {
		t.Parallel()
		writeDuringFailover(t, 1).want(1, "E:08007 Z:I")
	})
	t.Run("a lost write is reported before the next read", func(t *testing.T) {
		t.Parallel()
		c := writeDuringFailover(t, 0)
		c.want(1, "C:INSERT_0_1 Z:I")
		c.do("select count(*) from t", "E:40001 Z:I")
	})
}

// writeDuringFailover returns a client whose write node 0 has answered just before a new epoch began.
func writeDuringFailover(t *testing.T, primary cluster.NodeID) *rawClient {
	r := newRig(t, withStandbys(1), func(s *rigConfig) { s.Auth = config.AuthTrust })
	r.cluster.Exec(0, "create table t (n int)")
	r.cluster.AwaitCaughtUp(0, 1)
	// Two connections are needed, because pg_stat_activity does not change within a transaction.
	holder, watcher := r.cluster.Conn(0), r.cluster.Conn(0)
	exec := func(sql string) {
		if _, err := holder.Exec(t.Context(), sql); err != nil {
			t.Error(err)
		}
	}
	inserting := func(wait string) func() bool {
		return func() (yes bool) {
			err := watcher.QueryRow(t.Context(), "select exists (select from pg_stat_activity where query like 'insert into t%' and wait_event_type = $1)", wait).Scan(&yes)
			return err == nil && yes
		}
	}
	exec("begin")
	exec("lock t in exclusive mode")
	c := r.raw()
	c.send(mQuery("insert into t values (1)"))
	pgtest.Await(t, 10*time.Second, "the write to wait", inserting("Lock"))
	failedOver := make(chan struct{})
	r.server.workers[0].loop.Post(func() { // The event loop reads nothing while this function runs.
		defer close(failedOver)
		exec("commit")
		pgtest.Await(t, 10*time.Second, "the write to be answered", inserting("Client"))
		r.failOver(primary)
	})
	<-failedOver
	return c
}

// failOver makes a node the primary. The node has none of the WAL of the epoch that ends.
func (r *rig) failOver(to cluster.NodeID) {
	r.changeTopology(func(s *cluster.Snapshot) {
		s.Switches = append(s.Switches, cluster.Switch{EndedEpoch: s.Epoch, LSN: 1})
		s.Epoch++
		s.Nodes[s.Primary].Role, s.Nodes[to].Role = cluster.Standby, cluster.Primary
		s.Primary = to
	})
}
