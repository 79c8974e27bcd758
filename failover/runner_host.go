package failover

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/pgherd/pgherd/failover/decide"
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/host"
	"github.com/pgherd/pgherd/internal/node/slots"
	"github.com/pgherd/pgherd/internal/sleep"
)

// runOnHost executes the actions that start or stop a server.
func (r *runner) runOnHost(ctx context.Context, a decide.Action) (decide.Result, error) {
	if r.node(a.Node).Access == cluster.AccessSQL {
		return r.runBySQL(ctx, a)
	}
	i, err := r.instances(a.Node)
	if err != nil {
		return decide.Result{}, fmt.Errorf("node %d: %s: %w", a.Node, a.Kind, err)
	}
	f, err := r.runOnInstance(ctx, i, a)
	f.Warning = i.TakeWarning()
	return f, err
}

func (r *runner) runOnInstance(ctx context.Context, i Instance, a decide.Action) (decide.Result, error) {
	switch a.Kind {
	case decide.Verify:
		return r.verifyUpgraded(ctx, i, a)
	case decide.Revert:
		return decide.Result{}, r.revertUpgrade(ctx, i, a)
	case decide.Stop:
		if decide.OptionsOf[decide.StopOptions](a).ForUpgrade {
			return r.stopForUpgrade(ctx, i, a)
		}
		return r.stop(ctx, i, a)
	case decide.Start:
		return r.start(ctx, i, a)
	case decide.Restart:
		return r.restart(ctx, i, a)
	case decide.Launch:
		return decide.Result{}, r.launch(ctx, i, a)
	case decide.Rejoin:
		var f decide.Result
		err := r.rejoin(ctx, i, a, &f)
		return f, err
	}
	return decide.Result{}, fmt.Errorf("node %d: unsupported action %s", a.Node, a.Kind)
}

// checkHost verifies that pgherd can stop the node's server and start it again.
func (r *runner) checkHost(ctx context.Context, a decide.Action) error {
	if r.node(a.Node).Access == cluster.AccessSQL {
		return r.checkSQLAccess(ctx, a)
	}
	i, err := r.instances(a.Node)
	if err != nil {
		return err
	}
	if err := r.withActionConn(ctx, a.Node, func(c *pgx.Conn) error { return r.checkDataDir(ctx, c, i, a.Node) }); err != nil {
		return err
	}
	if err := i.CheckRestartable(ctx); err != nil {
		return err
	}
	return r.checkStartFiles(ctx, i, a.Node)
}

// stop shuts a primary down cleanly and finds the end of its WAL. If it falls back to an
// immediate shutdown, the error means that the end of the WAL is unknown.
func (r *runner) stop(ctx context.Context, i Instance, a decide.Action) (decide.Result, error) {
	o := decide.OptionsOf[decide.StopOptions](a)
	if o.MayBeImmediate { // Otherwise the Checkpoint action has already checked this.
		if err := r.checkNoOtherNode(ctx, i, a.Node); err != nil {
			return decide.Result{}, err
		}
	}
	err := r.shutDown(ctx, i, a)
	if err != nil && o.MayBeImmediate {
		more, cancel := context.WithTimeout(context.WithoutCancel(ctx), r.config.Load().SwitchoverTimeout)
		defer cancel()
		if again := i.Stop(more, host.Immediate); again != nil {
			err = errors.Join(err, again)
		}
	}
	if err == nil {
		err = r.checkStopped(ctx, a.Node)
	}
	if err != nil {
		return decide.Result{}, err
	}
	end, err := i.ShutdownLSN(ctx)
	return decide.Result{Received: end}, err
}

// senderShutdownTimeout is how long a shutdown may wait for its WAL senders.
const senderShutdownTimeout = 3 * time.Second

// shutDown stops a server cleanly. PostgreSQL waits until every replication client has received all
// WAL, even a client that lags far behind or no longer answers, and accepts no new connections
// meanwhile. If that takes too long, the WAL senders are terminated, except for the
// one that feeds the promotion candidate.
func (r *runner) shutDown(ctx context.Context, i Instance, a decide.Action) error {
	o := decide.OptionsOf[decide.StopOptions](a)
	waiting, stopped := context.WithCancel(ctx)
	var ending sync.WaitGroup
	ending.Go(func() {
		if len(o.Senders) > 0 && sleep.For(waiting, senderShutdownTimeout) {
			r.terminateSenders(waiting, i, a)
		}
	})
	defer ending.Wait()
	defer stopped()
	if a.Kind == decide.Stop && !o.ForUpgrade {
		return i.Stop(ctx, host.Handover)
	}
	return i.Stop(ctx, host.Fast)
}

