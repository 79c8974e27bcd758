package admin

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/pgherd/pgherd/internal/cluster"
)

// poolSessions shows the routing and pooling state of each client: its node, the reason why it is
// pinned to a server connection, and the LSN that its reads must see. Statements have no constants, as
// in pool_statements, because stats users may not see the applications' data.
func poolSessions(d Deps) view {
	return view{name: "pool_sessions", help: "client sessions, with their node, pin reason, read consistency and current statement", privilege: privilegeStats,
		costly: true,
		columns: columns("id:q database:s username:s application_name:s client_addr:s state:s node_id:i pin:s request_time:t " +
			"waiting:v consistency:s token:s token_pending:b activity:s backend_pid:q wait_event_type:s wait_event:s blocked_by:s query:s"),
		rows: func(ctx context.Context) ([][]any, error) {
			all, err := d.Traffic.Clients(ctx)
			var rows [][]any
			for _, c := range all {
				rows = append(rows, []any{c.ID, c.Database, c.User, c.ApplicationName, nullIfZero(c.Host), c.State.String(), nullNode(cluster.NodeID(c.Node)), nullIfZero(c.Pin),
					nullIfZero(c.Request), nullIfZero(c.Waited), c.Consistency, nullIfZero(c.Token), c.TokenPending,
					nullIfZero(c.Activity), nullIfZero(int64(c.PID)), nullIfZero(c.WaitType), nullIfZero(c.WaitEvent), nullIfZero(joinPIDs(c.BlockedBy)), nullIfZero(c.Statement)})
			}
			return rows, err
		}}
}

// joinPIDs lists process IDs in order. pg_blocking_pids repeats the ID of a parallel query.
func joinPIDs(pids []uint32) string {
	var words []string
	for _, pid := range slices.Compact(slices.Sorted(slices.Values(pids))) {
		words = append(words, fmt.Sprint(pid))
	}
	return strings.Join(words, ", ")
}

// nullIfZero returns nil (NULL) for the zero value, and v otherwise.
func nullIfZero[T comparable](v T) any {
	var zero T
	if v == zero {
		return nil
	}
	return v
}
