package failover

import (
	"context"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/node"
	"github.com/pgherd/pgherd/internal/node/privilege"
	"github.com/pgherd/pgherd/sql"
)

// checkSyncNamesRight checks that pgherd can write synchronous_standby_names if it is to manage that
// setting.
func (e *Examination) checkSyncNamesRight(ctx context.Context, conn *pgx.Conn, n cluster.NodeState) error {
	if !e.Synchronous || n.Access.HasHostAccess() { // With access to the host, pgherd does not need the right.
		return nil
	}
	lacks, err := node.MissingPrivileges(ctx, conn)
	lacks = lacks.For(privilege.SyncReplication)
	if len(lacks) > 0 {
		e.add(n.ID, lacks.Remedy(e.Monitor.User, e.Monitor.Database),
			"pgherd cannot make commits on this node synchronous, so a failover may lose them: %s", lacks.Problem(e.Monitor.User))
	}
	return err
}

// checkRemoteApply finds settings that make commits wait for replay, which a WAL store does not perform.
func (e *Examination) checkRemoteApply(ctx context.Context, conn *pgx.Conn, n cluster.NodeState) error {
	if !e.SyncWALStore {
		return nil
	}
	var places []string
	err := conn.QueryRow(ctx, sql.RemoteApply).Scan(&places)
	if len(places) > 0 {
		e.advise(n.ID, "Set synchronous_commit to on, or turn wal.synchronous off.",
			"synchronous_commit is remote_apply for %s; with wal.synchronous, such commits return when a WAL store has flushed them, and may not be visible on the standbys yet",
			strings.Join(places, ", "))
	}
	return err
}
