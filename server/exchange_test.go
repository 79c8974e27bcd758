package server

import (
	"fmt"
	"strings"
	"testing"

	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// protocolCase is a sequence of requests with their expected replies.
type protocolCase struct {
	name  string
	steps []step
}

var protocolCases = []protocolCase{
	{"two syncs", []step{{concat(mUnnamed("select 1"), mSync(), mSync()), "1 2 D:1 C:SELECT_1 Z:I Z:I"}}},
	{"flush, then sync in another packet", []step{
		{concat(mUnnamed("select 1"), mFlush()), "1 2 D:1 C:SELECT_1"},
		{mSync(), "Z:I"}}},
	{"a write behind flush", []step{
		{concat(mUnnamed("select 1"), mFlush()), "1 2 D:1 C:SELECT_1"},
		{concat(mUnnamed("insert into t values ('x')"), mSync()), "1 2 C:INSERT_0_1 Z:I"}}},
	{"portal with row limits", []step{
		{mQuery("begin"), "C:BEGIN Z:T"},
		{concat(mParse("", "select generate_series(1,3)"), mBind("p", ""), mExecute("p", 2), mSync()), "1 2 D:1 D:2 s Z:T"},
		{concat(mExecute("p", 2), mSync()), "D:3 C:SELECT_1 Z:T"},
		{concat(mClose('P', "p"), mSync()), "3 Z:T"},
		{concat(mExecute("p", 2), mSync()), "E:34000 Z:E"},
		{mQuery("rollback"), "C:ROLLBACK Z:I"}}},
	{"describe before bind", []step{
		{concat(mParse("d", "select $1::int + 1"), mDescribe('S', "d"), mBind("", "d", "4"), mDescribe('P', ""), mExecute("", 0), mSync()),
			"1 t T 2 T D:5 C:SELECT_1 Z:I"}}},
	{"same name twice", []step{
		{concat(mParse("n", "select 1"), mSync()), "1 Z:I"},
		{concat(mParse("n", "select 2"), mSync()), "E:42P05 Z:I"},
		{concat(mBind("", "n"), mExecute("", 0), mSync()), "2 D:1 C:SELECT_1 Z:I"}}},
	{"name free again after failure", []step{
		{concat(mParse("f", "selec 1"), mSync()), "E:42601 Z:I"},
		{concat(mParse("f", "select 2"), mSync()), "1 Z:I"},
		{concat(mBind("", "f"), mExecute("", 0), mSync()), "2 D:2 C:SELECT_1 Z:I"}}},
	{"close, then bind", []step{
		{concat(mParse("c", "select 1"), mClose('S', "c"), mBind("", "c"), mExecute("", 0), mSync()), "1 3 E:26000 Z:I"}}},
	{"close that was skipped", []step{
		{concat(mParse("k", "select 7"), mSync()), "1 Z:I"},
		{concat(mUnnamed("select 1/0"), mClose('S', "k"), mSync()), "1 E:22012 Z:I"},
		{concat(mBind("", "k"), mExecute("", 0), mSync()), "2 D:7 C:SELECT_1 Z:I"}}},
	{"parse that was skipped, after the error", []step{
		{concat(mParse("", "selec"), mFlush()), "E:42601"},
		{concat(mParse("late", "select 'late'"), mSync()), "Z:I"},
		{concat(mBind("", "late"), mExecute("", 0), mSync()), "E:26000 Z:I"},
		{concat(mParse("late", "select 'late'"), mBind("", "late"), mExecute("", 0), mSync()), "1 2 D:late C:SELECT_1 Z:I"}}},
	{"query that was skipped, after the error", []step{
		{concat(mParse("", "selec"), mFlush()), "E:42601"},
		{mQuery("select 1"), ""},
		{mSync(), "Z:I"},
		{mQuery("select 2"), "T D:2 C:SELECT_1 Z:I"}}},
	{"query that was skipped, with the error", []step{
		{concat(mParse("", "selec"), mQuery("select 1"), mSync(), mQuery("create temp table keep ()")), "E:42601 Z:I"},
		{nil, "C:CREATE_TABLE Z:I"},
		{mQuery("select * from keep"), "T C:SELECT_0 Z:I"},
		{mQuery("discard all"), "C:DISCARD_ALL Z:I"}}},
	{"bind of nothing", []step{
		{mQuery("select 1"), "T D:1 C:SELECT_1 Z:I"},
		{concat(mBind("", ""), mExecute("", 0), mSync()), "E:26000 Z:I"}}},
	{"deallocate", []step{
		{concat(mParse("Mixed", "select 1"), mParse("x", "select 2"), mSync()), "1 1 Z:I"},
		{mQuery(`deallocate "Mixed"; `), "C:DEALLOCATE Z:I"},
		{concat(mBind("", "Mixed"), mSync()), "E:26000 Z:I"},
		{mQuery("DEALLOCATE PREPARE X"), "C:DEALLOCATE Z:I"},
		{concat(mParse("x", "select 2"), mBind("", "x"), mExecute("", 0), mSync()), "1 2 D:2 C:SELECT_1 Z:I"},
		{mQuery("deallocate all"), "C:DEALLOCATE_ALL Z:I"},
		{concat(mBind("", "x"), mSync()), "E:26000 Z:I"}}},
	{"deallocate that failed", []step{
		{concat(mParse("z", "select 'z'"), mSync()), "1 Z:I"},
		{mQuery("begin"), "C:BEGIN Z:T"},
		{mQuery("select 1/0"), "E:22012 Z:E"},
		{mQuery("deallocate z"), "E:25P02 Z:E"},
		{mQuery("rollback"), "C:ROLLBACK Z:I"},
		{concat(mParse("z2", "select 'z'"), mBind("", "z2"), mExecute("", 0), mSync()), "1 2 D:z C:SELECT_1 Z:I"}}},
	{"discard all and parse in one packet", []step{
		{concat(mParse("v", "select 'v'"), mSync()), "1 Z:I"},
		{concat(mQuery("discard all"), mParse("v", "select 'v'"), mSync()), "C:DISCARD_ALL Z:I"},
		{nil, "1 Z:I"},
		{concat(mParse("v2", "select 'v'"), mBind("", "v2"), mExecute("", 0), mSync()), "1 2 D:v C:SELECT_1 Z:I"}}},
	{"copy, extended, sync in front of its end", []step{
		{concat(mUnnamed("copy t from stdin"), mSync(), mData("one\n"), mDone(), mSync()), "1 2 G C:COPY_1 Z:I"},
		{concat(mUnnamed("copy t from stdin"), mSync()), "1 2 G"},
		{concat(mSync(), mData("two\n"), mSync(), mDone(), mSync()), "C:COPY_1 Z:I"},
		{mQuery("select 3"), "T D:3 C:SELECT_1 Z:I"}}},
	{"copy, simple, with syncs inside", []step{
		{mQuery("copy t from stdin"), "G"},
		{concat(mSync(), mData("x\n"), mSync(), mDone()), "C:COPY_1 Z:I"},
		{mQuery("select 3"), "T D:3 C:SELECT_1 Z:I"}}},
	{"copy fail", []step{
		{mQuery("copy t from stdin"), "G"},
		{concat(mData("x\n"), mFail("changed my mind")), "E:57014 Z:I"},
		{concat(mUnnamed("copy t from stdin"), mFlush()), "1 2 G"},
		{concat(mFail("again"), mSync()), "E:57014 Z:I"}}},
	{"error in a copy, then stray data", []step{
		{mQuery("copy t (a, b) from stdin"), "E:42703 Z:I"},
		{concat(mData("x\n"), mDone(), mQuery("select 1")), "T D:1 C:SELECT_1 Z:I"},
		{mQuery("copy t from stdin"), "G"},
		{mData("too\tmany\n"), "E:22P04 Z:I"},
		{concat(mData("x\n"), mDone(), mQuery("select 2")), "T D:2 C:SELECT_1 Z:I"},
		{mQuery("begin"), "C:BEGIN Z:T"},
		{mQuery("copy t from stdin"), "G"},
		{mData("too\tmany\n"), "E:22P04 Z:E"},
		{concat(mData("x\n"), mDone(), mQuery("rollback")), "C:ROLLBACK Z:I"}}},
	{"set in a block that is rolled back, pipelined", []step{
		{concat(mUnnamed("begin"), mUnnamed("set work_mem to '77kB'"), mSync()), "1 2 C:BEGIN 1 2 C:SET Z:T"},
		{mQuery("rollback"), "C:ROLLBACK Z:I"},
		{mQuery("select current_setting('work_mem') = '77kB'"), "T D:f C:SELECT_1 Z:I"},
		{mQuery("discard all"), "C:DISCARD_ALL Z:I"}}},
	{"advisory lock of a query that failed", []step{
		{mQuery("select pg_advisory_lock(4711); select 1/0"), "T D: C:SELECT_1 E:22012 Z:I"},
		{mQuery("select count(*) from pg_locks where locktype = 'advisory' and pid = pg_backend_pid()"), "T D:1 C:SELECT_1 Z:I"},
		{mQuery("discard all"), "C:DISCARD_ALL Z:I"}}},
	{"an error of two megabytes", []step{
		{mQuery("select repeat('x', 2000000)::int"), "E:22P02 Z:I"}}},
	{"empty queries", []step{
		{mQuery(""), "I Z:I"},
		{concat(mUnnamed(""), mSync()), "1 2 I Z:I"}}},
	{"pipelined to the end", []step{
		{concat(mQuery("select 1"), mUnnamed("select 2"), mSync(), mQuery("insert into t values ('p')"), mTerminate()), "T D:1 C:SELECT_1 Z:I"},
		{nil, "1 2 D:2 C:SELECT_1 Z:I"},
		{nil, "C:INSERT_0_1 Z:I"},
		{nil, "closed"}}},
	{"Terminate in the middle of a batch", []step{
		{concat(mParse("", "select 1"), mTerminate()), "closed"}}},
	{"Terminate in the middle of a transaction's batch", []step{
		{mQuery("begin"), "C:BEGIN Z:T"},
		{concat(mParse("", "select 1"), mTerminate()), "closed"}}},
}

func (x protocolCase) run(c *rawClient, send func(*rawClient, []byte)) {
	c.t.Helper()
	for i, s := range x.steps {
		send(c, s.send)
		var got []string
		for range strings.Fields(s.want) {
			got = append(got, c.next())
			if strings.HasPrefix(got[len(got)-1], "failed") {
				break
			}
		}
		if all := strings.Join(got, " "); all != s.want {
			c.t.Fatalf("%s, step %d:\ngot  %s\nwant %s", x.name, i, all, s.want)
		}
	}
}

// TestExchanges checks that protocol edge cases get the same replies as from PostgreSQL, however the
// bytes are split, and that the only server connection is free afterwards.
func TestExchanges(t *testing.T) {
	t.Parallel()
	for _, loops := range []int{1, 2} {
		r := singleNodeRig(t, withLoops(loops), withPoolSize(1))
		other := r.raw()
		for _, x := range protocolCases {
			pgtest.Step(t, fmt.Sprint(x.name, ", loops ", loops), func(t *testing.T) {
				other.t = t
				for _, send := range []func(*rawClient, []byte){sendWhole, sendBytewise} {
					c := r.raw()
					c.t = t
					defer c.conn.Close()
					x.run(c, send)
					c.conn.Close()
					other.do("select 'free'", "T D:free C:SELECT_1 Z:I")
				}
			})
		}
	}
}

// TestExchangesOnDirectConnection checks that the expectations in protocolCases hold for PostgreSQL
// itself.
func TestExchangesOnDirectConnection(t *testing.T) {
	t.Parallel()
	r := singleNodeRig(t, withPoolSize(1))
	r.addr = r.cluster.Node(0).Address()
	secret, _ := r.server.auth.Users().ServerSecret("bench")
	for _, x := range protocolCases {
		pgtest.Step(t, x.name, func(t *testing.T) {
			c := r.dialRaw()
			c.t = t
			c.login("bench", secret, "bench")
			x.run(c, sendWhole)
		})
	}
}

// TestStatementsFollowTheirClient checks that a statement parsed in one batch works in a later one,
// although another session used the server connection in between.
func TestStatementsFollowTheirClient(t *testing.T) {
	t.Parallel()
	for _, loops := range []int{1, 2} {
		r := singleNodeRig(t, withLoops(loops), withPoolSize(1))
		a, b := r.raw(), r.raw()
		a.send(concat(mParse("", "select 'a', $1"), mParse("n", "select 'n', $1"), mSync()))
		a.want(1, "1 1 Z:I")
		for i := range 3 {
			b.send(concat(mParse("", "select 'b'"), mParse("n", fmt.Sprint("select ", i)), mBind("", "n"), mExecute("", 0), mClose('S', "n"), mSync()))
			b.want(1, fmt.Sprintf("1 1 2 D:%d C:SELECT_1 3 Z:I", i))
			a.send(concat(mBind("", "", "1"), mExecute("", 0), mBind("", "n", "2"), mExecute("", 0), mSync()))
			a.want(1, "2 D:a,1 C:SELECT_1 2 D:n,2 C:SELECT_1 Z:I")
		}
		fresh := r.raw()
		fresh.send(concat(mBind("", "", "1"), mExecute("", 0), mSync()))
		fresh.want(1, "E:26000 Z:I")
	}
}

// TestStatementsBeyondTheLimit checks that pgherd's record of a backend's statements stays correct with
// errors and with more statements than the limit allows.
func TestStatementsBeyondTheLimit(t *testing.T) {
	t.Parallel()
	r := newRig(t, func(s *rigConfig) {
		s.Auth, s.pools.Size, s.Pool.MaxPreparedStatements = config.AuthTrust, 1, 3
	})
	clients := []*rawClient{r.raw(), r.raw()}
	for i := range 60 {
		c := clients[i%2]
		name, sql := fmt.Sprint("s", i), fmt.Sprintf("select %d", i%7)
		if i%5 == 0 {
			c.send(concat(mUnnamed("select 1/0"), mParse(name, sql), mSync()))
			c.want(1, "1 E:22012 Z:I")
		}
		c.send(concat(mParse(name, sql), mBind("", name), mExecute("", 0), mSync()))
		c.want(1, fmt.Sprintf("1 2 D:%d C:SELECT_1 Z:I", i%7))
	}
}
