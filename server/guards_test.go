package server

import (
	"maps"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/pool"
	"github.com/pgherd/pgherd/internal/report"
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/server/internal/stream"
)

func TestBlockStatement(t *testing.T) {
	t.Parallel()
	r := newRig(t, withStandbys(1), func(s *rigConfig) { s.Auth = config.AuthTrust })
	const bad = "select 'bad'::text"
	c := r.raw()
	c.do("create table guarded (n int)", "C:CREATE_TABLE Z:I")
	c.do("prepare by_sql as "+bad, "C:PREPARE Z:I")
	c.send(mParse("early", "SELECT $1::text;"), mSync())
	c.want(1, "1 Z:I")
	r.server.SetRules([]report.Rule{{ID: idOf(bad)}})

	insert, early := "insert into guarded values (1)", concat(mBind("", "early", "x"), mExecute("", 0))
	for _, step := range []struct {
		request []byte
		want    string
	}{
		{mQuery(bad), "E:55000 Z:I"},
		{mStatements(bad), "E:55000 Z:I"},
		{concat(early, mSync()), "E:55000 Z:I"},
		{concat(mBind("", "early", strings.Repeat("x", 2*stream.MaxBufferedFrame)), mExecute("", 0), mSync()), "E:55000 Z:I"},
		{mQuery("execute by_sql"), "E:55000 Z:I"},
		{mQuery("execute early('x')"), "E:55000 Z:I"},
		{mQuery("prepare again as " + bad + "; execute again"), "E:55000 Z:I"},
		{mQuery(insert + "; " + bad), "E:55000 Z:I"},
		{concat(mUnnamed(insert), early, mUnnamed(insert), mSync()), "1 2 C:INSERT_0_1 E:55000 Z:I"},
		{concat(mStatements("select 1"), early, mSync(), mQuery(bad), mStatements("select 2")),
			"1 2 D:1 C:SELECT_1 Z:I E:55000 Z:I E:55000 Z:I 1 2 D:2 C:SELECT_1 Z:I"},
		// The transaction fails, wherever it has got to.
		{concat(mQuery("begin"), mQuery(bad), mQuery(insert), mQuery("commit")), "C:BEGIN Z:T E:55000 Z:E E:25P02 Z:E C:ROLLBACK Z:I"},
		{concat(mQuery("begin; "+bad), mQuery(insert), mQuery("commit")), "C:BEGIN E:55000 Z:E E:25P02 Z:E C:ROLLBACK Z:I"},
		{concat(mStatements("begin; "+bad), mQuery("commit")), "1 2 C:BEGIN 1 E:55000 Z:E C:ROLLBACK Z:I"},
		{concat(mQuery("begin"), mQuery("select 1"), early, mSync(), mQuery("commit")), "C:BEGIN Z:T T D:1 C:SELECT_1 Z:T E:55000 Z:E C:ROLLBACK Z:I"},
		{concat(mQuery("begin"), mQuery(insert), mBind("", "early", strings.Repeat("x", 2*stream.MaxBufferedFrame)), mExecute("", 0), mSync(), mQuery("commit")),
			"C:BEGIN Z:T C:INSERT_0_1 Z:T E:55000 Z:E C:ROLLBACK Z:I"},
		{concat(mQuery("begin; savepoint s"), mQuery(bad), mQuery("rollback to s"), mQuery("select 3"), mQuery("commit")),
			"C:BEGIN C:SAVEPOINT Z:T E:55000 Z:E C:ROLLBACK Z:T T D:3 C:SELECT_1 Z:T C:COMMIT Z:I"},
		{mQuery("select count(*) from guarded"), "T D:0 C:SELECT_1 Z:I"},
	} {
		c.send(step.request)
		c.want(strings.Count(step.want, "Z:"), step.want)
	}
	if got := r.server.Rules()[0]; got.Refused < 17 || got.Running != 0 {
		t.Errorf("the rule is %+v", got)
	}
	r.server.SetRules(nil)
	c.send(early, mSync(), mQuery("execute by_sql"))
	c.want(2, "2 D:x C:SELECT_1 Z:I T D:bad C:SELECT_1 Z:I")

	// A read that the standby refuses does not wait for its own slot when it is retried on the primary.
	const refused = "select count(*) from unlogged_table"
	c.do("create unlogged table unlogged_table ()", "C:CREATE_TABLE Z:I")
	r.server.SetRules([]report.Rule{{ID: idOf(refused), Limit: 1}})
	r.raw().do("/* pgherd: standby */ "+refused, "T D:0 C:SELECT_1 Z:I")
	await(t, func() bool { return r.server.Rules()[0].Running == 0 })
}

// slowSQL runs until the test opens its gate.
const slowSQL = "select 1 from pg_advisory_xact_lock_shared(7)"

const slowReply = "T D:1 C:SELECT_1 Z:I"

