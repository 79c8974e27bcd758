package app

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/pgherd/pgherd/admin"
	"github.com/pgherd/pgherd/cmd/internal/app/logging"
	"github.com/pgherd/pgherd/cmd/internal/app/succession"
	"github.com/pgherd/pgherd/cmd/internal/app/systemd"
	"github.com/pgherd/pgherd/cmd/internal/discovery"
	"github.com/pgherd/pgherd/cmd/internal/peers"
	"github.com/pgherd/pgherd/cmd/internal/ports"
	"github.com/pgherd/pgherd/internal/cluster/statedir"
	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/password"
	"github.com/pgherd/pgherd/internal/reactor"
	"github.com/pgherd/pgherd/recovery/walstore"
)

// App holds all components of a running pgherd process.
type App struct {
	*components               // The embedded components serve the default cluster.
	further     []*components // further has those of the other clusters.

	version          string
	file             string                    // file is the path of the configuration file.
	startedClusters  map[string]config.Cluster // startedClusters is the section clusters at startup.
	passwords        *password.Cache
	group            *reactor.Group
	logs             *logging.File            // logs is nil if the app's creator manages the log output.
	walUsers         atomic.Pointer[[]string] // walUsers is wal.users as last loaded.
	clientWait       time.Duration            // clientWait is how long a signal acts as SHUTDOWN WAIT_FOR_CLIENTS.
	shutdownRequests chan admin.ShutdownMode  // shutdownRequests has one slot and receives SHUTDOWN commands.
	lock             *statedir.Lock           // lock is the lock on state_dir, held for the life of the app, or nil.
	manager          systemd.Notifier
	ports            ports.Set               // ports has the HTTP and PCP ports.
	walService       *walstore.Service       // walService is nil without wal.dir.
	predecessor      *succession.Predecessor // predecessor is nil unless this process took over from another.
	successors       *succession.Successors
	peers            *peers.Forwarder
	resolver         discovery.Resolver
	modeSwitches     chan chan struct{} // modeSwitches carries requests from switchEngineMode to superviseEngines.
}

// clusters returns the components of all clusters, beginning with the default cluster.
func (a *App) clusters() []*components { return append([]*components{a.components}, a.further...) }

// Run serves clients until ctx ends and then lets the sessions finish. The engines stop after the
// sessions, because a session may be waiting for them.
func (a *App) Run(ctx context.Context) error {
	a.logLoops()
	var eventFiles []func()
	for _, c := range a.clusters() {
		eventFiles = append(eventFiles, c.keepEvents())
	}
	engineCtx, stopEngine := context.WithCancel(context.Background())
	walCtx, stopWALStore := context.WithCancelCause(context.Background())
	// A script may start the next takeover as soon as it sees the line "listening".
	acceptTakeovers := a.successors.Listen(engineCtx, a.resources(stopWALStore))
	for _, address := range a.server.Addresses() {
		a.log.Info("listening", "address", address)
	}
	var wg sync.WaitGroup
	var engineErr, serverErr error
	autoRecoverCtx, stopAuto := context.WithCancel(ctx)
	wg.Go(func() { engineErr = a.superviseEngines(engineCtx, autoRecoverCtx) })
	for _, c := range a.further {
		wg.Go(func() {
			if err := c.failover.Run(engineCtx); !errors.Is(err, context.Canceled) && err != nil {
				c.log.Error("stopped following the cluster", "error", err)
			}
		})
	}
	wg.Go(acceptTakeovers)
	wg.Go(func() { a.predecessor.Serve(engineCtx, a.successors) })
	wg.Go(func() { a.peers.Run(engineCtx) })
	for _, c := range a.clusters() {
		wg.Go(func() { c.discoverNodes(engineCtx, a.resolver) })
		wg.Go(func() { c.certs.Watch(engineCtx, c.nodesInUse, c.log.Named("auth")) })
	}
	wg.Go(func() { a.instances.CheckSSHLogins(engineCtx, a.log) })
	wg.Go(a.ports.Run)
	wg.Go(func() { a.walService.Run(walCtx) })
	served := make(chan struct{})
	wg.Go(func() {
		defer close(served)
		serverErr = a.server.Run()
	})
	a.logNotifyError(a.manager.Ready(a.servingStatus()))
	drain, cancel, stopping := a.awaitStop(ctx, served)
	stopAuto()
	if stopping {
		a.log.Info("shutting down: waiting for sessions to finish")
		a.logNotifyError(a.manager.SetStatus("shutting down: waiting for sessions to finish"))
		a.stopServing(drain)
		cancel()
	}
	<-served
	stopWALStore(nil) // The WAL store stops after the sessions, whose commits may wait for it.
	a.console.Close()
	a.recovery.Close()
	stopEngine()
	a.ports.Close()
	wg.Wait()
	for i, c := range a.clusters() {
		c.close()
		eventFiles[i]()
	}
	a.passwords.Close()
	if errors.Is(engineErr, context.Canceled) {
		engineErr = nil
	}
	err := errors.Join(serverErr, engineErr, a.lock.Close())
	a.successors.Close()
	return err
}

