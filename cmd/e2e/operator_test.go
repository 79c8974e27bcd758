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

	"github.com/jackc/pgx/v5"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// These tests do to the servers what a Kubernetes operator does.

const insertRow = "INSERT INTO t VALUES (1)"

func TestSamePasswordIsSetAgain(t *testing.T) {
	t.Parallel()
	r, dir := &rig{T: t, cluster: pgtest.Cluster(t, 0, pgtest.WithShape(pgtest.Managed())), log: &logTail{}}, t.TempDir()
	r.cluster.Exec(0, "CREATE USER known PASSWORD 'one'; CREATE USER other PASSWORD 'one'")
	r.must(os.MkdirAll(dir+"/passwords/db-app", 0o700))
	r.write(dir+"/passwords/db-app/username", "known")
	r.write(dir+"/passwords/db-app/password", "one")
	r.write(dir+"/pgherd.yaml", patientHealthCheck+fmt.Sprintf(`listen: ["127.0.0.1:0"]
nodes: %q
failover: {by: others}
monitor: {user: bench, password: bench}
auth: {type: md5, query_user: bench, passwords_dir: passwords}
console: {admin_users: [bench]}`, r.cluster.Node(0).Address()))
	r.serve(dir + "/pgherd.yaml")
	r.awaitPrimary(cluster.NoNode)
	// A new primary has no pooled connections, which RECONNECT stands for.
	switchOver := func(user, password string) {
		r.cluster.Exec(0, fmt.Sprintf("SET password_encryption = 'scram-sha-256'; ALTER ROLE %s PASSWORD '%s'", user, password))
		r.mustPSQL("pgpool", "RECONNECT")
	}
	logIn := func(user, password string) *pgx.Conn {
		c := r.open("bench", "user="+user+" password="+password)
		r.execOn(c, "SELECT 1")
		return c
	}
	wantEnded := func(c *pgx.Conn) {
		t.Helper()
		if _, err := c.Exec(t.Context(), "SELECT 1"); err == nil || !strings.Contains(err.Error(), "has changed") || !c.IsClosed() {
			t.Errorf("the session of %s gets %v", c.Config().User, err)
		}
	}

	switchOver("other", "one")
	c := logIn("other", "one")
	switchOver("other", "one")
	wantEnded(c)
	logIn("other", "one")

	c = logIn("known", "one")
	switchOver("known", "one")
	logIn("known", "one")
	r.execOn(c, "SELECT 1")

	// The role gets the next password before the file does. The old one in the file admits nobody.
	switchOver("known", "two")
	next := logIn("known", "two")
	if _, err := r.connect(t.Context(), "bench", "user=known password=one"); err == nil {
		t.Error("the old password is accepted")
	}
	r.write(dir+"/passwords/db-app/password", "two")
	switchOver("known", "two")
	r.execOn(next, "SELECT 1")
	pgtest.Await(t, time.Minute, "the end of the session that has the old password", func() bool { return c.Ping(t.Context()) != nil })
	r.execOn(next, "SELECT 1")
}

// beginSmartShutdown returns when pgherd has noticed the shutdown of node 0.
func (r *rig) beginSmartShutdown() {
	r.must(syscall.Kill(r.cluster.Postmaster(0), syscall.SIGTERM))
	pgtest.Await(r, time.Minute, "the shutdown to be noticed", func() bool { return r.app.Topology().Current().At(0).Stopping })
}

// awaitOnlyConnection waits until nothing but conn keeps its server from stopping.
func (r *rig) awaitOnlyConnection(conn *pgx.Conn) {
	var others []string
	defer func() { r.Logf("other connections: %q", others) }()
	pgtest.Await(r, 15*time.Second, "pgherd to close its connections", func() bool {
		r.must(conn.QueryRow(r.Context(), `SELECT array_agg(application_name || ': ' || left(query, 100)) FROM pg_stat_activity
			WHERE backend_type = 'client backend' AND pid <> pg_backend_pid()`).Scan(&others))
		return len(others) == 0
	})
}

