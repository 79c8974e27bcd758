package admin

import (
	"context"

	"github.com/pgherd/pgherd/internal/cluster"
)

// poolEvents lists the cluster's recent events, oldest first.
func poolEvents(d Deps) view {
	return view{name: "pool_events", help: "recent cluster events, with their times and reasons", privilege: privilegeStats,
		columns: columns("id:q at:t node_id:i kind:s event:s member:s"),
		rows: func(ctx context.Context) ([][]any, error) {
			var rows [][]any
			for _, e := range d.Events.List() {
				rows = append(rows, []any{e.Number, e.At, nullNode(e.Node), string(e.Kind), visibleText(ctx, e), nullIfZero(e.Source.Member)})
			}
			return rows, nil
		}}
}

// nullNode returns nil (NULL) for NoNode, and the node's number otherwise.
func nullNode(id cluster.NodeID) any {
	if id == cluster.NoNode {
		return nil
	}
	return int(id)
}
