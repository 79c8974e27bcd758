package server

import (
	"strings"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
	"github.com/pgherd/pgherd/server/catalog"
	"github.com/pgherd/pgherd/server/internal/stream"
)

// copyOrders are message sequences that follow COPY FROM STDIN. d is a valid row, x an invalid row, c
// CopyDone, f CopyFail, S Sync and H Flush. At a space, the client waits for CopyInResponse.
var copyOrders = []string{"S dcS", "dcS", "Sdc S", "SSdScS", "SfS", "fS", "HdHcS", "S xcS", "xcS", "S dxdcS", "SSxSS", "cS", "S cS", "S SdcSS", "SHS dcHS"}

func copyMessages(order string) (all []byte) {
	for _, m := range order {
		all = append(all, map[rune][]byte{'d': mData("1\n"), 'x': mData("x\n"), 'c': mDone(), 'f': mFail("no"), 'S': mSync(), 'H': mFlush()}[m]...)
	}
	return all
}

// TestCopyOrders checks that COPY FROM STDIN and the requests after it get the same replies as from the
// node, for any order of Sync and data, and also if COPY fails before it reads.
//
// If a session listens, or a trigger may run LISTEN, the requests after COPY wait until the session's
// channels are known. The COPY data must not wait.
func TestCopyOrders(t *testing.T) {
	pgtest.Long(t)
	t.Parallel()
	r := singleNodeRig(t, withLoops(2), withPoolSize(2))
	for _, sql := range []string{"create table numbers (i int)", "create view ones as select 1 as i", "create table guarded (i int)",
		"create function refuse() returns trigger language plpgsql as $$ begin perform pg_sleep(0.01); raise 'refused'; end $$",
		"create trigger guard before insert on guarded for each statement execute function refuse()",
		"create table heard (i int)",
		"create function hear() returns trigger language plpgsql as $$ begin execute 'listen news'; return new; end $$",
		"create trigger hear before insert on heard for each row execute function hear()"} {
		r.cluster.Exec(0, sql)
	}
	last := concat(mQuery("select 'next'"), mQuery("rollback"), mUnnamed("select 'end'"), mSync())
	for _, c := range []struct{ target, before string }{{"numbers", "select 1"}, {"ones", "select 1"}, {"guarded", "select 1"},
		{"heard", "select 1"}, {"numbers", "listen news"}, {"nowhere", "listen news"}} {
		target, sql := c.target, "copy "+c.target+" from stdin"
		for _, begins := range [][]byte{mQuery(sql), mUnnamed(sql), concat(mQuery("begin"), mUnnamed(sql))} {
			for _, order := range copyOrders {
				w := newClientPair(r, "bench", nil)
				var got [2]string
				w.step(t, c.before, mQuery(c.before))
				for i, c := range []*rawClient{w.direct, w.pooled} {
					at, rest, waits := strings.Cut(order, " ")
					c.send(concat(begins, copyMessages(at)))
					if waits && target != "nowhere" {
						got[i] = c.until('G') + " "
					}
					c.send(concat(copyMessages(rest), last))
					for !strings.Contains(got[i], "D:end") && !strings.Contains(got[i], "closed") && !strings.Contains(got[i], "failed") {
						got[i] += c.until('Z') + " "
					}
				}
				if got[0] != got[1] {
					t.Errorf("%s, %q, then %s\ngot  %s\nwant %s", sql, begins[0], order, got[1], got[0])
				}
				w.pooled.conn.Close()
				w.direct.conn.Close()
			}
		}
	}
}

// TestCopyTwice checks that one Query may contain several COPY FROM STDIN statements after another
// statement, even before the database's catalog has been read.
func TestCopyTwice(t *testing.T) {
	t.Parallel()
	r := singleNodeRig(t, withPoolSize(1))
	r.reconfigure(func(c *rigConfig) {
		c.Catalogs = catalog.Query{Credentials: r.cluster.Credentials(), Topology: r.topology}
	})
	c := r.raw()
	c.do("create table twice (a int)", "C:CREATE_TABLE Z:I")
	c.send(mQuery("select 0; copy twice from stdin; copy twice from stdin; select count(*) from twice"))
	for _, want := range []struct {
		until byte
		text  string
	}{{'G', "T D:0 C:SELECT_1 G"}, {'G', "C:COPY_1 G"}, {'Z', "C:COPY_1 T D:2 C:SELECT_1 Z:I"}} {
		if got := c.until(want.until); !strings.HasPrefix(got, want.text) {
			t.Fatalf("got %s, want %s", got, want.text)
		}
		if want.until == 'G' {
			c.send(mData("1\n"), mDone())
		}
	}
}

// TestCopyDataArrivesEarly checks that reading resumes after COPY data has filled the input buffer. The
// data is held back at first, because the COPY might run LISTEN, and no new socket event announces the
// rest.
func TestCopyDataArrivesEarly(t *testing.T) {
	t.Parallel()
	r := singleNodeRig(t, withPoolSize(2))
	c, other := r.raw(), r.raw()
	c.do("create table early (a text)", "C:CREATE_TABLE Z:I")
	// This state prevents a retry of the COPY.
	for _, sql := range []string{"create temporary table mine (a int)", "listen news"} {
		c.send(mQuery(sql))
		c.until('Z')
	}
	other.do("begin; lock table early", "C:BEGIN C:LOCK_TABLE Z:T")
	c.send(mQuery("copy early from stdin"))
	node := r.cluster.Conn(0)
	pgtest.Await(t, 10*time.Second, "the copy to wait", func() (waits bool) {
		err := node.QueryRow(t.Context(), "select exists (select from pg_locks where not granted)").Scan(&waits)
		return err == nil && waits
	})
	before := r.received()
	c.send(mData(strings.Repeat("x", 3*stream.BufferSize)+"\n"), mDone())
	pgtest.Await(t, 10*time.Second, "the buffer to be full", func() bool { return r.received() >= before+stream.BufferSize })
	other.do("commit", "C:COMMIT Z:I")
	if got := c.until('Z'); !strings.HasSuffix(got, "C:COPY_1 Z:I") {
		t.Errorf("got %s", got)
	}
}

// received returns the number of bytes received from clients.
func (r *rig) received() (n uint64) {
	r.Helper()
	all, err := r.server.Traffic(r.Context())
	if err != nil {
		r.Fatal(err)
	}
	for _, one := range all {
		n += one.Total.Received
	}
	return n
}

// TestCopyWithoutSync checks that COPY works after extended protocol messages without Sync, as asyncpg
// sends them. The server connection is released if the client disconnects during such a COPY.
func TestCopyWithoutSync(t *testing.T) {
	t.Parallel()
	r := singleNodeRig(t, withPoolSize(1))
	begun := concat(mParse("", "select * from t"), mDescribe('S', ""), mFlush(), mQuery("copy t from stdin"))
	w := newClientPair(r, "bench", nil)
	w.step(t, "copy", concat(begun, copyMessages("dc")))
	w.step(t, "count", mQuery("select count(*) from t"))
	w.pooled.send(begun)
	w.pooled.until('G')
	w.pooled.conn.Close()
	r.raw().do("select count(*) from t", "T D:2 C:SELECT_1 Z:I")
}
