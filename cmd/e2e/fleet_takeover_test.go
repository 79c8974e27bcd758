package e2e

import (
	"context"
	"fmt"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/pgherd/pgherd/internal/sleep"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// takeOver replaces a member's process, and returns the old one.
func (f *fleetRig) takeOver(name string) *processRig {
	f.Helper()
	p := f.members[name]
	old := p.restart()
	p.awaitAnswer("SELECT pid FROM pool_fleet WHERE reachable AND role IS NOT NULL AND name = '"+name+"'",
		fmt.Sprint(p.cmd.Process.Pid))
	return old
}

// TestFleetTakeover restarts every member under load, and one of them twice. Clients with TLS stay with the old
// processes, and remain part of the fleet.
func TestFleetTakeover(t *testing.T) {
	pgtest.Variant(t) // See TestQueriesDuringRestartOfLeader and TestTakeover.
	pgtest.Race(t)
	t.Parallel()
	f := startTLSFleet(t)
	a, b := f.members["a"], f.members["b"]
	onA, onB, doomed, moving := a.client(), b.client(), b.client(), b.open("bench", "sslmode=disable")
	var open []*pgx.Conn
	for _, p := range f.members {
		open = append(open, p.client())
		p.exec(open[len(open)-1], "BEGIN; INSERT INTO written VALUES ('open')")
	}
	_, errs := f.writeDuring("while all members are restarted", f.names, func() {
		for _, name := range []string{"a", "b", "c", "b"} {
			f.takeOver(name)
		}
	})
	if len(errs) > 0 {
		t.Errorf("clients got the errors %q", errs)
	}
	for _, c := range open {
		a.exec(c, "COMMIT")
	}
	f.awaitHealthy()
	f.testMigration(onA, onB)
	f.testMigration(onB, moving)
	f.testLateCancel(a, onB)
	f.testSignals(onA, doomed)

	b.exec(onB, "BEGIN; INSERT INTO written VALUES ('before')")
	promoted := inBackground(func() error { _, err := a.psql("pgpool", "PROMOTE NODE 1"); return err })
	a.awaitAnswer("SELECT count(*) FROM pool_failover WHERE phase = 'quiesce'", "1")
	b.exec(onB, "COMMIT")
	a.must(<-promoted)

	b.exec(onB, "BEGIN; INSERT INTO written VALUES ('last')")
	b.signal(syscall.SIGTERM)
	b.awaitLog("shutting down")
	b.exec(onB, "SELECT pg_sleep(0.3); COMMIT")
	if code := b.awaitExit(); code != 0 {
		t.Errorf("the member exited with status %d", code)
	}
}

// TestOldProcessObeysLease checks that a member's old process neither delays a switchover nor writes to the old primary
// if it or the new process is frozen meanwhile.
func TestOldProcessObeysLease(t *testing.T) {
	pgtest.Long(t)
	t.Parallel()
	for _, which := range []string{"old", "new"} {
		t.Run(which, func(t *testing.T) {
			tls := clientTLS(t)
			f := serveFleet(t, pgtest.Cluster(t, 1), "none", func(string) string { return tls }, "a", "b", "c")
			f.cluster.Exec(0, "CREATE TABLE written (member text)")
			f.awaitHealthy()
			name := f.follower()
			client := f.members[name].client()
			frozen := map[string]*processRig{"old": f.takeOver(name), "new": f.members[name]}[which]
			frozen.signal(syscall.SIGSTOP)
			delete(f.members, name)
			f.await("a switchover", func() bool {
				f.query("PROMOTE NODE 1")
				return f.query("SELECT node_id FROM pool_nodes WHERE role = 'primary' AND status = 'up'") == "1"
			})
			written := inBackground(func() error {
				_, err := client.Exec(context.Background(), "BEGIN READ WRITE; INSERT INTO written VALUES ('x'); COMMIT")
				return err
			})
			time.Sleep(time.Second) // A process that ignored the lease would write now.
			frozen.signal(syscall.SIGCONT)
			if err := <-written; err != nil || len(f.writtenRows(0)) != 0 || len(f.writtenRows(1)) != 1 {
				t.Errorf("%v; the old primary has %q, and the new one %q", err, f.writtenRows(0), f.writtenRows(1))
			}
		})
	}
}

// TestLeaderRestartsWithSlowLogins checks that transactions survive both kinds of restart while logins take 2 s.
func TestLeaderRestartsWithSlowLogins(t *testing.T) {
	pgtest.Long(t)
	t.Parallel()
	f := startTLSFleet(t)
	p := f.members[f.follower()]
	client := p.client()
	p.exec(client, "BEGIN; INSERT INTO written VALUES ('open')")
	for _, node := range []*pgx.Conn{f.cluster.Conn(0), f.cluster.Conn(1)} {
		p.exec(node, "ALTER SYSTEM SET pre_auth_delay = 2")
		p.exec(node, "SELECT pg_reload_conf()")
	}
	leader := f.leader()
	f.takeOver(leader)
	p.exec(client, "SELECT pg_sleep(10)")
	f.members[leader].signal(syscall.SIGTERM)
	p.exec(client, "SELECT pg_sleep(10); COMMIT")
}

// TestQueriesDuringRestartOfLeader checks that a follower's console gets its answers from the leader's new process.
func TestQueriesDuringRestartOfLeader(t *testing.T) {
	t.Parallel()
	f := startFleet(t, 1, "local", "a", "b", "c")
	f.awaitHealthy()
	leader, follower := f.members[f.leader()], f.members[f.follower()]
	ctx, stop := context.WithCancel(t.Context())
	var askers sync.WaitGroup
	defer askers.Wait()
	defer stop()
	for _, query := range []string{"SHOW POOL_FAILOVER", "EXPLAIN PROMOTE NODE 1", "CHECK"} {
		console := follower.open("pgpool", "").PgConn()
		askers.Go(func() {
			for sleep.For(ctx, 5*time.Millisecond) {
				if _, err := askOn(console, query); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	leader.flags = []string{"--takeover"}
	for range pgtest.Rounds(2, 20) {
		leader.launch()
		f.awaitHealthy()
	}
}
