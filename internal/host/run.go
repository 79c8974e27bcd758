package host

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/pgherd/pgherd/internal/program"
)

const (
	maxOutput = 1 << 20         // maxOutput is the number of stdout bytes that are kept.
	tailLines = 10              // tailLines is the number of stderr lines that an error shows.
	killAfter = 5 * time.Second // killAfter is the delay between SIGTERM and SIGKILL.
)

// ExitError describes a command that ran and failed, or was canceled.
type ExitError struct {
	Program string
	Code    int    // Code is the exit status, or -1 if a signal ended the command.
	Stderr  string // Stderr has the last lines of the command's standard error.
	Err     error
}

func (e *ExitError) Error() string {
	if e.Stderr == "" {
		return fmt.Sprintf("%s: %v", e.Program, e.Err)
	}
	return fmt.Sprintf("%s: %v: %s", e.Program, e.Err, e.Stderr)
}

func (e *ExitError) Unwrap() error { return e.Err }

var errOutputTooLarge = fmt.Errorf("the command printed more than %d bytes", maxOutput)

// Run sends SIGTERM to the command's process group when ctx ends, and SIGKILL if the command is still
// running 5 s later. It returns after the command has exited.
func (l *localHost) Run(ctx context.Context, c Command) ([]byte, error) {
	stdout := &program.Output{Limit: cmp.Or(c.outputLimit, maxOutput), OnFull: func() error { return errOutputTooLarge }}
	stderr := &lineWriter{emit: c.Stderr, onStart: c.onRemoteStart}
	cmd := l.buildCommand(ctx, c)
	cmd.Stdout, cmd.Stderr = stdout, stderr
	err := program.Run(cmd, l.killAfter)
	stderr.flush()
	if stdout.Full {
		err = errOutputTooLarge
	}
	if err == nil {
		return stdout.Data, nil
	}
	return stdout.Data, exitError(ctx, c, err, stderr.tail)
}

// buildCommand prepares c for execution.
func (l *localHost) buildCommand(ctx context.Context, c Command) *exec.Cmd {
	cmd := exec.CommandContext(ctx, c.Path, c.Args...)
	cmd.Stdin, cmd.Dir = c.Stdin, "/"
	if c.Dir != "" {
		cmd.Dir = c.Dir
	}
	cmd.Env = append(l.environment(), c.Env...)
	if l.runAsOwner && !c.Privileged {
		cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: l.owner.uid, Gid: l.owner.gid, Groups: l.owner.groups}}
	}
	cmd.WaitDelay = l.killAfter + time.Second
	return cmd
}

// environment returns a minimal environment, because pgherd's own PGHOST or PGDATA would mislead the
// programs. It passes on the locale paths, without which no server starts on systems such as NixOS.
func (l *localHost) environment() []string {
	env := []string{"HOME=" + l.owner.home, "USER=" + l.owner.name, "LOGNAME=" + l.owner.name}
	for _, name := range []string{"PATH", "LANG", "TZ", "LD_LIBRARY_PATH", "LOCPATH", "LOCALE_ARCHIVE"} {
		if v, ok := os.LookupEnv(name); ok {
			env = append(env, name+"="+v)
		}
	}
	return env
}

func exitError(ctx context.Context, c Command, err error, tail []string) error {
	e := &ExitError{Program: filepath.Base(c.Path), Code: -1, Stderr: strings.Join(tail, "; "), Err: err}
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		e.Code = exit.ExitCode()
	}
	if ctx.Err() != nil {
		e.Err = fmt.Errorf("interrupted: %w", context.Cause(ctx))
	}
	return e
}

// lineWriter splits its input at \n and \r, passes each line to emit, and keeps the last lines. It
// truncates a line at 4 KiB.
type lineWriter struct {
	emit    func(string)
	onStart func() // onStart is Command.onRemoteStart until it has been called.
	partial []byte
	tail    []string
}

func (l *lineWriter) Write(p []byte) (int, error) {
	for _, b := range p {
		switch {
		case b == '\n' || b == '\r':
			l.flush()
		case len(l.partial) < 4096:
			l.partial = append(l.partial, b)
		}
	}
	return len(p), nil
}

func (l *lineWriter) flush() {
	line := strings.TrimSpace(string(l.partial))
	l.partial = l.partial[:0]
	if line == "" {
		return
	}
	if l.onStart != nil && strings.HasSuffix(line, remoteStart) { // A banner may lack its final newline.
		l.onStart()
		l.onStart, l.tail = nil, nil
		return
	}
	l.tail = append(l.tail, line)
	if len(l.tail) > tailLines {
		l.tail = l.tail[1:]
	}
	if l.emit != nil && l.onStart == nil {
		l.emit(line)
	}
}

// readlink reads a link as the owner.
func (l *localHost) readlink(link string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), killAfter)
	defer cancel()
	out, err := l.Run(ctx, Command{Path: "readlink", Args: []string{"-n", link}})
	if exit, ok := errors.AsType[*ExitError](err); ok && exit.Code == 1 {
		return "", fs.ErrNotExist
	}
	return string(out), err
}
