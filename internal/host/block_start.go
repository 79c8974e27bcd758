package host

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/pgherd/pgherd/internal/sleep"
)

// Some servers are restarted as soon as they exit: by runit, by supervisord, or by a systemd unit with
// Restart= that pgherd is not allowed to stop. A server that pgherd has stopped must stay down until
// pgherd starts it. To ensure that, pgherd makes the data directory world-executable. PostgreSQL then
// refuses to start, regardless of what starts it.

// supervisorStartTimeout is how long a supervisor gets to start a server after the block is removed.
const supervisorStartTimeout = 2 * time.Second

// isSupervised reports whether a running server is the child of a supervisor. A server that systemd
// started has PID 1 as its parent. So do most servers that pg_ctl started, and pg_ctl also leaves
// PG_GRANDPARENT_PID in their environment.
func (i *Instance) isSupervised(ctx context.Context) bool {
	pid, err := i.postmasterPID()
	if err != nil || pid == 0 {
		return false
	}
	status, err := i.host.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	_, after, _ := strings.Cut(string(status), "\nPPid:")
	parent, _, _ := strings.Cut(after, "\n")
	if err != nil || strings.TrimSpace(parent) == "1" {
		return false
	}
	_, err = i.host.Run(ctx, Command{Path: "grep", Args: []string{"-q", "PG_GRANDPARENT_PID=", fmt.Sprintf("/proc/%d/environ", pid)}})
	var exit *ExitError
	return errors.As(err, &exit) && exit.Code == 1
}

// blockStart prevents any start of the server until unblockStart is called. The server may still be
// running.
func (i *Instance) blockStart(ctx context.Context) error {
	i.startBlocked = true
	// PostgreSQL's own message only calls the permissions invalid, so the system log gets the reason. A stop
	// waits neither for that nor for the disk.
	const script = `chmod o+x "$1" && { sync -- "$1" & timeout 5 logger -t pgherd -p daemon.warning "$2" & } >/dev/null 2>&1`
	notice := fmt.Sprintf("pgherd keeps node %d stopped by making the permissions of %s invalid. RECOVER NODE undoes that. "+
		"To start it without pgherd, make sure that no other node has replaced it, and run: chmod o-x %[2]s", i.node.ID, ShellWord(i.node.DataDirectory))
	_, err := i.host.Run(ctx, Command{Path: "sh", Args: []string{"-c", script, "pgherd", i.node.DataDirectory, notice}})
	return err
}

func (i *Instance) makeUnstartable(ctx context.Context, dir string) error {
	_, err := i.host.Run(ctx, Command{Path: "chmod", Args: []string{"o+x", dir}})
	return err
}

// unblockStart allows the server to start again. It reports whether the start was blocked, by this or
// any other pgherd process.
func (i *Instance) unblockStart(ctx context.Context) (bool, error) {
	i.startBlocked = false
	out, err := i.host.Run(ctx, Command{Path: "chmod", Args: []string{"-c", "o-x", i.node.DataDirectory}})
	return len(out) > 0, err
}

// awaitExternalStart waits up to timeout for another program to start the server, and then until the
// server is ready. It reports whether the server became ready.
func (i *Instance) awaitExternalStart(ctx context.Context, timeout time.Duration) bool {
	for until := time.Now().Add(timeout); ; {
		running, err := i.Running()
		if err != nil || (!running && time.Now().After(until)) {
			return false
		}
		if running && i.isReady() {
			return true
		}
		if !sleep.For(ctx, 20*time.Millisecond) {
			return false
		}
	}
}
