package host

import (
	"context"
	"time"

	"github.com/pgherd/pgherd/internal/sleep"
)

// serverRun describes how a server was started. That takes a dozen commands to find out and hardly changes while
// the server runs, so CheckRestartable does it before an operation holds writes.
type serverRun struct {
	postmaster postmaster
	configFile string
	unit       unit
	unitErr    error // unitErr is why the unit is unknown, or nil.
	supervised bool
	// variables is the server's environment. It is nil if that could not be read, for the reason in variablesErr.
	variables    map[string]string
	variablesErr error
}

// inspectRun examines the running server and remembers the result. It returns nil if no server runs.
func (i *Instance) inspectRun(ctx context.Context) (*serverRun, error) {
	p, err := i.runningPostmaster()
	if err != nil || p.pid == 0 {
		return nil, err
	}
	run, last := &serverRun{postmaster: p.postmaster}, i.lastRun.Load()
	known := last != nil && last.postmaster == p.postmaster && last.variablesErr == nil
	if known {
		*run = *last
	} else {
		run.supervised = i.isSupervised(ctx)
		run.variables, run.variablesErr = i.readEnvironment(ctx, p.pid)
	}
	if run.configFile == "" { // That is also the result after an error.
		run.configFile = i.ConfigFile()
	}
	run.unit, run.unitErr = i.lookUpUnit(ctx, p.pid, run.configFile)
	if !known || run.unit.hasServer != last.unit.hasServer {
		if now, err := i.runningPostmaster(); err != nil || now.pid == 0 {
			return nil, err // The server has exited meanwhile, so the results are incomplete.
		}
	}
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	i.lastRun.Store(run)
	return run, nil
}

// currentRun is like inspectRun, but reuses an earlier result for the same server.
func (i *Instance) currentRun(ctx context.Context) (*serverRun, error) {
	if last := i.lastRun.Load(); last != nil && last.unitErr == nil && !last.unit.starting() {
		if p, err := i.runningPostmaster(); err != nil || p.pid == 0 {
			return nil, err
		} else if p.postmaster == last.postmaster {
			return last, nil
		}
	}
	return i.inspectRun(ctx)
}

// unitStartTimeout is how long a unit may still be starting when its server is ready. Debian's take two seconds.
const unitStartTimeout = 4 * time.Second

// prepareShutdown inspects the server, once its unit is able to stop it. It returns an error if the next start
// would lose the server's environment.
func (i *Instance) prepareShutdown(ctx context.Context) error {
	for end := time.Now().Add(unitStartTimeout); ; {
		run, err := i.inspectRun(ctx)
		switch {
		case err != nil || run == nil:
			return err
		case run.variablesErr != nil && !run.unit.hasServer && !IsDebianConfig(run.configFile):
			return i.wrapError("a restart would lose the server's environment, which could not be read", run.variablesErr)
		case !run.unit.starting() || time.Now().After(end) || !sleep.For(ctx, 300*time.Millisecond):
			return nil
		}
	}
}
