package server

import (
	"encoding/binary"
	"math/rand/v2"
	"testing"

	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
	"github.com/pgherd/pgherd/internal/wire"
)

// TestDescribeExecute checks that Describe of a prepared EXECUTE returns the columns of the session's
// own statement, even if other sessions use the same name on the same server connection.
func TestDescribeExecute(t *testing.T) {
	t.Parallel()
	r := newRig(t, func(s *rigConfig) {
		s.Auth, s.pools.Size, s.Pool.MaxPreparedStatements = config.AuthTrust, 1, 2
	})
	one, two, none := r.raw(), r.raw(), r.raw()
	one.do("prepare s as select 1", "C:PREPARE Z:I")
	two.send(concat(mParse("s", "select 1, 2"), mSync()))
	two.want(1, "1 Z:I")
	for _, name := range []string{"", "d"} {
		for range 2 { // Each session takes over the name on the server from the previous one.
			for c, want := range map[*rawClient]int{one: 1, two: 2, none: -1} {
				c.send(concat(mClose('S', name), mParse(name, "execute s"), mDescribe('S', name), mSync()))
				if got := c.columns(); got != want {
					t.Errorf("%q: %d columns, want %d", name, got, want)
				}
			}
		}
		for c, want := range map[*rawClient]int{one: 1, two: 2, none: -1} {
			c.send(concat(mDescribe('S', name), mSync()))
			if got := c.columns(); got != want {
				t.Errorf("%q, again: %d columns, want %d", name, got, want)
			}
		}
	}
	one.send(concat(mQuery("deallocate s"), mParse("s", "select 1, 2, 3"), mSync(), mParse("", "execute s"), mDescribe('S', ""), mSync()))
	one.want(2, "C:DEALLOCATE Z:I 1 Z:I")
	if got := one.columns(); got != 3 {
		t.Errorf("in a pipeline: %d columns, want 3", got)
	}
	for c, want := range map[*rawClient]string{one: "D:1,2,3", two: "D:1,2"} {
		c.send(concat(mParse("e", "execute s"), mRun("e"), mSync()))
		c.want(1, "1 2 "+want+" C:SELECT_1 Z:I")
	}
}

// TestDescribeExecuteInAnyOrder checks that Describe of EXECUTE returns the columns of the session's
// own statement, whichever sessions used the server connection in between.
func TestDescribeExecuteInAnyOrder(t *testing.T) {
	t.Parallel()
	r := newRig(t, func(s *rigConfig) {
		s.Auth, s.pools.Size, s.Pool.MaxPreparedStatements = config.AuthTrust, 1, 2
	})
	seed := pgtest.Seed(t)
	rng := rand.New(rand.NewPCG(seed, 0))
	one, two, none := r.raw(), r.raw(), r.raw()
	one.do("prepare s as select 1", "C:PREPARE Z:I")
	two.send(concat(mParse("s", "select 1, 2"), mSync()))
	two.want(1, "1 Z:I")
	clients := []*rawClient{one, two, none}
	for _, c := range clients {
		c.send(concat(mParse("", "execute s"), mParse("d", "execute s"), mSync()))
		c.want(1, "1 1 Z:I")
	}
	for n := range 300 {
		i, name := rng.IntN(3), []string{"", "d"}[rng.IntN(2)]
		batch := concat(mDescribe('S', name), mSync())
		if rng.IntN(2) == 0 {
			batch = concat(mClose('S', name), mParse(name, "execute s"), batch)
		}
		clients[i].send(batch)
		if got, want := clients[i].columns(), []int{1, 2, -1}[i]; got != want {
			t.Fatalf("batch %d, %q: %d columns, want %d", n, name, got, want)
		}
	}
}

// columns reads the reply to a batch and returns its number of columns, or -1 for NoData.
func (c *rawClient) columns() int {
	c.t.Helper()
	for n := -1; ; {
		typ, body, err := c.frame()
		switch {
		case err != nil:
			c.t.Fatal(err)
		case typ == wire.ErrorResponse:
			c.t.Errorf("got %v", wire.ParseError(body))
		case typ == wire.RowDescription:
			n = int(binary.BigEndian.Uint16(body))
		case typ == wire.ReadyForQuery:
			return n
		}
	}
}
