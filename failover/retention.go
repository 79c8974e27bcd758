package failover

import (
	"context"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/pgherd/pgherd/failover/decide"
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/node/slots"
	"github.com/pgherd/pgherd/internal/sleep"
	"github.com/pgherd/pgherd/sql"
)

// spareSlots is how many slots cluster.RetentionSlot leaves free, for a standby and a base backup or a rewind.
const spareSlots = 2

// retainWAL executes decide.RetainWAL. It reports a failure in the result, so that it is logged only once.
func (r *runner) retainWAL(ctx context.Context, a decide.Action) (result decide.Result) {
	o := decide.OptionsOf[decide.RetainOptions](a)
	err := r.withActionConn(ctx, a.Node, func(c *pgx.Conn) (err error) {
		result.NotRetained, err = updateRetentionSlot(ctx, c, o)
		return err
	})
	if err != nil && len(o.Needed) > 0 {
		result.NotRetained = errorDetail(err)
	}
	return result
}

// updateRetentionSlot moves the slot to the earliest position that is within the node's limit, or drops it if there
// is none. It returns why a position is not retained, or "".
func updateRetentionSlot(ctx context.Context, c *pgx.Conn, o decide.RetainOptions) (problem string, err error) {
	var earliest cluster.LSN
	var hasRoom bool
	if err := c.QueryRow(ctx, sql.RetentionLimits, cluster.RetentionSlot, spareSlots).Scan(&earliest, &hasRoom); err != nil {
		return "", err
	}
	within := slices.DeleteFunc(slices.Clone(o.Needed), func(at cluster.LSN) bool { return at < earliest })
	if len(within) < len(o.Needed) {
		problem = "it exceeds max_slot_wal_keep_size, or max_wal_size if that sets no limit"
	}
	switch name := []string{cluster.RetentionSlot}; {
	case len(within) == 0:
		_, err = slots.Reconcile(ctx, c, slots.Want{Absent: name})
	case !hasRoom:
		problem = "too few replication slots are free; raise max_replication_slots"
	default:
		if !o.NoCreate {
			_, err = slots.Reconcile(ctx, c, slots.Want{Present: name})
		}
		if err == nil {
			_, err = c.Exec(ctx, sql.AdvanceSlotTo, cluster.RetentionSlot, slices.Min(within).String())
		}
	}
	return problem, err
}

// createPromotionSlots creates the slots that must exist before a new primary's first checkpoint.
func createPromotionSlots(ctx context.Context, c *pgx.Conn, names []string) error {
	if slices.Contains(names, cluster.RetentionSlot) {
		var hasRoom bool
		if err := c.QueryRow(ctx, sql.RetentionLimits, cluster.RetentionSlot, spareSlots).Scan(nil, &hasRoom); err != nil || !hasRoom {
			names = slices.DeleteFunc(slices.Clone(names), func(name string) bool { return name == cluster.RetentionSlot })
		}
	}
	_, err := slots.Reconcile(ctx, c, slots.Want{Present: names})
	return err
}

// dropRetentionSlot drops the slot of a node that has been removed, because nothing would limit it any more.
func (r *runner) dropRetentionSlot(ctx context.Context, n cluster.Node) {
	ctx, cancel := context.WithTimeout(ctx, r.config.Load().SwitchoverTimeout)
	defer cancel()
	if err := DropSlot(ctx, n, r.config.Load().Monitor, cluster.RetentionSlot); err != nil {
		r.log.Warn("could not drop a replication slot of a removed node; drop it if you keep that server",
			"node", n.ID, "slot", cluster.RetentionSlot, "error", err)
	}
}

// harmToLaggards returns a warning for each standby that could not catch up after the promotion of a node.
func (r *runner) harmToLaggards(ctx context.Context, promoted cluster.NodeID, laggards []decide.Laggard) (warnings []string) {
	if len(laggards) == 0 || !r.topology.Current().At(promoted).PGUp {
		return nil
	}
	ctx, cancel := sleep.WhileAnswered(ctx, freezeTimeout)
	defer cancel()
	var kept cluster.LSN // After an error it is 0, which the warning reports as unknown.
	_ = r.withNewConn(ctx, promoted, func(c *pgx.Conn) error { return c.QueryRow(ctx, sql.WALKeptAfterPromotion).Scan(&kept) })
	for _, l := range laggards {
		if warning := l.Warning(promoted, kept); warning != "" {
			warnings = append(warnings, warning)
		}
	}
	return warnings
}
