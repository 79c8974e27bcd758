package host

import (
	"context"
	_ "embed" // This import is needed for stop_writes.sh.
	"strconv"
	"time"
)

//go:embed stop_writes.sh
var stopWritesScript string

// StopResult says how StopWrites has stopped a server.
type StopResult int

const (
	NotRunning   StopResult = iota // NotRunning means that there was no server.
	ShuttingDown                   // ShuttingDown means that a clean shutdown has ended all sessions.
	Killed                         // Killed means that the next start runs crash recovery.
)

// StopWrites begins a clean shutdown of a server that may be cut off from its clients and standbys, and returns once
// no session is left. It kills the server only if that takes longer than grace; the shutdown checkpoint may take any
// time. It affects only the server that it finds at first, so another one may be started as soon as that has exited.
func (i *Instance) StopWrites(ctx context.Context, grace time.Duration) (StopResult, error) {
	deadline := time.Now().Add(grace)
	p, err := i.runningPostmaster()
	if IsDiskFailure(err) {
		return i.stopOnFailedDisk(ctx)
	}
	if err != nil || p.pid == 0 {
		return NotRunning, err
	}
	if p.status != "stopping" { // Otherwise the unit's stop might arrive after the next start.
		limited, cancel := context.WithTimeout(ctx, grace/2)
		defer cancel()
		if i.isSupervised(limited) {
			_ = i.blockStart(limited) // Stopping the server matters more.
		}
		i.abortUnit(limited, p.postmaster, grace/3)
	}
	hundredths := max(time.Until(deadline), grace/6).Milliseconds() / 10
	out, err := i.host.Run(ctx, Command{Path: "sh", Env: []string{"LC_ALL=C"}, Args: []string{"-c", childrenScript + stopWritesScript,
		"pgherd", strconv.Itoa(p.pid), i.node.DataDirectory, strconv.FormatInt(hundredths, 10)}})
	switch {
	case err != nil:
		return NotRunning, i.wrapError("could not stop the server", err)
	case len(out) > 0:
		return Killed, nil
	}
	return ShuttingDown, nil
}

// stopOnFailedDisk kills a server that could not write a shutdown checkpoint anyway.
func (i *Instance) stopOnFailedDisk(ctx context.Context) (StopResult, error) {
	if pids, err := i.host.ServerProcesses(i.node.DataDirectory); err != nil || len(pids) == 0 {
		return NotRunning, err
	}
	return Killed, i.forceStop(ctx)
}
