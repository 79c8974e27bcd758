package demo

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/pgherd/pgherd/internal/cluster/statedir"
	"github.com/pgherd/pgherd/internal/host"
	"github.com/pgherd/pgherd/internal/sleep"
)

// process identifies one run of a program. A PID alone is not enough, because the kernel reuses PIDs.
type process struct {
	pid   int
	start string // start is the start time in clock ticks since boot, as shown in /proc.
}

// findProcess looks up pid in /proc. It returns false if the process does not exist or is a zombie.
func findProcess(pid int) (process, bool) {
	data, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return process{}, false
	}
	// The command name, in parentheses, may contain any character. The text after it starts with field
	// 3, the state. Field 22 is the start time.
	_, rest, _ := strings.Cut(string(data[strings.LastIndexByte(string(data), ')')+1:]), " ")
	fields := strings.Fields(rest)
	if len(fields) < 20 || fields[0] == "Z" || fields[0] == "X" {
		return process{}, false
	}
	return process{pid, fields[19]}, true
}

func (p process) alive() bool {
	now, exists := findProcess(p.pid)
	return exists && now == p
}

func writePidFile(m host.Host, path string, pid int) error {
	p, exists := findProcess(pid)
	if !exists {
		return fmt.Errorf("process %d exited immediately", pid)
	}
	return m.WriteFile(path, fmt.Appendf(nil, "%d\n%s\n", p.pid, p.start), 0o644)
}

// readPidFile returns the process in a PID file and reports whether it is still running.
func readPidFile(path string) (process, bool) {
	data, err := os.ReadFile(path)
	fields := strings.Fields(string(data))
	if err != nil || len(fields) != 2 {
		return process{}, false
	}
	pid, err := strconv.Atoi(fields[0])
	p := process{pid, fields[1]}
	return p, err == nil && pid > 0 && p.alive()
}

// waitExit reports whether the process exits within timeout. It polls, because the process is not a
// child of this one.
func (p process) waitExit(ctx context.Context, timeout time.Duration) bool {
	deadline := time.Now().Add(timeout)
	for p.alive() {
		if time.Now().After(deadline) || !sleep.For(ctx, 20*time.Millisecond) {
			return false
		}
	}
	return true
}

// terminate stops a pgherd process. The first SIGTERM drains its sessions, the second makes it exit
// immediately, and SIGKILL is the last resort.
func (p process) terminate(ctx context.Context) error {
	for _, step := range []struct {
		signal  syscall.Signal
		timeout time.Duration
	}{{syscall.SIGTERM, 10 * time.Second}, {syscall.SIGTERM, 2 * time.Second}, {syscall.SIGKILL, 5 * time.Second}} {
		if err := syscall.Kill(p.pid, step.signal); err != nil && !errors.Is(err, syscall.ESRCH) {
			return fmt.Errorf("could not signal pgherd (process %d): %w", p.pid, err)
		}
		if p.waitExit(ctx, step.timeout) {
			return nil
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}
	}
	return fmt.Errorf("pgherd (process %d) did not exit", p.pid)
}

// terminateLockHolder stops the pgherd that holds the lock on one of the demo's state directories. The
// user may have started it by hand, after killing a member or with --takeover.
func terminateLockHolder(ctx context.Context, stateDir string) error {
	if p, exists := findProcess(statedir.LockHolderPID(stateDir)); exists {
		return p.terminate(ctx)
	}
	return nil
}

// stop stops all processes of the demo, and succeeds if none is running. A foreground demo stops its
// own nodes and may still be doing so.
func (d *demo) stop(ctx context.Context) error {
	if err := d.load(); err != nil {
		return err
	}
	if p, running := readPidFile(d.pidFile()); running {
		if err := p.terminate(ctx); err != nil {
			return err
		}
	}
	if err := errors.Join(terminateLockHolder(ctx, d.cfg.StateDir), d.stopOtherMembers(ctx), d.stopNodes(), d.host.RemoveAll(d.pidFile())); err != nil {
		return err
	}
	d.printLine("stopped; start the demo in %s again to resume it", d.dir)
	return nil
}

// detach runs "pgherd serve" in a new process session and returns when that process answers queries.
func (d *demo) detach(ctx context.Context) (err error) {
	started, err := d.startNodes(ctx)
	if err != nil {
		return errors.Join(err, d.stopNodes())
	}
	var cmd *exec.Cmd
	if err = d.startOtherMembers(); err == nil {
		cmd, err = d.spawn(d.configFile(), d.logFile())
	}
	if err != nil {
		return errors.Join(err, d.stopOtherMembers(ctx), d.stopNodes())
	}
	p, _ := findProcess(cmd.Process.Pid)
	checkExited := func() error {
		if p.alive() {
			return nil
		}
		tail, _ := d.host.Tail(d.logFile(), 2<<10) // The exit is reported even without a log.
		return fmt.Errorf("pgherd exited; last lines of %s:\n%s", d.logFile(), bytes.TrimSpace(tail))
	}
	err = writePidFile(d.host, d.pidFile(), cmd.Process.Pid)
	if err == nil {
		err = d.awaitReady(ctx, started, checkExited)
	}
	if err != nil {
		_ = cmd.Process.Signal(syscall.SIGTERM) // The process may have exited already.
		_ = cmd.Wait()                          // Its log says why it exited.
		return errors.Join(err, d.stopOtherMembers(context.WithoutCancel(ctx)), d.stopNodes(), d.host.RemoveAll(d.pidFile()))
	}
	d.printGuide()
	d.printLine("Stop it with: %s", d.stopCommand())
	return cmd.Process.Release()
}

// spawn starts "pgherd serve" in a new process session.
func (d *demo) spawn(config, logFile string) (*exec.Cmd, error) {
	program, err := os.Executable()
	if err != nil {
		return nil, err
	}
	log, err := openLog(logFile)
	if err != nil {
		return nil, err
	}
	defer log.Close() // The child has its own descriptor.
	cmd := exec.Command(program, "serve", "--config", config)
	cmd.Dir = "/"
	cmd.Stdout, cmd.Stderr = log, log
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	return cmd, cmd.Start()
}
