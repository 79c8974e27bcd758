package host

import (
	"cmp"
	"context"
	"errors"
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

// errUnitBusy means that systemd has neither started the server nor refused to.
var errUnitBusy = errors.New("its systemd unit is busy with an earlier start or stop")

// startByUnit returns nil once the server is ready.
func (i *Instance) startByUnit(ctx context.Context, u unit) error {
	started, err := i.startWithCommand(ctx, u.command("start"))
	exit, failed := errors.AsType[*ExitError](err)
	stillActive := err == nil // systemd has not yet noticed the last server's exit, and has done nothing.
	replacedByStop := failed && strings.Contains(exit.Stderr, " canceled")
	joinedLastStart := failed && u.starting()
	switch {
	case started:
		return nil
	case stillActive, replacedByStop, joinedLastStart:
		return errUnitBusy
	}
	return err
}

// startDebianCluster reports whether pg_ctlcluster has started the server.
func (i *Instance) startDebianCluster(ctx context.Context, options []string) bool {
	version, name, ok := debianCluster(configFile(options))
	if !ok || i.wasStartedByHand() {
		return false
	}
	args := []string{"-o", quoteWords(withoutPathOptions(options)), version, name, "start"}
	started, _ := i.startWithCommand(ctx, Command{Path: "pg_ctlcluster", Args: args}) // pg_ctl reports the reason.
	return started
}

// warnOfStartOutside warns if a server that systemd has not started has a unit, or may have one.
func (i *Instance) warnOfStartOutside(ctx context.Context, u unit, unitErr error) {
	switch {
	case u.name != "":
		allowed, _ := i.mayControl(ctx, u) // The result only selects the hint.
		i.warn("node %d was started outside its systemd unit %s. %s", i.node.ID, u.name, i.returnHint(u, allowed))
	case unitErr != nil:
		i.warn("node %d was started without systemd, which did not answer (%v). Run CHECK.", i.node.ID, unitErr)
	}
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
// exit, because pg_ctlcluster continues for several seconds. If c succeeds and no server runs, the error is nil.
func (i *Instance) startWithCommand(ctx context.Context, c Command) (started bool, err error) {
	ctx, cancel := context.WithCancel(ctx)
	ended := make(chan struct{})
	var commandErr error // The server's state is a better indicator of success.
	go func() {
		defer close(ended)
		_, commandErr = i.host.Run(ctx, c)
	}()
	defer func() { cancel(); <-ended }()
	for {
		finished := false
		select {
		case <-ended:
			finished = true
		default:
		}
		running, err := i.Running()
		switch {
		case running && i.isReady():
			return true, nil
		case finished && !running:
			return false, cmp.Or(err, commandErr)
		}
		if !sleep.For(ctx, 20*time.Millisecond) {
			return false, ctx.Err()
		}
	}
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
