package server

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/pool"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
	"github.com/pgherd/pgherd/internal/wire"
)

// shutOutRig returns a rig that looks up secrets and roles. Its database "reports" has the forced user bench.
func shutOutRig(t *testing.T, idleTimeout time.Duration) *rig {
	r := newRig(t, func(s *rigConfig) {
		s.Auth, s.pools.IdleTimeout = config.AuthScramSHA256, idleTimeout
		s.Databases = map[string]config.Database{"reports": {User: "bench", DBName: "bench"}}
		s.pools.Limits = func(pool.Key) pool.Limits { return pool.Limits{Size: 5, Login: pool.LoginOptions{Database: "bench"}} }
	})
	r.pools.WatchAccounts(patientAccounts{r.server.auth.Users()})
	r.server.auth.Users().SetLookup(r.authQuery(defaultQuery), time.Hour)
	r.lookUpRoles()
	r.syncLoops()
	return r
}

// sessionAs logs in, and retries while a cached secret is still the old one.
func (r *rig) sessionAs(user, password, database string) (conn *pgx.Conn) {
	r.Helper()
	pgtest.Await(r, testTimeout, "a login of "+user, func() bool {
		conn, _ = pgx.Connect(r.Context(), r.dsn("user="+user, "password="+password, "dbname="+database))
		return conn != nil
	})
	r.Cleanup(func() { _ = conn.Close(context.Background()) })
	return conn
}

func (r *rig) terminateBackendsOf(user string) {
	r.cluster.Exec(0, "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = '"+user+"'")
}

// TestShutOut checks which changes to a role, with and without pg_terminate_backend, end which sessions.
func TestShutOut(t *testing.T) {
	t.Parallel()
	r := shutOutRig(t, time.Minute)
	sessions := map[string]*pgx.Conn{}
	for _, user := range []string{"rotated", "draining", "terminated", "leaked", "renewed", "locked", "forced", "dropped"} {
		r.createRole(user, "scram-sha-256", "PASSWORD 'old'")
		sessions[user] = r.sessionAs(user, "old", map[bool]string{false: "bench", true: "reports"}[user == "forced" || user == "dropped"])
	}
	r.cluster.Exec(0, `ALTER ROLE rotated PASSWORD 'new'; ALTER ROLE leaked PASSWORD 'new'; ALTER ROLE renewed PASSWORD 'new';
		ALTER ROLE draining NOLOGIN; ALTER ROLE locked NOLOGIN; ALTER ROLE forced NOLOGIN; DROP ROLE dropped`)
	r.sessionAs("rotated", "new", "bench") // This replaces the role's server connections.
	renewed := r.sessionAs("renewed", "new", "bench")
	mustExec(t, renewed, "SELECT 1")
	for _, user := range []string{"terminated", "renewed", "locked", "leaked"} {
		r.terminateBackendsOf(user)
	}
	for _, user := range []string{"locked", "forced", "dropped"} {
		r.wantEnd(sessions[user], fmt.Sprintf("28000 terminating connection because role %q may no longer log in", user))
	}
	for _, user := range []string{"renewed", "leaked"} {
		r.wantEnd(sessions[user], fmt.Sprintf("57P01 terminating connection because the password of role %q has changed", user))
	}
	for _, conn := range []*pgx.Conn{sessions["rotated"], sessions["draining"], sessions["terminated"], renewed} {
		mustExec(t, conn, "SELECT 1")
	}
	if _, err := pgx.Connect(t.Context(), r.dsn("user=forced password=old dbname=reports")); code(err) != "28000" {
		t.Errorf("a new client of the forced user gets %v", err)
	}
}

