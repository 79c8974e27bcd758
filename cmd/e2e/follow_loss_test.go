package e2e

import (
	"errors"
	"fmt"
	"net"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// These tests check what sessions are told after another tool has changed the primary.

// stopReceiving cuts a standby off from the primary.
func (r *rig) stopReceiving(id cluster.NodeID) {
	r.cluster.Exec(id, "ALTER SYSTEM SET primary_conninfo = ''")
	r.cluster.Reload(id)
	standby := r.cluster.Conn(id)
	pgtest.Await(r, 15*time.Second, "the WAL receiver to stop", func() (stopped bool) {
		return standby.QueryRow(r.Context(), "SELECT count(*) = 0 FROM pg_stat_wal_receiver").Scan(&stopped) == nil && stopped
	})
}

// awaitPoll waits until pgherd knows a position of the primary that covers all writes so far.
func (r *rig) awaitPoll() {
	now := time.Now()
	pgtest.Await(r, time.Minute, "a poll of the primary", func() bool { return r.app.Topology().LastPrimarySample().Began.After(now) })
}

// wantLossReported expects a query to fail once, because WAL is known to be lost.
func (r *rig) wantLossReported(c *pgx.Conn, query string) {
	r.Helper()
	_, err := c.Exec(r.Context(), query)
	if e, ok := errors.AsType[*pgconn.PgError](err); !ok || e.Code != "40001" || !strings.Contains(e.Hint, "lacks WAL") {
		r.Errorf("%s after a lost write: %v", query, err)
	}
	r.execOn(c, query)
}

// TestCommitsInSmartShutdown has one commit reach the standby during a smart shutdown. The primary then crashes with another.
func TestCommitsInSmartShutdown(t *testing.T) {
	t.Parallel()
	pg := newFollowedCluster(t, "")
	r := startFollower(t, pg, 0, 1)
	kept, lost, open, standby := r.client(), r.client(), r.client(), pg.Conn(1)
	for _, c := range []*pgx.Conn{kept, lost, open} {
		r.execOn(c, "BEGIN;"+insertRow)
	}
	primary := pg.Conn(0)
	r.beginSmartShutdown()
	r.execOn(kept, insertRow+"; COMMIT")
	r.awaitPoll()
	_, err := primary.Exec(t.Context(), "INSERT INTO t VALUES (0)") // This flushes all WAL that the poll has seen.
	r.must(err)
	pgtest.Await(t, time.Minute, "the commits on the standby", func() bool {
		rows := 0
		r.must(standby.QueryRow(t.Context(), "SELECT count(*) FROM t").Scan(&rows))
		return rows == 3
	})
	r.stopReceiving(1)
	r.execOn(lost, "COMMIT")
	r.awaitPoll()
	pg.Crash(0)
	pg.Exec(1, "SELECT pg_promote()")
	r.awaitPrimary(0)
	if rows, _ := r.readOnStandby(kept); rows != 3 {
		t.Errorf("read %d rows after the failover, want 3", rows)
	}
	r.wantLossReported(lost, "SELECT * FROM t")
}

// TestLossBehindOneAddress follows an address that always leads to the primary, so that pgherd never sees a standby.
func TestLossBehindOneAddress(t *testing.T) {
	t.Parallel()
	pg, port := newFollowedCluster(t, ""), pgtest.FreePort(t)
	var target atomic.Value
	target.Store(pg.Node(0).Address())
	pgtest.Relay{Listener: listenAt(t, 1, port), Dial: func() (net.Conn, error) { return net.Dial("tcp", target.Load().(string)) }}.Start(t)
	r := serveText(t, pg, &fakeDNS{}, fmt.Sprintf("listen: [\"127.0.0.1:0\"]\nnodes: \"127.0.0.1:%d\"", port))
	r.awaitPrimary(cluster.NoNode)
	kept, lost, reader, writer := r.client(), r.client(), r.client(), r.client()
	r.execOn(kept, insertRow)
	interrupted := make(chan error, 1)
	go func() {
		_, err := kept.Exec(t.Context(), "INSERT INTO t SELECT 1 FROM pg_sleep(600)")
		interrupted <- err
	}()
	r.awaitPoll()
	pg.Exec(0, "INSERT INTO t VALUES (0)") // This flushes all WAL that the poll has seen.
	pg.AwaitCaughtUp(0, 1)
	r.stopReceiving(1)
	r.execOn(lost, insertRow)
	r.execOn(writer, insertRow)
	r.readOnStandby(reader)
	r.awaitPoll()
	pgtest.Await(t, time.Minute, "the slow statement to run", func() (runs bool) {
		r.must(r.queryNode(0, "SELECT count(*) = 1 FROM pg_stat_activity WHERE wait_event = 'PgSleep'", &runs))
		return runs
	})
	pg.Crash(0)
	r.wantSQLState(<-interrupted, "08007")
	pg.Exec(1, "SELECT pg_promote()")
	target.Store(pg.Node(1).Address())
	pgtest.Await(t, time.Minute, "the new primary", func() bool { return r.app.Topology().Current().Epoch == 2 })
	if rows, _ := r.readOnStandby(kept); rows != 2 {
		t.Errorf("read %d rows after the failover, want 2", rows)
	}
	r.wantLossReported(lost, "SELECT * FROM t")
	r.wantLossReported(reader, "SELECT * FROM t")
	r.wantLossReported(writer, insertRow)
}

// restart replaces the process by a takeover, and returns the old one.
func (p *processRig) restart() *processRig {
	old := *p
	old.rig = new(*p.rig)
	p.flags = []string{"--takeover"}
	p.launch()
	return &old
}

// TestFollowerRestarts checks that a takeover neither invents nor hides a loss, and keeps a node detached.
func TestFollowerRestarts(t *testing.T) {
	t.Parallel()
	p := newProcess(t, 2, "failover: {by: others}\n", pgtest.WithShape(pgtest.Managed()))
	pg := p.cluster
	pg.Exec(0, "CREATE TABLE t (n int)")
	p.launch()
	p.awaitAnswer("SELECT count(*) FROM pool_nodes WHERE status = 'up'", "3")
	p.mustPSQL("pgpool", "DETACH NODE 2")
	kept := p.client()
	p.execOn(kept, insertRow)
	p.restart().awaitExit()

	lost := p.client()
	p.readOnStandby(lost) // This waits for the new process's first poll.
	pg.Exec(0, "INSERT INTO t VALUES (0)")
	pg.AwaitCaughtUp(0, 1)
	p.stopReceiving(1)
	p.execOn(lost, insertRow)
	pg.Crash(0)
	p.awaitAnswer("SELECT status FROM pool_nodes WHERE node_id = 0", "down")
	old := p.restart()
	pg.Exec(1, "SELECT pg_promote()")
	old.awaitExit()
	if rows, _ := p.readOnStandby(kept); rows != 2 {
		t.Errorf("read %d rows after the failover, want 2", rows)
	}
	_, err := lost.Exec(t.Context(), "SELECT * FROM t")
	p.wantSQLState(err, "40001")
	if out := p.mustPSQL("pgpool", "CHECK"); !strings.Contains(out, "detached") {
		t.Errorf("CHECK does not show that node 2 is detached:\n%s", out)
	}
}

// TestLossOfRoleThatDoesNotWait loses a commit although a synchronous standby is promoted.
func TestLossOfRoleThatDoesNotWait(t *testing.T) {
	t.Parallel()
	pg := newFollowedCluster(t, "ALTER ROLE bench SET synchronous_commit = local")
	pg.Set(0, "synchronous_standby_names", "*")
	r := startFollower(t, pg, 0, 1)
	pgtest.Await(t, time.Minute, "the standby to be synchronous", func() bool { return r.app.Topology().Current().At(1).SyncState == "sync" })
	c, sender := r.client(), 0
	r.must(r.queryNode(0, "SELECT pid FROM pg_stat_replication", &sender))
	r.must(syscall.Kill(sender, syscall.SIGSTOP))
	r.execOn(c, insertRow)
	r.awaitPoll()
	pg.Crash(0)
	pg.Exec(1, "SELECT pg_promote()")
	r.awaitPrimary(0)
	r.wantLossReported(c, "SELECT * FROM t")
}