// terminateSenders repeats until ctx ends, because a WAL sender whose client does not read needs a
// second signal.
func (r *runner) terminateSenders(ctx context.Context, i Instance, a decide.Action) {
	o := decide.OptionsOf[decide.StopOptions](a)
	r.log.Warn("terminating WAL senders that delay the shutdown", "node", a.Node, "processes", o.Senders)
	for again := true; again; again = sleep.For(ctx, time.Second) {
		for _, pid := range o.Senders {
			if err := i.EndSession(ctx, pid); err != nil && ctx.Err() == nil {
				r.log.Warn("could not terminate WAL sender", "node", a.Node, "process", pid, "error", err)
			}
		}
	}
}

// start brings an old primary back. A server that is still running is stuck in its shutdown and is
// stopped immediately. No node was promoted, so crash recovery loses nothing.
func (r *runner) start(ctx context.Context, i Instance, a decide.Action) (f decide.Result, err error) {
	if err := r.checkNoOtherNode(ctx, i, a.Node); err != nil {
		return f, err
	}
	if err := i.Stop(ctx, host.Immediate); err != nil {
		return f, err
	}
	f.TakenBack, err = r.startOrTakeBack(ctx, i, a)
	return f, err
}

// restart stops a server cleanly and starts it. If the shutdown does not finish, for example because
// archive_command hangs, the server is stopped immediately, and crash recovery loses nothing.
func (r *runner) restart(ctx context.Context, i Instance, a decide.Action) (f decide.Result, err error) {
	stop, cancel := r.whileServerWorks(ctx, i)
	defer cancel()
	if err = r.shutDown(stop, i, a); err != nil {
		r.log.Warn("server did not shut down cleanly", "node", a.Node, "error", err)
	}
	if err == nil && a.Kind == decide.Restart {
		f.TakenBack, err = r.startOrTakeBack(ctx, i, a)
	} else { // Processes may be left, also of a server that has crashed earlier.
		f, err = r.start(ctx, i, a)
	}
	if err == nil && a.To != cluster.NoNode {
		r.awaitStreamAfterRestart(ctx, a)
	}
	return f, err
}

// awaitStreamAfterRestart gives a restarted standby time to stream again.
func (r *runner) awaitStreamAfterRestart(ctx context.Context, a decide.Action) {
	ctx, cancel := context.WithTimeout(ctx, attachTimeout)
	defer cancel()
	err := r.withNewConn(ctx, a.Node, func(c *pgx.Conn) error {
		return waitUntil(ctx, "waiting for streaming to resume", func() (bool, error) {
			now, err := queryReceiver(ctx, c)
			return now.Status == "streaming", err
		})
	})
	if err != nil {
		r.log.Warn("restarted standby is not streaming yet", "node", a.Node, "error", err)
	}
}

var errAlreadyRunning = errors.New("the server was started outside pgherd in the meantime")

// rejoin starts a stopped old primary as a standby of a.To.
func (r *runner) rejoin(ctx context.Context, i Instance, a decide.Action, f *decide.Result) error {
	o := decide.OptionsOf[decide.FollowOptions](a)
	running, err := i.AwaitExit(ctx)
	if err != nil {
		return err
	}
	if running {
		return fmt.Errorf("node %d: %w", a.Node, errAlreadyRunning)
	}
	slot, err := r.ensureSlot(ctx, a)
	if err != nil {
		return err
	}
	old, err := i.PrimaryConninfo(ctx)
	if err != nil {
		return err
	}
	to := r.peerNode(ctx, a.To)
	if err := i.ConfigureStandby(withAwaitedName(r.conninfoFor(a, to, old), o), slot); err != nil {
		return err
	}
	if err := i.Configure(o.Settings); err != nil {
		return err
	}
	if o.StayDown { // Another leader may see the node return, and would not know its former slots.
		for _, name := range o.FormerSlots {
			if name == filepath.Base(name) && name[0] != '.' {
				err = errors.Join(err, i.Host().RemoveAll(filepath.Join(r.node(a.Node).DataDirectory, "pg_replslot", name)))
			}
		}
		return err
	}
	if f.TakenBack, err = r.startOrTakeBack(ctx, i, a); err != nil {
		return err
	}
	// Old logical slots would retain WAL and block the synchronized copies from the new primary.
	err = r.reconcileSlots(ctx, a.Node, slots.Want{NoLogical: true, OnStandby: true})
	if err != nil {
		r.log.Warn("could not drop former logical slots", "node", a.Node, "error", err)
	}
	return r.awaitStreaming(ctx, a, to)
}

// withAwaitedName gives an old primary the name with which the switchover was checked, if commits wait for that one and not
// for its own. The two can differ if this process has never seen the node stream.
func withAwaitedName(conninfo string, o decide.FollowOptions) string {
	info, err := cluster.ParseConninfo(conninfo)
	own := cmp.Or(info.Get("application_name"), "walreceiver")
	if err != nil || cluster.MatchesStandbyNames(o.SyncNames, own) || !cluster.MatchesStandbyNames(o.SyncNames, o.AppName) {
		return conninfo
	}
	return info.Set("application_name", o.AppName).String()
}
