package server

import (
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// failOverWithLoss publishes a failover that loses everything that clients have seen.
func (r *rig) failOverWithLoss() { r.failOverAt(cluster.Switch{LSN: 1}) }

// failOverAt ends the current epoch with the given switch, and keeps the same primary.
func (r *rig) failOverAt(w cluster.Switch) {
	r.changeTopology(func(s *cluster.Snapshot) {
		w.EndedEpoch = s.Epoch
		s.Switches = append(s.Switches, w)
		s.Epoch++
	})
	r.awaitPositions()
}

// TestStatementNamesAfterLossyFailover checks that statement names stay consistent after a failover
// that lost data. A Parse that reports the loss creates no statement, and a Close, which PostgreSQL
// never refuses, still takes effect.
func TestStatementNamesAfterLossyFailover(t *testing.T) {
	t.Parallel()
	r := newRig(t, withStandbys(1), func(s *rigConfig) { s.Auth = config.AuthTrust })
	c := r.raw()
	c.do("create table t (n int)", "C:CREATE_TABLE Z:I")
	for range 2 {
		c.do("insert into t values (1)", "C:INSERT_0_1 Z:I")
		r.failOverWithLoss()
		c.send(mParse("n", "select n from t"), mDescribe('S', "n"), mSync())
		c.want(1, "E:40001 Z:I")
		c.send(mParse("n", "select n from t"), mDescribe('S', "n"), mSync())
		c.want(1, "1 t T Z:I")
		c.do("insert into t values (1)", "C:INSERT_0_1 Z:I")
		r.failOverWithLoss()
		c.send(mClose('S', "n"), mSync())
		c.want(1, "3 Z:I")
	}
}

// TestLosslessFailover checks that after a failover with synchronous replication, only sessions that
// weakened synchronous_commit get an error about possibly lost commits.
func TestLosslessFailover(t *testing.T) {
	t.Parallel()
	r := newRig(t, withStandbys(1), func(s *rigConfig) { s.Auth = config.AuthTrust })
	c := r.raw()
	c.do("create table t (n int)", "C:CREATE_TABLE Z:I")
	read := func(want string) {
		t.Helper()
		c.do("insert into t values (1)", "C:INSERT_0_1 Z:I")
		r.failOverAt(cluster.Switch{LSN: 1, Lossless: true})
		c.do("select from t limit 0", want)
	}
	read("T C:SELECT_0 Z:I")
	c.do("begin", "C:BEGIN Z:T")
	c.do("set local synchronous_commit = off", "C:SET Z:T")
	c.do("commit", "C:COMMIT Z:I")
	read("E:40001 Z:I")
	c = r.raw("options", "-c synchronous_commit=local")
	read("E:40001 Z:I")
}

// TestFirstReadDuringLossyFailover checks that a client which logs in, or sends its first read, while there is
// no primary is served after a failover that has lost WAL. It has seen nothing that could be lost.
func TestFirstReadDuringLossyFailover(t *testing.T) {
	t.Parallel()
	r := newRig(t, withStandbys(1), func(s *rigConfig) { s.Auth = config.AuthTrust })
	writer := r.raw()
	r.cluster.PauseReplay(1)
	writer.do("create table t (n int)", "C:CREATE_TABLE Z:I")
	written := time.Now()
	pgtest.Await(t, 20*time.Second, "a poll after the write", func() bool {
		r.topology.RequestPoll(written)
		return r.topology.LastPrimarySample().Began.After(written)
	})
	before := r.topology.Current()
	during := before.Clone()
	during.Primary, during.Nodes[0].Status = cluster.NoNode, cluster.Down
	r.topology.Publish(during)
	c := r.raw("options", "-c work_mem=5MB") // The setting makes the login use the standby, which lacks the write.
	c.send(mQuery("select from t"))
	r.awaitExchange(func(*exchange) bool { return true })
	after := before.Clone()
	after.Switches = append(after.Switches, cluster.Switch{EndedEpoch: after.Epoch, LSN: 1})
	after.Epoch++
	r.topology.Publish(after)
	c.want(1, "T C:SELECT_0 Z:I")
}
