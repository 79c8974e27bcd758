package server

import (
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

// setProfile gives all sessions the pool mode and the timeouts of p.
func (c *Config) setProfile(p Profile) {
	c.Pool.Mode, c.Pool.QueryWaitTimeout, c.Pool.QueryTimeout = p.Mode, p.QueryWaitTimeout, p.QueryTimeout
	c.Pool.TransactionTimeout, c.Pool.IdleTransactionTimeout, c.Pool.ClientIdleTimeout = p.TransactionTimeout, p.IdleTransactionTimeout, p.ClientIdleTimeout
}

// TestQueryTimeout checks that a statement that runs too long is canceled with an error that names
// query_timeout, and that its session and transaction remain usable.
func TestQueryTimeout(t *testing.T) {
	t.Parallel()
	r := profileRig(t, Profile{QueryTimeout: 2500 * time.Millisecond}, withPoolSize(2))
	c, other := r.raw(), r.raw()
	c.send(mQuery("select 'long', pg_sleep(30)"))
	for range 16 { // The timeout applies to each statement, not to their sum.
		other.do("select pg_sleep(0.2)", "T D: C:SELECT_1 Z:I")
	}
	var pgErr *wire.Error
	for pgErr == nil {
		typ, body, err := c.frame()
		if err != nil {
			t.Fatal(err)
		}
		if typ == wire.ErrorResponse {
			pgErr = wire.ParseError(body)
		}
	}
	if pgErr.Code != "57014" || !strings.Contains(pgErr.Message, "query_timeout") {
		t.Errorf("got %v", pgErr)
	}
	c.want(1, "Z:I")
	c.do("select 'lives'", "T D:lives C:SELECT_1 Z:I")
	c.do("begin", "C:BEGIN Z:T")
	c.send(mUnnamed("select pg_sleep(30)"), mSync())
	if got := c.until('Z'); !strings.HasSuffix(got, "E:57014 Z:E") {
		t.Errorf("in a pipeline: %s", got)
	}
	c.do("rollback", "C:ROLLBACK Z:I")
	c.do("select 'lives'", "T D:lives C:SELECT_1 Z:I")
}

// TestTransactionTimeout checks that a transaction that lasts too long is terminated in any state, and
// that its statement stops on the node.
func TestTransactionTimeout(t *testing.T) {
	t.Parallel()
	r := profileRig(t, Profile{TransactionTimeout: 800 * time.Millisecond}, withPoolSize(1))
	for _, before := range []string{"", "begin; "} {
		c := r.raw()
		c.send(mQuery(before + "select 'marked', pg_sleep(30)"))
		if got := c.until('E'); !strings.HasSuffix(got, "E:25P04") {
			t.Errorf("%q: %s", before, got)
		}
		c.want(1, "closed")
		await(t, func() bool { return r.busyBackends("marked") == 0 })
	}
	c := r.raw()
	c.do("begin", "C:BEGIN Z:T")
	if got := c.next(); got != "E:25P04" {
		t.Errorf("idle in a transaction: %s", got)
	}
	r.switchProfile(Profile{}) // The last statement must not time out.
	r.raw().do("select 'free'", "T D:free C:SELECT_1 Z:I")
}

// TestIdleTimeouts checks that idle sessions inside and outside a transaction are each terminated only
// by their own timeout, and that uncommitted writes are rolled back.
func TestIdleTimeouts(t *testing.T) {
	t.Parallel()
	short, long := time.Second, time.Minute
	r := profileRig(t, Profile{IdleTransactionTimeout: short, ClientIdleTimeout: long}, withPoolSize(2))
	quiet := r.raw()
	c := r.raw()
	c.do("create table silence (a int)", "C:CREATE_TABLE Z:I")
	c.do("begin; insert into silence values (1)", "C:BEGIN C:INSERT_0_1 Z:T")
	c.want(1, "E:25P03 closed")
	quiet.do("select count(*) from silence", "T D:0 C:SELECT_1 Z:I")

	// The short timeout begins only when the sessions that must survive it are no longer idle.
	r = profileRig(t, Profile{}, withPoolSize(2))
	inside, busy := r.raw(), r.raw()
	inside.do("begin", "C:BEGIN Z:T")
	busy.send(mQuery("select pg_sleep(1.5)"))
	r.switchProfile(Profile{IdleTransactionTimeout: long, ClientIdleTimeout: short})
	r.raw().want(1, "E:57P05 closed")
	inside.do("select 'lives'", "T D:lives C:SELECT_1 Z:T")
	busy.want(1, "T D: C:SELECT_1 Z:I") // A running statement does not count as idle.
}

// TestTimeoutsFollowReload checks that timeouts from a reload apply to existing sessions.
func TestTimeoutsFollowReload(t *testing.T) {
	t.Parallel()
	r := profileRig(t, Profile{}, withPoolSize(1))
	c := r.raw()
	c.do("select 1", "T D:1 C:SELECT_1 Z:I")
	next := *r.server.config()
	next.Pool.ClientIdleTimeout = 100 * time.Millisecond
	r.server.Configure(next)
	c.want(1, "E:57P05 closed")
}

// TestQueryWaitNotify checks that a queued client gets one notice about the wait, and then its result.
func TestQueryWaitNotify(t *testing.T) {
	t.Parallel()
	r := newRig(t, func(s *rigConfig) {
		s.Auth, s.pools.Size, s.Pool.QueryWaitNotify = config.AuthTrust, 1, 500*time.Millisecond
	})
	holder, waiter := r.raw(), r.raw()
	holder.do("begin", "C:BEGIN Z:T")
	holder.do("select 1", "T D:1 C:SELECT_1 Z:T")
	waiter.send(mQuery("select 'served'"))
	typ, body, err := waiter.frame()
	if notice := wire.ParseError(body); err != nil || typ != wire.NoticeResponse || notice.Severity != "NOTICE" || !strings.Contains(notice.Message, "bench") {
		t.Fatalf("got %q %v, %v", typ, notice, err)
	}
	holder.do("commit", "C:COMMIT Z:I")
	if typ, _, err = waiter.frame(); err != nil || typ != wire.RowDescription {
		t.Fatalf("got %q, %v after the notice", typ, err)
	}
	waiter.want(1, "D:served C:SELECT_1 Z:I")
	r.publish(cluster.NoNode) // A missing primary is another reason to wait.
	waiter.send(mQuery("create table led (a int)"))
	typ, body, err = waiter.frame()
	if notice := wire.ParseError(body); err != nil || typ != wire.NoticeResponse || !strings.Contains(notice.Message, "no primary") {
		t.Fatalf("got %q %v, %v", typ, notice, err)
	}
	r.publish(0)
	waiter.want(1, "C:CREATE_TABLE Z:I")
}

// Ensure that a login that takes too long ends.
func TestLoginTimeout(t *testing.T) {
	t.Parallel()
	r := newRig(t, func(s *rigConfig) { s.Pool.ClientLoginTimeout = 500 * time.Millisecond })
	silent, slow := r.dialRaw(), r.dialRaw()
	slow.send([]byte{0, 0, 0})
	slow.want(1, "E:57P05 closed")
	silent.want(1, "E:57P05 closed")
}

// TestClientLimits checks that only clients beyond a limit are refused, that they are refused at once,
// and that disconnecting frees a slot.
func TestClientLimits(t *testing.T) {
	t.Parallel()
	r := newRig(t, func(s *rigConfig) {
		s.Auth, s.Pool.MaxClients, s.Console.AdminUsers = config.AuthTrust, 3, []string{"bench"}
		s.Databases = map[string]config.Database{"bench": {Override: config.Override{MaxClientConnections: new(2)}}}
		s.Users = map[string]config.User{"bench": {Override: config.Override{MaxClientConnections: new(3)}}}
	})
	refused := func(user, database string) {
		t.Helper()
		c := r.dialRaw()
		c.send(wire.AppendStartup(nil, "user", user, "database", database))
		if got := c.until('E'); !strings.HasSuffix(got, "E:53300") {
			t.Errorf("%s on %s: %s", user, database, got)
		}
		c.want(1, "closed")
		_ = c.conn.Close()
	}
	first, _ := r.raw(), r.raw()
	refused("bench", "bench")
	await(t, func() bool { return r.server.clients.Load() == 2 })
	third := r.raw("database", "postgres")
	refused("bench", "postgres") // max_clients is reached.
	c := r.dialRaw()             // The limit does not apply to administrators.
	c.send(wire.AppendStartup(nil, "user", "bench", "database", "pgpool"))
	if got := c.until('Z'); !strings.HasSuffix(got, "Z:I") {
		t.Errorf("the console: %s", got)
	}
	refused("other", "pgpool")
	_, _ = first.conn.Close(), third.conn.Close()
	await(t, func() bool { return r.server.clients.Load() <= 2 })
	r.raw()
}

// Ensure that pool mode statement refuses transaction blocks, however they are
// opened, and nothing else.
func TestStatementMode(t *testing.T) {
	t.Parallel()
	r := profileRig(t, Profile{Mode: config.PoolStatement}, withPoolSize(1))
	c := r.raw()
	c.do("begin", "E:0A000 Z:I")
	c.do("start transaction read only", "E:0A000 Z:I")
	c.do("select 1; select 2", "T D:1 C:SELECT_1 T D:2 C:SELECT_1 Z:I")
	c.send(mUnnamed("begin"), mSync())
	if got := c.until('Z'); got != "E:0A000 Z:I" {
		t.Errorf("extended: %s", got)
	}
	c.send(mUnnamed("select 'extended'"), mSync())
	if got := c.until('Z'); !strings.HasSuffix(got, "D:extended C:SELECT_1 Z:I") {
		t.Errorf("extended: %s", got)
	}
	c.send(mQuery("select 1"), mQuery("begin"))
	switch got := c.replies(2); got {
	case "T D:1 C:SELECT_1 Z:I E:0A000 Z:I":
	case "T D:1 C:SELECT_1 Z:I C:BEGIN Z:T": // BEGIN arrived while the first query held the server connection.
		c.want(1, "E:0A000 closed")
	default:
		t.Errorf("pipelined: %s", got)
	}
	r.raw().do("select 'free'", "T D:free C:SELECT_1 Z:I")
}

// TestDisconnectStopsTransaction checks that the transaction of a disconnected client is stopped on the
// node and rolled back.
func TestDisconnectStopsTransaction(t *testing.T) {
	t.Parallel()
	pgtest.Requires(t, 14, "client_connection_check_interval")
	r := profileRig(t, Profile{}, withPoolSize(1))
	other := r.raw()
	other.do("create table vanished (a int)", "C:CREATE_TABLE Z:I")
	c := r.raw()
	c.do("set client_connection_check_interval = 50; begin; insert into vanished values (1)", "C:SET C:BEGIN C:INSERT_0_1 Z:T")
	c.send(mQuery("select 'marked', pg_sleep(60)"))
	await(t, func() bool { return r.busyBackends("marked") == 1 })
	_ = c.conn.Close()
	other.do("select count(*) from vanished", "T D:0 C:SELECT_1 Z:I")
	await(t, func() bool { return r.busyBackends("marked") == 0 })
}

// TestDatabaseAlias checks that server connections log in with the database, user and settings
// configured for the alias.
func TestDatabaseAlias(t *testing.T) {
	t.Parallel()
	login := pool.LoginOptions{Database: "postgres", Query: "set work_mem to '7MB'", Params: []string{"timezone", "Asia/Tokyo"}}
	r := newRig(t, func(s *rigConfig) {
		s.Auth = config.AuthTrust
		s.Databases = map[string]config.Database{"*": {User: "bench"}}
		s.pools.Limits = func(pool.Key) pool.Limits { return pool.Limits{Size: 2, Login: login} }
	})
	c := r.raw("user", "somebody", "database", "alias")
	c.do("select current_database(), current_user, current_setting('work_mem'), current_setting('timezone')",
		"T D:postgres,bench,7MB,Asia/Tokyo C:SELECT_1 Z:I")
	if got := c.params["TimeZone"]; got != "Asia/Tokyo" {
		t.Errorf("the client got the time zone %q", got)
	}
}

// TestOverridesReachSessions checks that a profile has the values of the sections pool, databases and users.
func TestOverridesReachSessions(t *testing.T) {
	t.Parallel()
	c := Config{Config: *config.Defaults()}
	c.Pool.TransactionTimeout = 2 * time.Second
	c.Databases = map[string]config.Database{"app": {DBName: "real", User: "forced", Override: config.Override{MaxClientConnections: new(5)}}}
	c.Users = map[string]config.User{"alice": {QueryTimeout: new(7 * time.Second),
		Override: config.Override{PoolMode: new(config.PoolSession), MaxClientConnections: new(8)}}}
	want := Profile{Mode: config.PoolSession, User: "forced", Database: "real", Consistency: config.ConsistencyGlobal, MaxDatabaseClients: 5, MaxUserClients: 8,
		QueryWaitTimeout: 2 * time.Minute, QueryTimeout: 7 * time.Second, TransactionTimeout: 2 * time.Second}
	if got := c.profileOf("app", "alice"); got != want {
		t.Errorf("got  %+v\nwant %+v", got, want)
	}
}

// TestIdleTimeoutAfterReload checks that client_idle_timeout spares a login in progress and a replication client.
func TestIdleTimeoutAfterReload(t *testing.T) {
	t.Parallel()
	r := newRig(t, func(s *rigConfig) { s.Auth = config.AuthTrust })
	replica := r.raw("replication", "database")
	setTimeout := func(d time.Duration) {
		r.reconfigure(func(c *rigConfig) { c.setProfile(Profile{ClientIdleTimeout: d}) })
		r.syncLoops()
	}
	r.server.Pause("postgres") // The first login to a database needs a server connection.
	loggedIn := make(chan error, 1)
	go func() {
		c, err := pgx.Connect(t.Context(), r.dsn("dbname=postgres"))
		if err == nil {
			err = c.Close(t.Context())
		}
		loggedIn <- err
	}()
	await(t, func() bool { return r.server.CountedClients() == 2 })
	setTimeout(50 * time.Millisecond)
	for range 2 { // The second idle client ends well after the others would have.
		if got := r.raw().next(); !strings.Contains(got, "57P05") {
			t.Errorf("an idle client got %s", got)
		}
	}
	setTimeout(0)
	if n := len(loggedIn); n > 0 {
		t.Error("the login has not waited")
	}
	r.server.Resume("postgres")
	if err := <-loggedIn; err != nil {
		t.Error(err)
	}
	replica.send(mQuery("IDENTIFY_SYSTEM"))
	if got := replica.until('Z'); !strings.Contains(got, "IDENTIFY_SYSTEM") {
		t.Errorf("the replication client got %s", got)
	}
}
