package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// TestPageShowsOutcomes takes the page through incidents in which every node is up, but clients cannot work.
func TestPageShowsOutcomes(t *testing.T) {
	pgtest.Long(t)
	t.Parallel()
	r := &rig{T: t, cluster: pgtest.Cluster(t, 1, pgtest.WithShape(pgtest.Managed())), log: &logTail{}}
	r.cluster.Exec(0, "CREATE ROLE shop LOGIN PASSWORD 'shop'; CREATE TABLE orders (id int); CREATE TABLE stock (id int); GRANT ALL ON orders TO shop")
	path := r.writeConfig("")
	r.write(filepath.Join(filepath.Dir(path), "users.txt"), "\"bench\" \"bench\"\n\"shop\" \"shop\"\n")
	r.serve(path)
	r.awaitStreaming()
	b := r.serveHTTP().browse()
	b.awaitText(".verdict", "Log in to see")
	b.logIn("bench", "bench")
	b.lockHolders()
	b.refusedLogins()
	b.readOnlyPrimary()
}

// awaitFinding calls work until a command's output has a text. An incident takes several seconds to be reported.
func (b browser) awaitFinding(command, want string, work func()) {
	b.Helper()
	var out string
	defer func() { b.Log(out) }()
	pgtest.Await(b, time.Minute, command+" to say "+want, func() bool {
		work()
		time.Sleep(200 * time.Millisecond)
		out, _ = b.psql("pgpool", command)
		return strings.Contains(out, want)
	})
}

// lockHolders has one client wait for another, and a second for a backend that bypasses pgherd.
func (b browser) lockHolders() {
	holder, outsider := b.open("bench", "application_name=migration"), b.cluster.Conn(0)
	b.exec(holder, "BEGIN; LOCK TABLE orders")
	b.exec(outsider, "BEGIN; LOCK TABLE stock")
	written := make(chan error, 2)
	for table, waiter := range map[string]*pgx.Conn{"orders": b.client(), "stock": b.client()} {
		go func() {
			_, err := waiter.Exec(b.Context(), "INSERT INTO "+table+" VALUES (987654321)")
			written <- err
		}()
	}
	b.awaitFinding("SELECT 'locks: ' || count(*) FROM pool_health WHERE subject = 'lock'", "locks: 2", func() {})
	b.awaitText(".verdict li", `1 client (user "bench" in database "bench" on node 0) waits for a lock`, `application "migration"`, "has been idle in transaction for")
	b.awaitText(".verdict li", fmt.Sprintf("process %d on node 0 holds", outsider.PgConn().PID()), "not a client of this pgherd")
	b.awaitText(".headline", "1 client waits for a lock that")
	b.checkLayout("lock-holder", ".verdict li")
	b.wantMetrics("/metrics", `pgherd_verdict{verdict="healthy"} 0`)

	pid := b.queryInt(0, "SELECT pid FROM pg_locks WHERE relation = 'orders'::regclass AND granted")
	b.click("header", "", "Clients")
	b.awaitText("tbody tr:first-child", "migration", "idle in transaction", fmt.Sprint("process ", pid), "lock table orders")
	b.awaitText("tbody tr", "Lock: relation", fmt.Sprint("blocked by ", pid), "insert into orders")
	b.checkLayout("lock-clients")
	if strings.Contains(b.text(), "987654321") {
		b.Errorf("the page shows a statement's constant:\n%s", b.text())
	}
	b.click("header", "", "Overview")

	if out, _ := b.psql("pgpool", fmt.Sprintf("TERMINATE BACKEND %d ON NODE 0", b.cluster.Conn(0).PgConn().PID())); !strings.Contains(out, "55000") {
		b.Errorf("terminating a backend that holds no lock: %s", out)
	}
	b.click(".verdict li", "migration", "Disconnect client")
	b.checkLayout("lock-dialog")
	b.confirm("Disconnect client")
	b.must(<-written)
	b.click(".verdict li", "not a client", "Terminate process")
	b.confirm("Terminate process")
	b.must(<-written)
	b.awaitHealthy()
}

// refuseShop adds a line to a node's pg_hba.conf that rejects the application, until undo is called.
func (b browser) refuseShop(node cluster.NodeID) (undo func()) {
	path := b.cluster.ConfigFile(node, "pg_hba.conf")
	rules, err := os.ReadFile(path)
	b.must(err)
	install := func(text string) {
		b.write(path, text)
		b.cluster.Reload(node)
	}
	install("host all shop all reject\n" + string(rules))
	return func() { install(string(rules)) }
}

// refusedLogins has first the standby and then the primary refuse an application that only writes.
func (b browser) refusedLogins() {
	write := func() { b.psqlAs("shop", "shop", "INSERT INTO orders VALUES (1)") }
	undo := b.refuseShop(1)
	b.awaitFinding("CHECK", `node 1|warning|the node refuses user "shop" in database "bench"`, write)
	b.awaitText(".verdict", "Degraded", "pg_hba.conf rejects connection", "may make a failover fail")
	b.checkLayout("standby-refuses", ".verdict li")
	undo()

	undo = b.refuseShop(0)
	const problem = `connections for user "shop" in database "bench" cannot be opened on node 0: pg_hba.conf rejects connection`
	b.awaitFinding("SHOW POOL_HEALTH", problem, func() {
		b.mustPSQL("pgpool", "RECONNECT")
		write()
	})
	b.awaitText(".verdict", problem, "SQLSTATE 28000")
	b.checkLayout("refused-login", ".verdict li")
	undo()
	b.awaitHealthy()
	b.mustPSQL("pgpool", "RECONNECT") // The pool forgets the refusal.
}

func (b browser) readOnlyPrimary() {
	b.cluster.Exec(0, "ALTER ROLE shop SET default_transaction_read_only = on")
	b.awaitFinding("SHOW POOL_HEALTH", "the latest on node 0: cannot execute INSERT in a read-only transaction", func() {
		b.psqlAs("shop", "shop", "INSERT INTO orders VALUES (1)")
	})
}
