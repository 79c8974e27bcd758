package recovery

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/sleep"
)

// WALStore is the copy of the cluster's WAL that pgherd stores itself. A node streams from it the WAL
// that the primary has removed.
type WALStore interface {
	// Files lists the complete segments and the timeline history files, provided that they belong to
	// the cluster with this system identifier.
	Files(system string) (map[string]bool, error)
	// Upstream returns the conninfo with which a node streams from the store.
	Upstream(ctx context.Context, node cluster.Node) (cluster.Conninfo, error)
}

// readWALStore lists the files in the WAL store.
func readWALStore(store WALStore, system string) Archive {
	if store == nil {
		return Archive{}
	}
	files, err := store.Files(system)
	if err != nil {
		return Archive{Error: fmt.Sprintf("the WAL store is unusable: %v", err)}
	}
	return Archive{Files: files}
}

// needsWALStore reports whether the node must first stream from the WAL store, because the primary has
// removed the WAL that it needs next.
func (r *jobRunner) needsWALStore() bool {
	t := r.facts.Target
	return r.procedure == Follow && primaryLacksWAL(r.facts.PrimaryServer, t.WAL) && t.WALStore.firstMissing(r.facts.PrimaryServer, t.WAL) == ""
}

// followWALStore configures the node to stream from the WAL store.
func (r *jobRunner) followWALStore(ctx context.Context) error {
	info, err := r.engine.cfg.WALStore.Upstream(ctx, r.node)
	if err != nil {
		return err
	}
	return r.instance.ConfigureStandby(info.With("application_name", r.node.Name).String(), "")
}

// repointToPrimary waits until the node has received the WAL that the primary has removed, and then
// repoints the node to the primary.
func (r *jobRunner) repointToPrimary(ctx context.Context) error {
	slot := r.profile.slotName(r.node)
	var restartLSN cluster.LSN
	err := r.engine.withConn(ctx, r.primary, func(conn *pgx.Conn) (err error) {
		restartLSN, err = slotRestartLSN(ctx, conn, slot)
		return err
	})
	if err != nil {
		return err
	}
	r.job.reportMessage("streaming WAL up to " + restartLSN.String() + " from the WAL store")
	err = r.engine.withConn(ctx, r.node, func(conn *pgx.Conn) error {
		return pollUntilStalled(ctx, r.engine.cfg.Timeout, func() (bool, cluster.LSN, error) {
			s, err := queryStandbyStatus(ctx, conn)
			return s.received >= restartLSN, max(s.received, s.replayed), err // It first replays the WAL that it has.
		})
	})
	if err != nil {
		return err
	}
	conninfo, err := r.primaryConninfo(ctx)
	if err != nil {
		return err
	}
	_, err = r.instance.AlterSystem(ctx, map[string]string{"primary_conninfo": conninfo, "primary_slot_name": slot})
	if err != nil {
		return err
	}
	// PostgreSQL starts the new WAL receiver only when it has replayed what the old one has received.
	waitCtx, cancel := sleep.WhileAdvancing(ctx, r.engine.cfg.Timeout, r.instance.DiskWork)
	defer cancel()
	err = r.engine.withConn(ctx, r.primary, func(conn *pgx.Conn) error {
		return poll(waitCtx, func() (bool, error) {
			current, err := readSlot(ctx, conn, slot)
			return current.Active, err
		})
	})
	if err != nil && waitCtx.Err() != nil && ctx.Err() == nil {
		return fmt.Errorf("the node received the missing WAL, but is not streaming through replication slot %s "+
			"after %s: check the node's server log", slot, r.engine.cfg.Timeout)
	}
	return err
}
