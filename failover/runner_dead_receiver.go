package failover

import (
	"context"

	"github.com/jackc/pgx/v5"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/sql"
)

// endDeadReceiver terminates the WAL receiver of a standby if it is connected to an earlier run of the primary. If
// that run has ended while the network was down, the receiver would notice it only at its next TCP retransmission,
// which can be as far away as the outage was long. No SQL function signals a WAL receiver.
func (r *runner) endDeadReceiver(ctx context.Context, standby *pgx.Conn, id cluster.NodeID, primary cluster.Node) error {
	receiver, err := queryReceiver(ctx, standby)
	fromPrimary := receiver.Status == "streaming" && receiver.Host == primary.Host && receiver.Port == primary.Port
	if err != nil || !fromPrimary || !r.node(id).Access.HasHostAccess() {
		return err
	}
	var uptime float64 // It is read after the receiver's age, so that a delay cannot make a live receiver look older.
	err = r.withNewConn(ctx, primary.ID, func(c *pgx.Conn) error { return c.QueryRow(ctx, sql.Uptime).Scan(&uptime) })
	if err != nil || receiver.Age <= seconds(uptime) {
		return err
	}
	r.log.Info("terminating a WAL receiver that is connected to an earlier run of the primary", "node", id)
	i, err := r.instances(id)
	if err != nil {
		return err
	}
	return i.EndSession(ctx, receiver.PID)
}
