package failover

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/pgherd/pgherd/failover/decide"
	"github.com/pgherd/pgherd/sql"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/node"
	"github.com/pgherd/pgherd/internal/node/privilege"
	"github.com/pgherd/pgherd/internal/node/slots"
)

// promote makes a standby leave recovery and waits until it has. It drops no replication slots;
// ensureSlot later drops the slot named for the node itself, which would retain WAL forever.
func (r *runner) promote(ctx context.Context, a decide.Action) (decide.Result, error) {
	return r.retryWithoutArchive(ctx, a.Node, func() (decide.Result, error) { return r.promoteOnce(ctx, a) })
}

func (r *runner) promoteOnce(ctx context.Context, a decide.Action) (decide.Result, error) {
	o := decide.OptionsOf[decide.PromoteOptions](a)
	var f decide.Result
	var demoted bool // demoted is set if the read-only default was changed. Writes must wait until that takes effect.
	err := r.withActionConn(ctx, a.Node, func(c *pgx.Conn) (err error) {
		if f.SyncNames, err = r.presetSyncNames(ctx, c, a); err != nil {
			return err
		}
		if len(o.Slots) > 0 {
			if err := createPromotionSlots(ctx, c, o.Slots); err != nil {
				r.log.Warn("could not retain WAL for the rewind of the old primary, or for an absent standby", "node", a.Node, "error", err)
			}
		}
		if err := r.leaveRecovery(ctx, c, a.Node); err != nil {
			return fmt.Errorf("pg_promote: %w", err)
		}
		if err := r.awaitPromotion(ctx, c, a); err != nil {
			return r.explainPromotionWait(ctx, c, err)
		}
		r.reenableRestoreCommand(ctx, c, a.Node)
		if demoted, err = r.resetReadOnly(ctx, c, a.Node); err != nil {
			return err
		}
		if o.MakeWritable {
			r.log.Warn("new primary is configured as read-only by default; overriding the setting to allow writes", "node", a.Node, "setting", readOnlySetting)
			if err := r.alterSystem(ctx, c, a.Node, map[string]string{readOnlySetting: "off"}); err != nil {
				return err
			}
			demoted = true
		}
		var file string
		if err := c.QueryRow(ctx, sql.PromotedState).Scan(&file); err != nil {
			return err
		}
		f.Timeline, err = cluster.TimelineOf(file)
		return err
	})
	if err == nil {
		f.Ancestors = r.ancestors(ctx, a.Node, f.Timeline)
	}
	if err == nil && demoted {
		_, err = r.awaitReadOnlyDefault(ctx, a.Node, "off")
	}
	return f, err
}

// ancestorsTimeout is short because clients wait for this query. The next health check repeats it.
const ancestorsTimeout = 500 * time.Millisecond

// ancestors reads the history of a new primary's timeline, or returns nil.
func (r *runner) ancestors(ctx context.Context, id cluster.NodeID, timeline cluster.Timeline) []cluster.Ancestor {
	ctx, cancel := context.WithTimeout(ctx, ancestorsTimeout)
	defer cancel()
	if h, err := queryHistory(ctx, r.node(id), r.config.Load().Monitor); err == nil && h.Timeline == timeline {
		return h.Ancestors
	}
	return nil
}

// awaitPromotion waits until a promoted standby has left recovery.
func (r *runner) awaitPromotion(ctx context.Context, c *pgx.Conn, a decide.Action) error {
	archive, began := r.watchRestore(a), time.Now()
	return waitUntil(ctx, "waiting for the node to leave recovery", func() (bool, error) {
		var recovering bool
		if err := c.QueryRow(ctx, sql.InRecovery).Scan(&recovering); err != nil || !recovering {
			return !recovering, err
		}
		if time.Since(began) < wakeInterval { // Most promotions finish within this time.
			return false, nil
		}
		at, event, err := replayProgress(ctx, c)
		if event == retryWaitEvent { // The request has arrived just before the sleep, and has not ended it.
			err = endRetryWait(ctx, c)
		}
		if err == nil && archive.hangs(time.Now(), at, event) {
			err = errRestoreHangs
		}
		return false, err
	})
}

// explainPromotionWait adds the cause to err if the standby is waiting for restore_command. A standby
// asks the archive for more WAL before it leaves recovery, which may hang if the archive failed
// together with the primary.
func (r *runner) explainPromotionWait(ctx context.Context, c *pgx.Conn, err error) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), decide.ConnectTimeout)
	defer cancel()
	_, event, again := replayProgress(ctx, c)
	if again != nil || event != "RestoreCommand" || errors.Is(err, errRestoreHangs) {
		return err
	}
	// Add only the text, so that retryWithoutArchive does not restart the node. The command may be
	// making progress.
	return fmt.Errorf("%w: %v", err, errRestoreHangs)
}

// setSyncNames changes the primary's synchronous_standby_names. PostgreSQL releases waiting commits only when a
// listed standby replies, and one that already has all WAL does that after wal_receiver_status_interval. New WAL
// makes it reply at once. The postmaster accepts the connection for that after it has passed the reload on.
func (r *runner) setSyncNames(ctx context.Context, a decide.Action) error {
	want := decide.OptionsOf[decide.SyncNamesOptions](a).Names
	err := r.withActionConn(ctx, a.Node, func(c *pgx.Conn) error {
		return r.alterSystem(ctx, c, a.Node, map[string]string{"synchronous_standby_names": want})
	})
	if err != nil || want == "" {
		return err
	}
	if err := r.flushWAL(ctx, a.Node); err != nil {
		r.log.Debug("could not make the synchronous standbys reply", "node", a.Node, "error", err)
	}
	return nil
}

