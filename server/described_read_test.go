package server

import (
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/pool"
)

const priceList = "create table prices as select 100 as price; create table visits as select 0 as n"

// describeOnStandby sends Parse, Describe and Flush, which the standby must answer.
func (r *rig) describeOnStandby(c *rawClient, name, sql string) {
	r.Helper()
	await(r.T, func() bool { return !r.catalog().Pending() })
	r.awaitCaughtUp()
	r.reconfigure(waitForStandby)
	c.send(mParse(name, sql), mDescribe('S', name), mFlush())
	c.until('T')
	if locks := query[int](r.T, r.cluster.Conn(1), "select count(*) from pg_locks where relation = 'prices'::regclass"); locks == 0 {
		r.Fatal("the standby does not hold the lock of the Parse")
	}
	r.reconfigure(func(c *rigConfig) { c.Routing.CatchupWait = 10 * time.Millisecond })
}

// TestMigrationAfterFlush checks that a read gets current rows of the described types, or an error.
func TestMigrationAfterFlush(t *testing.T) {
	t.Parallel()
	r := schemaRig(t, priceList, withStandbys(1), withPoolSize(2))
	c, other := r.raw(), r.raw()
	for migration, want := range map[string]string{"alter price type numeric(5, 1)": "E:0A000 Z:I",
		"rename price to cost": "E:42703 Z:I", "add note text": "2 D:100,1 C:SELECT_1 Z:I"} {
		for _, name := range []string{"", migration} {
			r.describeOnStandby(c, name, "select price, n from prices, visits")
			other.do("alter table prices "+migration, "C:ALTER_TABLE Z:I")
			other.do("update visits set n = 1", "C:UPDATE_1 Z:I")
			c.send(mBind("", name), mExecute("", 0), mSync())
			c.want(1, want)
			other.do("drop table prices, visits;"+priceList, "C:DROP_TABLE C:SELECT_1 C:SELECT_1 Z:I")
		}
	}
}

// TestStandbyFailsAfterFlush checks that a described read neither waits for a standby that falls behind, nor fails with it.
func TestStandbyFailsAfterFlush(t *testing.T) {
	t.Parallel()
	r := schemaRig(t, priceList, withStandbys(1), withPoolSize(1))
	c, other := r.raw(), r.raw()
	r.describeOnStandby(c, "", "select price from prices")
	r.cluster.PauseReplay(1)
	other.do("update prices set price = 101", "C:UPDATE_1 Z:I")
	c.send(mBind("", ""), mExecute("", 0), mSync())
	c.want(1, "2 D:101 C:SELECT_1 Z:I")
	r.cluster.ResumeReplay(1)

	r.describeOnStandby(c, "", "select price from prices") // The pool's only connection has come back.
	r.terminateBackends(1)
	c.send(mBind("", ""), mExecute("", 0), mSync())
	c.want(1, "2 D:101 C:SELECT_1 Z:I")
}

// TestMigrationAfterSync checks a driver that describes its unnamed statement in a batch of its own, as lib/pq does.
func TestMigrationAfterSync(t *testing.T) {
	t.Parallel()
	r := schemaRig(t, priceList, withStandbys(1), withPoolSize(1))
	c, other := r.raw(), r.raw()
	for sql, tag := range map[string]string{"select price from prices": "SELECT", "update prices set price = price returning price": "UPDATE"} {
		c.send(mParse("", sql), mDescribe('S', ""), mSync())
		c.want(1, "1 t T Z:I")
		for _, step := range [][2]string{{"real", "E:0A000 Z:I"}, {"int", "2 D:100 C:" + tag + "_1 Z:I"}} {
			other.do("alter table prices alter price type "+step[0], "C:ALTER_TABLE Z:I")
			c.send(mBind("", ""), mExecute("", 0), mSync())
			c.want(1, step[1])
		}
	}
}

// TestSnapshotNeedsNoReplay checks that a REPEATABLE READ transaction does not wait for its standby once a Parse has taken
// its snapshot, however it got that level.
func TestSnapshotNeedsNoReplay(t *testing.T) {
	t.Parallel()
	r := schemaRig(t, priceList, withStandbys(1), withPoolSize(2))
	c, other := r.raw("options", "-c pgherd.route=standby"), r.raw()
	r.reconfigure(waitForStandby)
	c.do("begin", begun)
	c.do("set transaction isolation level repeatable read, read only", "C:SET Z:T")
	r.describeOnStandby(c, "", "select price from prices")
	r.cluster.PauseReplay(1)
	other.do("update prices set price = 101", "C:UPDATE_1 Z:I")
	c.send(mBind("", ""), mExecute("", 0), mSync())
	c.want(1, "2 D:100 C:SELECT_1 Z:T")
	c.do("select price from prices", "T D:100 C:SELECT_1 Z:T")
}

// TestWriteLostAfterFlush checks that a client learns of the loss of a write that was answered, but not committed.
func TestWriteLostAfterFlush(t *testing.T) {
	t.Parallel()
	r := singleNodeRig(t, withPoolSize(1))
	for before, want := range map[string]string{"": "E:57P01 Z:I", "begin": "E:57P01 Z:E"} {
		c := r.raw()
		c.send(mQuery(before), mUnnamed("insert into t values ('x')"), mFlush())
		c.until('Z')
		c.until('C')
		r.terminateBackends(0)
		await(t, func() bool { return r.pools.Connections()[pool.Key{Database: "bench", User: "bench"}] == 0 })
		c.send(mSync())
		c.want(1, want)
	}
}