// logLoops logs the I/O method of the event loops and the measurements that it was chosen by.
func (a *App) logLoops() {
	fields := []any{"number", len(a.group.Loops()), "io_method", a.group.Method().String()}
	if costs := a.group.Costs(); costs.Epoll > 0 {
		fields = append(fields, "message_by_io_uring", costs.IOUring, "message_by_epoll", costs.Epoll)
	}
	a.log.Info("event loops started", fields...)
}

// superviseEngines runs the engines until ctx ends. While a successor is in control or is taking over,
// the failover engine only monitors the nodes.
func (a *App) superviseEngines(ctx, autoRecoverCtx context.Context) error {
	defer a.failover.KeepWatching()()
	for active := true; ; active = !active {
		modeCtx, end := context.WithCancel(ctx)
		ended := make(chan error, 1)
		go func() {
			if !active {
				a.monitorOnly(modeCtx)
				ended <- nil
				return
			}
			recoverCtx, stop := context.WithCancel(autoRecoverCtx)
			defer context.AfterFunc(modeCtx, stop)()
			defer stop()
			ended <- a.runEngines(modeCtx, recoverCtx)
		}()
		select {
		case err := <-ended:
			end()
			return err
		case done := <-a.modeSwitches:
			end()
			<-ended
			close(done)
		}
	}
}

// monitorOnly watches the nodes, and the lease that a member's new process shares, until ctx ends.
func (a *App) monitorOnly(ctx context.Context) {
	var group sync.WaitGroup
	defer group.Wait()
	if a.fleet != nil {
		group.Go(func() { a.fleet.WatchSharedLease(ctx) })
	}
	a.failover.Follow(ctx)
}

// switchEngineMode toggles the engines between making decisions and only monitoring. It waits until the
// previous mode has stopped.
func (a *App) switchEngineMode(ctx context.Context) {
	if a.followed { // The engine changes nothing, so it can run in both processes.
		return
	}
	done := make(chan struct{})
	select {
	case a.modeSwitches <- done:
		<-done
	case <-ctx.Done():
	}
}

// runEngines runs the failover and recovery engines until ctx ends. In a fleet, they run only while
// this member is the leader.
func (a *App) runEngines(ctx, autoRecoverCtx context.Context) error {
	if a.fleet != nil {
		return a.fleet.Run(ctx)
	}
	var group sync.WaitGroup
	defer group.Wait()
	if !a.followed {
		group.Go(func() { a.runAutoRecovery(autoRecoverCtx) })
	}
	return a.failover.Run(ctx)
}

func (a *App) runAutoRecovery(ctx context.Context) {
	var group sync.WaitGroup
	defer group.Wait()
	group.Go(func() { a.recovery.RunAuto(ctx, recoveryCommands{a.recovery, a.events}.addEvent) })
	a.recovery.RunProfiles(ctx)
}
