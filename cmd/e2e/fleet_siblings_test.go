package e2e

import (
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// startTLSFleet starts the members a, b and c with TLS and an HTTP port. The role ann is no superuser.
// extra is added to the configuration of each.
func startTLSFleet(t *testing.T) *fleetRig {
	c, tls := pgtest.Cluster(t, 1), clientTLS(t)
	c.Exec(0, "CREATE ROLE ann LOGIN PASSWORD 'ann'; CREATE TABLE written (member text); GRANT ALL ON written TO ann")
	f := serveFleet(t, c, "local", func(string) string {
		return tls + `http: {listen: "127.0.0.1:0"}
databases: {as_ann: {dbname: bench, user: ann, password: ann}, "*": {}}`
	}, "a", "b", "c")
	f.awaitHealthy()
	return f
}

// TestFleetActsAsOne checks that what holds between two clients of one process also holds across members.
func TestFleetActsAsOne(t *testing.T) {
	pgtest.Race(t)
	t.Parallel()
	f := startTLSFleet(t)
	step := func(name string, run func(f *fleetRig, a, b *processRig)) {
		f.subtest(name, func(f *fleetRig) { run(f, f.members["a"], f.members["b"]) })
	}
	step("migration", func(f *fleetRig, a, b *processRig) { f.testMigration(a.client(), b.client()) })
	step("late cancel", func(f *fleetRig, a, b *processRig) { f.testLateCancel(a, b.client()) })
	step("signals", func(f *fleetRig, a, b *processRig) { f.testSignals(a.client(), b.client()) })
	step("database commands", (*fleetRig).testDatabaseCommands)
	step("connection limit", (*fleetRig).testConnectionLimit)
	f.subtest("drivers", (*fleetRig).testDrivers)
	step("console", (*fleetRig).testConsole)
}

func (f *fleetRig) isTrue(c *pgx.Conn, query string, args ...any) (is bool) {
	f.Helper()
	if err := c.QueryRow(f.Context(), query, args...).Scan(&is); err != nil {
		f.Fatalf("%s: %v", query, err)
	}
	return is
}

// testMigration checks that the worker's next call runs on the primary once a function takes a lock.
func (f *fleetRig) testMigration(migration, worker *pgx.Conn) {
	r := f.all["a"]
	define := func(result string) {
		r.exec(migration, "CREATE OR REPLACE FUNCTION may_run() RETURNS bool LANGUAGE plpgsql AS "+
			"'BEGIN RETURN "+result+"; END'")
	}
	define("false")
	r.exec(worker, "SET pgherd.consistency = session") // Otherwise a member may prefer the primary for so quick a call.
	f.await("a call to go to the standby", func() bool {
		var route string
		r.must(worker.QueryRow(f.Context(), "EXPLAIN ROUTE SELECT may_run()").Scan(&route))
		return !f.isTrue(worker, "SELECT may_run()") && strings.Contains(route, "node 1")
	})
	r.exec(f.cluster.Conn(0), "SELECT pg_advisory_lock_shared(5)")
	define("pg_try_advisory_xact_lock(5)")
	for range 20 {
		if f.isTrue(worker, "SELECT may_run()") {
			f.Fatal("an advisory lock was granted twice")
		}
	}
}

// testLateCancel checks that a cancel request has had its effect when its connection is closed.
func (f *fleetRig) testLateCancel(through *processRig, c *pgx.Conn) {
	cancel := func() {
		f.sendCancelRequest(net.JoinHostPort(through.host, through.port), c.PgConn().PID(), c.PgConn().SecretKey())
	}
	for range 10 {
		cancel()
		through.exec(c, "SELECT pg_sleep(0.02)")
	}
	f.expectCanceled(c, cancel)
}

// expectCanceled calls cancel once, while c runs a statement.
func (f *fleetRig) expectCanceled(c *pgx.Conn, cancel func()) {
	f.Helper()
	primary := f.cluster.Conn(0)
	ended := inBackground(func() error {
		_, err := c.Exec(f.Context(), "SELECT txid_current(), pg_sleep(30)")
		return err
	})
	f.await("the statement to run", func() bool {
		return f.isTrue(primary, "SELECT count(*) > 0 FROM pg_stat_activity WHERE wait_event = 'PgSleep'")
	})
	cancel()
	if err := <-ended; sqlstate.Of(err) != sqlstate.QueryCanceled {
		f.Errorf("the statement ended with %v", err)
	}
}

// testSignals checks pg_cancel_backend and pg_terminate_backend, and ends the target.
func (f *fleetRig) testSignals(caller, target *pgx.Conn) {
	r, pid := f.all["a"], target.PgConn().PID()
	r.exec(caller, "SET ROLE ann")
	_, err := caller.Exec(f.Context(), fmt.Sprintf("SELECT pg_terminate_backend(%d)", pid))
	if sqlstate.Of(err) != sqlstate.InsufficientPrivilege {
		f.Errorf("another role's signal ended with %v", err)
	}
	if f.isTrue(caller, "SELECT pg_terminate_backend($1 + 0)", pid) {
		f.Error("another role has terminated the client")
	}
	r.exec(caller, "RESET ROLE")
	signal := func(call string) {
		if !f.isTrue(caller, call, pid) {
			f.Errorf("%s returned false", call)
		}
	}
	f.expectCanceled(target, func() { signal("SELECT pg_cancel_backend($1)") })
	f.expectCanceled(target, func() { signal("SELECT pg_cancel_backend($1 + 0)") })
	signal("SELECT pg_terminate_backend($1)")
	f.await("the end of the client", func() bool { return target.Ping(f.Context()) != nil })
}

// testDatabaseCommands checks that they wait for another member's transactions, but not for its idle connections.
func (f *fleetRig) testDatabaseCommands(a, b *processRig) {
	a.mustPSQL("bench", "CREATE DATABASE scratch")
	b.mustPSQL("scratch", "CREATE TABLE t ()")
	a.mustPSQL("bench", "ALTER DATABASE scratch RENAME TO renamed")
	user := b.open("renamed", "")
	b.exec(user, "BEGIN")
	b.mustPSQL("pgpool", "RECONNECT") // Only the member knows of the transaction.
	dropped := inBackground(func() error { _, err := a.psql("bench", "DROP DATABASE renamed"); return err })
	select {
	case err := <-dropped:
		f.Fatalf("DROP DATABASE did not wait for a transaction: %v", err)
	case <-time.After(500 * time.Millisecond):
	}
	b.exec(user, "INSERT INTO t DEFAULT VALUES")
	b.must(user.Close(f.Context()))
	a.must(<-dropped)
}

// testConnectionLimit checks that one member's idle connection gives way to another member's first.
func (f *fleetRig) testConnectionLimit(a, b *processRig) {
	a.mustPSQL("bench", "ALTER ROLE ann CONNECTION LIMIT 1")
	has := func(p *processRig, connections string) bool {
		out, err := p.psql("pgpool", "SELECT count(*) FROM pools WHERE database = 'as_ann' AND "+connections)
		p.must(err)
		return strings.TrimSpace(out) != "0"
	}
	p, other := a, b
	for range 3 {
		// A member that has found the node full soon closes its idle connections itself. As in PostgreSQL, a login
		// is then refused until their backends have exited.
		f.await("a connection for ann", func() bool {
			out, err := p.psql("as_ann", "INSERT INTO written VALUES ('ann')")
			if err != nil && (!strings.Contains(out, "too many connections") || has(other, "sv_idle > 0")) {
				f.Fatalf("an idle connection has not given way: %s", out)
			}
			return err == nil
		})
		// pgherd may still use the connection after the client has its reply.
		f.await("the connection to be released", func() bool { return !has(p, "(sv_active > 0 OR sv_login > 0)") })
		p, other = other, p
	}
	b.mustPSQL("bench", "ALTER ROLE ann NOLOGIN")
	if out, _ := a.psql("as_ann", "SELECT 1"); !strings.Contains(out, "log in") {
		f.Errorf("after NOLOGIN through another member: %s", out)
	}
}
