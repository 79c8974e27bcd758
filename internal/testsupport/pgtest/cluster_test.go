package pgtest

import (
	"errors"
	"net"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
)

// TestClusterReplicationAndFaults checks that a cluster replicates, and that its nodes can be paused,
// frozen, killed and restarted.
func TestClusterReplicationAndFaults(t *testing.T) {
	c := Cluster(t, 2)
	c.Exec(0, "CREATE TABLE t AS SELECT 1 AS n")
	c.AwaitCaughtUp(0, 1)
	c.AwaitCaughtUp(0, 2)

	c.PauseReplay(2)
	c.Exec(0, "INSERT INTO t VALUES (2)")
	c.AwaitCaughtUp(0, 1)
	if lag := c.Lag(0, 2); lag == 0 {
		t.Error("a paused standby does not lag")
	}
	c.ResumeReplay(2)
	c.AwaitCaughtUp(0, 2)

	c.Freeze(1)
	_, err := net.DialTimeout("tcp", c.Node(1).Address(), 20*time.Second)
	if err != nil {
		t.Errorf("a frozen node should still accept connections: %v", err)
	}
	c.Thaw(1)

	c.Kill(0)
	if running, err := c.Instance(0).Running(); running || err != nil {
		t.Errorf("Running() = %v, %v after kill -9", running, err)
	}
	if _, err := c.Connect(t.Context(), 0, "bench"); err == nil {
		t.Error("a killed node answers")
	}
	c.Start(0)
	c.awaitStreaming(0, 2)
}

// TestClusterOptions checks that WithNewSystem, WithFsync and WithSetting take effect.
func TestClusterOptions(t *testing.T) {
	a, b := Cluster(t, 0), Cluster(t, 0, WithNewSystem(), WithFsync(), WithSetting("work_mem", "5MB"))
	const query = "SELECT system_identifier::text, current_setting('fsync'), current_setting('work_mem') FROM pg_control_system()"
	var id1, id2, fsync1, fsync2, mem1, mem2 string
	if err := errors.Join(
		a.Conn(0).QueryRow(t.Context(), query).Scan(&id1, &fsync1, &mem1),
		b.Conn(0).QueryRow(t.Context(), query).Scan(&id2, &fsync2, &mem2),
	); err != nil {
		t.Fatal(err)
	}
	if id1 == id2 {
		t.Errorf("both have system identifier %s", id1)
	}
	if fsync1 != "off" || fsync2 != "on" || mem2 != "5MB" {
		t.Errorf("fsync = %s and %s, work_mem = %s", fsync1, fsync2, mem2)
	}
}

// TestLeakedProcessOutlivesServer checks that killing a server does not hide a process that a test has left behind.
func TestLeakedProcessOutlivesServer(t *testing.T) {
	c := Cluster(t, 0)
	leaked := exec.CommandContext(t.Context(), "sleep", "600")
	leaked.Dir = c.Node(0).DataDirectory
	if err := leaked.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = leaked.Wait() }) // The end of the test kills it.
	killAll(leaked.Dir, c.serverGroupsIn)
	if left := c.Processes(0); !slices.Equal(left, []int{leaked.Process.Pid}) {
		t.Errorf("processes %v are left, want only %d", left, leaked.Process.Pid)
	}
}

func TestFreePort(t *testing.T) {
	address := "127.0.0.1:" + strconv.Itoa(FreePort(t))
	if conn, err := net.Dial("tcp4", address); err == nil {
		conn.Close()
		t.Error("the reserved port accepts connections")
	}
	for range 2 { // A server and its successor can both listen on the port.
		l, err := net.Listen("tcp4", address)
		if err != nil {
			t.Fatal(err)
		}
		l.Close()
	}
}

func TestMain(m *testing.M) { os.Exit(Run(m)) }

type suite func() int

func (s suite) Run() int { return s() }

func TestRunDetectsGoroutineLeak(t *testing.T) {
	quit := make(chan struct{})
	defer close(quit)
	leaks := suite(func() int { go func() { <-quit }(); return 0 })
	if code := run(leaks, 10*time.Millisecond); code != 1 {
		t.Errorf("exit code %d after a leak", code)
	}
}

var _ querier = (*pgx.Conn)(nil)

// TestReloadReachesEverySession checks the first and the last session that the postmaster signals.
func TestReloadReachesEverySession(t *testing.T) {
	c := Cluster(t, 0)
	var sessions []*pgx.Conn
	for range 10 {
		sessions = append(sessions, c.Conn(0))
	}
	for want := range 10 {
		c.Set(0, "test.round", strconv.Itoa(want))
		for _, conn := range []*pgx.Conn{sessions[0], sessions[len(sessions)-1]} {
			var got int
			if err := conn.QueryRow(t.Context(), "SELECT current_setting('test.round')::int").Scan(&got); err != nil || got != want {
				t.Fatalf("a session has the value %d, want %d; error: %v", got, want, err)
			}
		}
	}
}