func TestSmartShutdownLetsTransactionsFinish(t *testing.T) {
	t.Parallel()
	pg := newFollowedCluster(t, "")
	r := startFollower(t, pg, 0, 1)
	early, late, pinned, observer := r.client(), r.client(), r.client(), pg.Conn(0)
	r.execOn(pinned, "SELECT pg_advisory_lock(1)")
	r.execOn(early, "BEGIN;"+insertRow)
	r.execOn(late, "BEGIN;"+insertRow)
	r.beginSmartShutdown()
	r.execOn(early, insertRow)
	r.execOn(early, "COMMIT")
	standby, rows := pg.Conn(1), 0
	pgtest.Await(t, time.Minute, "the commit on the standby", func() bool {
		r.must(standby.QueryRow(t.Context(), "SELECT count(*) FROM t").Scan(&rows))
		return rows == 2
	})
	pgtest.Await(t, time.Minute, "the end of the idle session that kept a connection", func() bool { return pinned.Ping(t.Context()) != nil })

	pg.Exec(1, "SELECT pg_promote(wait_seconds => 600)")
	r.awaitOnlyConnection(observer)
	_, err := late.Exec(t.Context(), "COMMIT")
	r.wantSQLState(err, "40001")
}

// TestAddressesOfPods gives the primary a new address, and then gives that to another database.
func TestAddressesOfPods(t *testing.T) {
	t.Parallel()
	own, foreign := newFollowedCluster(t, ""), pgtest.Cluster(t, 0, pgtest.WithShape(pgtest.Managed()), pgtest.WithNewSystem())
	dns, port := &fakeDNS{}, pgtest.FreePort(t)
	var pods [2]atomic.Value // pods has the servers at 127.0.0.10 and 11.
	for i := range pods {
		pods[i].Store("")
		dial := func() (net.Conn, error) { return net.Dial("tcp", pods[i].Load().(string)) }
		pgtest.Relay{Listener: listenAt(t, byte(10+i), port), Dial: dial}.Start(t)
	}
	exposeNode(t, own.Node(1), 12, port)
	pods[0].Store(own.Node(0).Address())
	dns.set("db", 10, 12)
	r := serveText(t, own, dns, fmt.Sprintf("listen: [\"127.0.0.1:0\"]\nnodes: {dns: db, port: %d}", port))
	r.awaitNodes("127.0.0.10 primary", "127.0.0.12 standby")
	c := r.client()
	r.execOn(c, insertRow)
	// A write pins the session until pgherd has read the catalog.
	pgtest.Await(t, time.Minute, "a read on the standby", func() bool {
		_, standby := r.readOnStandby(c)
		return standby
	})
	own.Stop(0)
	pods[0].Store("")
	pods[1].Store(own.Node(0).Address())
	own.Start(0)
	dns.set("db", 11, 12)
	r.awaitNodes("127.0.0.11 primary", "127.0.0.12 standby")
	before := r.app.Topology().Current()
	if rows, _ := r.readOnStandby(c); rows != 1 || !before.Switches[0].Complete {
		t.Errorf("after a clean restart, the session sees %d rows, and the switch is %+v", rows, before.Switches[0])
	}

	dns.set("db")
	own.Stop(1)
	own.Stop(0)
	pods[1].Store(foreign.Node(0).Address())
	pgtest.Await(t, time.Minute, "the other database to be refused", func() bool {
		now := r.app.Topology().Current()
		return now.At(before.Primary).Foreign && now.At(1).Status == cluster.Down
	})
	failures := dns.failures.Load()
	pgtest.Await(t, time.Minute, "another lookup", func() bool { return dns.failures.Load() > failures })
	if now := r.app.Topology().Current(); now.Primary != cluster.NoNode || now.SystemID != before.SystemID {
		t.Fatal("a server that DNS does not list has been adopted")
	}
	dns.set("db", 11) // The cluster has been created again under its name.
	r.awaitNodes("127.0.0.11 primary")
}

func TestSignalWaitsForClients(t *testing.T) {
	t.Parallel()
	p := newProcess(t, 0, "")
	for limit, leaves := range map[string]bool{"1h": true, "200ms": false} {
		p.flags = []string{"--wait-for-clients", limit}
		p.launch()
		c := p.client()
		var ended <-chan error
		if leaves {
			_, ended = p.startRunaway(c)
		}
		p.must(p.cmd.Process.Signal(syscall.SIGTERM))
		p.awaitLog("waiting for the clients to disconnect")
		if leaves {
			_, err := p.connect(t.Context(), "bench", "")
			p.wantSQLState(err, "57P03")
			p.must(c.PgConn().CancelRequest(t.Context()))
			p.wantSQLState(<-ended, "57014")
			p.execOn(c, "SELECT 1")
			p.must(c.Close(t.Context()))
		}
		p.awaitLog("shutting down")
		p.must(<-p.ended)
	}
}

