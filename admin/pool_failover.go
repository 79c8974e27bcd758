package admin

import (
	"context"

	"github.com/pgherd/pgherd/internal/cluster"
)

// poolFailover lists the changes of primary: the end of each epoch with its cause, and the journal
// entry of a change in progress.
func poolFailover(d Deps) view {
	return view{name: "pool_failover", help: "changes of primary, completed and in progress", privilege: privilegeStats,
		columns: columns("epoch:q state:s kind:s from_node:i to_node:i phase:s since:t end_lsn:s lossless:b"),
		rows: func(ctx context.Context) ([][]any, error) {
			changes, err := d.Cluster.Changes(ctx)
			var rows [][]any
			for _, c := range changes {
				row := []any{uint64(c.Epoch), "done", nullIfZero(c.Kind), nullNode(c.From), nullNode(c.To), nullIfZero(c.Phase), c.Since, nil, nil}
				if c.Phase != "" {
					row[1] = "running"
				} else {
					row[7], row[8] = nullLSN(c.End), c.Complete
				}
				rows = append(rows, row)
			}
			return rows, err
		}}
}

func nullLSN(at cluster.LSN) any {
	if at == 0 {
		return nil
	}
	return at.String()
}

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
