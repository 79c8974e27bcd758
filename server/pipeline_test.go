package server

import (
	"testing"

	"github.com/pgherd/pgherd/internal/config"
)

// TestSkippedNames checks that messages that the server skips after an error change neither named
// statements nor the unnamed one, including for later batches of the same pipeline. The replies must
// equal those on a direct connection.
func TestSkippedNames(t *testing.T) {
	t.Parallel()
	for name, mode := range map[string]config.PoolMode{"transaction": config.PoolTransaction, "session": config.PoolSession} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, func(s *rigConfig) { s.Auth, s.Pool.Mode, s.pools.Size = config.AuthTrust, mode, 1 })
			for _, c := range append(skippedUnnamed(), skippedNamed()...) {
				compareSteps(t, c.name, newClientPair(r, "bench", nil), c.steps)
			}
		})
	}
}

// scenario is a sequence of steps, each of which is sent in one write.
type scenario struct {
	name  string
	steps [][]byte
}

// mSlow returns a slow statement, so that pgherd sees all batches before the first one is answered.
func mSlow() []byte { return mUnnamed("select pg_sleep(0.02)") }

// skippedUnnamed returns scenarios in which changes to the unnamed statement are skipped.
func skippedUnnamed() []scenario {
	slow, fails := mSlow(), concat(mSlow(), mUnnamed("select 1/0"))
	return []scenario{
		{"unnamed statement", [][]byte{
			concat(mParse("", "select 'old'"), mSync()),
			concat(mRun(""), mBind("", "", "too many"), mParse("", "select 'skipped'"), mSync()),
			concat(mRun(""), mSync()),
		}},
		{"unnamed statement, used behind it", [][]byte{
			concat(mParse("", "select 'old'"), mSync()),
			concat(slow, mParse("", "select 'mine'"), mBind("", "no such"), mParse("", "select 'skipped'"), mSync(), mRun(""), mSync()),
			concat(mRun(""), mSync()),
		}},
		{"unnamed statement, skipped twice", [][]byte{
			concat(slow, mParse("", "select 'old'"), mBind("", "no such"), mParse("", "select 'one'"), mSync(), mBind("", "no such"), mParse("", "select 'two'"), mParse("", "select 'three'"), mSync()),
			concat(mRun(""), mSync()),
		}},
		{"unnamed statement, replaced behind it", [][]byte{
			concat(fails, mParse("", "select 'skipped'"), mSync(), mParse("", "select 'new'"), mSync()),
			concat(mRun(""), mSync()),
		}},
		{"unnamed statement, skipped behind its replacement", [][]byte{
			concat(fails, mParse("", "select 'skipped'"), mSync(), mParse("", "select 'new'"), mBind("", "no such"), mParse("", "select 'skipped, too'"), mSync()),
			concat(mRun(""), mSync()),
		}},
		{"unnamed statement that fails", [][]byte{
			concat(mParse("", "select 'old'"), mSync()),
			concat(slow, mParse("", "selec"), mParse("", "select 'skipped'"), mSync()),
			concat(mRun(""), mSync()),
		}},
		{"unnamed statement, not used, and a wrong one behind it", [][]byte{
			concat(mParse("", "select 'old'"), mSync()),
			concat(mParse("z", "select pg_sleep(0.02)"), mRun("z"), mBind("", "no such"), mRun(""), mSync(), mParse("", "selec"), mSync(), mRun(""), mSync()),
		}},
		{"unnamed statement closed", [][]byte{
			concat(mParse("", "select 'old'"), mSync()),
			concat(slow, mBind("", "no such"), mClose('S', ""), mSync(), mRun(""), mSync()),
			concat(mParse("", "select 'old'"), mSync()),
			concat(mBind("", "no such"), mClose('S', ""), mSync()),
			concat(mRun(""), mSync()),
		}},
		{"a setting that pgherd refuses", [][]byte{
			concat(mParse("", "select 'old'"), mSync()),
			concat(mBind("", "no such"), mParse("", "set pgherd.route = 'nowhere'"), mSync(), mRun(""), mSync()),
			concat(slow, mSync(), mParse("", "select 'new'"), mSync(), mBind("", "no such"), mParse("", "set pgherd.route = 'nowhere'"), mSync(), mRun(""), mSync()),
		}},
		{"a setting that pgherd refuses, in a query", [][]byte{
			concat(mParse("", "select 'old'"), mSync()),
			concat(mBind("", "no such"), mQuery("set pgherd.route = 'nowhere'"), mSync(), mRun(""), mSync()),
		}},
		{"query", [][]byte{
			concat(mParse("", "select 'old'"), mSync()),
			concat(mBind("", "no such"), mQuery("select 'skipped'"), mSync()),
			concat(mRun(""), mSync()),
		}},
	}
}

