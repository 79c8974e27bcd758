package app

import (
	"context"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/pgherd/pgherd/cmd/internal/app/authfiles"
	"github.com/pgherd/pgherd/cmd/internal/app/succession"
	"github.com/pgherd/pgherd/cmd/internal/app/systemd"
	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/crash"
	"github.com/pgherd/pgherd/internal/fleet"
)

// Serve runs pgherd as a service until ctx ends, and reloads its configuration with each signal on hangups.
// If takeover is set, it first takes over from the process that uses the same state_dir.
func Serve(ctx context.Context, cfg *config.Config, o Options, takeover bool, hangups <-chan os.Signal) (err error) {
	if takeover { // The checks must pass before a running pgherd is asked to hand anything over.
		if _, _, err := authfiles.LoadAll(cfg); err != nil {
			return err
		}
	}
	if err := awaitOwnName(ctx, cfg, takeover, o.Log); err != nil {
		return err
	}
	if takeover {
		if o.predecessor, err = succession.FindPredecessor(ctx, cfg.StateDir, o.Version, cfg.Fleet.Name, o.Log); err != nil {
			return err
		}
	}
	defer o.predecessor.Close()
	a, err := New(cfg, o)
	if err != nil {
		return err
	}
	if a.manager, err = systemd.FromEnv(); err != nil {
		return err
	}
	if err := o.predecessor.TakeControl(a.process()); err != nil {
		return err
	}
	a.clientWait = o.ClientWait
	if err := a.RunWithHangups(ctx, hangups); err != nil {
		return err
	}
	a.logNotifyError(a.manager.Finished())
	return nil
}

// takeoverNameTimeout limits the wait for a member's host name while the old process serves. A service manager
// would end both processes if the start took too long.
const takeoverNameTimeout = 10 * time.Second

// awaitOwnName waits until the host name of a fleet member resolves.
func awaitOwnName(ctx context.Context, cfg *config.Config, takeover bool, log hclog.Logger) error {
	f := cfg.Fleet
	if f.Name == "" {
		return nil
	}
	if takeover && succession.HasPredecessor(cfg.StateDir) {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, takeoverNameTimeout)
		defer cancel()
	}
	return fleet.AwaitName(ctx, fleet.Config{Name: f.Name, Members: f.Members, Listen: f.Listen}, log)
}

// RunWithHangups runs a and reloads its configuration with each SIGHUP.
func (a *App) RunWithHangups(ctx context.Context, hangups <-chan os.Signal) error {
	var wg sync.WaitGroup
	running, stop := context.WithCancel(context.Background()) // It outlives ctx, because a shutdown takes time.
	wg.Go(func() { reclaimMemory(running, a.server) })
	wg.Go(func() {
		for {
			select {
			case <-hangups:
				a.handleHangup()
			case <-running.Done():
				return
			}
		}
	})
	defer wg.Wait()
	defer stop()
	stopRecording := crash.Record(a.Config().StateDir, a.log)
	err := a.Run(ctx)
	stopRecording()
	return err
}

// handleHangup reloads the configuration and notifies the service manager. Reload logs the result.
func (a *App) handleHangup() {
	a.logNotifyError(a.manager.Reloading())
	status := a.servingStatus()
	if _, err := a.Reload(); err != nil {
		status = "reload failed, serving with the previous configuration: " + err.Error()
	}
	a.logNotifyError(a.manager.Ready(status))
}

// servingStatus returns the status line for the service manager.
func (a *App) servingStatus() string {
	return "serving clients at " + strings.Join(a.server.Addresses(), ", ")
}

// logNotifyError logs an error from notifying the service manager. err may be nil.
func (a *App) logNotifyError(err error) {
	if err != nil {
		a.log.Warn("could not notify the service manager", "error", err)
	}
}
