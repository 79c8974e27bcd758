package failover

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/jackc/pgx/v5"

	"github.com/pgherd/pgherd/failover/decide"
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/host"
	"github.com/pgherd/pgherd/internal/node"
	"github.com/pgherd/pgherd/internal/node/slots"
	"github.com/pgherd/pgherd/internal/sleep"
	"github.com/pgherd/pgherd/sql"
)

// runner executes the slow actions. It makes no decisions: Step determines what runs and when. Every
// action has a timeout.
type runner struct {
	config    *atomic.Pointer[decide.Config]
	topology  *cluster.Topology // topology provides the nodes.
	instances func(cluster.NodeID) (Instance, error)
	sessions  Sessions
	fleet     Fleet
	stores    WALStores // stores is nil if there are no WAL stores.
	conns     [cluster.MaxNodes]actionConn
	log       hclog.Logger
	locks     failoverLocks
	silence   [cluster.MaxNodes]hostSilence
	ranWith   [cluster.MaxNodes]atomic.Pointer[runningValues]
	// upgradeInventory describes the data of a single node before its upgrade, or is nil.
	upgradeInventory atomic.Pointer[inventory]
	databasesRead    atomic.Uint64  // databasesRead counts the lists of tables that upgrades have read.
	operation        atomic.Uint64  // operation is the ID of the operation in progress, or 0.
	background       sync.WaitGroup // background tracks the work that an action does not wait for.
	syncSlotsMu      sync.Mutex     // syncSlotsMu serializes changes of synchronized_standby_slots.
}

const (
	minWaitInterval = 3 * time.Millisecond // minWaitInterval is the initial time between checks in waitUntil.
	maxWaitInterval = 50 * time.Millisecond
)

func (r *runner) run(ctx context.Context, a decide.Action) (decide.Result, error) {
	if a.Delay > 0 {
		sleep.For(ctx, a.Delay)
	}
	if r.fleet != nil { // This process may have been suspended, and another member may be the leader by now.
		if err := r.fleet.Authority(); err != nil {
			return decide.Result{}, err
		}
	}
	ctx, cancel := r.limit(ctx, a)
	defer cancel()
	switch a.Kind {
	case decide.Seal:
		return decide.Result{Stores: r.stores.Seal(ctx, decide.OptionsOf[decide.SealOptions](a).Count)}, nil
	case decide.Freeze:
		return r.freeze(ctx, a)
	case decide.Unfreeze:
		return decide.Result{}, r.unfreeze(ctx, a)
	case decide.Collect:
		return r.collect(ctx, a)
	case decide.Fetch:
		return r.fetchFromStandby(ctx, a)
	case decide.AwaitReplay:
		return r.awaitReplay(ctx, a)
	case decide.Checkpoint:
		return r.checkpoint(ctx, a)
	case decide.Flush:
		return decide.Result{}, r.flushWAL(ctx, a.Node)
	case decide.PromoteNode:
		return r.promote(ctx, a)
	case decide.Repoint:
		if err := r.repoint(ctx, a); !errors.Is(err, errReplayWaits) {
			return decide.Result{}, err
		}
		return decide.Result{ReplayWaits: true}, nil
	case decide.Wake:
		return decide.Result{}, r.wake(ctx, a)
	case decide.SetSyncNames:
		return decide.Result{}, r.setSyncNames(ctx, a)
	case decide.ResetSyncNames:
		return decide.Result{}, r.withActionConn(ctx, a.Node, func(c *pgx.Conn) error {
			return r.resetSystem(ctx, c, a.Node, "synchronous_standby_names")
		})
	case decide.ClearSlotName:
		return decide.Result{}, r.clearSlotName(ctx, a.Node)
	case decide.ResetRestoreCommand:
		return decide.Result{}, r.withActionConn(ctx, a.Node, func(c *pgx.Conn) error {
			r.reenableRestoreCommand(ctx, c, a.Node)
			return nil
		})
	case decide.FindOldestWAL:
		var oldest int64
		err := r.withActionConn(ctx, a.Node, func(c *pgx.Conn) error { return c.QueryRow(ctx, sql.OldestWAL).Scan(&oldest) })
		return decide.Result{OldestWAL: cluster.LSN(oldest)}, err
	case decide.CreateSlots:
		return decide.Result{}, r.reconcileSlots(ctx, a.Node, slots.Want{Present: decide.OptionsOf[decide.SlotOptions](a).Slots})
	case decide.SetStandbySlots:
		return decide.Result{}, r.setStandbySlots(ctx, a)
	case decide.ReleaseRewindSlot:
		return decide.Result{}, r.releaseRewindSlot(ctx, a)
	case decide.RetainWAL:
		return r.retainWAL(ctx, a), nil
	case decide.Fence:
		return r.fence(ctx, a)
	case decide.FenceByCommand:
		return decide.Result{}, r.fenceByCommand(ctx, a)
	case decide.Quiesce:
		return r.quiesce(ctx, a)
	case decide.Demote:
		return r.demote(ctx, a)
	case decide.UndoDemote:
		return decide.Result{}, r.undoDemote(ctx, a)
	}
	return r.runOnHost(ctx, a)
}

