package server

import (
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// TestNamesChangeInOrder mixes SQL and protocol messages for one statement name in a batch. Two sessions share a server
// connection, and each must get the replies of a direct one.
func TestNamesChangeInOrder(t *testing.T) {
	t.Parallel()
	r := newRig(t, trust, withPoolSize(1))
	random := rand.New(rand.NewPCG(pgtest.Seed(t), 0))
	steps := [][]byte{
		mUnnamed("prepare p as select 1"), mUnnamed("prepare p as select 2"), mParse("p", "select 3"),
		mUnnamed("execute p"), mRun("p"), mDescribe('S', "p"),
		mUnnamed("deallocate p"), mUnnamed("deallocate all"), mClose('S', "p"),
		mUnnamed("select 4"), mUnnamed("select 1/0"),
	}
	pairs := []*clientPair{newClientPair(r, "bench", nil), newClientPair(r, "bench", nil)}
	for round := range 3000 {
		var batch []byte
		for range 1 + random.IntN(4) {
			batch = append(batch, steps[random.IntN(len(steps))]...)
		}
		pair := pairs[random.IntN(len(pairs))]
		pair.direct.send(batch, mSync())
		pair.pooled.send(batch, mSync())
		got, want := pair.pooled.until('Z'), pair.direct.until('Z')
		if got != want {
			t.Fatalf("round %d: %q:\n got %s\nwant %s", round, batch, got, want)
		}
	}
}

// TestNamesChangeInQueryString is TestNamesChangeInOrder for the statements of one Query.
func TestNamesChangeInQueryString(t *testing.T) {
	t.Parallel()
	r := newRig(t, trust, withPoolSize(1))
	random := rand.New(rand.NewPCG(pgtest.Seed(t), 0))
	steps := []string{"prepare p as select 1", "prepare p as select 2", "prepare q as select 3", "execute p", "execute q",
		"explain (verbose, costs off) execute p", "deallocate p", "deallocate q", "deallocate all", "select 4", "select 1/0"}
	pairs := []*clientPair{newClientPair(r, "bench", nil), newClientPair(r, "bench", nil)}
	for round := range 3000 {
		var statements []string
		for range 1 + random.IntN(4) {
			statements = append(statements, steps[random.IntN(len(steps))])
		}
		sql, pair := strings.Join(statements, "; "), pairs[random.IntN(len(pairs))]
		pair.direct.send(mQuery(sql))
		pair.pooled.send(mQuery(sql))
		got, want := pair.pooled.until('Z'), pair.direct.until('Z')
		if got != want {
			t.Fatalf("round %d: %s:\n got %s\nwant %s", round, sql, got, want)
		}
	}
}

// TestPlaceholderCannotRun hides an EXECUTE from pgherd, which must not report success for it.
func TestPlaceholderCannotRun(t *testing.T) {
	t.Parallel()
	r := schemaRig(t, `create table t (); create table commands as select 'execute p' as command;
		create procedure run() language plpgsql as $$ begin execute (table commands); end $$`, withPoolSize(1))
	c := r.raw()
	c.send(mParse("p", "insert into t default values"), mSync())
	c.want(1, "1 Z:I")
	c.do(`call run(); deallocate U&"\0070"`, "E:42601 Z:I")
}

// TestPrepareInLatePortal checks that a PREPARE which does not run right after its Bind stays with its session.
func TestPrepareInLatePortal(t *testing.T) {
	t.Parallel()
	r := newRig(t, trust, withPoolSize(1))
	bind := concat(mParse("", "prepare p as select 'first'"), mBind("late", ""))
	for _, request := range [][]byte{
		concat(bind, mSync(), mExecute("late", 0), mSync()),
		concat(mParse("", "prepare q as select 1"), mBind("unused", ""), bind, mExecute("late", 0), mQuery("commit"), mSync()),
	} {
		first := r.raw()
		first.send(mQuery("begin"), request, mQuery("rollback"))
		first.replies(4)
		first.do("execute p", "T D:first C:SELECT_1 Z:I")
		first.conn.Close()
		r.raw().do("execute p", "E:26000 Z:I")
	}

	c := r.raw() // A portal that ends with its transaction needs no pin.
	c.send(bind, mSync())
	c.want(1, "1 2 Z:I")
	r.raw().do("execute p", "E:26000 Z:I")

	c.send(mParse("p", "select 1"), mSync(), mQuery("begin"), bind, mSync())
	c.replies(3)
	c.send(mParse("", "select 2"), mExecute("late", 0), mSync())
	c.want(1, "1 E:42P05 Z:E")
}

// TestDeallocateAllInLatePortal checks that such a portal drops its own session's statements, and no other's.
func TestDeallocateAllInLatePortal(t *testing.T) {
	t.Parallel()
	r := newRig(t, trust, withPoolSize(1))
	other, c := r.raw(), r.raw()
	for _, each := range []*rawClient{other, c} {
		each.send(mParse("p", "select 1"), mRun("p"), mSync())
		each.want(1, "1 2 D:1 C:SELECT_1 Z:I")
	}
	c.send(mQuery("begin"), mParse("", "deallocate all"), mBind("late", ""), mSync())
	c.replies(2)
	c.send(mExecute("late", 0), mSync(), mQuery("commit"))
	c.replies(2)
	c.send(mRun("p"), mSync())
	c.want(1, "E:26000 Z:I")
	c.conn.Close()
	other.send(mQuery("begin; lock pg_am in access share mode"), mRun("p"), mSync())
	other.want(2, "C:BEGIN C:LOCK_TABLE Z:T 2 D:1 C:SELECT_1 Z:T")
}

// TestExecuteBehindLateDeallocateAll checks that a statement which pgherd has lost track of reaches no other session.
func TestExecuteBehindLateDeallocateAll(t *testing.T) {
	t.Parallel()
	r := newRig(t, trust, withPoolSize(1))
	other, c := r.raw(), r.raw()
	c.do("prepare p as select 'first'", "C:PREPARE Z:I")
	other.do("prepare p as select 'other'", "C:PREPARE Z:I")
	c.send(mQuery("begin"), mParse("", "deallocate all"), mBind("late", ""), mSync())
	c.replies(2)
	c.send(mExecute("late", 0), mSync(), mQuery("execute p"), mQuery("rollback"))
	c.replies(3)
	c.conn.Close()
	other.do("execute p", "T D:other C:SELECT_1 Z:I")
}
