package failover

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/pgherd/pgherd/failover/decide"
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/node"
	"github.com/pgherd/pgherd/internal/node/slots"
	"github.com/pgherd/pgherd/internal/report"
	"github.com/pgherd/pgherd/internal/sleep"
	"github.com/pgherd/pgherd/sql"
)

// reconcileSlots creates and drops slots on a node to match w.
func (r *runner) reconcileSlots(ctx context.Context, id cluster.NodeID, w slots.Want) error {
	return r.withActionConn(ctx, id, func(c *pgx.Conn) error {
		_, err := slots.Reconcile(ctx, c, w)
		return err
	})
}

// formerSlots returns a request to drop the slots that a standby may have left from its time as the
// primary: the nodes' default slots and those in former. They no longer advance, and would fill its
// disk.
func (r *runner) formerSlots(former []string) slots.Want {
	names := slices.Clone(former)
	for _, n := range r.topology.Current().Nodes {
		names = append(names, n.SlotName())
	}
	return slots.Want{Absent: names, OnStandby: true}
}

// dropSlotWhenFree drops a slot on standby id as soon as it is inactive. The node that used the slot
// streams from another node.
func (r *runner) dropSlotWhenFree(ctx context.Context, id cluster.NodeID, slot string) {
	ctx, cancel := context.WithTimeout(ctx, r.config.Load().SwitchoverTimeout)
	defer cancel()
	err := r.withNewConn(ctx, id, func(c *pgx.Conn) error {
		return waitUntil(ctx, "waiting for slot "+slot+" to become inactive", func() (bool, error) {
			changes, err := slots.Reconcile(ctx, c, slots.Want{Absent: []string{slot}, OnStandby: true})
			return len(changes.Busy) == 0, err
		})
	})
	if err != nil && ctx.Err() == nil {
		r.log.Warn("could not drop former replication slot", "node", id, "slot", slot, "error", err)
	}
}

// dropFormerSlots drops the slots that a standby entering service has left from its time as the
// primary. Repoint and Rejoin normally do this, but the action may have been interrupted, or the node
// may have returned by itself. former lists such slots whose names pgherd did not choose.
func (r *runner) dropFormerSlots(ctx context.Context, id cluster.NodeID, former []string) {
	ctx, cancel := context.WithTimeout(ctx, r.config.Load().SwitchoverTimeout)
	defer cancel()
	err := r.reconcileSlots(ctx, id, r.formerSlots(former))
	if err != nil && ctx.Err() == nil {
		r.log.Warn("could not drop former replication slots", "node", id, "error", err)
	}
}

func (r *runner) setStandbySlots(ctx context.Context, a decide.Action) error {
	o := decide.OptionsOf[decide.SlotOptions](a)
	r.syncSlotsMu.Lock()
	defer r.syncSlotsMu.Unlock()
	r.log.Info("updating synchronized_standby_slots", "node", a.Node, "slots", o.Slots)
	return r.withActionConn(ctx, a.Node, func(c *pgx.Conn) error {
		return r.alterSystem(ctx, c, a.Node, map[string]string{"synchronized_standby_slots": strings.Join(o.Slots, ", ")})
	})
}

// DropSlot drops a replication slot if the node has it. While the slot is in use, it waits until ctx ends.
func DropSlot(ctx context.Context, n cluster.Node, as cluster.Credentials, name string) error {
	conn, err := connect(ctx, n, as)
	if err != nil {
		return err
	}
	defer node.Close(conn)
	for {
		changes, err := slots.Reconcile(ctx, conn, slots.Want{Absent: []string{name}})
		if err != nil || len(changes.Busy) == 0 {
			return err
		}
		if !sleep.For(ctx, 100*time.Millisecond) {
			return errors.New("the slot is still in use")
		}
	}
}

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

// retainLastWAL creates cluster.RewindSlot on a primary that is about to be shut down, if a standby needs that. A
// primary that archives begins a new segment for its shutdown checkpoint, which then removes the previous segment
// at once. A standby without a slot may not have received it yet.
func (r *runner) retainLastWAL(ctx context.Context, id cluster.NodeID) {
	err := r.withActionConn(ctx, id, func(c *pgx.Conn) error {
		var needed bool
		if err := c.QueryRow(ctx, sql.ShutdownMayRemoveUnsentWAL).Scan(&needed); err != nil || !needed {
			return err
		}
		_, err := slots.Reconcile(ctx, c, slots.Want{Present: []string{cluster.RewindSlot}})
		return err
	})
	if err != nil {
		r.log.Warn("could not retain the last WAL for standbys without a slot", "node", id, "error", err)
	}
}

// releaseRewindSlot drops cluster.RewindSlot if it is not needed or retains too much WAL.
func (r *runner) releaseRewindSlot(ctx context.Context, a decide.Action) error {
	return r.withActionConn(ctx, a.Node, func(c *pgx.Conn) error {
		if !decide.OptionsOf[decide.ReleaseOptions](a).Unneeded {
			var tooLarge bool
			if err := c.QueryRow(ctx, sql.SlotExceedsLimit, cluster.RewindSlot).Scan(&tooLarge); err != nil || !tooLarge {
				return err
			}
			r.log.Warn("no longer retaining WAL for the rewind of the old primary, because it exceeds max_slot_wal_keep_size or max_wal_size", "node", a.Node)
		}
		_, err := slots.Reconcile(ctx, c, slots.Want{Absent: []string{cluster.RewindSlot}})
		return err
	})
}

// withLogicalWaits adds to the results of an examination why logical replication waits right now.
func (e *Engine) withLogicalWaits(ctx context.Context, found []report.Finding) []report.Finding {
	// After an error, the caller has given up or the engine has stopped.
	_ = e.inspect(ctx, func(s *decide.State) { found = slices.Concat(found, s.LogicalReplicationWaits()) })
	return found
}
