package server

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/sleep"
	"github.com/pgherd/pgherd/server/catalog"
)

// largeSchema makes the catalog large with little work.
const largeSchema = priceList + `; do $$ begin
	for i in 1..3000 loop execute format('create type t%s as (); create schema s%1$s', i); end loop; end $$;
	create table orders (n int);
	create function enter() returns trigger language plpgsql as $$
		begin perform set_config('app.tenant', 'acme', false); return new; end $$`

const enterTrigger = "create trigger enter before insert on orders for each row execute function enter()"

// slowReader holds back the result of each read for as long as it is paused.
type slowReader struct {
	catalog.Query
	paused atomic.Bool
}

func (s *slowReader) ReadCatalog(ctx context.Context, target catalog.Target,
	state *catalog.ReadState) (catalog.Reading, error) {
	r, err := s.Query.ReadCatalog(ctx, target, state)
	for s.paused.Load() && sleep.For(ctx, time.Millisecond) {
	}
	return r, err
}

// TestLargeCatalog checks that unrelated statements neither wait for a read of the catalog nor lose their route, and
// that a session still keeps what new code has set.
func TestLargeCatalog(t *testing.T) {
	t.Parallel()
	r := newRig(t, withStandbys(1), func(s *rigConfig) {
		s.Auth, s.pools.Size = config.AuthTrust, 1
		waitForStandby(s)
	})
	r.cluster.Exec(0, largeSchema)
	r.cluster.Set(1, "test.node", "standby")
	r.awaitCaughtUp()
	reader := &slowReader{Query: catalog.Query{Credentials: r.cluster.Credentials(), Topology: r.topology}}
	reader.paused.Store(true)
	r.reconfigure(func(c *rigConfig) { c.Catalogs = reader })
	entry := r.server.cluster.catalogs.ForDatabase("bench")
	othersWrite := func() {
		t.Helper()
		for range 5 {
			r.raw().do("insert into visits values (1)", "C:INSERT_0_1 Z:I")
		}
	}
	keepsTenant := func(c *rawClient) {
		t.Helper()
		reader.paused.Store(false)
		await(t, func() bool { return !r.catalog().Pending() })
		othersWrite()
		c.do("show app.tenant", "T D:acme C:SHOW Z:I")
	}

	othersWrite() // The catalog has never been read.
	reader.paused.Store(false)
	r.awaitFirstCatalog()

	one := r.raw()
	const read = "select coalesce(current_setting('test.node', true), 'primary') from prices"
	await(t, func() bool { // The standby's position stands in for its checks.
		one.do("insert into visits values (1)", "C:INSERT_0_1 Z:I")
		for range 20 {
			one.send(mQuery(read))
			one.until('Z')
		}
		return entry.Trusted(1, time.Now())
	})

	reader.paused.Store(true)
	one.do(enterTrigger, "C:CREATE_TRIGGER Z:I")
	r.awaitCaughtUp()
	r.raw().do(read, "T D:standby C:SELECT_1 Z:I")
	one.do("insert into orders values (1)", "C:INSERT_0_1 Z:I")
	keepsTenant(one)

	one.do("drop trigger enter on orders", "C:DROP_TRIGGER Z:I")
	await(t, func() bool { return !r.catalog().Pending() })
	r.cluster.Exec(0, enterTrigger)
	r.awaitCheckOverdue("bench")
	reader.paused.Store(true)
	othersWrite()
	two := r.raw()
	two.do("insert into orders values (1)", "C:INSERT_0_1 Z:I")
	keepsTenant(two)
}

// TestCatalogWaitIsNotTheNodesTime checks that a quick read does not become a long one, which avoids some standbys,
// because it has waited for the catalog. A read that is long on its node still does.
func TestCatalogWaitIsNotTheNodesTime(t *testing.T) {
	t.Parallel()
	r := newRig(t, withStandbys(1), func(s *rigConfig) { s.Auth = config.AuthTrust })
	r.cluster.Exec(0, "create table orders (n int)")
	r.awaitCaughtUp()
	reader := &slowReader{Query: catalog.Query{Credentials: r.cluster.Credentials(), Topology: r.topology}}
	reader.paused.Store(true)
	defer reader.paused.Store(false)
	r.reconfigure(func(c *rigConfig) { c.Catalogs = reader })
	c := r.raw()
	isHeavy := func(sql string) bool {
		c.firstValue(sql)
		return r.server.workers[0].balance.heavy.Has("bench", idOf(sql))
	}
	if isHeavy("select pg_sleep(0.1), count(*) from orders") {
		t.Error("the wait for the catalog has made a quick read heavy")
	}
	if !isHeavy("select pg_sleep(1.1)") {
		t.Error("a long read is not heavy")
	}
}

