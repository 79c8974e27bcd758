package e2e

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
	"github.com/pgherd/pgherd/sql"
)

const (
	fromNode1   = "/*pgherd: node=1*/ SELECT count(*) FROM shown WHERE id = $1"
	fromPrimary = "/*pgherd: primary*/ SELECT count(*) FROM shown WHERE id = $1"
	touch       = "UPDATE shown SET n = n + 1 WHERE id = $1"
)

// TestCommitVisibleOnStandbyFirst covers a commit that one standby has replayed while the primary still
// waits for the other. It checks that a session that has read the commit on the standby also sees it on
// the primary.
func TestCommitVisibleOnStandbyFirst(t *testing.T) {
	t.Parallel()
	r := startRig(t, 2, "")
	r.awaitStreaming()
	r.mustPSQL("bench", "CREATE TABLE shown (id int PRIMARY KEY, n int DEFAULT 0)")
	r.mustPSQL("bench", "INSERT INTO shown VALUES (0)")
	r.mustPSQL("bench", createPort)
	r.replicateSynchronously("local")
	pgtest.Step(t, "a read waits for the primary", func(t *testing.T) {
		r.on(t).wantVisibleOnPrimary(1, func(ctx context.Context, c *pgx.Conn) (n int64, err error) {
			err = c.QueryRow(ctx, fromPrimary, 1).Scan(&n)
			return n, err
		})
	})
	pgtest.Step(t, "a write waits for the primary", func(t *testing.T) {
		r.on(t).wantVisibleOnPrimary(2, func(ctx context.Context, c *pgx.Conn) (int64, error) {
			tag, err := c.Exec(ctx, touch, 2)
			return tag.RowsAffected(), err
		})
	})
	pgtest.Step(t, "a transaction that has read on the standby waits", func(t *testing.T) {
		r.on(t).wantVisibleOnPrimary(3, func(ctx context.Context, c *pgx.Conn) (int64, error) {
			tx, err := c.Begin(ctx)
			if err != nil {
				return 0, err
			}
			if err := tx.QueryRow(ctx, fromNode1, 3).Scan(nil); err != nil {
				return 0, err
			}
			tag, err := tx.Exec(ctx, touch, 3)
			if err != nil {
				return 0, err
			}
			return tag.RowsAffected(), tx.Commit(ctx)
		})
	})
	pgtest.Step(t, "an open transaction blocks no session", func(t *testing.T) { r.on(t).testOpenTransaction(10) })
	pgtest.Step(t, "nor does it if the standby cannot be asked", func(t *testing.T) {
		conn, err := r.cluster.Connect(t.Context(), 0, "postgres") // The monitor uses this database.
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close(t.Context())
		r.on(t).execOn(conn, "ALTER FUNCTION pg_xact_status RENAME TO unavailable")
		r.on(t).testOpenTransaction(2)
	})
}

// replicateSynchronously makes both standbys synchronous and sets the default of synchronous_commit.
func (r *rig) replicateSynchronously(commit string) {
	r.Helper()
	r.cluster.Exec(0, "ALTER SYSTEM SET synchronous_commit = "+commit)
	r.cluster.Exec(0, "ALTER SYSTEM SET synchronous_standby_names = '2 (*)'")
	r.reloadPrimary("synchronous standbys", "SELECT count(*) FROM pg_stat_replication WHERE sync_state = 'sync' AND current_setting('synchronous_commit') = '"+commit+"'")
	r.cluster.Exec(0, "CHECKPOINT") // Commits wait for standbys only after the checkpointer has read the setting.
}

func (r *rig) replicateAsynchronously() {
	r.Helper()
	r.cluster.Exec(0, "ALTER SYSTEM RESET synchronous_commit")
	r.cluster.Exec(0, "ALTER SYSTEM SET synchronous_standby_names = ''") // postgresql.conf may name some.
	r.reloadPrimary("asynchronous standbys", "SELECT count(*) FROM pg_stat_replication WHERE sync_state = 'async'")
}

// reloadPrimary returns when query counts both standbys.
func (r *rig) reloadPrimary(what, query string) {
	r.Helper()
	r.cluster.Reload(0)
	pgtest.Await(r, 10*time.Second, what, func() bool { return r.queryInt(0, query) == 2 })
}

// queryInt runs a query directly on a node and returns its integer result.
func (r *rig) queryInt(id cluster.NodeID, query string, args ...any) (n int64) {
	r.Helper()
	conn, err := r.cluster.Connect(r.Context(), id, "bench")
	if err != nil {
		r.Fatal(err)
	}
	defer conn.Close(context.Background())
	if err := conn.QueryRow(r.Context(), query, args...).Scan(&n); err != nil {
		r.Fatal(err)
	}
	return n
}