func (r *runner) node(id cluster.NodeID) cluster.Node { return r.topology.Current().Nodes[id].Node }

// peerNode returns a node with the address at which standbys reach it.
func (r *runner) peerNode(ctx context.Context, id cluster.NodeID) cluster.Node {
	return host.ForPeers(ctx, r.topology.Current().Nodes[id])
}

// withNewConn connects to node id, runs f, and adds the node to any error. Use withActionConn unless a
// new connection is required.
func (r *runner) withNewConn(ctx context.Context, id cluster.NodeID, f func(*pgx.Conn) error) error {
	return r.withNewConnAs(ctx, id, r.config.Load().Monitor, f)
}

func (r *runner) withNewConnAs(ctx context.Context, id cluster.NodeID, creds cluster.Credentials, f func(*pgx.Conn) error) error {
	dial, cancel := sleep.WhileAnswered(ctx, decide.ConnectTimeout)
	defer cancel()
	conn, err := connect(dial, r.node(id), creds)
	if err != nil {
		return err
	}
	defer node.Close(conn)
	if err := f(conn); err != nil {
		return onNode(id, err)
	}
	return nil
}

// onNode adds the node to an error, unless the error begins with it, as those of an Instance do.
func onNode(id cluster.NodeID, err error) error {
	if strings.HasPrefix(err.Error(), id.Label()+": ") {
		return err
	}
	return fmt.Errorf("node %d: %w", id, err)
}

// queryLSN runs a query that returns one WAL position as text.
func queryLSN(ctx context.Context, c *pgx.Conn, query string) (cluster.LSN, error) {
	var text string
	if err := c.QueryRow(ctx, query).Scan(&text); err != nil {
		return 0, err
	}
	return cluster.ParseLSN(text)
}

// waitUntil polls cond until it is true. The interval grows over time, to spare a busy server. what
// describes the wait for error messages, in the form "waiting for ...".
func waitUntil(ctx context.Context, what string, cond func() (bool, error)) error {
	for began := time.Now(); ; {
		ok, err := cond()
		if err != nil && ctx.Err() == nil {
			return fmt.Errorf("%s: %w", what, err)
		}
		if ok && err == nil {
			return nil
		}
		if !sleep.For(ctx, min(max(minWaitInterval, time.Since(began)/16), maxWaitInterval)) {
			return &waitError{what, ctx.Err()}
		}
	}
}

// waitError reports that waitUntil's context ended first.
type waitError struct {
	what string
	err  error // err is the context's error.
}

func (e *waitError) Error() string { return "gave up " + e.what }
func (e *waitError) Unwrap() error { return e.err }

// quiesce waits until no session uses the node. If the standbys will serve reads meanwhile, Result.Received is a
// position after every commit of those sessions, or 0.
func (r *runner) quiesce(ctx context.Context, a decide.Action) (f decide.Result, err error) {
	if r.sessions == nil {
		return f, nil
	}
	err = r.sessions.Quiesce(ctx, a.Node)
	if decide.OptionsOf[decide.QuiesceOptions](a).FindsEnd {
		f.Received = r.pollAfterQuiesce(ctx)
	}
	return f, err
}
