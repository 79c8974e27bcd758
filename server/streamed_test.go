package server

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/server/internal/message"
	"github.com/pgherd/pgherd/sqlparse"
)

// TestLargeParse checks that a Parse of many megabytes needs little memory, and that the session stays
// pinned while the statement exists.
func TestLargeParse(t *testing.T) {
	const size, blockSize = 50<<20 + 77, 1 << 20
	r := singleNodeRig(t, withPoolSize(1))
	c, other := r.raw(), r.raw()
	peak := watchHeap(t)
	head := append(wire.AppendFrame(nil, wire.Parse, "\x00select length('"), bytes.Repeat([]byte("x"), size%blockSize)...)
	tail := []byte("')\x00\x00\x00")
	message.SetLength(head, len(head)-1+size-size%blockSize+len(tail))
	c.send(head)
	block := bytes.Repeat([]byte("x"), blockSize)
	for range size / blockSize {
		c.send(block)
	}
	c.send(tail, mRun(""), mSync())
	want := fmt.Sprintf("2 D:%d C:SELECT_1 Z:I", size)
	c.want(1, "1 "+want)
	other.send(mQuery("select 'other'"))
	for range 3 {
		c.send(concat(mRun(""), mSync()))
		c.want(1, want)
	}
	if used := peak(); used > 16<<20 {
		t.Errorf("the heap has grown by %d MB for a statement of %d", used>>20, size>>20)
	}
	if got := r.pins(); got != "large statement" {
		t.Errorf("pinned for %q", got)
	}
	c.send(concat(mUnnamed("select 'small'"), mSync()))
	c.want(1, "1 2 D:small C:SELECT_1 Z:I")
	other.want(1, "T D:other C:SELECT_1 Z:I")
	c.send(concat(mRun(""), mSync()))
	c.want(1, "2 D:small C:SELECT_1 Z:I")
}

// largeLiteral returns a string literal of 2 MB.
func largeLiteral() string { return "'" + strings.Repeat("x", 2<<20) + "'" }

// TestLargeStatements checks that large statements get the same replies as from a node in many
// contexts, and that the server connection is released when they are gone.
func TestLargeStatements(t *testing.T) {
	pgtest.Long(t)
	t.Parallel()
	for name, mode := range map[string]config.PoolMode{"transaction": config.PoolTransaction, "session": config.PoolSession} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, func(s *rigConfig) {
				s.Auth, s.Pool.Mode, s.pools.Size, s.Pool.MaxPreparedStatements = config.AuthTrust, mode, 1, 2
			})
			for _, c := range slices.Concat(largeUnnamed(), largeNamed(), largeWithInternalQueries()) {
				compareSteps(t, c.name, newClientPair(r, "bench", []string{"options", "-c work_mem=3MB"}), c.steps)
				next := r.raw()
				next.do("select 1", "T D:1 C:SELECT_1 Z:I")
				next.send(mTerminate())
			}
		})
	}
}

// largeUnnamed returns scenarios with large unnamed statements.
func largeUnnamed() []scenario {
	length, sync := largeQuery(), mSync()
	return []scenario{
		{"unnamed", [][]byte{
			concat(mParse("", length), mRun(""), sync),
			concat(mRun(""), sync),
			concat(mDescribe('S', ""), mRun(""), sync, mRun(""), sync),
			concat(mUnnamed("select 'small'"), sync),
			concat(mRun(""), sync),
		}},
		{"unnamed, ended by a Query", [][]byte{
			concat(mParse("", length), mRun(""), sync),
			mQuery("select 1"),
			concat(mRun(""), sync),
		}},
		{"unnamed, ended by a large Query", [][]byte{
			concat(mParse("", "select 'small'"), mRun(""), sync),
			mQuery(length),
			concat(mRun(""), sync),
		}},
		{"unnamed, closed", [][]byte{
			concat(mParse("", length), sync),
			concat(mClose('S', ""), mRun(""), sync),
		}},
		{"unnamed, skipped", [][]byte{
			concat(mParse("", "select 'old'"), sync),
			concat(mBind("", "no such"), mParse("", length), sync, mRun(""), sync),
			concat(mRun(""), sync),
		}},
		{"unnamed, its replacement skipped", [][]byte{
			concat(mParse("", length), sync),
			concat(mBind("", "no such"), mParse("", "select 'skipped'"), sync, mRun(""), sync),
			concat(mRun(""), sync),
		}},
		{"unnamed, wrong", [][]byte{
			concat(mParse("", "select 'old'"), sync),
			concat(mParse("", "selec "+largeLiteral()), mRun(""), sync, mRun(""), sync),
		}},
		{"unnamed, in a transaction", [][]byte{
			mQuery("begin"),
			concat(mParse("", length), mRun(""), sync),
			concat(mRun(""), sync),
			concat(mParse("", "commit"), mRun(""), sync),
		}},
	}
}

