package failover

import (
	"context"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/node"
	"github.com/pgherd/pgherd/sql"
)

// TerminateBackends ends the backends that had the given process IDs at a time, and returns their number.
func TerminateBackends(ctx context.Context, n cluster.Node, as cluster.Credentials, pids []int32,
	at time.Time) (ended int, err error) {
	conn, err := connect(ctx, n, as)
	if err != nil {
		return 0, err
	}
	defer node.Close(conn)
	err = conn.QueryRow(ctx, sql.TerminateOlderBackends, pids, time.Since(at).Seconds()).Scan(&ended)
	return ended, err
}
