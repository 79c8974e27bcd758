package e2e

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/testsupport/history"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// TestCacheHistory runs the history checker on clients that the cache and routing by table serve: with a
// lagging standby, with asynchronous commits, with commits that stall for a synchronous standby, and through
// a switchover and a failover.
func TestCacheHistory(t *testing.T) {
	pgtest.Long(t)
	pgtest.Race(t)
	t.Parallel()
	r := startCacheRig(t, 2, "routing: {by_table: true}\nfailover: {synchronous: 1}\n")
	r.createCounters()
	r.setReplayDelays("50ms", "0")
	r.checkCacheHistory("", func() {})
	r.checkCacheHistory("synchronous_commit=off", func() {})
	r.setReplayDelays("50ms", "50ms") // Each commit is now decoded long before it is visible.
	r.checkCacheHistory("synchronous_commit=remote_apply", func() {})
	r.setReplayDelays("0", "0")
	r.checkCacheHistory("", func() {
		pgtest.Await(t, 30*time.Second, "a switchover", func() bool {
			_, err := r.psql("pgpool", "PROMOTE NODE 1")
			return err == nil || r.app.Topology().Current().Primary == 1
		})
		r.awaitHits()
		pgtest.Await(t, 30*time.Second, "node 2 to be synchronous", func() bool {
			state := r.app.Topology().Current().At(2).SyncState
			return state == "quorum" || state == "sync"
		})
		r.awaitFailoverPossible()
		r.cluster.Kill(1)
		r.awaitPrimary(1)
	})
}

// TestCacheOfSeveralInstances checks that an instance serves no stale answer after another one has acknowledged
// a write. Half of the hits are also compared with the answer of a node.
func TestCacheOfSeveralInstances(t *testing.T) {
	pgtest.Long(t)
	t.Parallel()
	const config = "cache: {size: 16MB, verify: 0.5}\n"
	for name, start := range map[string]func(*testing.T, *pgtest.TestCluster) []*rig{
		"followed": func(t *testing.T, pg *pgtest.TestCluster) []*rig {
			pg.Exec(0, "CREATE ROLE watcher LOGIN REPLICATION PASSWORD 'watcher' IN ROLE pg_monitor")
			pg.AwaitCaughtUp(0, 1)
			return []*rig{startFollowerWith(t, pg, config, 0, 1), startFollowerWith(t, pg, config, 0, 1)}
		},
		"fleet": func(t *testing.T, pg *pgtest.TestCluster) []*rig {
			f := serveFleet(t, pg, "local", func(string) string { return config }, "a", "b", "c")
			return []*rig{f.members["a"].rig, f.members["b"].rig}
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			all := start(t, pgtest.Cluster(t, 1, pgtest.WithShape(pgtest.Managed())))
			r := cacheRig{rig: all[0], console: all[0].open("pgpool", "")}
			r.createCounters()
			r.checkCacheHistory("pgherd.consistency=global", func() {}, all[1:]...)
			if r.count("SELECT verified FROM pool_cache_stats") == 0 || r.count("SELECT differences FROM pool_cache_stats") > 0 {
				t.Errorf("no hit was compared, or one differed: %s", r.mustPSQL("pgpool", "SELECT * FROM pool_cache_stats"))
			}
		})
	}
}

// createCounters creates a table for each client of checkCacheHistory.
func (r cacheRig) createCounters() {
	r.Helper()
	for id := range busyClients {
		r.mustPSQL("bench", fmt.Sprintf("CREATE TABLE counter_%d AS SELECT 0::int8 AS n", id))
	}
}

// awaitHits waits until the cache has answered some more reads.
func (r cacheRig) awaitHits() {
	r.Helper()
	before := r.hits()
	pgtest.Await(r, 60*time.Second, "hits", func() bool { return r.hits() > before+300 })
}

// checkCacheHistory runs clients before, during and after an event, and checks what they saw. The clients
// are spread over r and the other instances.
func (r cacheRig) checkCacheHistory(options string, event func(), others ...*rig) {
	r.Helper()
	instances := append([]*rig{r.rig}, others...)
	for id := range busyClients {
		r.mustPSQL("bench", fmt.Sprintf("UPDATE counter_%d SET n = 0", id))
	}
	ctx, stop := context.WithCancel(r.Context())
	var clients sync.WaitGroup
	defer clients.Wait()
	defer stop()
	began, seed, ops := time.Now(), pgtest.Seed(r), make([][]history.Op, busyClients)
	for id := range busyClients {
		c := instances[id%len(instances)].open("bench", options+" default_query_exec_mode="+protocols[id%len(protocols)].mode)
		random := rand.New(rand.NewPCG(seed, uint64(id)))
		clients.Go(func() {
			for version := int64(0); ctx.Err() == nil; {
				op := history.Op{Client: id, Kind: history.Read, Key: random.IntN(busyClients), Call: time.Since(began)}
				var err error
				if random.IntN(30) == 0 {
					version++
					op.Kind, op.Key, op.Version = history.Write, id, version
					for err = ctx.Err(); err == nil; { // A write whose outcome is unknown is repeated.
						if _, failure := c.Exec(context.Background(), fmt.Sprintf("UPDATE counter_%d SET n = $1", id), version); failure == nil {
							break
						} else if c.IsClosed() {
							r.Errorf("client %d: %v", id, failure)
							return
						}
					}
				} else {
					err = c.QueryRow(context.Background(), fmt.Sprintf("SELECT n FROM counter_%d", op.Key)).Scan(&op.Version)
				}
				op.Return = time.Since(began)
				if err == nil {
					ops[id] = append(ops[id], op)
				}
				time.Sleep(time.Millisecond) // The clients leave the processors to the other tests.
			}
		})
	}
	r.awaitHits()
	event()
	r.awaitHits()
	stop()
	clients.Wait()
	all := slices.Concat(ops...)
	found := append(history.Guarantees(all), history.Stale(all)...)
	r.Logf("%d operations, %d violations", len(all), len(found))
	for _, v := range found[:min(len(found), 10)] {
		r.Error(v)
	}
}