// TestTakeoverWhileWaitingForClients has one client move to the new process. Another finishes its transaction first.
func TestTakeoverWhileWaitingForClients(t *testing.T) {
	t.Parallel()
	p := newProcess(t, 0, "")
	p.flags = []string{"--wait-for-clients", "1h"}
	p.launch()
	idle, busy := p.client(), p.client()
	p.execOn(busy, "BEGIN; CREATE TABLE t (n int)")
	p.signal(syscall.SIGTERM)
	p.awaitLog("waiting for the clients to disconnect")
	old := p.restart()
	p.execOn(busy, "COMMIT")
	old.awaitExit()
	p.execOn(idle, insertRow)
	p.execOn(busy, insertRow)
}

// TestRotationKeepsBusySessions changes a password after things that do not call for new server connections.
func TestRotationKeepsBusySessions(t *testing.T) {
	t.Parallel()
	p := newProcess(t, 0, "failover: {by: others}\n", pgtest.WithShape(pgtest.Managed()))
	p.cluster.Exec(0, "SET password_encryption = 'scram-sha-256'; CREATE USER shop PASSWORD 'one'")
	secret := filepath.Join(filepath.Dir(p.config), "passwords", "shop")
	p.must(os.MkdirAll(secret, 0o700))
	p.write(secret+"/username", "shop")
	p.write(secret+"/password", "one")
	p.change("users_file:", "query_user: bench, users_file:")
	p.launch()
	c := p.open("bench", "user=shop password=one")
	backend := func(c *pgx.Conn) (pid int) {
		t.Helper()
		p.must(c.QueryRow(t.Context(), "SELECT pid FROM pg_stat_activity WHERE usename = 'shop' ORDER BY backend_start LIMIT 1").Scan(&pid))
		return pid
	}
	backend(c)

	// The session must outlive restarts after which pgherd knows more or less about its password.
	p.change("query_user:", "passwords_dir: passwords, query_user:")
	p.restart().awaitExit()
	backend(c)
	p.cluster.Exec(0, "SET password_encryption = 'scram-sha-256'; ALTER ROLE shop PASSWORD 'one'")
	backend(c)
	backend(p.open("bench", "user=shop password=one"))
	p.change("passwords_dir: passwords, ", "")
	p.restart().awaitExit()
	before := backend(c)

	// For up to a second, pgherd does not know that an adopted session's password is still valid. A login proves it at once.
	c = p.open("bench", "user=shop password=one")
	p.cluster.Reload(0)
	p.cluster.Exec(0, "SET password_encryption = 'scram-sha-256'; ALTER ROLE shop PASSWORD 'two'")
	backend(p.open("bench", "user=shop password=two"))
	if after := backend(c); after != before {
		t.Errorf("the rotation has replaced backend %d by %d", before, after)
	}
}

// TestRejectionAfterTakeover changes a node's pg_hba.conf while only adopted sessions have used the pool.
func TestRejectionAfterTakeover(t *testing.T) {
	t.Parallel()
	p := newProcess(t, 0, "")
	p.cluster.Exec(0, "CREATE USER shop PASSWORD 'shop'")
	p.write(filepath.Join(filepath.Dir(p.config), "users.txt"), `"bench" "bench"`+"\n"+`"shop" "shop"`+"\n")
	p.launch()
	c := p.open("bench", "user=shop password=shop")
	p.restart().awaitExit()
	p.execOn(c, "SELECT now()")

	file := p.cluster.ConfigFile(0, "pg_hba.conf")
	rules, err := os.ReadFile(file)
	p.must(err)
	p.write(file, "host all shop all reject\n"+string(rules))
	p.cluster.Reload(0)
	_, err = p.connect(t.Context(), "bench", "user=shop password=shop")
	p.wantSQLState(err, "28000")
	p.execOn(c, "SELECT now()")
}
