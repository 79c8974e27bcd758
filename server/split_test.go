package server

import (
	"errors"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

const repeatable = "begin isolation level repeatable read, read only"

// TestSplitBatch checks that the part of a batch that follows the end of a block on a standby runs on
// the primary.
func TestSplitBatch(t *testing.T) {
	t.Parallel()
	r := standbyRig(t, waitForStandby)
	r.cluster.Exec(0, "create table parted (n int primary key)")
	r.awaitCaughtUp()
	const write = "insert into parted values (1)"
	pgtest.Step(t, "text", func(t *testing.T) {
		c := r.tiedToStandby(t)
		c.do("commit; "+write+"; select 1/0", "C:COMMIT C:INSERT_0_1 E:22012 Z:I")
		c.do(repeatable, begun)
		c.do("commit; "+write, "C:COMMIT C:INSERT_0_1 Z:I")
		c.do("delete from parted", "C:DELETE_1 Z:I")
	})
	pgtest.Step(t, "messages", func(t *testing.T) {
		c := r.tiedToStandby(t)
		c.send(mUnnamed("commit"), mUnnamed(write), mUnnamed("delete from parted"), mSync(), mQuery("select 'next'"))
		c.want(2, "1 2 C:COMMIT 1 2 C:INSERT_0_1 1 2 C:DELETE_1 Z:I T D:next C:SELECT_1 Z:I")
	})
	pgtest.Step(t, "after another batch", func(t *testing.T) {
		c := r.tiedToStandby(t)
		c.send(mQuery(whichNode), mQuery("commit; "+write), mQuery("delete from parted"))
		c.want(3, onStandbyInBlock+" C:COMMIT C:INSERT_0_1 Z:I C:DELETE_1 Z:I")
	})
	pgtest.Step(t, "a read that tells nodes apart", func(t *testing.T) {
		c := r.tiedToStandby(t)
		c.send(mUnnamed("rollback"), mUnnamed("show transaction_read_only"), mSync())
		c.want(1, "1 2 C:ROLLBACK 1 2 D:off C:SHOW Z:I")
	})
	pgtest.Step(t, "a failed first part", func(t *testing.T) {
		c := r.tiedToStandby(t)
		c.do("select 1/0; commit; "+write, "E:22012 Z:E")
		c.send(mUnnamed("select 1"), mUnnamed("commit"), mUnnamed(write), mSync(), mQuery("rollback; select 'next'"))
		c.want(2, "E:25P02 Z:E C:ROLLBACK T D:next C:SELECT_1 Z:I")
	})
	pgtest.Step(t, "a lost first part", func(t *testing.T) {
		lose := func(c *rawClient) {
			r.awaitOnStandby(t, "%pg_sleep(100)%")
			r.terminateBackends(1)
		}
		c := r.tiedToStandby(t)
		c.send(mQuery("select pg_sleep(100); commit; " + write))
		lose(c)
		c.want(1, "T E:57P01 Z:E")
		c.do("rollback", rolledBack)
		c = r.tiedToStandby(t)
		c.send(mUnnamed("select pg_sleep(100)"), mUnnamed("commit"), mUnnamed(write), mSync(), mQuery("select 'next'"))
		lose(c)
		c.want(2, "1 2 E:57P01 Z:E E:25P02 Z:E")
		c.do("rollback; select count(*) from parted", "C:ROLLBACK T D:0 C:SELECT_1 Z:I")
	})
}

// tiedToStandby returns a client in a transaction block that is tied to the standby.
func (r *rig) tiedToStandby(t *testing.T) *rawClient {
	t.Helper()
	c := r.raw()
	c.t = t
	c.do(repeatable, begun)
	c.do(whichNode, onStandbyInBlock)
	return c
}

// TestSplitKeepsErrorPositions checks that an error's position refers to the SQL that the client sent.
func TestSplitKeepsErrorPositions(t *testing.T) {
	t.Parallel()
	r := standbyRig(t)
	position := func(conn *pgconn.PgConn) int32 {
		for _, sql := range []string{repeatable, "select standby from place"} {
			if _, err := conn.Exec(t.Context(), sql).ReadAll(); err != nil {
				t.Fatal(err)
			}
		}
		_, err := conn.Exec(t.Context(), "commit /* \u00e9\u00e8 */;\nselect '\u00fc', nowhere").ReadAll()
		var e *pgconn.PgError
		if !errors.As(err, &e) || e.Code != "42703" {
			t.Fatal(err)
		}
		return e.Position
	}
	if got, want := position(r.connect().PgConn()), position(r.cluster.Conn(0).PgConn()); got != want {
		t.Errorf("got position %d, want %d", got, want)
	}
}

// TestSplitAfterLostTransaction checks that the rest of a batch runs after it ends a transaction whose
// server connection was lost.
func TestSplitAfterLostTransaction(t *testing.T) {
	t.Parallel()
	r := singleNodeRig(t, withPoolSize(1))
	lost := func() *rawClient {
		c := r.raw()
		c.do("begin", begun)
		c.do("insert into t values ('x')", "C:INSERT_0_1 Z:T")
		r.terminateBackends(0)
		c.do("select 1; rollback", "E:57P01 Z:E")
		c.do("select 1; rollback", "E:25P02 Z:E")
		return c
	}
	lost().do("commit; insert into t values ('y')", "C:ROLLBACK C:INSERT_0_1 Z:I")
	c := lost()
	c.do("rollback and chain; insert into t values ('z')", "C:ROLLBACK C:INSERT_0_1 Z:T")
	c.do("commit", committed)
	c = lost()
	c.send(mUnnamed("commit and chain"), mUnnamed("insert into t values ('z')"), mSync())
	c.want(1, "1 2 C:ROLLBACK 1 2 C:INSERT_0_1 Z:T")
	c.do("rollback; select count(*) from t", "C:ROLLBACK T D:2 C:SELECT_1 Z:I")
}