// skippedNamed returns scenarios in which changes to named statements are skipped.
func skippedNamed() []scenario {
	slow, fails := mSlow(), concat(mSlow(), mUnnamed("select 1/0"))
	return []scenario{
		{"Close", [][]byte{
			concat(mParse("s", "select 'old'"), mSync()),
			concat(fails, mClose('S', "s"), mSync(), mParse("s", "select 'new'"), mRun("s"), mSync(), mRun("s"), mSync()),
			concat(mRun("s"), mSync()),
		}},
		{"Parse", [][]byte{
			concat(fails, mParse("s", "select 'skipped'"), mSync(), mParse("s", "select 'new'"), mRun("s"), mSync(), mRun("s"), mSync()),
			concat(mRun("s"), mSync()),
		}},
		{"Parse that fails", [][]byte{
			concat(slow, mSync(), mParse("s", "selec"), mSync(), mParse("s", "select 'new'"), mRun("s"), mSync()),
			concat(mRun("s"), mSync()),
		}},
		{"Parse, the same by another name", [][]byte{
			concat(fails, mParse("s", "select 'same'"), mSync(), mParse("r", "select 'same'"), mRun("r"), mSync(), mRun("s"), mSync()),
			concat(mRun("r"), mSync(), mClose('S', "r"), mSync()),
		}},
		{"Close, and Bind behind it", [][]byte{
			concat(mParse("s", "select 'old'"), mSync()),
			concat(fails, mClose('S', "s"), mSync(), mRun("s"), mSync(), mDescribe('S', "s"), mSync()),
		}},
		{"EXECUTE", [][]byte{
			concat(mParse("s", "select 'old'"), mSync()),
			concat(fails, mClose('S', "s"), mSync(), mQuery("execute s")),
			concat(fails, mClose('S', "s"), mSync(), mUnnamed("execute s"), mSync()),
			concat(fails, mClose('S', "s"), mSync(), mQuery("deallocate s"), mQuery("execute s")),
		}},
		{"PREPARE", [][]byte{
			concat(fails, mParse("s", "select 'skipped'"), mSync(), mQuery("prepare s as select 'new'"), mRun("s"), mSync()),
		}},
	}
}

