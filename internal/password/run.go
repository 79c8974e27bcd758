package password

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"strconv"
	"strings"
	"time"

	"github.com/pgherd/pgherd/internal/program"
	"github.com/pgherd/pgherd/internal/text"
)

const (
	// maxOutput limits what a command may print, in bytes. PostgreSQL accepts no longer password.
	maxOutput = 65535
	maxDetail = 500 // maxDetail limits the part of the standard error that is reported, in bytes.
	// pipeGrace is how long a background process of the command may keep its output open.
	pipeGrace = time.Second
)

// run executes the command of l and returns the password that it prints. The host, port and user are
// passed in the environment, so that the shell never parses them. An error never shows the previous password.
func run(ctx context.Context, l login, timeout time.Duration, previous string) (string, *Error) {
	ctx, cancel := context.WithTimeoutCause(ctx, timeout, fmt.Errorf("it did not finish within %s", timeout))
	defer cancel()
	ctx, abort := context.WithCancelCause(ctx)
	defer abort(nil)
	stdout := &program.Output{Limit: maxOutput, OnFull: func() error {
		abort(fmt.Errorf("it printed more than %d bytes", maxOutput))
		return nil
	}}
	stderr := &program.Output{Limit: maxOutput}
	cmd, err := program.Command(ctx, l.command, "PGHOST="+l.host, "PGPORT="+strconv.Itoa(l.port), "PGUSER="+l.user)
	if err != nil {
		return "", &Error{Summary: "password_command failed: " + err.Error()}
	}
	cmd.Stdout, cmd.Stderr, cmd.WaitDelay = stdout, stderr, pipeGrace
	err = program.Run(cmd, 0)
	password, invalid := parseOutput(string(stdout.Data))
	switch {
	case ctx.Err() != nil:
		err = context.Cause(ctx)
	case err == nil, errors.Is(err, exec.ErrWaitDelay):
		err = invalid
	}
	if err == nil {
		return password, nil
	}
	detail := redact(strings.TrimSpace(string(stderr.Data)), append(strings.Split(string(stdout.Data), "\n"), previous)...)
	detail = text.RedactURIs(detail)
	return "", &Error{Summary: "password_command failed: " + err.Error(), Detail: detail[max(0, len(detail)-maxDetail):]}
}

// parseOutput returns the password in a command's output, which must be one line.
func parseOutput(text string) (string, error) {
	text = strings.TrimRight(text, "\r\n")
	switch {
	case text == "":
		return "", errors.New("it printed nothing")
	case strings.ContainsAny(text, "\r\n"):
		return "", errors.New("it printed several lines")
	case strings.Contains(text, "\x00"):
		return "", errors.New("it printed a zero byte")
	}
	return text, nil
}

// redact hides passwords in text. A command that traces itself repeats them on its standard error.
func redact(text string, passwords ...string) string {
	for _, p := range passwords {
		p = strings.TrimSpace(p)
		if p != "" {
			text = strings.ReplaceAll(text, p, "***")
		}
	}
	return text
}