// guardRig is a rig in which slowSQL can be held up.
type guardRig struct {
	*rig
	gate *pgx.Conn
}

func (r guardRig) closeGate() { mustExec(r.T, r.gate, "select pg_advisory_lock(7)") }
func (r guardRig) openGate()  { mustExec(r.T, r.gate, "select pg_advisory_unlock(7)") }
func (r guardRig) limit(n int) {
	r.server.SetRules([]report.Rule{{ID: idOf(slowSQL), Limit: n}})
}

// start sends a request from a new client.
func (r guardRig) start(request ...[]byte) *rawClient {
	c := r.raw()
	c.send(request...)
	return c
}

// awaitSlots waits until the rule has these numbers, and so many backends are held up.
func (r guardRig) awaitSlots(running, waiting int) {
	r.Helper()
	await(r.T, func() bool { got := r.server.Rules()[0]; return got.Running == running && got.Waiting == waiting })
	r.awaitBackends(running)
}

func (r guardRig) awaitBackends(n int) {
	r.Helper()
	await(r.T, func() bool { return query[int](r.T, r.gate, "select count(*) from pg_locks where not granted") == n })
}

// awaitClients waits until so many clients are in a state.
func (r guardRig) awaitClients(state report.ClientState, n int) {
	r.Helper()
	await(r.T, func() bool {
		all, _ := r.server.Clients(r.Context())
		return len(slices.DeleteFunc(all, func(c report.Client) bool { return c.State != state })) == n
	})
}

// hastyClient returns a client with a short query_wait_timeout. The timeout is set after the login, which
// could exceed it.
func (r guardRig) hastyClient() *rawClient {
	c, next := r.rawAs("hasty"), *r.server.config()
	next.Users = maps.Clone(next.Users)
	next.Users["hasty"] = config.User{Override: config.Override{QueryWaitTimeout: new(20 * time.Millisecond)}}
	r.server.Configure(next)
	r.syncLoops()
	return c
}

func (r guardRig) cancelRequest(c *rawClient) {
	r.Helper()
	conn, err := net.Dial("tcp", r.addr)
	if err != nil {
		r.Fatal(err)
	}
	defer conn.Close()
	if _, err := conn.Write(wire.AppendCancel(nil, c.pid, c.secret)); err != nil {
		r.Fatal(err)
	}
}

func TestLimitStatement(t *testing.T) {
	t.Parallel()
	base := newRig(t, func(s *rigConfig) {
		s.Auth, s.pools.Size, s.loops = config.AuthTrust, 3, 2
		s.pools.Limits = func(pool.Key) pool.Limits { return pool.Limits{Size: 3} }
		s.Pool.QueryWaitTimeout = 0
		s.Users = map[string]config.User{"plain": {Override: config.Override{PoolMode: new(config.PoolSession)}}}
	})
	gate, err := base.cluster.Connect(t.Context(), 0, "bench")
	if err != nil {
		t.Fatal(err)
	}
	defer gate.Close(t.Context())
	base.cluster.Exec(0, plainRoles)
	r := guardRig{base, gate}
	for _, step := range []func(guardRig){limitQueuesWithoutServers, limitReleasesSlots, limitComesLate, limitReachesThePoolQueue} {
		r.closeGate()
		step(r)
		r.awaitSlots(0, 0)
		r.server.SetRules(nil)
	}
}

func limitQueuesWithoutServers(r guardRig) {
	first := r.start(mQuery(slowSQL))
	r.awaitBackends(1)
	all, err := r.server.Statements(r.Context())
	if got := all[slices.IndexFunc(all, func(s report.Statement) bool { return s.ID == idOf(slowSQL) })]; err != nil || got.Running != 1 || got.Times.Count != 0 || got.Route == "" {
		r.Errorf("the first execution is shown as %+v, %v", got, err)
	}
	r.limit(1)
	r.awaitSlots(1, 0)

	waiters := map[*rawClient]string{}
	for _, w := range []struct {
		request []byte
		want    string
	}{
		{mQuery(slowSQL), slowReply},
		{mQuery("select 2; " + slowSQL), "T D:2 C:SELECT_1 " + slowReply},
		{concat(mQuery("prepare p as "+slowSQL), mQuery("execute p")), "C:PREPARE Z:I " + slowReply},
		{concat(mQuery("begin"), mQuery(slowSQL), mQuery("commit")), "C:BEGIN Z:T T D:1 C:SELECT_1 Z:T C:COMMIT Z:I"},
		{concat(mStatements("select 2"), mStatements(slowSQL), mStatements(slowSQL)), "1 2 D:2 C:SELECT_1 Z:I 1 2 D:1 C:SELECT_1 Z:I 1 2 D:1 C:SELECT_1 Z:I"},
		{concat(mParse("s", slowSQL), mFlush(), mBind("", "s"), mExecute("", 0), mSync()), "1 2 D:1 C:SELECT_1 Z:I"},
	} {
		waiters[r.start(w.request)] = w.want
	}
	r.awaitSlots(1, len(waiters))
	r.awaitClients(report.ClientActive, 1)
	r.awaitClients(report.ClientWaiting, len(waiters))

	holder := r.raw()
	holder.do("begin; savepoint s", "C:BEGIN C:SAVEPOINT Z:T")
	holder.do(slowSQL, "E:53400 Z:E")
	holder.do("commit", "C:ROLLBACK Z:I")
	r.hastyClient().do(slowSQL, "E:53400 Z:I")
	r.rawAs("plain").do(slowSQL, "E:53400 Z:I") // A client in session mode holds its server connection.

	r.openGate()
	first.want(1, slowReply)
	for c, want := range waiters {
		c.want(strings.Count(want, "Z:"), want)
	}
}

