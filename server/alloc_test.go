//go:build !race

package server

import (
	"io"
	"runtime"
	"slices"
	"testing"
	"time"
	"unsafe"

	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// These tests count the allocations of the whole process. Those of its timers grow with the time that a test
// takes, so the tests use the median of many short samples.

// Ensure that the steady relay path allocates nothing per statement.
func TestRelayAllocates(t *testing.T) {
	pgtest.Long(t)
	pgtest.Timed(t)
	prepared := concat(mParse("statement", "select 1"), mSync())
	executed := concat(mBind("", "statement"), mDescribe('P', ""), mExecute("", 0), mSync())
	for _, c := range []struct {
		name     string
		mode     config.PoolMode
		standbys int
		setup    []byte
		send     []byte
	}{
		{"simple", config.PoolTransaction, 0, nil, mQuery("select 1")},
		{"extended", config.PoolTransaction, 0, nil, concat(mUnnamed("select 1"), mSync())},
		{"prepared", config.PoolTransaction, 0, prepared, executed},
		{"prepared, in session mode", config.PoolSession, 0, prepared, executed},
		{"transaction", config.PoolTransaction, 0, nil, concat(mQuery("begin"), mQuery("select 1"), mQuery("commit"))},
		{"simple, with a standby", config.PoolTransaction, 1, nil, mQuery("select 1")},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := newRig(t, withStandbys(c.standbys), func(s *rigConfig) { s.Auth, s.Pool.Mode = config.AuthTrust, c.mode })
			client := r.raw()
			if c.setup != nil {
				client.send(c.setup)
				client.until('Z')
			}
			if n := mallocs(client, c.send, 5000); n > 0.1 && c.standbys == 0 {
				t.Errorf("%.2f allocations per round", n)
			} else {
				t.Logf("%.2f allocations per round", n)
			}
		})
	}
}

// TestTimeoutsAllocate checks that timeouts, including their periodic sweeps, add no allocation per
// statement.
func TestTimeoutsAllocate(t *testing.T) {
	pgtest.Long(t)
	pgtest.Timed(t)
	minute := time.Minute
	r := newRig(t, func(s *rigConfig) {
		s.Auth = config.AuthTrust
		// The shortest timeout sets the interval of the sweeps. It cannot expire outside a transaction.
		s.setProfile(Profile{QueryTimeout: minute, TransactionTimeout: minute, IdleTransactionTimeout: time.Second, ClientIdleTimeout: minute})
	})
	if n := mallocs(r.raw(), mQuery("select 1"), 5000); n > 0.1 {
		t.Errorf("%.2f allocations per round", n)
	}
}

// mallocs sends the same request n times and returns the allocations of the whole process per request.
// A first request measures the length of the reply.
func mallocs(c *rawClient, send []byte, n int) float64 {
	c.send(send)
	size := 0
	for want := max(1, countQueries(send)); want > 0; {
		typ, body, err := c.frame()
		if err != nil {
			c.t.Fatal(err)
		}
		size += 5 + len(body)
		if typ == 'Z' {
			want--
		}
	}
	answer := make([]byte, size)
	round := func() {
		if _, err := c.conn.Write(send); err != nil {
			c.t.Fatal(err)
		}
		if _, err := io.ReadFull(c.conn, answer); err != nil {
			c.t.Fatal(err)
		}
	}
	return allocationsPerRun(n, round)
}

// allocationsPerRun is testing.AllocsPerRun without its limit of one processor, under which the
// test and the event loop would take turns only every 20 ms.
func allocationsPerRun(n int, round func()) float64 {
	for range 500 {
		round()
	}
	var before, after runtime.MemStats
	const roundsPerSample = 20
	samples := make([]uint64, n/roundsPerSample)
	for i := range samples {
		runtime.ReadMemStats(&before)
		for range roundsPerSample {
			round()
		}
		runtime.ReadMemStats(&after)
		samples[i] = after.Mallocs - before.Mallocs
	}
	slices.Sort(samples)
	return float64(samples[len(samples)/2]) / roundsPerSample
}

func countQueries(b []byte) (n int) {
	for len(b) > 0 {
		size := int(b[1])<<24 | int(b[2])<<16 | int(b[3])<<8 | int(b[4])
		if b[0] == 'Q' {
			n++
		}
		b = b[1+size:]
	}
	return n
}

// Ensure that a Query whose constants become parameters costs no allocation.
func TestTemplatesAllocate(t *testing.T) {
	pgtest.Long(t)
	pgtest.Timed(t)
	r := reusingRig(t)
	if n := mallocs(r.raw(), mQuery("select 1 from pg_class where oid = 1259 and relname = 'pg_class'"), 5000); n > 0.1 {
		t.Errorf("%.2f allocations per round", n)
	}
}

// TestWaitingAllocates checks that queueing for a server connection does not allocate.
func TestWaitingAllocates(t *testing.T) {
	pgtest.Long(t)
	pgtest.Timed(t)
	r := newRig(t, func(s *rigConfig) { s.Auth, s.pools.Size, s.loops = config.AuthTrust, 1, 1 })
	clients := []*rawClient{r.raw(), r.raw(), r.raw(), r.raw()}
	question, answer := mQuery("select 1"), make([]byte, 66)
	n := allocationsPerRun(2000, func() {
		for _, c := range clients {
			if _, err := c.conn.Write(question); err != nil {
				t.Fatal(err)
			}
		}
		for _, c := range clients {
			if _, err := io.ReadFull(c.conn, answer); err != nil || answer[len(answer)-6] != 'Z' {
				t.Fatalf("%q, %v", answer, err)
			}
		}
	})
	if n >= 1 {
		t.Errorf("%.0f allocations for %d statements", n, len(clients))
	}
}

// TestFrequentQueriesAllocate checks that a frequent key lookup sent as a simple Query does not
// allocate.
func TestFrequentQueriesAllocate(t *testing.T) {
	pgtest.Long(t)
	pgtest.Timed(t)
	pgtest.Requires(t, 14, "plan counts in pg_prepared_statements")
	_, c := keyLookupRig(t)
	if n := mallocs(c, mQuery("select * from one where id = 1"), 5000); n > 0.1 {
		t.Errorf("%.2f allocations per round", n)
	}
}

// TestSessionSize checks that a session stays in its size class of Go's allocator. The next class would
// cost each idle client 64 more bytes.
func TestSessionSize(t *testing.T) {
	t.Parallel()
	if size := unsafe.Sizeof(session{}); size > 512 {
		t.Errorf("a session has %d bytes", size)
	}
}