// largeNamed returns scenarios that create and remove large named statements.
func largeNamed() []scenario {
	length, sync := largeQuery(), mSync()
	return []scenario{
		{"named", [][]byte{
			concat(mParse("s", length), mRun("s"), sync),
			concat(mRun("s"), sync, mDescribe('S', "s"), sync),
			concat(mParse("a", "select 'a'"), mRun("a"), mParse("b", "select 'b'"), mRun("b"), mParse("c", "select 'c'"), mRun("c"), sync),
			mQuery("select 1"),
			concat(mRun("s"), mRun("a"), sync),
			mQuery("execute s"),
			concat(mClose('S', "s"), sync),
			concat(mRun("s"), sync),
		}},
		{"named twice", [][]byte{
			concat(mParse("s", length), sync),
			concat(mParse("s", length), sync),
			concat(mParse("s", "select 'small'"), sync),
			mQuery("deallocate s"),
			concat(mParse("s", "select 'small'"), mRun("s"), sync),
		}},
		{"a small one's name", [][]byte{
			concat(mParse("s", "select 'small'"), sync),
			concat(mParse("s", length), sync, mRun("s"), sync),
		}},
		{"named, wrong", [][]byte{
			concat(mParse("s", "selec "+largeLiteral()), sync, mRun("s"), sync),
			concat(mParse("s", "select 'small'"), mRun("s"), sync),
		}},
		{"named, skipped", [][]byte{
			concat(mUnnamed("select pg_sleep(0.02)"), mUnnamed("select 1/0"), mParse("s", length), sync, mParse("s", "select 'new'"), mRun("s"), sync),
			concat(mRun("s"), sync),
		}},
		{"Close that is skipped", [][]byte{
			concat(mParse("s", length), sync),
			concat(mBind("", "no such"), mClose('S', "s"), sync),
			concat(mRun("s"), sync),
		}},
		{"discarded", [][]byte{
			concat(mParse("s", length), mParse("", length), sync),
			mQuery("discard all"),
			concat(mRun("s"), sync),
		}},
		{"in a failed transaction", [][]byte{
			mQuery("begin"), mQuery("select 1/0"),
			concat(mParse("s", length), sync),
			mQuery("rollback"),
			concat(mRun("s"), sync),
		}},
		{"settings and locks", [][]byte{
			concat(mParse("", "select set_config('application_name', 'large', false), pg_advisory_lock(pg_backend_pid()), length("+largeLiteral()+")"), mRun(""), sync),
			concat(mRun(""), sync),
			concat(mUnnamed("select current_setting('application_name'), pg_advisory_unlock_all()"), sync),
			mQuery("show application_name"),
		}},
		{"function call", [][]byte{
			mCall(1257, strings.Repeat("x", 2<<20)), // textlen
			mCall(1257, "small"),
		}},
	}
}

// largeWithInternalQueries returns scenarios in which pgherd sends its own queries to the server. These
// must not destroy the session's large unnamed statement.
func largeWithInternalQueries() []scenario {
	sync := mSync()
	prepare := concat(mParse("channels", "select pg_listening_channels()"), mParse("leave", "unlisten x"), mParse("begin", "begin"), mParse("commit", "commit"),
		mParse("reset", "reset work_mem"), mParse("tune", "set work_mem = '9MB'"), mParse("show", "show work_mem"), sync)
	large, again := concat(mParse("", largeQuery()), mRun(""), sync), concat(mRun(""), sync)
	return []scenario{
		{"of a listener", [][]byte{
			prepare, mQuery("listen x"), mQuery("listen y"), large,
			concat(mRun("channels"), sync), again,
			concat(mRun("begin"), sync), concat(mRun("channels"), sync), again, concat(mRun("commit"), sync), again,
			concat(mRun("leave"), sync), again, concat(mRun("channels"), sync), again,
			mQuery("select pg_listening_channels()"),
		}},
		{"settings go back to the start", [][]byte{
			prepare, large,
			concat(mRun("tune"), sync), again, concat(mRun("reset"), sync), again, concat(mRun("show"), sync), again,
			mQuery("show work_mem"),
		}},
	}
}

