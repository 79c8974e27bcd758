package failover

import (
	"context"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/sql"
)

// This file checks what a recovery will need, and what earlier ones have left.

// checkRewindWAL asks for wal_keep_size on a node that pgherd could rewind. When an old primary starts after
// a crash, it removes the WAL that pg_rewind needs before pgherd can intervene.
func (e *Examination) checkRewindWAL(ctx context.Context, conn *pgx.Conn, n cluster.NodeState) error {
	if !n.Access.HasHostAccess() {
		return nil
	}
	var unretained bool
	var size string
	err := conn.QueryRow(ctx, sql.RewindLacksWAL).Scan(&unretained, &size)
	if unretained {
		e.advise(n.ID, "In the console, run ALTER SYSTEM SET wal_keep_size = '"+size+"'.",
			"wal_keep_size is 0 and there is no restore_command, so this node may need a full copy instead of a rewind after it has failed as the primary")
	}
	return err
}

// checkOldDirectories lists the data directories that rebuilds have kept.
func (e *Examination) checkOldDirectories(_ context.Context, n cluster.NodeState) {
	if !n.Access.HasHostAccess() {
		return
	}
	i, err := e.Instances(n.ID)
	if err != nil {
		return // Other checks report a host that cannot be used.
	}
	if kept, _ := i.OldDirectories(); len(kept) > 0 {
		e.advise(n.ID, "Save any commits that you need from them, and remove them.", "rebuilds have kept these old data directories: %s", strings.Join(kept, ", "))
	}
}
