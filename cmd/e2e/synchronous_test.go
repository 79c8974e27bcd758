package e2e

import (
	"context"
	"flag"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/cluster/statedir"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

var rounds = flag.Int("rounds", 3, "how many times TestNothingAcknowledgedIsLost kills the primary")

// TestNothingAcknowledgedIsLost checks that synchronous commits survive repeated kills of the primary,
// and that no client is disconnected.
func TestNothingAcknowledgedIsLost(t *testing.T) {
	t.Parallel()
	r := startRig(t, 2, "", pgtest.WithSetting("synchronous_standby_names", "ANY 1 (*)"))
	r.awaitStreaming()
	r.mustPSQL("bench", "CREATE TABLE acked (client int, n int, PRIMARY KEY (client, n))")
	l := r.startInserts()
	defer l.end()
	for range pgtest.Rounds(1, *rounds) {
		l.awaitMore(200)
		old := r.app.Topology().Current().Primary
		killed := time.Now()
		r.cluster.Kill(old)
		now := r.awaitPrimary(old)
		l.awaitMore(1)
		t.Logf("node %d after node %d, writes were back after %s", now, old, time.Since(killed).Round(time.Millisecond))
		r.wantAcknowledgedRows(l)
		pgtest.Await(t, 20*time.Second, "the other standby to follow", func() bool {
			return r.app.Topology().Current().Nodes[3-old-now].ReplicationState == "streaming"
		})
		r.recoverNode(old)
		r.awaitStreaming()
		r.awaitFailoverPossible()
	}
	l.end()
	r.wantAcknowledgedRows(l)
}

// awaitFailoverPossible waits until pgherd has recorded that the standbys have the WAL that the primary
// had when it was promoted. Until then the primary may have the only copy, and pgherd would refuse a
// failover.
func (r *rig) awaitFailoverPossible() {
	r.Helper()
	r.awaitRecord("the standbys to have the primary's WAL", func(record cluster.Record) bool {
		return !slices.Contains(record.Synchronous.Members, record.Primary)
	})
}

// awaitRecord waits until the record in state_dir satisfies cond.
func (r *rig) awaitRecord(what string, cond func(cluster.Record) bool) {
	r.Helper()
	pgtest.Await(r, 20*time.Second, what, func() bool {
		store, err := statedir.OpenStore(r.state)
		if err != nil {
			r.Fatal(err)
		}
		return cond(store.Load())
	})
}

// TestPrimaryDiesDuringCopy checks that a rebuild's base backup is not a synchronous standby, so that a
// failover is possible meanwhile, and that the primary does not retain WAL that the backup already has.
func TestPrimaryDiesDuringCopy(t *testing.T) {
	pgtest.Long(t)
	t.Parallel()
	r := startRig(t, 2, "", pgtest.WithSetting("synchronous_standby_names", "ANY 1 (*)"))
	r.awaitStreaming()
	ended := make(chan error, 1)
	go func() {
		_, err := r.psql("pgpool", "RECOVER NODE 2 REBUILD FORCE WITH (source = 0, max_rate = '1MB')")
		ended <- err
	}()
	conn := r.cluster.Conn(0)
	ask := func(query string) (answer string) {
		if err := conn.QueryRow(t.Context(), query).Scan(&answer); err != nil {
			return err.Error()
		}
		return answer
	}
	pgtest.Await(t, 20*time.Second, "the base backup to stream WAL", func() bool {
		return ask("SELECT sync_state FROM pg_stat_replication WHERE application_name = 'pgherd_2_copy' AND state = 'streaming'") == "async"
	})
	r.mustPSQL("bench", "CREATE TABLE written AS SELECT repeat('x', 1000) FROM generate_series(1, 60000)")
	pgtest.Await(t, 30*time.Second, "the primary to retain less WAL", func() bool {
		return ask("SELECT (pg_current_wal_lsn() - restart_lsn < 40000000)::text FROM pg_replication_slots WHERE slot_name = 'pgherd_2'") == "true"
	})
	r.awaitRecord("node 2 to leave the synchronous standbys", func(record cluster.Record) bool {
		return !slices.Contains(record.Synchronous.Members, 2)
	})
	r.cluster.Kill(0)
	if p := r.awaitPrimary(0); p != 1 {
		t.Errorf("node %d is the primary", p)
	}
	if err := <-ended; err == nil {
		t.Error("the base backup succeeded although its source died")
	}
}

// insertLoad is a group of clients that insert rows and record which were acknowledged.
type insertLoad struct {
	t    *testing.T
	stop context.CancelFunc
	wg   sync.WaitGroup

	mu    sync.Mutex // mu guards the fields below.
	acked [][2]int32 // acked has the client ID and n of each acknowledged row.
	lost  int        // lost counts the clients that were disconnected.
}

func (r *rig) startInserts() *insertLoad {
	ctx, stop := context.WithCancel(context.Background())
	l := &insertLoad{t: r.T, stop: stop}
	r.eachBusy(ctx, &l.wg, func(c *pgx.Conn, id int) { l.client(ctx, c, int32(id)) })
	return l
}

func (l *insertLoad) client(ctx context.Context, c *pgx.Conn, id int32) {
	for n := int32(0); ctx.Err() == nil && !c.IsClosed(); n++ {
		_, err := c.Exec(context.Background(), "INSERT INTO acked VALUES ($1, $2)", id, n)
		l.mu.Lock()
		if err == nil {
			l.acked = append(l.acked, [2]int32{id, n})
		}
		if c.IsClosed() {
			l.lost++
		}
		l.mu.Unlock()
	}
}

func (l *insertLoad) count() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.acked)
}

func (l *insertLoad) awaitMore(n int) {
	l.t.Helper()
	want := l.count() + n
	pgtest.Await(l.t, 20*time.Second, "writes", func() bool { return l.count() >= want })
}

func (l *insertLoad) end() {
	l.stop()
	l.wg.Wait()
	if l.lost > 0 {
		l.t.Errorf("%d clients were disconnected", l.lost)
	}
}

// wantAcknowledgedRows asserts that the primary has every acknowledged row.
func (r *rig) wantAcknowledgedRows(l *insertLoad) {
	r.Helper()
	l.mu.Lock()
	acked := l.acked[:len(l.acked):len(l.acked)]
	l.mu.Unlock()
	present := map[[2]int32]bool{}
	rows, err := r.cluster.Conn(r.app.Topology().Current().Primary).Query(r.Context(), "SELECT client, n FROM acked")
	if err != nil {
		r.Fatal(err)
	}
	var row [2]int32
	if _, err := pgx.ForEachRow(rows, []any{&row[0], &row[1]}, func() error { present[row] = true; return nil }); err != nil {
		r.Fatal(err)
	}
	missing := 0
	for _, a := range acked {
		if !present[a] {
			missing++
		}
	}
	if missing > 0 {
		r.Errorf("%d of %d acknowledged rows are missing", missing, len(acked))
	}
}
