package depends

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// accepting returns a Config whose analyses report the statement's text as its table.
func accepting() Config {
	return Config{
		Analyze: func(_ context.Context, _ Scope, r Request) (Result, error) {
			return Result{Tables: []string{string(r.SQL)}}, nil
		},
	}
}

func lookup(c *Cache, scope Scope, text string) *Result {
	r := Request{SQL: []byte(text)}
	defer clear(r.SQL) // The Cache must not keep the caller's buffer.
	return c.Lookup(scope, AppendTemplate(nil, r), r)
}

func awaitResult(t testing.TB, c *Cache, text string) (r *Result) {
	pgtest.Await(t, waitLimit, "a result", func() bool { r = lookup(c, ann, text); return r != nil })
	return r
}

// withCache runs a test with a Cache and a simulated clock.
func withCache(t *testing.T, config Config, test func(*testing.T, *Cache)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := NewCache(config)
		defer c.Close()
		test(t, c)
	})
}

// settled looks up a statement, lets the analysis finish, and returns the result.
func settled(c *Cache, text string) *Result {
	lookup(c, ann, text)
	synctest.Wait()
	return lookup(c, ann, text)
}

func TestCacheSharesAndForgets(t *testing.T) {
	var clock atomic.Uint64
	withCache(t, Config{
		Analyze: func(_ context.Context, _ Scope, r Request) (Result, error) {
			return Result{Tables: []string{string(r.SQL)}, Stamp: Stamp{7, cluster.LSN(clock.Add(1))}, Until: cluster.LSN(clock.Add(1))}, nil
		},
	}, func(t *testing.T, c *Cache) {
		if c.Known(ann, AppendTemplate(nil, Request{SQL: []byte("SELECT 1")})) != nil {
			t.Fatal("an empty cache has a result")
		}
		first := settled(c, "SELECT 2")
		if first == nil || first.Stamp != (Stamp{7, 1}) || first.Until != 2 || first.Tables[0] != "SELECT 2" || lookup(c, ann, "SELECT 3") != first {
			t.Fatalf("got %+v", first)
		}
		time.Sleep(shortLife)
		c.Forget(first)
		second := settled(c, "SELECT 4")
		c.Forget(first)
		if second == nil || second.Stamp.Visible != 3 || lookup(c, ann, "SELECT 5") != second {
			t.Fatalf("got %+v after Forget", second)
		}
		c.Forget(second)
		if settled(c, "SELECT 6") != nil {
			t.Error("a short-lived result was replaced without a delay")
		}
		time.Sleep(minRetryDelay)
		if settled(c, "SELECT 7") == nil || lookup(c, with(ann, "role", "auditor"), "SELECT 7") != nil {
			t.Error("the result is missing after the delay, or serves another role")
		}
	})
}

func TestCacheBacksOff(t *testing.T) {
	var failures atomic.Int32
	var healthy atomic.Bool
	config := accepting()
	config.Analyze = func(context.Context, Scope, Request) (Result, error) {
		if !healthy.Load() {
			failures.Add(1)
			return Result{}, errors.New("no stream")
		}
		return Result{}, nil
	}
	withCache(t, config, func(t *testing.T, c *Cache) {
		for range 100 {
			settled(c, "SELECT 1")
			time.Sleep(10 * time.Millisecond)
		}
		if n := failures.Load(); n != 6 { // They start after 0, 20, 60, 140, 300 and 620 ms.
			t.Errorf("%d analyses have failed, want 6", n)
		}
		healthy.Store(true)
		time.Sleep(maxRetryDelay)
		if settled(c, "SELECT 1") == nil {
			t.Error("the analysis was not retried")
		}
	})
}

func TestCacheLimitsAnalyses(t *testing.T) {
	var started atomic.Int32
	config := accepting()
	config.Analyze = func(ctx context.Context, _ Scope, _ Request) (Result, error) {
		started.Add(1)
		select {
		case <-ctx.Done():
		case <-time.After(time.Millisecond):
		}
		return Result{}, nil
	}
	withCache(t, config, func(t *testing.T, c *Cache) {
		for i := range 1000 {
			settled(c, fmt.Sprint("TABLE t", i/2))
		}
		if n, _ := c.Size(); started.Load() != workers || n != workers+maxQueued {
			t.Errorf("%d analyses are running, and %d statements are known", started.Load(), n)
		}
		c.Clear()
		time.Sleep(time.Second)
		if n, memory := c.Size(); n != 0 || memory != 0 {
			t.Errorf("analyses from before Clear have left %d statements in %d bytes", n, memory)
		}
		for i := range 2000 {
			lookup(c, ann, fmt.Sprint("TABLE t", i))
			time.Sleep(time.Millisecond)
		}
		if n := started.Load(); n < burst || n > workers*(burst+2+int32(3*time.Second/interval)) {
			t.Errorf("%d analyses have started in 3 s", n)
		}
	})
}

func TestCacheLimitsMemory(t *testing.T) {
	config := accepting()
	config.Memory = 20 << 10
	withCache(t, config, func(t *testing.T, c *Cache) {
		for i := range 200 {
			settled(c, fmt.Sprint("TABLE t", i, strings.Repeat(" ", i*i)))
			if _, memory := c.Size(); memory > config.Memory || memory < 0 {
				t.Fatalf("the cache has %d bytes", memory)
			}
		}
		if settled(c, "SELECT 1") == nil {
			t.Error("the cache accepts no more results")
		}
	})
}

func TestLookupDoesNotAllocate(t *testing.T) {
	c := NewCache(accepting())
	defer c.Close()
	request := Request{SQL: []byte("SELECT a, b, c FROM a_table_with_a_long_name WHERE d > '2020-01-01'")}
	awaitResult(t, c, string(request.SQL)).readsDates = true
	template := AppendTemplate(nil, request)
	if n := testing.AllocsPerRun(1000, func() {
		if r := c.Lookup(ann, template, request); !r.AllowsText(request.SQL) || !r.AllowsValue(request.SQL) {
			t.Error("the statement is refused")
		}
	}); n != 0 {
		t.Errorf("a lookup makes %v allocations", n)
	}
}
