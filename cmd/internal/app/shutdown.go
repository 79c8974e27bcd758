package app

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/pgherd/pgherd/admin"
	"github.com/pgherd/pgherd/cmd/internal/app/member"
	"github.com/pgherd/pgherd/cmd/internal/app/succession"
	"github.com/pgherd/pgherd/internal/report"
	"github.com/pgherd/pgherd/internal/sleep"
	"github.com/pgherd/pgherd/recovery/walstore"
)

// drainTimeout is how long sessions may continue after the first signal or a SHUTDOWN command.
const drainTimeout = 30 * time.Second

// clientPollInterval is how often SHUTDOWN WAIT_FOR_CLIENTS checks whether all clients have
// disconnected.
const clientPollInterval = 100 * time.Millisecond

// Shutdown requests a shutdown of the process. It does not wait for the shutdown.
func (a *App) Shutdown(mode admin.ShutdownMode) {
	select {
	case a.shutdownRequests <- mode:
	default: // An earlier request is still pending.
	}
}

// awaitStop waits for a reason to stop: a signal, which ends ctx, a SHUTDOWN command or a completed
// takeover. Sessions may continue until drain ends. ok is false if the server has stopped by itself.
func (a *App) awaitStop(ctx context.Context, served <-chan struct{}) (drain context.Context, cancel context.CancelFunc, ok bool) {
	var poll <-chan time.Time
	signaled := ctx.Done()
	clientWait, endWait := context.WithCancel(context.Background()) // It ends a.clientWait after a signal.
	defer endWait()
	defer context.AfterFunc(ctx, func() { time.AfterFunc(a.clientWait, endWait) })()
	for {
		select {
		case mode := <-a.shutdownRequests:
			a.log.Info("shutdown requested", "command", mode.String())
			switch mode {
			case admin.WaitForClients:
				poll = a.waitForClients()
				a.server.AcceptOnlyConsole()
				continue
			case admin.WaitForServers:
				drain, cancel = a.drainUntilInterrupted(ctx)
				return drain, cancel, true
			}
		case next := <-a.successors.Accepted():
			a.successors.HandOverClients(clientWait, next)
		case <-poll:
			if a.hasClients() {
				continue
			}
		case <-signaled:
			if a.clientWait > 0 { // The ports stay open, because the remaining clients may send cancel requests.
				poll, signaled = a.waitForClients(), nil
				a.log.Info("waiting for the clients to disconnect", "limit", a.clientWait)
				continue
			}
		case <-clientWait.Done():
		case <-served:
			return nil, nil, false
		}
		drain, cancel = context.WithTimeout(context.Background(), drainTimeout)
		return drain, cancel, true
	}
}

// waitForClients refuses new clients, and returns the times at which to look for the remaining ones.
func (a *App) waitForClients() <-chan time.Time {
	if a.fleet != nil && !a.fleet.HasAddress() {
		a.fleet.RefuseAddress()
	}
	a.server.RefuseClients()
	return time.Tick(clientPollInterval)
}

// addressDrainTimeout is how long the holder of the virtual IP refuses clients before it gives the address up.
const addressDrainTimeout = time.Second

// stopServing lets the sessions finish until drain ends. Sessions at the virtual IP need that address, and no other
// member can accept clients there meanwhile. Its holder therefore serves as usual until the long transactions end.
func (a *App) stopServing(drain context.Context) {
	isMember := a.fleet != nil && !a.fleet.Replaced()
	hasAddress := isMember && a.fleet.HasAddress()
	if isMember && !hasAddress {
		a.fleet.RefuseAddress()
		a.fleet.HandOver()
	}
	var cancel context.CancelFunc
	if isMember && a.fleet.MustVacateHost() {
		a.logNotifyError(a.manager.ExtendStop(member.VacateTimeout + 2*drainTimeout))
		a.fleet.VacateHost()
		drain, cancel = context.WithTimeout(context.Background(), drainTimeout) // The switchover may have used it up.
		defer cancel()
	}
	if hasAddress {
		a.awaitLongTransactions(drain)
		drain, cancel = context.WithTimeout(context.Background(), addressDrainTimeout)
		defer cancel()
	}
	a.predecessor.StopWith(drain, a.server.Shutdown)
}

// awaitLongTransactions waits until ctx ends, or no client has been busy since the call or for addressDrainTimeout.
func (a *App) awaitLongTransactions(ctx context.Context) {
	var busySince map[uint64]time.Time // busySince is keyed by client ID.
	for {
		now, next, long := time.Now(), map[uint64]time.Time{}, false
		for _, c := range a.clusters() {
			clients, _ := c.sessions.Clients(ctx) // An error means that ctx has ended or the server has stopped.
			for _, client := range clients {
				since, wasBusy := busySince[client.ID]
				switch {
				case !client.Transaction && client.Activity != report.Executing:
					continue
				case busySince == nil:
				case !wasBusy, !client.Transaction && now.Sub(client.Request) < clientPollInterval:
					since = now
				}
				next[client.ID], long = since, long || now.Sub(since) > addressDrainTimeout
			}
		}
		busySince = next
		if !long || !sleep.For(ctx, clientPollInterval) {
			return
		}
	}
}

// hasClients reports whether any cluster may still have clients other than those of the console.
func (a *App) hasClients() bool {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	return slices.ContainsFunc(a.clusters(), func(c *components) bool {
		clients, err := c.sessions.Clients(ctx)
		return err != nil || len(clients) > 0
	})
}

// drainUntilInterrupted returns a drain context without a time limit. After a signal or another
// SHUTDOWN command, the context ends within drainTimeout.
func (a *App) drainUntilInterrupted(ctx context.Context) (context.Context, context.CancelFunc) {
	drain, stop := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	wg.Go(func() {
		select {
		case <-ctx.Done():
		case <-a.shutdownRequests:
		case <-drain.Done():
			return
		}
		select {
		case <-time.After(drainTimeout):
			stop()
		case <-drain.Done():
		}
	})
	return drain, func() {
		stop()
		wg.Wait()
	}
}

// resources returns what the app gives up in a takeover.
func (a *App) resources(stopWALStore context.CancelCauseFunc) succession.Resources {
	return succession.Resources{StateDir: a.Config().StateDir, Lock: a.lock, Ports: a.ports, Console: a.console,
		Busy: a.runningWork, SwitchEngineMode: a.switchEngineMode, Shutdown: func() { a.Shutdown(admin.ShutdownFast) },
		Release: func() {
			stopWALStore(walstore.ErrReplaced)
			a.manager.Detach()
			for _, c := range a.clusters() {
				if c.followed {
					c.followedStore.Release()
				}
			}
		}}
}

// runningWork describes a recovery or a job that a takeover must not interrupt, or returns "".
func (a *App) runningWork() string {
	if err := a.failover.HungSave(); err != nil {
		return err.Error()
	}
	a.recovery.YieldInspections()
	for _, j := range a.recovery.Jobs() {
		if j.Ended.IsZero() {
			return fmt.Sprintf("node %d is being recovered", j.Node)
		}
	}
	return a.console.RunningJob()
}