// TestRoleDroppedDuringRound drops a role between the lookup of the roles and that of its password.
func TestRoleDroppedDuringRound(t *testing.T) {
	t.Parallel()
	r := shutOutRig(t, time.Minute)
	r.createRole("dropped", "scram-sha-256", "PASSWORD 'old'")
	r.sessionAs("dropped", "old", "reports")
	var id identity
	err := r.server.eachSession(t.Context(), func(s *session) { id, _ = s.identity() })
	if err != nil {
		t.Fatal(err)
	}
	r.cluster.Exec(0, "DROP ROLE dropped")
	watch := accountWatch{Server: r.server}
	var reason *wire.Error
	await(t, func() bool {
		reason, _ = watch.whyInvalid(t.Context(), id, pool.Key{}, false)
		return reason != nil
	})
	if reason.Code != "28000" {
		t.Errorf("got %v, want 28000", reason)
	}
}

// TestBusySessionShutOut sends queries while the role changes, so that the session meets the node's refusal itself.
func TestBusySessionShutOut(t *testing.T) {
	t.Parallel()
	r := shutOutRig(t, time.Minute)
	for _, c := range []struct{ user, change, want string }{
		{"dropped", "DROP ROLE dropped", `28000 terminating connection because role "dropped" may no longer log in`},
		{"leaked", "ALTER ROLE leaked PASSWORD 'new'", `57P01 terminating connection because the password of role "leaked" has changed`},
	} {
		r.createRole(c.user, "scram-sha-256", "PASSWORD 'old'")
		conn := r.sessionAs(c.user, "old", "bench")
		mustExec(t, conn, "SELECT 1")
		r.cluster.Exec(0, c.change)
		backends := " FROM pg_stat_activity WHERE backend_type = 'client backend' AND (usename IS NULL OR usename = '" + c.user + "')"
		r.cluster.Exec(0, "SELECT pg_terminate_backend(pid)"+backends)
		await(t, func() bool {
			var left int
			err := r.cluster.Conn(0).QueryRow(t.Context(), "SELECT count(*)"+backends).Scan(&left)
			return err == nil && left == 0
		})
		var err error
		await(t, func() bool {
			_, err = conn.Exec(t.Context(), "SELECT 1")
			return conn.IsClosed()
		})
		if !strings.Contains(describeError(err), c.want) {
			t.Errorf("the session of %s ends with %v, want %s", c.user, err, c.want)
		}
	}
}

// TestRotation checks that sessions with an outdated password outlive the idle timeout, and that they end between
// transactions once no connection from before the change is left.
func TestRotation(t *testing.T) {
	t.Parallel()
	r := shutOutRig(t, 5*time.Second)
	r.createRole("app", "scram-sha-256", "PASSWORD 'old'")
	old, busy := r.sessionAs("app", "old", "bench"), r.sessionAs("app", "old", "bench")
	r.cluster.Exec(0, "ALTER ROLE app PASSWORD 'old'")
	// The connection of a user without a session is younger, and is closed by the idle timeout.
	bystander := r.connect()
	mustExec(t, bystander, "SELECT 1")
	bystander.Close(t.Context())
	pgtest.Await(t, testTimeout, "the idle timeout", func() bool { return r.pools.Connections()[pool.Key{Database: "bench", User: "bench"}] == 0 })
	mustExec(t, old, "SELECT 1")

	fresh := r.sessionAs("app", "old", "bench")
	mustExec(t, fresh, "BEGIN; SELECT txid_current()") // This holds the old connection.
	mustExec(t, busy, "BEGIN; SELECT txid_current()")
	r.cluster.Exec(0, "SELECT pg_terminate_backend(pid) FROM (SELECT pid FROM pg_stat_activity WHERE usename = 'app' ORDER BY backend_start LIMIT 1) oldest")
	_, _ = fresh.Exec(t.Context(), "ROLLBACK") // Its backend is gone.
	r.wantEnd(old, "57P01 terminating connection because the password")
	mustExec(t, busy, "COMMIT")
	r.wantEnd(busy, "57P01 terminating connection because the password")
}