func limitReleasesSlots(r guardRig) {
	r.limit(1)
	running := r.start(mQuery(slowSQL))
	r.awaitSlots(1, 0)
	canceled, gone := r.start(mStatements(slowSQL)), r.start(mQuery(slowSQL))
	r.awaitSlots(1, 2)
	r.cancelRequest(canceled)
	canceled.want(1, "E:57014 Z:I")
	gone.conn.Close()
	r.awaitSlots(1, 0)

	canceled.send(mQuery(slowSQL))
	r.awaitSlots(1, 1)
	if n, err := r.server.CancelStatement(r.Context(), idOf(slowSQL)); n != 2 || err != nil {
		r.Errorf("canceled %d, %v", n, err)
	}
	canceled.want(1, "E:57014 Z:I")
	if got := running.replies(1); !strings.HasSuffix(got, "E:57014 Z:I") {
		r.Errorf("the running statement got %s", got)
	}
	r.awaitSlots(0, 0)

	running.send(mQuery(slowSQL + "; create temp table t ()")) // The write keeps the statement from being retried.
	r.awaitSlots(1, 0)
	mustExec(r.T, r.gate, "select pg_terminate_backend(pid) from pg_locks where not granted")
	if got := running.replies(1); !strings.Contains(got, "E:") {
		r.Errorf("the statement on the lost connection got %s", got)
	}
	r.awaitSlots(0, 0)

	canceled.send(mQuery(slowSQL))
	r.awaitSlots(1, 0)
	if _, err := r.server.Kill(r.Context(), ""); err != nil {
		r.Fatal(err)
	}
	r.awaitSlots(0, 0)
	r.openGate()
}

// limitComesLate checks that a new limit fails no batch that is already waiting for another limit, or that
// the server has begun.
func limitComesLate(r guardRig) {
	const other = "select 2 from pg_advisory_xact_lock_shared(7)"
	first := report.Rule{ID: idOf(slowSQL + " where true"), Limit: 1}
	r.server.SetRules([]report.Rule{first})
	both := r.raw()
	a, b, begun := r.start(mQuery(slowSQL+" where true")), r.start(mQuery(other)), r.start(mParse("", "select 3"), mFlush())
	r.awaitBackends(2)
	begun.until('1')
	both.send(mQuery(slowSQL + " where true; " + other))
	await(r.T, func() bool { return r.server.Rules()[0].Waiting == 1 })

	r.server.SetRules([]report.Rule{first, {ID: idOf(other), Limit: 1, Created: time.Now()}})
	await(r.T, func() bool { return r.server.Rules()[1].Running == 1 })
	begun.send(mStatements(other))
	r.awaitBackends(3)
	r.cancelRequest(a)
	a.until('Z')
	await(r.T, func() bool { return r.server.Rules()[1].Waiting == 1 })

	r.openGate()
	b.want(1, "T D:2 C:SELECT_1 Z:I")
	begun.want(1, "1 2 D:2 C:SELECT_1 Z:I")
	both.want(1, "T D:1 C:SELECT_1 T D:2 C:SELECT_1 Z:I")
}

// limitReachesThePoolQueue covers the incident that the rules are for: the statement already fills the pool
// and its queue.
func limitReachesThePoolQueue(r guardRig) {
	running, queued := []*rawClient{r.raw(), r.raw(), r.raw()}, []*rawClient{r.raw(), r.raw()}
	for _, c := range running {
		c.send(mQuery(slowSQL))
	}
	r.awaitBackends(3)
	for _, c := range queued {
		c.send(mQuery(slowSQL))
	}
	r.awaitClients(report.ClientWaiting, 2)
	r.limit(1)
	r.awaitSlots(3, 2)
	r.limit(0)
	for _, c := range queued {
		c.want(1, "E:55000 Z:I")
	}
	r.openGate()
	for _, c := range running {
		c.want(1, slowReply)
	}
}
