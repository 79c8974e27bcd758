package e2e

import (
	"context"
	"fmt"
	"math"
	"regexp"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
	"github.com/pgherd/pgherd/sql"
)

// polls returns how many times a node has run a polling query.
func (r *rig) polls(id cluster.NodeID, text string) (calls int) {
	r.Helper()
	conn, err := r.cluster.Connect(r.Context(), id, "bench")
	if err != nil {
		r.Fatal(err)
	}
	defer conn.Close(r.Context())
	var recorded string
	var n int
	rows, _ := conn.Query(r.Context(), "SELECT query, calls FROM pg_stat_statements")
	_, err = pgx.ForEachRow(rows, []any{&recorded, &n}, func() error {
		if slices.Equal(calledFunctions(recorded), calledFunctions(text)) {
			calls += n
		}
		return nil
	})
	if err != nil {
		r.Fatal(err)
	}
	return calls
}

var sqlComment, functionCall = regexp.MustCompile(`--.*`), regexp.MustCompile(`\w+\(`)

// calledFunctions identifies a query in pg_stat_statements, which replaces its constants and, since
// PostgreSQL 18, omits its leading comment.
func calledFunctions(query string) []string {
	return functionCall.FindAllString(sqlComment.ReplaceAllString(query, ""), -1)
}

// TestPollRate checks that pgherd polls each node about once a second while no session needs a WAL
// position, and that only a statement that waits for the primary causes more than one poll per millisecond.
func TestPollRate(t *testing.T) {
	t.Parallel()
	r := startRig(t, 1, "", pgtest.WithSetting("shared_preload_libraries", "pg_stat_statements"))
	r.awaitStreaming()
	r.cluster.Exec(0, "CREATE EXTENSION pg_stat_statements")
	r.cluster.AwaitCaughtUp(0, 1)
	r.mustPSQL("bench", "CREATE TABLE polled (id int PRIMARY KEY, n int)")
	r.mustPSQL("bench", "INSERT INTO polled SELECT i, 0 FROM generate_series(0, 3) i")
	r.cluster.AwaitCaughtUp(0, 1) // A standby that is behind is polled more often.
	queries := []struct {
		node cluster.NodeID
		text string
		idle int // idle is the maximum number of polls per second without load.
	}{{0, sql.PrimaryPosition(true), 2}, {0, sql.PrimaryPosition(false), 2},
		{1, sql.StandbyPosition, 2}, {0, sql.SnapshotAndAssigned, 0}, {1, sql.CommittedTransactions, 0}}
	for _, busy := range []bool{false, true} {
		began := time.Now()
		before := make([]int, len(queries))
		for i, q := range queries {
			before[i] = r.polls(q.node, q.text)
		}
		rounds := 0
		if busy {
			rounds = r.alternate(4, func() bool {
				return r.polls(0, sql.CommitPosition) >= 100 && r.polls(1, sql.AwaitReplay) >= 100 && time.Since(began) > time.Second
			})
		} else {
			time.Sleep(2 * time.Second) // Measure an idle period.
		}
		for i, q := range queries {
			n := r.polls(q.node, q.text) - before[i]
			length := time.Since(began) // The period includes both readings of the counter.
			limit := q.idle * int(math.Ceil(length.Seconds()))
			switch {
			case busy && q.text == sql.StandbyPosition:
				limit = int(length/time.Millisecond) + 2
			case busy:
				limit = int(length/time.Millisecond) + 2 + 8*rounds // A statement may cause a few polls of each kind.
			}
			t.Logf("busy %v: node %d was asked %d times in %v: %.60s", busy, q.node, n, length, q.text)
			if n > limit {
				t.Errorf("want at most %d", limit)
			}
		}
	}
}

// alternate runs clients that alternately write and read, until enough returns true. It returns how many
// writes they have begun.
func (r *rig) alternate(clients int, enough func() bool) int {
	r.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	var rounds atomic.Int64
	defer wg.Wait()
	defer cancel()
	for id := range clients {
		wg.Go(func() {
			if err := r.alternateOne(ctx, id, &rounds); err != nil && ctx.Err() == nil {
				r.Error(err)
			}
		})
	}
	pgtest.Await(r, 20*time.Second, "positions to travel with the statements", enough)
	cancel()
	wg.Wait()
	return int(rounds.Load())
}

func (r *rig) alternateOne(ctx context.Context, id int, rounds *atomic.Int64) error {
	c, err := r.connect(ctx, "bench", "")
	if err != nil {
		return fmt.Errorf("client %d: %w", id, err)
	}
	defer c.Close(context.Background())
	for {
		rounds.Add(1)
		if _, err := c.Exec(ctx, "UPDATE polled SET n = n + 1 WHERE id = $1", id); err != nil {
			return err
		}
		if err := c.QueryRow(ctx, "SELECT n FROM polled WHERE id = $1", id).Scan(nil); err != nil {
			return err
		}
	}
}