// TestNamesInOtherEncodings checks that names that are not ASCII, or are invalid in the nodes' encoding, are looked
// up correctly and do not fail the lookup of other names.
func TestNamesInOtherEncodings(t *testing.T) {
	t.Parallel()
	r := accountRig(t, withPoolSize(2))
	long := strings.Repeat("x", 63)
	r.cluster.Exec(0, `CREATE ROLE "café" CONNECTION LIMIT 0; CREATE ROLE "a\b" CONNECTION LIMIT 0; CREATE ROLE `+long+` CONNECTION LIMIT 0 VALID UNTIL 'infinity'`)
	names := []string{"caf\xe9", "café", `a\b`, long + "y", "bench"}
	var accounts []pool.Account
	for _, name := range names {
		accounts = append(accounts, pool.Account{Database: name, User: name})
	}
	directory := r.server.auth.Users()
	pgtest.Await(t, testTimeout, "a lookup of the roles", func() bool { return directory.LookUpRoles(t.Context(), names...) == nil })
	states, err := directory.Describe(t.Context(), accounts)
	if err != nil {
		t.Fatal(err)
	}
	for i, name := range names {
		role, _ := directory.KnownRole(name)
		if closed := i > 0 && name != "bench"; role.Exists != (i > 0) || role.NoLogin != closed || role.Expired(time.Now()) || states[i].RoleClosed != closed {
			t.Errorf("%q has the role %+v and the account %+v", name, role, states[i])
		}
	}
}

// TestLoginWithoutNode checks that a client waits for a node until client_login_timeout, whatever the source of its
// secret.
func TestLoginWithoutNode(t *testing.T) {
	t.Parallel()
	r := shutOutRig(t, time.Minute)
	r.createRole("app", "scram-sha-256", "PASSWORD 'pw'")
	r.changeTopology(func(s *cluster.Snapshot) { s.Primary, s.Nodes[0].Status = cluster.NoNode, cluster.Down })
	r.setLoginTimeout(testTimeout)
	results := make(chan string, 2)
	go func() { results <- r.tryLogin("app", "pw") }()
	go func() { results <- r.tryLogin("bench", "bench") }()
	await(t, func() bool { return r.server.ClientCount() == 2 })

	r.setLoginTimeout(time.Second)
	late := r.dialRaw()
	late.send(wire.AppendStartup(nil, "user", "app", "database", "bench"))
	if got := late.until('E'); got != "E:57P03" && got != "E:57P05" { // On a busy host, the startup packet may be late.
		t.Errorf("after the timeout the client gets %s", got)
	}
	r.publish(0)
	for range 2 {
		if got := <-results; got != "ok" {
			t.Errorf("a client that has waited gets %s", got)
		}
	}
}

// TestPoolAfterPasswordChange checks that a pool keeps the connections that it cannot replace, and that a session for which
// they do not suffice is ended.
func TestPoolAfterPasswordChange(t *testing.T) {
	t.Parallel()
	r := shutOutRig(t, 5*time.Second)
	r.createRole("app", "scram-sha-256", "PASSWORD 'old'")
	working, third := []*pgx.Conn{r.sessionAs("app", "old", "bench"), r.sessionAs("app", "old", "bench")}, r.sessionAs("app", "old", "bench")
	run := func(sql string) {
		for _, conn := range working {
			mustExec(t, conn, sql)
		}
	}
	run("BEGIN; SELECT txid_current()")
	r.cluster.Exec(0, "ALTER ROLE app PASSWORD 'old'")
	run("COMMIT")
	bystander := r.connect()
	mustExec(t, bystander, "SELECT 1")
	bystander.Close(t.Context())
	pgtest.Await(t, testTimeout, "the idle timeout", func() bool { return r.pools.Connections()[pool.Key{Database: "bench", User: "bench"}] == 0 })
	run("BEGIN; SELECT txid_current()")
	if _, err := third.Exec(t.Context(), "SELECT 1"); !strings.Contains(describeError(err), "57P01 terminating connection because the password") {
		t.Errorf("the third session gets %v", err)
	}
	run("COMMIT")
}
