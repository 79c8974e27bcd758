package e2e

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// balancer passes connections to its first node, and to both in turn once spread is set.
func balancer(t *testing.T, nodes [2]cluster.Node, spread *atomic.Bool) (port int) {
	var connections atomic.Int32
	return pgtest.Relay{Dial: func() (net.Conn, error) {
		to := nodes[connections.Add(1)%2]
		if !spread.Load() {
			to = nodes[0]
		}
		network, address := to.DialAddress()
		return net.Dial(network, address)
	}}.Start(t)
}

// TestAddressOfTwoStandbys checks that a session reads its own writes when a node's address leads to
// two standbys, one of which has paused replay.
func TestAddressOfTwoStandbys(t *testing.T) {
	pgtest.Long(t)
	t.Parallel()
	r := &rig{T: t, cluster: pgtest.Cluster(t, 2), log: &logTail{}}
	r.cluster.Exec(0, "CREATE TABLE counter AS SELECT 0 AS n")
	r.awaitCaughtUp()
	r.cluster.PauseReplay(2)
	var spread atomic.Bool
	port := balancer(t, [2]cluster.Node{r.cluster.Node(1), r.cluster.Node(2)}, &spread)
	path := r.writeConfig("failover: {auto: false}\n")
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	lines := strings.Split(string(text), "\n")
	lines[3], lines[4] = fmt.Sprintf("  - {host: 127.0.0.1, port: %d}", port), ""
	r.write(path, strings.Join(lines, "\n"))
	r.serve(path)
	r.awaitPrimary(cluster.NoNode)
	c := r.client()
	pgtest.Await(t, 30*time.Second, "a read on the standby", func() bool { r.counter(c); return r.reads()[1] > 0 })
	spread.Store(true)
	for want := 1; want <= 20; want++ {
		r.mustPSQL("pgpool", "RECONNECT")
		r.exec(c, "UPDATE counter SET n = n + 1")
		r.cluster.AwaitCaughtUp(0, 1)
		for range 3 {
			if got := r.counter(c); got != want {
				t.Fatalf("the session reads %d after it wrote %d", got, want)
			}
		}
	}
	if !strings.Contains(r.log.String(), "reached a different server") {
		t.Error("no connection reached the other standby")
	}
}

// TestReadsWithIdlePrimary checks that reads reach the standby although an open transaction leaves the
// end of the WAL unflushed. After a smart shutdown of the primary, for which pgherd closes its
// connections, a new client can still read.
func TestReadsWithIdlePrimary(t *testing.T) {
	pgtest.Long(t)
	t.Parallel()
	r := startRig(t, 1, "failover: {auto: false}\n", pgtest.WithSetting("bgwriter_delay", "10s"))
	// This is pgtest's own connection.
	r.cluster.Exec(0, "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE query LIKE 'SELECT count(*) FROM (%'")
	c, open := r.client(), r.cluster.Conn(0)
	r.exec(c, "CREATE TABLE counter AS SELECT 0 AS n")
	r.cluster.Exec(0, "CREATE TABLE notes (n int)")
	r.exec(open, "BEGIN; INSERT INTO notes VALUES (1)")
	r.exec(c, "/* A write that flushes nothing. */ DELETE FROM counter WHERE false")
	pgtest.Await(t, 30*time.Second, "a read on the standby", func() bool {
		before := r.reads()[1]
		r.counter(c)
		return r.reads()[1] > before
	})
	if err := open.Close(t.Context()); err != nil {
		t.Fatal(err)
	}

	r.exec(c, "UPDATE counter SET n = 1")
	pgtest.Await(t, 30*time.Second, "the standby serving that write", func() bool {
		before := r.reads()[1]
		return r.counter(c) == 1 && r.reads()[1] > before
	})
	if err := syscall.Kill(r.cluster.Postmaster(0), syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	pgtest.Await(t, 20*time.Second, "the end of the smart shutdown", func() bool {
		_, err := os.Stat(filepath.Join(r.cluster.Node(0).DataDirectory, "postmaster.pid"))
		return os.IsNotExist(err)
	})
	if got := r.counter(r.client()); got != 1 {
		t.Errorf("a new client reads %d without a primary, want 1", got)
	}
}
