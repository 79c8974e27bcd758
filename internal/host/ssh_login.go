package host

import (
	"context"
	"errors"
	"fmt"
	"os"
	"regexp"
	"sync"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
)

// A login costs both hosts as much processor time as dozens of commands, and sshd refuses more than ten at once.
// While there is no shared connection, one command therefore opens it, and the others wait.

// login is the attempt to open the shared connection.
type login struct {
	done chan struct{}
	err  error // err is set before done is closed, if the host is unreachable or has refused the login.
}

// awaitLogin returns when a command may start, or with the error of the login that it has waited for. The caller
// must call finish when it has logged in, or with its result. Only the first call counts.
func (r *Remote) awaitLogin(ctx context.Context, c Command) (finish func(error), err error) {
	finish = func(error) {}
	if _, err := os.Lstat(r.config.Socket); r.config.Socket == "" || err == nil {
		return finish, nil
	}
	own := &login{done: make(chan struct{})}
	if r.login.CompareAndSwap(nil, own) {
		var once sync.Once
		return func(err error) {
			once.Do(func() {
				_, interrupted := errors.AsType[*ExitError](err)
				if !interrupted && (errors.Is(err, cluster.ErrHostUnreachable) || errors.Is(err, cluster.ErrLoginRejected)) {
					own.err = err
				}
				r.login.Store(nil)
				close(own.done)
			})
		}, nil
	}
	if other := r.login.Load(); other != nil {
		select {
		case <-other.done:
			err = other.err
		case <-ctx.Done():
			err = exitError(ctx, c, ctx.Err(), nil)
		}
	}
	return finish, err
}

// slowLoginTimeout is how long LogIn waits for a host that accepts connections.
const slowLoginTimeout = time.Minute

// LogIn opens the shared connection for work that is in no hurry. The usual limits are meant for a failover, and a host
// that has just booted may need longer for its first login. A host that is off still fails after ConnectTimeout.
func (r *Remote) LogIn(ctx context.Context) error {
	ctx, cancel := context.WithTimeoutCause(ctx, slowLoginTimeout,
		fmt.Errorf("ssh %s: %w: the login has not finished within %v", r, cluster.ErrHostUnreachable, slowLoginTimeout))
	defer cancel()
	_, err := r.run(ctx, Command{Path: "true"}, 0)
	if err == nil || ctx.Err() != nil || !slowLogin.MatchString(err.Error()) {
		return err
	}
	patient := &Remote{config: r.config, local: r.local}
	patient.config.ConnectTimeout = max(r.config.ConnectTimeout, slowLoginTimeout/4)
	_, err = patient.run(ctx, Command{Path: "true"}, 0)
	return err
}

// slowLogin matches ssh's errors for a host that has accepted the connection, and has then been silent for too long.
var slowLogin = regexp.MustCompile(`during banner exchange|Connection to \S+ port \d+ timed out|not responding|from master failed`)