// TestUnchangedLargeCatalog checks that routine checks read no system catalog, and that DDL past pgherd is still
// noticed at the next one, although its backend has yet to publish its statistics.
func TestUnchangedLargeCatalog(t *testing.T) {
	t.Parallel()
	r := schemaRig(t, largeSchema, withPoolSize(1))
	direct := r.cluster.Conn(0)
	if query[int](t, direct, "select current_setting('server_version_num')::int") < 150000 {
		t.Skip("the statistics of this version may be late")
	}
	reader := &comparingReader{Query: catalog.Query{Credentials: r.cluster.Credentials(), Topology: r.topology}}
	r.reconfigure(func(c *rigConfig) { c.Catalogs = reader })
	c := r.raw()
	await(t, func() bool {
		c.do("insert into orders values (1)", "C:INSERT_0_1 Z:I")
		return reader.spared.Load() > 0
	})
	mustExec(t, direct, "select 1") // It publishes its statistics now, and then not for a while.
	mustExec(t, direct, enterTrigger)
	r.awaitCheckOverdue("bench")
	c.do("insert into orders values (1)", "C:INSERT_0_1 Z:I")
	r.raw().do("select coalesce(current_setting('app.tenant', true), '')", "T D: C:SELECT_1 Z:I")
	c.do("show app.tenant", "T D:acme C:SHOW Z:I")
}

// comparingReader counts the reads that have computed no hashes, and so repeat the time of the last ones.
type comparingReader struct {
	catalog.Query
	took   time.Duration
	spared atomic.Int32
}

func (c *comparingReader) ReadCatalog(ctx context.Context, target catalog.Target,
	state *catalog.ReadState) (catalog.Reading, error) {
	r, err := c.Query.ReadCatalog(ctx, target, state)
	if err == nil && r.Check.Took == c.took {
		c.spared.Add(1)
	}
	c.took = r.Check.Took
	return r, err
}

// TestOwnConnectionsBlockNoDrop has a role without privileges end the sessions of its database and drop it, while
// pgherd has connections of other roles there.
func TestOwnConnectionsBlockNoDrop(t *testing.T) {
	t.Parallel()
	r := schemaRig(t, "create table t ()", withPoolSize(2))
	r.cluster.Exec(0, "create role plain login password 'bench'; create role hasty login password 'bench'")
	r.cluster.Exec(0, "create database shop owner plain")
	owner, inShop := r.rawIn("postgres", "plain"), r.rawIn("shop", "plain")
	inShop.send(mQuery(largeSchema))
	inShop.until('Z')
	direct := r.cluster.Conn(0)
	awaitKeptConn := func() {
		await(t, func() bool {
			inShop.do("insert into orders values (1)", "C:INSERT_0_1 Z:I")
			// The connection is also idle while a read builds its snapshot.
			hasBeenRead := !r.server.cluster.catalogs.ForDatabase("shop").Snapshot().Pending()
			return hasBeenRead && query[bool](t, direct, `select exists (select from pg_stat_activity where datname = 'shop'
				and application_name = 'pgherd catalog' and state = 'idle' and state_change < now() - interval '100 ms')`)
		})
	}
	awaitKeptConn()
	owner.do("select count(pg_terminate_backend(pid)) > 0 from pg_stat_activity where datname = 'shop' and usename is not null",
		"T D:t C:SELECT_1 Z:I")

	inShop = r.rawIn("shop", "plain")
	visitor := r.rawIn("shop", "hasty")
	visitor.do("select 1", "T D:1 C:SELECT_1 Z:I")
	visitor.do("drop database postgres with (force)", "E:42501 Z:I")
	visitor.conn.Close()
	awaitKeptConn()
	owner.do("drop database shop with (force)", "C:DROP_DATABASE Z:I")
}