// TestLargeAfterLoss checks that a transaction that has lost its server connection also answers large
// messages, without buffering them.
func TestLargeAfterLoss(t *testing.T) {
	t.Parallel()
	r := singleNodeRig(t, withPoolSize(1))
	c := r.raw()
	c.send(concat(mQuery("begin"), mQuery("insert into t values ('lost')")))
	c.want(2, "C:BEGIN Z:T C:INSERT_0_1 Z:T")
	r.cluster.Exec(0, "select pg_terminate_backend(pid) from pg_stat_activity where datname = 'bench' and pid <> pg_backend_pid()")
	await(t, func() bool { // pgherd has noticed the loss, and may have removed the empty pool.
		pools := r.server.Pools()
		return len(pools) == 0 || pools[0].Active == 0
	})
	call := mCall(1257, strings.Repeat("x", 2<<20))
	c.send(concat(mParse("", "select "+largeLiteral()), mRun(""), mSync(), mQuery("select "+largeLiteral()), call, mQuery("rollback")))
	c.want(4, "E:57P01 Z:E E:25P02 Z:E E:25P02 Z:E C:ROLLBACK Z:I")
	c.do("select count(*) from t", "T D:0 C:SELECT_1 Z:I")
	c.send(concat(mParse("s", "select length("+largeLiteral()+")"), mSync()))
	c.want(1, "1 Z:I")
	r.cluster.Exec(0, "select pg_terminate_backend(pid) from pg_stat_activity where datname = 'bench' and pid <> pg_backend_pid()")
	if got := c.until('Z'); !strings.HasPrefix(got, "E:57P01") {
		t.Errorf("without the statement: %s", got)
	}
}

// TestLargeOnStandby checks that a large statement that ran on a standby in a READ ONLY transaction
// does not prevent later writes.
func TestLargeOnStandby(t *testing.T) {
	t.Parallel()
	r := newRig(t, withStandbys(1), func(s *rigConfig) { s.Auth = config.AuthTrust })
	r.cluster.Exec(0, "create table t (a int)")
	c := r.raw()
	for i := range 2 {
		c.send(concat(mQuery("begin isolation level repeatable read read only"), mQuery("/*pgherd: standby*/ select pg_is_in_recovery()")))
		if got := c.replies(2); got != "C:BEGIN Z:T T D:t C:SELECT_1 Z:T" && i == 0 {
			t.Errorf("not on the standby: %s", got)
		}
		c.send(concat(mParse("", "select length("+largeLiteral()+")"), mRun(""), mSync(), mRun(""), mSync()))
		c.want(2, "1 2 D:2097152 C:SELECT_1 Z:T 2 D:2097152 C:SELECT_1 Z:T")
		c.do("commit", "C:COMMIT Z:I")
		c.send(concat(mParse("", "insert into t values (length("+largeLiteral()+"))"), mRun(""), mSync(), mRun(""), mSync()))
		c.want(2, "1 2 C:INSERT_0_1 Z:I 2 C:INSERT_0_1 Z:I")
	}
	c.send(mQuery("begin isolation level repeatable read read only"))
	c.want(1, "C:BEGIN Z:T")
	c.send(concat(mUnnamed("select 1"), mSync(), mParse("", "select length("+largeLiteral()+")"), mRun(""), mSync(), mUnnamed("commit"), mSync(), mQuery("insert into t values (1)")))
	c.want(4, "1 2 D:1 C:SELECT_1 Z:T 1 2 D:2097152 C:SELECT_1 Z:T 1 2 C:COMMIT Z:I C:INSERT_0_1 Z:I")
	c.do("select count(*) from t", "T D:5 C:SELECT_1 Z:I")
}

// TestUnparsedState checks that settings and statements from SQL that is too long to parse stay with
// their session and are invisible to others. A prepared statement pins the session.
func TestUnparsedState(t *testing.T) {
	t.Parallel()
	long := strings.Repeat("x", sqlparse.MaxDetailLength)
	r := singleNodeRig(t, withPoolSize(2))
	for _, sql := range []string{
		"prepare long as select length('" + long + "')",
		"select 1; prepare long as select length('" + long + "')",
		"/*" + largeLiteral() + "*/ prepare long as select length('" + long + "')",
	} {
		c := r.raw()
		c.send(mQuery(sql))
		c.until('Z')
		if got := r.pins(); got != "prepare" {
			t.Errorf("pinned for %q", got)
		}
		r.raw().do("execute long", "E:26000 Z:I")
		c.do("execute long", "T D:65536 C:SELECT_1 Z:I")
		c.do("discard all", "C:DISCARD_ALL Z:I")
		if got := r.pins(); got != "" {
			t.Errorf("still pinned for %q", got)
		}
		c.send(mQuery(sql), mTerminate())
		c.until(0)
		r.raw().do("execute long", "E:26000 Z:I")
	}
	c := r.raw()
	c.do("set my.own = '"+long+"'", "C:SET Z:I")
	if got := r.pins(); got != "" {
		t.Errorf("pinned for %q", got)
	}
	c.do("select length(current_setting('my.own'))", "T D:65536 C:SELECT_1 Z:I")
	c.do("reset all", "C:RESET Z:I")
	other := r.raw()
	other.do("insert into t values ('"+long+"')", "C:INSERT_0_1 Z:I")
	c.do("discard all", "C:DISCARD_ALL Z:I")
	if got := r.pins(); got != "" {
		t.Errorf("pinned for %q", got)
	}
}
