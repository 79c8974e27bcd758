package host

import (
	"context"
	"errors"
	"regexp"
	"sync"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/sleep"
)

// sharedAnswerDelay is how long Reach waits for the shared connection before it also tries a new one.
const sharedAnswerDelay = 200 * time.Millisecond

// Reach returns an error if the host cannot be reached. The shared connection to a host that has lost power
// stays open until its keepalives have failed, which takes several times as long as ConnectTimeout. If it is
// silent, a new connection therefore decides.
func (r *Remote) Reach(ctx context.Context) error {
	var attempts sync.WaitGroup
	defer attempts.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	shared, fresh := make(chan error, 1), make(chan error, 1)
	attempts.Go(func() { shared <- r.pingShared(ctx) })
	attempts.Go(func() { fresh <- r.pingFresh(ctx, r.config.ConnectTimeout) })
	var err error
	select {
	case err = <-shared:
		if err == nil {
			return nil
		}
		err = <-fresh
	case err = <-fresh:
	}
	if err == nil {
		return nil
	}
	err = r.classifyError(ctx, Command{Path: "true"}, err)
	if errors.Is(err, cluster.ErrHostUnreachable) {
		return err
	}
	return nil // The host answers. The next command reports any other problem.
}

// noTCPAnswer matches ssh's errors for a host whose kernel does not answer. A host that is merely overloaded
// times out later, in the banner exchange.
var noTCPAnswer = regexp.MustCompile(`connect to host \S+ port \d+: (Connection timed out|No route to host)`)

// CheckSilence returns cluster.ErrHostUnreachable if the host answers neither on the shared connection nor an
// attempt to open a TCP connection, and otherwise nil. It is meant for a host that has already been silent for a
// while, and therefore waits a second less than ConnectTimeout. Unlike Reach, it leaves running commands alone.
func (r *Remote) CheckSilence(ctx context.Context) error {
	var shared sync.WaitGroup
	defer shared.Wait()
	ctx, answered := context.WithCancel(ctx)
	defer answered()
	shared.Go(func() {
		if r.pingShared(ctx) == nil {
			answered()
		}
	})
	err := r.pingFresh(ctx, max(r.config.ConnectTimeout-time.Second, time.Second))
	if exit, ok := errors.AsType[*ExitError](err); ok && ctx.Err() == nil && noTCPAnswer.MatchString(exit.Stderr) {
		return r.connectionError(exit.Stderr)
	}
	return nil
}

// pingShared runs a command on the shared connection. It discards the output, which the master process would keep
// open after a cancellation.
func (r *Remote) pingShared(ctx context.Context) error {
	args := append([]string{"-c", `exec ssh "$@" >/dev/null 2>&1`, "ssh"}, r.arguments("--", r.config.Host, "true")...)
	_, err := r.local.Run(ctx, Command{Path: "sh", Args: args})
	return err
}

// pingFresh runs a command on a new connection, after sharedAnswerDelay.
func (r *Remote) pingFresh(ctx context.Context, connectTimeout time.Duration) error {
	if !sleep.For(ctx, sharedAnswerDelay) {
		return ctx.Err()
	}
	fresh := &Remote{config: r.config}
	fresh.config.Socket, fresh.config.ConnectTimeout = "", connectTimeout
	_, err := r.local.Run(ctx, Command{Path: "ssh", Args: fresh.arguments("--", r.config.Host, "true"), Env: []string{"LC_ALL=C"}})
	return err
}
