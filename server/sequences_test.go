package server

import (
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/config"
)

// TestSequenceValuesArePerSession checks that lastval and currval never return another session's value.
// They return the session's own value if it asks right away, also when many sessions share a few server
// connections.
func TestSequenceValuesArePerSession(t *testing.T) {
	t.Parallel()
	r := newRig(t, withStandbys(1), func(s *rigConfig) {
		s.Auth, s.pools.Size, s.loops = config.AuthTrust, 4, 2
		s.Routing.CatchupWait = 20 * time.Second // The read with a hint has to run on the standby.
	})
	r.cluster.Exec(0, "create table orders (id serial primary key, client int); create table other (id serial)")
	const insert = "insert into orders (client) values (-1)"
	one, other := r.raw(), r.raw()
	one.do(insert, "C:INSERT_0_1 Z:I")
	await(t, func() bool { return r.leased() == 0 }) // The other event loop would otherwise open a second server connection.
	other.do(insert, "C:INSERT_0_1 Z:I")
	one.do("select lastval()", "T E:55000 Z:I") // The only server connection has served another client since.
	one.do(insert, "C:INSERT_0_1 Z:I")
	one.do("select 'between'", "T D:between C:SELECT_1 Z:I")
	one.do("select lastval()", "T D:3 C:SELECT_1 Z:I")
	one.do("/*pgherd: standby*/ select pg_is_in_recovery()", "T D:t C:SELECT_1 Z:I")
	one.do("select currval('orders_id_seq'), currval('other_id_seq')", "T E:55000 Z:I")
	r.raw().do("select lastval()", "T E:55000 Z:I")
	var clients sync.WaitGroup
	var answered, late atomic.Int64
	end := time.Now().Add(time.Second)
	for i := range 12 {
		c := r.connect()
		clients.Go(func() {
			for n := 0; n < 10 || time.Now().Before(end); n++ { // One stall of the host can make a whole round late.
				question := [...]string{"select lastval()", "select currval('orders_id_seq')"}[n%2]
				if _, err := c.Exec(r.Context(), fmt.Sprint("insert into orders (client) values (", i, ")")); err != nil {
					t.Error(err)
					return
				}
				var id, client int
				switch err := c.QueryRow(r.Context(), question).Scan(&id); {
				case err == nil:
					answered.Add(1)
				case code(err) == "55000": // The host was busy.
					late.Add(1)
					continue
				default:
					t.Errorf("client %d, %s: %v", i, question, err)
					return
				}
				if err := c.QueryRow(r.Context(), "select client from orders where id = $1", id).Scan(&client); err != nil || client != i {
					t.Errorf("client %d got a value of client %d, %v", i, client, err)
				}
			}
		})
	}
	clients.Wait()
	if answered.Load() <= late.Load() {
		t.Errorf("%d queries returned their value, %d did not", answered.Load(), late.Load())
	}
}

const sequenceSchema = `
	create table orders (id serial);
	create table lines (order_id bigint default currval('orders_id_seq'));
	create function last_id() returns bigint language sql stable as 'select lastval()'`

// TestSequenceValuesHaveNoTimer checks that a session's sequence values do not expire, and that a
// function or column default cannot get another session's.
func TestSequenceValuesHaveNoTimer(t *testing.T) {
	t.Parallel()
	r := schemaRig(t, sequenceSchema, withStandbys(1), withPoolSize(1))
	a, b := r.raw(), r.raw()
	const insert = "insert into orders default values"
	a.do("begin", begun)
	a.do(insert, "C:INSERT_0_1 Z:T")
	a.do("select last_id()", "T D:1 C:SELECT_1 Z:T")
	a.do("commit", committed)
	b.do("insert into lines default values", "E:55000 Z:I")
	b.do("select last_id()", "T E:55000 Z:I")
	a.do(insert, "C:INSERT_0_1 Z:I")
	a.do("select lastval()", "T D:2 C:SELECT_1 Z:I")
	a.do(insert, "C:INSERT_0_1 Z:I")
	await(t, func() bool { return r.leased() == 0 }) // the connection has gone back to its pool
	a.do("select last_id()", "T D:3 C:SELECT_1 Z:I")
}

// TestOnlyTheWriteExpectsLastval checks that other statements between a session's inserts do not make
// pgherd forget that lastval follows them.
func TestOnlyTheWriteExpectsLastval(t *testing.T) {
	t.Parallel()
	r := schemaRig(t, sequenceSchema, withPoolSize(1))
	const insert = "insert into orders default values"
	c := r.raw()
	c.do(insert, "C:INSERT_0_1 Z:I")
	c.do("select lastval()", "T D:1 C:SELECT_1 Z:I")
	c.do("notify news", "C:NOTIFY Z:I")
	await(t, func() bool { return r.leased() == 0 })
	if !r.server.parser.Parse([]byte(insert)).PrecedesCurrval() {
		t.Error("the insert is no longer known to precede lastval")
	}
}

// TestCachedSequenceIsNotUsedUp checks that a sequence with CACHE keeps its cached values until a
// client calls lastval.
func TestCachedSequenceIsNotUsedUp(t *testing.T) {
	t.Parallel()
	r := schemaRig(t, "create table orders (id int generated always as identity (cache 1000))", withPoolSize(1))
	a, b := r.raw(), r.raw()
	const insert = "insert into orders default values returning id"
	for i, c := range []*rawClient{a, b, a, b} {
		c.do(insert, fmt.Sprintf("T D:%d C:INSERT_0_1 Z:I", i+1))
	}
	a.do("begin", begun)
	a.do("select 1/0", "E:22012 Z:E")
	a.do("rollback; select lastval()", "C:ROLLBACK T E:55000 Z:I")
	a.do("select lastval()", "T E:55000 Z:I")
	b.do(insert, "T D:1001 C:INSERT_0_1 Z:I")
	b.do("select lastval()", "T D:1001 C:SELECT_1 Z:I")
}

// TestFirstInsertInBusyPoolHoldsItsConnection checks that the first lastval call in a full pool is expected, and that
// a switchover waits for it.
func TestFirstInsertInBusyPoolHoldsItsConnection(t *testing.T) {
	t.Parallel()
	r := schemaRig(t, sequenceSchema, withPoolSize(2))
	holder, c := r.raw(), r.raw()
	holder.do("begin", begun)
	holder.do("select 1 for update", "T D:1 C:SELECT_1 Z:T")
	began := time.Now()
	c.do("insert into orders default values", "C:INSERT_0_1 Z:I")
	holder.do("commit", committed)
	if err := r.server.Quiesce(t.Context(), 0); err != nil {
		t.Fatal(err)
	}
	if took := time.Since(began); took < maxSequenceWait {
		t.Errorf("the node counted as idle after %s", took)
	}
}