// flushWAL commits a transaction on a new connection to the primary, without waiting for standbys.
func (r *runner) flushWAL(ctx context.Context, id cluster.NodeID) error {
	return r.withNewConn(ctx, id, func(c *pgx.Conn) error {
		_, err := c.Exec(ctx, sql.FlushWAL)
		return err
	})
}

// presetSyncNames sets synchronous_standby_names before the promotion, so that it applies
// from the first commit. It returns the value if the node was still in recovery afterwards, and otherwise
// "". A failure stops the promotion, unless that is forced or pgherd may not manage the setting at all.
func (r *runner) presetSyncNames(ctx context.Context, c *pgx.Conn, a decide.Action) (names string, err error) {
	o := decide.OptionsOf[decide.PromoteOptions](a)
	if o.SyncNames == "" {
		return "", nil
	}
	if err := r.alterSystem(ctx, c, a.Node, map[string]string{"synchronous_standby_names": o.SyncNames}); err != nil {
		if !o.SyncNamesOptional && !privilege.IsDenied(err) {
			return "", fmt.Errorf("could not set synchronous_standby_names before the promotion: %w", err)
		}
		r.log.Warn("could not set synchronous_standby_names before promotion; the first commits will not be synchronous", "node", a.Node, "error", err)
		return "", nil
	}
	err = c.QueryRow(ctx, sql.IfInRecovery, o.SyncNames).Scan(&names)
	return names, err
}

// ensureSlot makes sure that a.To has a replication slot for a.Node, and returns its name. It prefers
// the slot that the standby already uses. If a.To cannot create one (max_replication_slots), it returns
// "" and the standby streams without a slot.
func (r *runner) ensureSlot(ctx context.Context, a decide.Action) (string, error) {
	name := r.node(a.Node).SlotName()
	own, used := r.currentSlot(ctx, a)
	if used {
		return own, nil
	}
	err := r.withActionConn(ctx, a.To, func(c *pgx.Conn) error {
		actual, err := slots.Read(ctx, c)
		if err != nil {
			return err
		}
		want := slots.Want{Absent: []string{r.node(a.To).SlotName()}}
		if slot, exists := cluster.FindSlot(actual, own); exists && !slot.Logical && !slot.Active {
			name, want.Absent = own, nil
		}
		want.Present = []string{name}
		_, err = slots.Reconcile(ctx, c, want)
		return err
	})
	if pg, ok := errors.AsType[*pgconn.PgError](err); ok && classifySQLState(pg.Code) == decide.Rejected {
		r.log.Warn("could not create replication slot; standby will stream without one", "node", a.Node, "primary", a.To, "slot", name, "error", err)
		return "", nil
	}
	return name, err
}

// clearSlotName empties primary_slot_name, unless the node has become a standby in the meantime.
func (r *runner) clearSlotName(ctx context.Context, id cluster.NodeID) error {
	return r.withActionConn(ctx, id, func(c *pgx.Conn) error {
		var standby bool
		if err := c.QueryRow(ctx, sql.InRecovery).Scan(&standby); err != nil || standby {
			return err
		}
		return r.alterSystem(ctx, c, id, map[string]string{"primary_slot_name": ""})
	})
}

// currentSlot returns a running standby's primary_slot_name, or "". After an aborted failover that slot
// still exists on the primary, and would retain WAL if it were not reused. used reports whether the
// standby is streaming from a.To through a slot.
func (r *runner) currentSlot(ctx context.Context, a decide.Action) (name string, used bool) {
	if a.Kind != decide.Repoint {
		return "", false
	}
	to := r.peerNode(ctx, a.To)
	_ = r.withActionConn(ctx, a.Node, func(c *pgx.Conn) error { // After an error the standby gets pgherd's default slot.
		now, err := queryReceiver(ctx, c)
		used = err == nil && now.Status == "streaming" && now.Host == to.Host && now.Port == to.Port && now.Slot != ""
		return errors.Join(err, c.QueryRow(ctx, sql.PrimarySlotName).Scan(&name))
	})
	return name, used && name != ""
}

// alterSystem sets parameters and reloads the configuration. The values may hold a password, so the
// statements are kept out of the server's log and statistics.
func alterSystem(ctx context.Context, c *pgx.Conn, set map[string]string) error {
	// Only primary_conninfo can hold a password, and the extra queries would slow a failover.
	if set["primary_conninfo"] != "" {
		node.DisableStatementLogging(ctx, c)
		defer node.RestoreStatementLogging(ctx, c)
	}
	names := slices.Sorted(maps.Keys(set))
	statements := []string{sql.StopLogging}
	for _, name := range names { // ALTER SYSTEM must be the only statement in its query.
		statements = append(statements, sql.AlterSystem(name, set[name]))
	}
	statements = append(statements, sql.ResumeLoggingAndReload)
	for _, statement := range statements {
		if _, err := c.Exec(ctx, statement, pgx.QueryExecModeSimpleProtocol); err != nil {
			return fmt.Errorf("could not set %s: %w", strings.Join(names, " and "), err)
		}
	}
	return nil
}

func resetSystem(ctx context.Context, c *pgx.Conn, name string) error {
	for _, statement := range []string{sql.AlterSystemReset(name), sql.ReloadConfig} {
		if _, err := c.Exec(ctx, statement); err != nil {
			return fmt.Errorf("could not reset %s: %w", name, err)
		}
	}
	return nil
}
