package failover

import (
	"context"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/pgherd/pgherd/failover/decide"
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/node"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// queryCounter counts the queries of a connection.
type queryCounter struct{ queries int }

func (c *queryCounter) TraceQueryStart(ctx context.Context, _ *pgx.Conn, _ pgx.TraceQueryStartData) context.Context {
	c.queries++
	return ctx
}

func (*queryCounter) TraceQueryEnd(context.Context, *pgx.Conn, pgx.TraceQueryEndData) {}

// TestReplicationStateInOneQuery checks that a single query reports both ends of a stream and the slots.
func TestReplicationStateInOneQuery(t *testing.T) {
	t.Parallel()
	pg := pgtest.Cluster(t, 1)
	pg.Exec(0, "SELECT pg_create_physical_replication_slot('unused_slot', true)")
	report := func(id cluster.NodeID, role cluster.Role) decide.Report {
		counter := &queryCounter{}
		conn, err := connectFor(t.Context(), pg.Node(id), pg.Credentials(), node.Purpose{Configure: func(config *pgx.ConnConfig) {
			config.Tracer = counter
		}})
		if err != nil {
			t.Fatal(err)
		}
		defer node.Close(conn)
		r, before := decide.Report{Role: role}, counter.queries
		if err := queryReplication(t.Context(), conn, &r); err != nil || counter.queries != before+1 {
			t.Fatalf("node %d got %d queries: %v", id, counter.queries-before, err)
		}
		return r
	}
	var primary, standby decide.Report
	pgtest.Await(t, time.Minute, "both nodes to report the stream", func() bool {
		primary, standby = report(0, cluster.Primary), report(1, cluster.Standby)
		return len(primary.Followers) == 1 && primary.Followers[0].Flushed != 0 && standby.Receiver.Status == "streaming"
	})
	if f, r := primary.Followers[0], standby.Receiver; f.PID == 0 || f.Slot != r.Slot || r.PID == 0 || r.Port == 0 || r.Start == 0 || len(standby.Followers) != 0 {
		t.Errorf("the primary reports %+v, and the standby %+v", primary.Followers, standby)
	}
	if slot, _ := cluster.FindSlot(primary.Slots, "unused_slot"); slot.RestartLSN == 0 || slot.Active || slot.Logical {
		t.Errorf("the primary reports the slots %+v", primary.Slots)
	}
	if primary.Limits == (decide.Limits{}) || primary.Limits != standby.Limits {
		t.Errorf("the limits are %v and %v", primary.Limits, standby.Limits)
	}
}
