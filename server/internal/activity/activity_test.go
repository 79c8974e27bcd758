package activity

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/report"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
	"github.com/pgherd/pgherd/server/internal/outcome"
)

func TestMain(m *testing.M) { pgtest.Run(m) }

type fixture struct {
	*testing.T
	cluster *pgtest.TestCluster
	snap    *cluster.Snapshot
	reader  *Reader
}

func (f fixture) exec(conn *pgx.Conn, statements string) {
	f.Helper()
	if _, err := conn.Exec(f.Context(), statements); err != nil {
		f.Fatal(err)
	}
}

// block runs a read on a node, and waits until a Judge names the holder with want. The returned function
// waits until the read has succeeded.
func (f fixture) block(node cluster.NodeID, want string) (judge *outcome.Judge, finish func()) {
	f.Helper()
	waiter, ended := f.cluster.Conn(node), make(chan error, 1)
	client := outcome.Client{Client: report.Client{ID: 1, Node: int(node), PID: waiter.PgConn().PID()}, Running: time.Minute}
	go func() {
		_, err := waiter.Exec(context.Background(), "SELECT FROM orders")
		ended <- err
	}()
	judge, now := outcome.NewJudge(), time.Now()
	pgtest.Await(f, time.Minute, "the holder to be named as "+want, func() bool {
		now = now.Add(time.Second)
		judge.Advance(now, f.snap)
		judge.NoteActivity([]outcome.Client{client}, f.reader.Read(f.Context(), f.snap, map[cluster.NodeID]bool{node: true}))
		return strings.Contains(fmt.Sprint(judge.Outcomes().Incidents), want)
	})
	return judge, func() {
		if err := <-ended; err != nil {
			f.Error(err)
		}
	}
}

// TestHolders checks the queries with real locks: one that a standby holds for a transaction on the primary,
// one behind which WAL replay waits, and one of a prepared transaction.
func TestHolders(t *testing.T) {
	t.Parallel()
	c := pgtest.Cluster(t, 1, pgtest.WithSetting("max_prepared_transactions", "2"), pgtest.WithSetting("max_standby_streaming_delay", "-1"))
	f := fixture{T: t, cluster: c, reader: NewReader(c.Credentials), snap: &cluster.Snapshot{Nodes: []cluster.NodeState{{Node: c.Node(0)}, {Node: c.Node(1)}}}}
	defer f.reader.Close()
	c.Exec(0, "CREATE TABLE orders (); CREATE TABLE other ()")

	holder := c.Conn(0)
	pid := holder.PgConn().PID()
	f.exec(holder, "BEGIN; LOCK TABLE orders")
	c.Exec(0, "INSERT INTO other DEFAULT VALUES") // The commit flushes the WAL with the lock.
	c.AwaitCaughtUp(0, 1)
	judge, finish := f.block(1, fmt.Sprintf("TERMINATE BACKEND %d ON NODE 0", pid))
	b, found := judge.Holder(0, pid)
	if !found || b.State != "idle in transaction" {
		t.Fatalf("the holder is %+v", b)
	}
	earlier := b
	earlier.TransactionStarted--
	if err := f.reader.Terminate(t.Context(), f.snap.At(0), earlier); !errors.Is(err, ErrGone) {
		t.Errorf("terminating the backend of another transaction: %v", err)
	}
	if err := f.reader.Terminate(t.Context(), f.snap.At(0), b); err != nil {
		t.Fatal(err)
	}
	c.Exec(0, "SELECT FROM orders; INSERT INTO other DEFAULT VALUES")
	finish()

	reader := c.Conn(1)
	f.exec(reader, "BEGIN; SELECT FROM orders")
	c.Exec(0, "TRUNCATE orders")
	pgtest.Await(t, time.Minute, "replay to wait", func() (waits bool) {
		return reader.QueryRow(t.Context(), "SELECT count(*) > 0 FROM pg_locks WHERE NOT granted").Scan(&waits) == nil && waits
	})
	_, finish = f.block(1, fmt.Sprintf("TERMINATE BACKEND %d ON NODE 1", reader.PgConn().PID()))
	f.exec(reader, "ROLLBACK")
	finish()

	f.exec(c.Conn(0), "BEGIN; LOCK TABLE other; PREPARE TRANSACTION 'harmless'")
	f.exec(c.Conn(0), "BEGIN; LOCK TABLE orders; PREPARE TRANSACTION 'forgotten'")
	judge, finish = f.block(0, `the prepared transaction "forgotten"`)
	if all := judge.Outcomes().Incidents; len(all) != 1 {
		t.Errorf("the incidents are %v", all)
	}
	c.Exec(0, "ROLLBACK PREPARED 'forgotten'")
	finish()
}
