package failover

import (
	"context"
	"fmt"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/node"
	"github.com/pgherd/pgherd/internal/node/privilege"
	"github.com/pgherd/pgherd/sql"
)

// This file checks how the nodes retain, archive, replay and rewind WAL.

// checkSlots reports invalidated logical slots, and unused slots, which retain WAL until the disk is
// full. A standby's synchronized copies of the primary's slots are ignored, because they cannot be used
// or dropped.
func (e *Examination) checkSlots(ctx context.Context, conn *pgx.Conn, n cluster.NodeState) error {
	var names []string
	err := conn.QueryRow(ctx, sql.UnusedSlots, !e.byOthers).Scan(&names)
	if len(names) > 0 {
		e.advise(n.ID, "Start their consumers, or drop the slots with SELECT pg_drop_replication_slot(name).",
			"unused replication slots are retaining WAL: %s", strings.Join(names, ", "))
	}
	if err == nil {
		err = conn.QueryRow(ctx, sql.LostLogicalSlots).Scan(&names)
	}
	if err == nil && len(names) > 0 {
		e.advise(n.ID, "Drop the slots and resynchronize their consumers. max_slot_wal_keep_size limits the WAL retained for a "+
			"disconnected consumer.",
			"logical replication slots have been invalidated and can no longer be read: %s", strings.Join(names, ", "))
	}
	return err
}

func (e *Examination) checkArchiver(ctx context.Context, conn *pgx.Conn, n cluster.NodeState) error {
	var fails bool
	var file string
	err := conn.QueryRow(ctx, sql.ArchiverFailure).Scan(&fails, &file)
	if fails && n.Role == cluster.Primary {
		e.add(n.ID, fmt.Sprintf("Check the server log of node %d, its archive_command and the archive destination. WAL is "+
			"accumulating on its disk.", n.ID),
			"the archiver is failing, most recently on %s", file)
	}
	return err
}

// checkFeedback reports a standby that serves reads, and does not ask the primary to keep the rows that they need.
func (e *Examination) checkFeedback(ctx context.Context, conn *pgx.Conn, n cluster.NodeState) error {
	if !e.ReadsOnStandbys || n.Role != cluster.Standby || n.Weight == 0 {
		return nil
	}
	var cancels bool
	err := conn.QueryRow(ctx, sql.CancelsReads).Scan(&cancels)
	hint := "Run ALTER SYSTEM SET hot_standby_feedback = on in the pgherd console."
	if e.NoFailover {
		hint = "Run ALTER SYSTEM SET hot_standby_feedback = on and reload, or set it with the tool that manages the nodes."
	}
	if cancels {
		e.advise(n.ID, hint+" Long reads then delay VACUUM, as they do on the primary.",
			"the standby serves reads with hot_standby_feedback off, so REPEATABLE READ transactions, COPY TO and long reads avoid it")
	}
	return err
}

// checkRewind reports what would keep failover.auto_recover from rewinding a former primary. It checks all
// nodes, because each may become one, or be the source.
func (e *Examination) checkRewind(ctx context.Context, conn *pgx.Conn, n cluster.NodeState) error {
	if !e.AutoRewind {
		return nil
	}
	const cannot = "auto_recover: rewind cannot work "
	if !n.Access.HasHostAccess() {
		e.advise(n.ID, "Set access to local or ssh.", cannot+"on this node, because its access is %s", n.Access)
	}
	var hintsLogged, fullPageWrites, socketInside bool
	if err := conn.QueryRow(ctx, sql.RewindSettings).Scan(&hintsLogged, &fullPageWrites, &socketInside); err != nil {
		return err
	}
	if !hintsLogged && n.Access.HasHostAccess() {
		e.advise(n.ID, "Set wal_log_hints = on and restart the node, or set failover.auto_recover to rebuild.",
			cannot+"on this node, because it has neither data checksums nor wal_log_hints")
	}
	if !fullPageWrites {
		e.advise(n.ID, "Set full_page_writes = on and reload.", cannot+"while this node is the primary, because full_page_writes is off")
	}
	if socketInside {
		e.advise(n.ID, "Change unix_socket_directories and restart the node.",
			cannot+"while this node is the primary, because its data directory contains a socket")
	}
	if n.Role != cluster.Primary {
		return nil // The standbys have the primary's privileges.
	}
	lacks, err := node.MissingPrivileges(ctx, conn)
	lacks = lacks.For(privilege.Rewind)
	if len(lacks) > 0 {
		e.advise(n.ID, lacks.Remedy(e.Monitor.User, e.Monitor.Database), cannot+"because %s", lacks.Problem(e.Monitor.User))
	}
	return err
}
