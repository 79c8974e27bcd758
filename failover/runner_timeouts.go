package failover

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/pgherd/pgherd/failover/decide"
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/sleep"
)

// Replay, checkpoints, shutdowns, crash recovery and the comparison of tables take longer in a larger database,
// so they time out only when they stall. The other actions run a few small queries or commands, and those with
// short limits get them for each round trip, because the node may be far away. The wait for a
// standby to stream has a fixed limit: its operation blocks other commands and cannot be canceled, and a standby
// that needs longer returns to service by itself.

const (
	freezeTimeout = 2 * time.Second  // freezeTimeout is how long a standby that makes no progress may delay a failover.
	fenceTimeout  = 10 * time.Second // fenceTimeout is how long fencing may delay a failover.
)

// standbySilence returns how long a standby may make no progress during a failover. One that the failover needs gets
// as long as a health check would give it.
func (r *runner) standbySilence(a decide.Action) time.Duration {
	if a.Patient {
		return max(freezeTimeout, r.config.Load().HealthCheck.Timeout)
	}
	return freezeTimeout
}

// actionTimeout returns how long an action may take without progress.
func (r *runner) actionTimeout(a decide.Action) time.Duration {
	c := r.config.Load()
	switch a.Kind {
	case decide.Seal, decide.Collect:
		if decide.OptionsOf[decide.ReplayOptions](a).All {
			return c.CatchupTimeout
		}
		return r.standbySilence(a)
	case decide.Unfreeze, decide.SetSyncNames, decide.ResetSyncNames, decide.Flush,
		decide.FindOldestWAL, decide.Wake, decide.ResetRestoreCommand, decide.ClearSlotName, decide.RetainWAL:
		return decide.ConnectTimeout
	case decide.Fence:
		return min(c.SwitchoverTimeout, fenceTimeout) + decide.OptionsOf[decide.FenceOptions](a).Spare
	case decide.FenceByCommand:
		return c.CommandTimeout + hookGrace
	case decide.Quiesce:
		return c.QuiesceTimeout()
	case decide.AwaitReplay:
		if decide.OptionsOf[decide.ReplayOptions](a).Store != nil { // The standby may have to fetch a lot of WAL.
			return c.Failover.Timeout
		}
		return c.CatchupTimeout
	case decide.Checkpoint:
		return 10 * c.SwitchoverTimeout // A checkpoint writes all dirty buffers.
	case decide.Verify:
		return 10 * c.SwitchoverTimeout // There may be many databases and tables.
	case decide.Restart, decide.Launch, decide.Revert:
		return 2 * c.SwitchoverTimeout
	}
	return c.SwitchoverTimeout
}

// limit returns the context in which a runs.
func (r *runner) limit(ctx context.Context, a decide.Action) (context.Context, func()) {
	var sample func(context.Context) string
	switch a.Kind {
	case decide.Freeze, decide.Fetch: // These limit each of their parts.
		return context.WithCancel(ctx)
	case decide.Unfreeze, decide.SetSyncNames, decide.ResetSyncNames, decide.Flush,
		decide.FindOldestWAL, decide.ResetRestoreCommand, decide.ClearSlotName, decide.RetainWAL:
		return sleep.WhileAnswered(ctx, r.actionTimeout(a))
	case decide.AwaitReplay, decide.Collect:
		if a.Kind == decide.Collect && !decide.OptionsOf[decide.ReplayOptions](a).All {
			return sleep.WhileAnswered(ctx, r.actionTimeout(a))
		}
		sample = func(ctx context.Context) string { return r.replayed(ctx, a.Node) }
	case decide.Checkpoint, decide.PromoteNode, decide.Stop, decide.Start, decide.Restart, decide.Launch,
		decide.Revert, decide.Verify:
		sample = func(ctx context.Context) string {
			work := fmt.Sprint(r.diskWork(ctx, a.Node), r.databasesRead.Load())
			if decide.OptionsOf[decide.CheckpointOptions](a).Handover {
				work += r.replayed(ctx, a.To)
			}
			return work
		}
	case decide.Rejoin:
		sample = func(ctx context.Context) string { return r.startupWork(ctx, a.Node) }
	default:
		return context.WithTimeout(ctx, r.actionTimeout(a))
	}
	return sleep.WhileAdvancing(ctx, r.actionTimeout(a), func(ctx context.Context) string {
		if a.Op == 0 || a.Op != r.operation.Load() { // Nothing waits for the result.
			return ""
		}
		return sample(ctx)
	})
}

// whileServerWorks returns the context for one start or stop of a server.
func (r *runner) whileServerWorks(ctx context.Context, i Instance) (context.Context, func()) {
	return sleep.WhileAdvancing(ctx, r.config.Load().SwitchoverTimeout, i.DiskWork)
}

// replayed returns a standby's replay position, or "".
func (r *runner) replayed(ctx context.Context, id cluster.NodeID) string {
	var at cluster.LSN
	err := r.withNewConn(ctx, id, func(c *pgx.Conn) (err error) {
		at, _, err = replayProgress(ctx, c)
		return err
	})
	if err != nil {
		return ""
	}
	return at.String()
}

// startupWork is diskWork until the node accepts connections as a standby, and "" from then on.
func (r *runner) startupWork(ctx context.Context, id cluster.NodeID) string {
	if r.replayed(ctx, id) != "" {
		return ""
	}
	return r.diskWork(ctx, id)
}

// diskWork is Instance.DiskWork for a node whose host may not be accessible.
func (r *runner) diskWork(ctx context.Context, id cluster.NodeID) string {
	if !r.node(id).Access.HasHostAccess() {
		return ""
	}
	i, err := r.instances(id)
	if err != nil {
		return ""
	}
	return i.DiskWork(ctx)
}
