package sql_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
	"github.com/pgherd/pgherd/sql"
)

// probeRow has one field for each column of sql.Probe, in the same order.
type probeRow struct {
	InRecovery                  bool
	SystemIdentifier            string
	Timeline                    int64
	Received, Replayed          string
	ReceiverStatus              string
	SenderHost                  string
	SenderPort                  int32
	VersionNum                  int32
	ReplayPaused                bool
	Started                     int64
	Open                        bool
	Resumed, Flushed, BlockSize int64
	SegmentSize                 int64
	CleanStart                  bool
	Uptime                      time.Duration
	Xmax, Running               int64
}

func probe(t *testing.T, conn *pgx.Conn) probeRow {
	t.Helper()
	rows, err := conn.Query(t.Context(), sql.Probe)
	if err != nil {
		t.Fatal(err)
	}
	p, err := pgx.CollectExactlyOneRow(rows, pgx.RowToStructByPos[probeRow])
	if err != nil {
		t.Fatal(err)
	}
	return p
}

func position(t *testing.T, text string) cluster.LSN {
	t.Helper()
	lsn, err := cluster.ParseLSN(text)
	if err != nil {
		t.Fatal(err)
	}
	return lsn
}

func TestProbe(t *testing.T) {
	t.Parallel()
	// The test checks the sender's host, which depends on the shape.
	c := pgtest.Cluster(t, 1, pgtest.WithShape(pgtest.Managed()))
	c.AwaitCaughtUp(0, 1)
	// The standby is probed first, because it could otherwise replay WAL from after the probe of the primary.
	standby, primary := probe(t, c.Conn(1)), probe(t, c.Conn(0))
	if primary.InRecovery || !standby.InRecovery {
		t.Errorf("in recovery: primary %v, standby %v", primary.InRecovery, standby.InRecovery)
	}
	if primary.SystemIdentifier != standby.SystemIdentifier || primary.SystemIdentifier == "" {
		t.Errorf("system identifiers %q and %q", primary.SystemIdentifier, standby.SystemIdentifier)
	}
	if got := fmt.Sprint(standby.ReceiverStatus, standby.SenderHost, standby.SenderPort); got != fmt.Sprint("streaming", "127.0.0.1", c.Node(0).Port) {
		t.Errorf("receiver %s", got)
	}
	if primary.Received != primary.Replayed || position(t, primary.Received) < position(t, standby.Replayed) {
		t.Errorf("positions %+v and %+v", primary, standby)
	}
	c.PauseReplay(1)
	c.Exec(0, "CREATE TABLE t AS SELECT 1")
	conn := c.Conn(1)
	pgtest.Await(t, 5*time.Second, "a paused standby to have received more WAL than it has replayed", func() bool {
		p := probe(t, conn)
		return p.ReplayPaused && position(t, p.Received) > position(t, p.Replayed)
	})
}

func TestProbeSeesThePromotion(t *testing.T) {
	t.Parallel()
	c := pgtest.Cluster(t, 1)
	c.Kill(0)
	c.Exec(1, "SELECT pg_promote()")
	if p := probe(t, c.Conn(1)); p.InRecovery || cluster.Timeline(p.Timeline) != c.Shape.Timeline(1) || p.ReceiverStatus != "" {
		t.Errorf("after the promotion: %+v", p)
	}
}

func TestPositionAndReplication(t *testing.T) {
	t.Parallel()
	c := pgtest.Cluster(t, 1, pgtest.WithShape(pgtest.Managed())) // The test checks names that depend on the shape.
	c.Exec(0, "CREATE TABLE t AS SELECT 1")
	c.AwaitCaughtUp(0, 1) // This runs sql.Position on both nodes.
	type sender struct {
		Name, State, Sync, Sent, Write, Flush, Replay string
		PID                                           int64
		Age                                           float64
		Slot, User, Address                           string
		StartStamp                                    float64
	}
	for id, want := range []int{1, 0} {
		rows, err := c.Conn(cluster.NodeID(id)).Query(t.Context(), sql.Replication)
		if err != nil {
			t.Fatal(err)
		}
		got, err := pgx.CollectRows(rows, pgx.RowToStructByPos[sender])
		if err != nil || len(got) != want {
			t.Fatalf("node %d: %d walsenders, want %d: %v", id, len(got), want, err)
		}
		if want == 1 && (got[0].Name != "node1" || got[0].State != "streaming" || got[0].Sync != "async" || got[0].Slot != "pgherd_1") {
			t.Errorf("walsender %+v", got[0])
		}
	}
}

// TestPositionAtTheEndOfASegment checks that sql.Position returns an LSN that a standby can reach, even
// if no WAL has been written since the last segment switch.
func TestPositionAtTheEndOfASegment(t *testing.T) {
	t.Parallel()
	conn := pgtest.Cluster(t, 0).Conn(0)
	queryValue := func(query string) (s string) {
		if err := conn.QueryRow(t.Context(), query).Scan(&s); err != nil {
			t.Fatal(err)
		}
		return s
	}
	pgtest.Await(t, 10*time.Second, "no WAL to be written after a segment switch", func() bool {
		queryValue("SELECT pg_switch_wal()::text")
		before, got := queryValue("SELECT pg_current_wal_insert_lsn()::text"), queryValue(sql.Position)
		if !strings.HasSuffix(before, "000028") || queryValue("SELECT pg_current_wal_insert_lsn()::text") != before {
			return false
		}
		got = queryValue("SELECT '" + got + "'::pg_lsn::text") // PostgreSQL 19 adds leading zeros.
		if want := strings.TrimSuffix(before, "28") + "00"; got != want {
			t.Errorf("position %s, want %s", got, want)
		}
		return true
	})
}
