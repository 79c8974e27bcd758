package host

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/sleep"
)

const (
	// immediateStopTimeout is how long an immediate shutdown may take before SIGKILL is sent. A healthy
	// server needs a tenth of it.
	immediateStopTimeout = 500 * time.Millisecond
	killPollInterval     = 2 * time.Millisecond // killPollInterval is the pause between checks for surviving processes.
)

// ErrUnkillable means that every process of a server has been sent SIGKILL, but some are stuck in the
// kernel. They can never run again, but they still hold the data directory.
var ErrUnkillable = errors.New("the server's processes did not exit after SIGKILL")

// Stop stops the server and waits until it has exited or ctx ends. It returns nil if the server is not
// running. Immediate also stops a hung server: every process that survives the immediate shutdown gets
// SIGKILL, including orphaned backends. A nil result then means that no PostgreSQL process runs in the
// data directory.
func (i *Instance) Stop(ctx context.Context, mode StopMode) error {
	if mode == Immediate {
		return i.forceStop(ctx)
	}
	return i.shutDown(ctx, mode)
}

func (i *Instance) shutDown(ctx context.Context, mode StopMode) error {
	run, err := i.currentRun(ctx)
	if err != nil || run == nil {
		return err
	}
	if stopped, refused := i.stopByService(ctx, run, mode); !stopped {
		err = i.stopByPgCtl(ctx, mode, refused || run.supervised)
	}
	if err == nil && mode == Handover {
		err = i.awaitWALSent(ctx, run.postmaster.pid)
	}
	return err
}

// stopByPgCtl stops a running server. block is set if another program might start it again.
func (i *Instance) stopByPgCtl(ctx context.Context, mode StopMode, block bool) error {
	if block {
		if err := i.blockStart(ctx); err != nil {
			return i.wrapError("could not prevent an automatic restart of the server", err)
		}
	}
	args := append(i.pgCtlArgs(ctx, "stop"), "-s", "-m", mode.String())
	if mode == Handover {
		args = append(args, "-W")
	}
	_, err := i.run(ctx, Command{Path: "pg_ctl", Args: args})
	if err == nil {
		return nil
	}
	if running, otherErr := i.Running(); otherErr == nil && !running {
		return nil // The server has exited on its own in the meantime.
	}
	if i.startBlocked { // The server is still running.
		_, otherErr := i.unblockStart(ctx)
		err = errors.Join(err, otherErr)
	}
	return i.wrapError("could not stop the server", err)
}

// forceStop stops the server without relying on its cooperation. It tries an immediate shutdown before
// SIGKILL, because that leaves no shared memory behind.
func (i *Instance) forceStop(ctx context.Context) error {
	p, shutdownErr := i.runningPostmaster()
	if errors.Is(shutdownErr, cluster.ErrHostUnreachable) {
		return shutdownErr // Every further attempt would wait for the same timeout.
	}
	i.abortUnit(ctx, p.postmaster, abortUnitTimeout)
	if p.pid != 0 {
		shutdownCtx, cancel := context.WithTimeout(ctx, immediateStopTimeout)
		defer cancel()
		shutdownErr = i.stopByPgCtl(shutdownCtx, Immediate, i.isSupervised(shutdownCtx))
	}
	if err := i.killAll(ctx); err != nil {
		return i.wrapError("could not stop the server", errors.Join(err, shutdownErr))
	}
	return nil
}

// abortUnitTimeout is how long systemd may delay an immediate shutdown.
const abortUnitTimeout = time.Second

// abortUnit keeps systemd from restarting the server. It ignores errors, because stopping the server matters more.
func (i *Instance) abortUnit(ctx context.Context, p postmaster, timeout time.Duration) {
	limited, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	var u unit
	if last := i.lastRun.Load(); last != nil && last.unit.hasServer && (p.pid == 0 || p == last.postmaster) {
		u = last.unit
	} else {
		u, _ = i.lookUpUnit(limited, p.pid, i.ConfigFile())
	}
	if u.name == "" || (p.pid != 0 && !u.hasServer) {
		return
	}
	if _, err := i.host.Run(limited, u.command("stop", "--no-block")); err != nil {
		limited, cancel := context.WithTimeout(ctx, immediateStopTimeout)
		defer cancel()
		_ = i.blockStart(limited)
	}
}

// killAll sends SIGKILL until no PostgreSQL process runs in the data directory. It kills the postmaster
// first, which would otherwise start new processes. If the disk has failed, the postmaster is killed with the rest.
func (i *Instance) killAll(ctx context.Context) error {
	if err := i.killPostmaster(); err != nil && !IsDiskFailure(err) {
		return err
	}
	for {
		pids, err := i.host.ServerProcesses(i.node.DataDirectory)
		if err != nil || len(pids) == 0 {
			return err
		}
		for _, pid := range pids {
			if err := i.host.KillServerProcess(pid, i.node.DataDirectory); err != nil {
				return fmt.Errorf("could not send SIGKILL to process %d: %w", pid, err)
			}
		}
		if !sleep.For(ctx, killPollInterval) {
			return fmt.Errorf("%w: processes %v are probably blocked on a hung disk or network file system: restart the host: %w", ErrUnkillable, pids, ctx.Err())
		}
	}
}

func (i *Instance) killPostmaster() error {
	p, err := i.runningPostmaster()
	if err != nil || p.pid == 0 {
		return err
	}
	if err := i.host.KillServerProcess(p.pid, i.node.DataDirectory); err != nil {
		return fmt.Errorf("could not send SIGKILL to postmaster %d: %w", p.pid, err)
	}
	return nil
}
