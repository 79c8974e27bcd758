package failover

import (
	"context"
	"errors"

	"github.com/pgherd/pgherd/sql"

	"github.com/jackc/pgx/v5"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/node/privilege"
)

// If the monitor's role may not do something with SQL, the functions in this file do it on the node's
// host instead, provided that pgherd has access to the host.

// fallBackToHost calls f if err is a privilege error and pgherd has access to node id's host. Otherwise
// it returns err.
func (r *runner) fallBackToHost(id cluster.NodeID, err error, f func(Instance) error) error {
	if !privilege.IsDenied(err) || !r.node(id).Access.HasHostAccess() {
		return err
	}
	i, hostErr := r.instances(id)
	if hostErr == nil {
		hostErr = f(i)
	}
	if hostErr != nil {
		return errors.Join(err, hostErr)
	}
	return nil
}

// alterSystem sets parameters on node id and reloads its configuration.
func (r *runner) alterSystem(ctx context.Context, c *pgx.Conn, id cluster.NodeID, set map[string]string) error {
	return r.fallBackToHost(id, alterSystem(ctx, c, set), func(i Instance) error {
		_, err := i.AlterSystem(ctx, set)
		return err
	})
}

// resetSystem runs ALTER SYSTEM RESET for one parameter on node id and reloads its configuration.
func (r *runner) resetSystem(ctx context.Context, c *pgx.Conn, id cluster.NodeID, name string) error {
	return r.fallBackToHost(id, resetSystem(ctx, c, name), func(i Instance) error {
		_, err := i.AlterSystem(ctx, nil, name)
		return err
	})
}

// resetReadOnly undoes an earlier demotion of node id, and reports whether there was one.
func (r *runner) resetReadOnly(ctx context.Context, c *pgx.Conn, id cluster.NodeID) (left bool, err error) {
	left, err = resetReadOnly(ctx, c)
	err = r.fallBackToHost(id, err, func(i Instance) (err error) {
		left, err = i.AlterSystem(ctx, nil, readOnlySetting)
		return err
	})
	return left, err
}

// leaveRecovery starts a standby's promotion without waiting for it.
func (r *runner) leaveRecovery(ctx context.Context, c *pgx.Conn, id cluster.NodeID) error {
	var standby bool
	if err := c.QueryRow(ctx, sql.InRecovery).Scan(&standby); err != nil || !standby {
		return err
	}
	_, err := c.Exec(ctx, sql.Promote)
	return r.fallBackToHost(id, err, func(i Instance) error { return i.Promote(ctx) })
}

// tryCheckpoint runs a checkpoint if the role may. The checkpoint only saves time, so it is optional.
func (r *runner) tryCheckpoint(ctx context.Context, c *pgx.Conn, id cluster.NodeID) error {
	_, err := c.Exec(ctx, sql.Checkpoint)
	if privilege.IsDenied(err) {
		r.log.Debug("checkpoint skipped: permission denied", "node", id, "error", err)
		return nil
	}
	return err
}
