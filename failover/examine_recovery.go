package failover

import (
	"context"
	"errors"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/node"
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

// checkHistory reports a history file without which no node can be compared with this one, or be copied from it.
// Other checks report a replication connection that is refused.
func (e *Examination) checkHistory(ctx context.Context, _ *pgx.Conn, n cluster.NodeState) error {
	if n.Timeline == 1 {
		return nil
	}
	_, err := queryHistory(ctx, n.Node, e.Monitor)
	if bad, ok := errors.AsType[*node.HistoryError](err); ok {
		e.add(n.ID, bad.Hint(), "no node could be recovered from this one: %v", bad)
	}
	return ctx.Err()
}

// checkOldDirectories lists the data directories and the WAL that recoveries have kept.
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
	if saved, _ := i.SavedWAL(); len(saved) > 0 {
		e.advise(n.ID, "Read it with pg_waldump, and remove it when you no longer need it.", "recoveries have kept the WAL of discarded commits: %s", strings.Join(saved, ", "))
	}
}