// TestSkippedHiddenParse checks that a batch does not rely on a Parse that pgherd inserted into an
// earlier batch, because the server may skip that Parse.
func TestSkippedHiddenParse(t *testing.T) {
	t.Parallel()
	r := newRig(t, func(s *rigConfig) {
		s.Auth, s.pools.Size, s.Pool.MaxPreparedStatements = config.AuthTrust, 1, 2
	})
	c, other := r.raw(), r.raw()
	c.send(concat(mParse("a", "select 'a'"), mParse("", "select 'unnamed'"), mSync()))
	c.want(1, "1 1 Z:I")
	for _, sql := range []string{"select 1", "select 2", "select 3"} { // These statements evict the shared one.
		other.send(concat(mParse(sql, sql), mSync()))
		other.want(1, "1 Z:I")
	}
	fails := concat(mUnnamed("select pg_sleep(0.02)"), mUnnamed("select 1/0"))
	const failed = "1 2 D: C:SELECT_1 1 E:22012 Z:I "
	c.send(concat(fails, mRun("a"), mSync(), mRun("a"), mSync(), mRun("a"), mSync()))
	c.want(3, failed+"2 D:a C:SELECT_1 Z:I 2 D:a C:SELECT_1 Z:I")
	c.send(concat(mParse("", "select 'unnamed'"), mSync()))
	c.want(1, "1 Z:I")
	other.do("select 1", "T D:1 C:SELECT_1 Z:I")
	c.send(concat(mBind("", "no such"), mRun(""), mSync(), mRun(""), mSync()))
	c.want(2, "E:26000 Z:I 2 D:unnamed C:SELECT_1 Z:I")
	other.send(concat(mRun("select 1"), mRun("select 2"), mSync())) // This evicts a.
	other.want(1, "2 D:1 C:SELECT_1 2 D:2 C:SELECT_1 Z:I")
	// The eviction of "select 1" is skipped.
	c.send(concat(fails, mRun("a"), mSync(), mParse("b", "select 2"), mRun("b"), mSync()))
	c.want(2, failed+"1 2 D:2 C:SELECT_1 Z:I")
	other.send(concat(mRun("select 1"), mRun("select 2"), mSync()))
	other.want(1, "2 D:1 C:SELECT_1 2 D:2 C:SELECT_1 Z:I")
}

// TestSkippedCloseBeforeAnEviction checks that a name is gone from the server if its Close was skipped
// and a later batch evicted it.
func TestSkippedCloseBeforeAnEviction(t *testing.T) {
	t.Parallel()
	r := newRig(t, func(s *rigConfig) {
		s.Auth, s.pools.Size, s.Pool.MaxPreparedStatements = config.AuthTrust, 1, 1
	})
	c := r.raw()
	c.do("prepare a as select 1", "C:PREPARE Z:I")
	c.send(concat(mParse("y", "select 2"), mSync())) // This evicts a.
	c.want(1, "1 Z:I")
	c.send(concat(mParse("a", "select 3"), mSync())) // An empty placeholder statement takes the name on the server.
	c.want(1, "E:42P05 Z:I")
	fails := concat(mUnnamed("select pg_sleep(0.02)"), mUnnamed("select 1/0"))
	c.send(concat(fails, mDescribe('S', "a"), mSync(), mRun("y"), mSync(), mParse("z", "select 4"), mSync()))
	c.want(3, "1 2 D: C:SELECT_1 1 E:22012 Z:I 2 D:2 C:SELECT_1 Z:I 1 Z:I")
	c.send(concat(mParse("a", "select 5"), mSync()))
	c.want(1, "E:42P05 Z:I")
	c.do("execute a", "T D:1 C:SELECT_1 Z:I")
}

// TestAnsweredBatchIsNotRepeated checks that a standby's refusal of a batch does not repeat the batch before it.
func TestAnsweredBatchIsNotRepeated(t *testing.T) {
	t.Parallel()
	r := schemaRig(t, priceList+`;
		create function on_primary() returns bool stable language plpgsql as $$
		begin
			if current_setting('test.disk', true) = 'full' then raise io_error; end if;
			return true;
		end $$`, withStandbys(1), withPoolSize(2))
	r.cluster.Set(1, "test.disk", "full")
	r.reconfigure(waitForStandby)
	for range 20 { // Both replies must arrive in one read.
		c := r.raw()
		c.send(mParse("begin", "begin isolation level repeatable read, read only"), mRun("begin"), mSync(), mQuery("select nothing from prices"))
		c.want(2, "1 2 C:BEGIN Z:T E:42703 Z:E")
		c.do("rollback", "C:ROLLBACK Z:I")
	}
	await(t, func() bool { return !r.catalog().Pending() })
	r.awaitCaughtUp()
	c := r.raw()
	c.send(mParse("", "select price from prices"), mSync())
	c.want(1, "1 Z:I")
	c.send(mRun(""), mParse("", "select 1"), mSync(), mQuery("select on_primary()")) // Only the second batch can be retried.
	c.want(2, "2 D:100 C:SELECT_1 1 Z:I T D:t C:SELECT_1 Z:I")
}
