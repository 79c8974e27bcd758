package failover

import (
	"context"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/node"
	"github.com/pgherd/pgherd/internal/node/slots"
)

// ChangeSlots connects to a node, and gives it the slots that choose wants for those that it has.
func ChangeSlots(ctx context.Context, n cluster.Node, as cluster.Credentials, choose func(actual []cluster.Slot) slots.Want) (slots.Changes, error) {
	conn, err := connect(ctx, n, as)
	if err != nil {
		return slots.Changes{}, err
	}
	defer node.Close(conn)
	actual, err := slots.Read(ctx, conn)
	if err != nil {
		return slots.Changes{}, err
	}
	return slots.Reconcile(ctx, conn, choose(actual))
}