// wantVisibleOnPrimary inserts a row that is visible on node 1 but not yet on the primary. A client
// reads it on node 1, and must then find it on the primary.
func (r *rig) wantVisibleOnPrimary(id int, countOnPrimary func(context.Context, *pgx.Conn) (int64, error)) {
	r.Helper()
	r.cluster.PauseReplay(2)
	defer r.cluster.ResumeReplay(2)
	inserted := make(chan error, 1)
	go func() { inserted <- r.insertEverywhere(id) }()
	client := r.client()
	pgtest.Await(r, 10*time.Second, "node 1 to show the row", func() bool {
		var n int64
		return client.QueryRow(r.Context(), fromNode1, id).Scan(&n) == nil && n == 1
	})
	if n := r.queryInt(0, "SELECT count(*) FROM shown WHERE id = $1", id); n != 0 {
		r.Fatalf("the primary shows %d rows already: nothing is tested", n)
	}
	pgtest.Await(r, 10*time.Second, "the primary to name the waiting commit", func() bool { return r.committing() == 1 })
	type finding struct {
		n   int64
		err error
	}
	found := make(chan finding, 1)
	go func() {
		n, err := countOnPrimary(r.Context(), client)
		found <- finding{n, err}
	}()
	pgtest.Await(r, 10*time.Second, "the session to wait for the primary", func() bool {
		return r.app.Topology().VisibilityPending(1, r.app.Topology().Current().Epoch)
	})
	r.cluster.ResumeReplay(2)
	if f := <-found; f.err != nil || f.n != 1 {
		r.Errorf("%d rows on the primary, %v", f.n, f.err)
	}
	if err := <-inserted; err != nil {
		r.Error(err)
	}
}

// committing counts the running transactions that pgherd would wait for if it could not ask a standby.
func (r *rig) committing() int64 {
	r.Helper()
	var running []int64
	conn, err := r.cluster.Connect(r.Context(), 0, "bench")
	if err == nil {
		defer conn.Close(context.Background())
		err = conn.QueryRow(r.Context(), sql.RunningTransactions).Scan(&running)
	}
	if err != nil {
		r.Fatal(err)
	}
	return r.queryInt(0, "SELECT cardinality(committing) FROM ("+sql.CommittingTransactions+") AS c", running)
}

func (r *rig) insertEverywhere(id int) error {
	conn, err := r.cluster.Connect(context.Background(), 0, "bench")
	if err != nil {
		return err
	}
	defer conn.Close(context.Background())
	_, err = conn.Exec(context.Background(), "SET synchronous_commit = remote_apply")
	if err == nil {
		_, err = conn.Exec(context.Background(), "INSERT INTO shown VALUES ($1)", id)
	}
	return err
}

// testOpenTransaction alternates reads on a standby with writes, while another transaction has written
// and stays open.
func (r *rig) testOpenTransaction(rounds int) {
	r.Helper()
	other, err := r.cluster.Connect(r.Context(), 0, "bench")
	if err != nil {
		r.Fatal(err)
	}
	defer other.Close(context.Background())
	if _, err := other.Exec(r.Context(), "BEGIN; INSERT INTO shown VALUES (100)"); err != nil {
		r.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(r.Context(), time.Minute)
	defer cancel()
	client := r.client()
	for range rounds {
		for port := 0; port != r.cluster.Node(1).Port; { // Right after a write, another node may serve the read.
			if err := client.QueryRow(ctx, "/*pgherd: node=1*/ SELECT port()").Scan(&port); err != nil {
				r.Fatal(err)
			}
		}
		if _, err := client.Exec(ctx, touch, 0); err != nil {
			r.Fatal(err)
		}
	}
}

// TestCommitVisibleDuringPolls is like TestCommitVisibleOnStandbyFirst, but other reads keep the poller at work, so that its
// polls also supply the running transactions.
func TestCommitVisibleDuringPolls(t *testing.T) {
	pgtest.Variant(t)
	t.Parallel()
	r := startRig(t, 2, "routing: {see_outside_writes: true}\n")
	r.awaitStreaming()
	r.mustPSQL("bench", "CREATE TABLE shown (id int PRIMARY KEY)")
	r.replicateSynchronously("local")
	ctx, stop := context.WithCancel(t.Context())
	var readers sync.WaitGroup
	defer readers.Wait()
	defer stop()
	for range 8 {
		reader := r.client()
		readers.Go(func() {
			for reader.QueryRow(ctx, fromNode1, 0).Scan(nil) == nil {
			}
		})
	}
	for id := range 5 {
		r.wantVisibleOnPrimary(id, func(ctx context.Context, c *pgx.Conn) (n int64, err error) {
			err = c.QueryRow(ctx, fromPrimary, id).Scan(&n)
			return n, err
		})
	}
}
