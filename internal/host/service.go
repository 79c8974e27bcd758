package host

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/pgherd/pgherd/internal/sleep"
)

// A server must be stopped and started by the same service manager. systemd considers a server that
// pg_ctl has stopped to have failed and may restart it, and it does not track a server that pg_ctl has
// started. Servers that belong to a systemd unit or to Debian's pg_ctlcluster are therefore controlled
// through those tools. If they refuse, as systemd does without a polkit rule, pg_ctl is the fallback.

// stopCommands returns the service manager commands for a fast shutdown, in order of preference.
func (r *serverRun) stopCommands(wait bool) (commands []Command) {
	if r.unit.hasQueuedStop() {
		return nil
	}
	var noBlock, noWait []string
	if !wait {
		noBlock, noWait = []string{"--no-block"}, []string{"--", "-W"}
	}
	// systemd stops a unit that is still starting with SIGTERM to all processes, including the WAL senders.
	if r.unit.hasServer && !r.unit.starting() {
		commands = append(commands, r.unit.command("stop", noBlock...))
	}
	if version, name, ok := debianCluster(r.configFile); ok {
		commands = append(commands, Command{Path: "pg_ctlcluster", Args: append([]string{"-m", Fast.String(), version, name, "stop"}, noWait...)})
	}
	return commands
}

// stopByService tries to stop the server through its service manager. It reports whether the server
// stopped or, for Handover, is stopping, and whether systemd refused.
func (i *Instance) stopByService(ctx context.Context, run *serverRun, mode StopMode) (stopped, refused bool) {
	for _, c := range run.stopCommands(mode != Handover) {
		if _, err := i.host.Run(ctx, c); err != nil {
			if c.Path != "pg_ctlcluster" && ctx.Err() == nil {
				refused = true
				i.warn("node %d was stopped without systemd, which did not stop %s (%v). %s", i.node.ID, run.unit.name, err, run.unit.permissionHint())
			}
			continue
		}
		if mode == Handover {
			return true, false
		}
		if running, err := i.Running(); err == nil && !running {
			return true, false
		}
	}
	return false, refused
}

// startByService tries to start the server through its service manager and reports whether that
// succeeded.
func (i *Instance) startByService(ctx context.Context, u unit, options []string) (started, byUnit bool) {
	if i.wasStartedByHand() {
		return false, false
	}
	if u.name != "" {
		// If the unit is still busy with the server's last start, the first command only waits for the end of that.
		if i.startWithCommand(ctx, u.command("start")) || (u.starting() && i.startWithCommand(ctx, u.command("start"))) {
			return true, true
		}
	}
	version, name, ok := debianCluster(configFile(options))
	return ok && i.startWithCommand(ctx, Command{Path: "pg_ctlcluster", Args: []string{"-o", quoteWords(withoutPathOptions(options)), version, name, "start"}}), false
}

func (i *Instance) warn(format string, args ...any) {
	i.warning.Store(new(fmt.Sprintf(format, args...)))
}

// TakeWarning says that Start or Stop has had to bypass systemd since the last call, or returns "".
func (i *Instance) TakeWarning() string {
	if text := i.warning.Swap(nil); text != nil {
		return *text
	}
	return ""
}

// startWithCommand runs c and returns true as soon as the server is ready. It does not wait for c to
// exit, because pg_ctlcluster continues for several seconds.
func (i *Instance) startWithCommand(ctx context.Context, c Command) bool {
	ctx, cancel := context.WithCancel(ctx)
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		_, _ = i.host.Run(ctx, c) // The server's state is a better indicator than the exit status.
	}()
	defer func() { cancel(); <-ended }()
	for finished := false; !finished; {
		select {
		case <-ended:
			finished = true
		default:
		}
		running, err := i.Running()
		if err == nil && running {
			if i.isReady() {
				return true
			}
			finished = false
		}
		if !sleep.For(ctx, 20*time.Millisecond) {
			return false
		}
	}
	return false
}

// isReady reports the condition that pg_ctl start waits for: the server accepts connections, or is a
// standby that would if hot_standby were on.
func (i *Instance) isReady() bool {
	p, err := i.readPidFile()
	return err == nil && (p.status == "ready" || p.status == "standby")
}

const debianConfigRoot = "/etc/postgresql"

// debianCluster returns the version and name of a cluster whose configuration file is in Debian's
// location.
func debianCluster(configFile string) (version, name string, ok bool) {
	rest, hasPrefix := strings.CutPrefix(configFile, debianConfigRoot+"/")
	parts := strings.Split(rest, "/")
	if !hasPrefix || len(parts) != 3 || parts[2] != "postgresql.conf" {
		return "", "", false
	}
	return parts[0], parts[1], true
}

// withoutPathOptions removes the options that pg_ctlcluster passes itself.
func withoutPathOptions(options []string) (rest []string) {
	for n := 0; n < len(options); n++ {
		if options[n] == "-c" && n+1 < len(options) {
			if name, _, _ := strings.Cut(options[n+1], "="); name == "config_file" || name == "external_pid_file" {
				n++
				continue
			}
		}
		rest = append(rest, options[n])
	}
	return rest
}
