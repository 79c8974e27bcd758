package failover

import (
	"context"
	"errors"
	"time"

	"github.com/pgherd/pgherd/failover/decide"
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/node"
)

// historyRetryDelay is the wait after a failed attempt to read a node's timeline history.
const historyRetryDelay = 5 * time.Second

// errNoReplication stands in for a timeline history if another tool manages the cluster. The monitor's
// role need not have the REPLICATION attribute then.
var errNoReplication = errors.New("pgherd opens no replication connections")

// timelineCache remembers a server's timeline and its history file, so that a monitor needs a
// replication connection only when the timeline may have changed.
type timelineCache struct {
	started   cluster.ServerStart
	timeline  cluster.Timeline
	ancestors []cluster.Ancestor
	exact     bool        // exact is set once timeline was confirmed in this run of the server.
	replayed  cluster.LSN // replayed is a standby's position at the last confirmation.
	failedAt  time.Time
}

// fillReport adds the exact timeline and its ancestors to r. newest is the latest timeline of any node.
//
// A standby without a WAL receiver shows only the timeline of its last restartpoint. It may have passed
// a switch point since, which matters only if the cluster has a later timeline.
func (c *timelineCache) fillReport(r *decide.Report, newest cluster.Timeline, ask func() (cluster.History, error)) {
	if c.started != r.Started {
		*c = timelineCache{started: r.Started}
	}
	if r.Timeline > c.timeline {
		c.timeline, c.ancestors = r.Timeline, nil
	}
	if !r.TimelineUncertain {
		c.exact, c.replayed = true, r.Replayed
	}
	uncertain := !c.exact || (c.timeline < newest && r.Replayed != c.replayed)
	if (uncertain || (c.timeline > 1 && c.ancestors == nil)) && r.Began.Sub(c.failedAt) >= historyRetryDelay {
		if h, err := ask(); err != nil {
			c.failedAt = r.Began
		} else if h.Timeline >= c.timeline { // A standby may receive a timeline that it does not replay yet.
			c.timeline, c.ancestors, c.exact, c.replayed, uncertain = h.Timeline, h.Ancestors, true, r.Replayed, false
		}
	}
	r.Timeline, r.Ancestors, r.TimelineUncertain = c.timeline, c.ancestors, uncertain
}

// queryHistory reads a node's timeline and its history. The replication connection names a database, so
// that pg_hba.conf needs no separate line for it.
func queryHistory(ctx context.Context, n cluster.Node, creds cluster.Credentials) (cluster.History, error) {
	conn, err := connectFor(ctx, n, creds, node.Purpose{Application: applicationName, Replication: node.DatabaseReplication})
	if err != nil {
		return cluster.History{}, err
	}
	defer node.Close(conn)
	return node.History(ctx, conn.PgConn())
}
