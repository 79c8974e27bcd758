package server

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/pool"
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
	r := newRig(t, 1, func(s *rigConfig, p *pool.Config, _ *int) {
		s.Auth, p.Size = config.AuthTrust, 1
		waitForStandby(s, nil, nil)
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
