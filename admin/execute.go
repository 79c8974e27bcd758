package admin

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"sync"
	"time"

	"github.com/jackc/pgproto3/v2"

	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
)

// commandResult is the result of a runFunc.
type commandResult struct {
	rows [][]any
	err  error
}

// run checks the user's privilege, executes a statement and waits for its result.
func (s *session) run(ctx context.Context, stmt *statement, args []any) ([][]any, error) {
	if s.isReplaced() {
		return nil, errReplaced
	}
	if !s.privilege().covers(stmt.privilege) {
		s.log.Warn("console command denied", "user", s.user, "command", stmt.text)
		return nil, permissionDenied(stmt.command, s.user)
	}
	ctx = context.WithValue(withPrivilege(ctx, s.privilege()), callerKey{}, Caller{s.user, s.startup.Client})
	run := stmt.bound(s.account, args)
	if stmt.hasEffect() {
		run = s.selected.deps.takeover.guard(stmt, run)
	} else if s.selected.deps.fleet() != nil {
		run = s.discardIfReplaced(run)
	}
	if stmt.query != nil {
		maps.Copy(s.env.Settings, s.parameters.shown())
		run = withTimeout(s.parameters.queryTimeout(), run)
	} else {
		run = withTimeout(s.parameters.commandTimeout(), run)
	}
	switch {
	case stmt.query != nil && s.privilege() == privilegeNone:
		return s.supervise(ctx, s.guestLimiter.limit(run))
	case stmt.privilege != privilegeAdmin:
		return s.supervise(ctx, run)
	case stmt.hasEffect() && s.parameters.isReadOnly():
		return nil, wire.NewError(sqlstate.ReadOnlyTransaction,
			"cannot execute %s in a read-only transaction", stmt.name()).
			WithHint("end the transaction, or run SET default_transaction_read_only = off")
	}
	return s.runAndRecord(ctx, stmt, run)
}

// runAndRecord executes an administrator's command, and adds it to the log and the events.
func (s *session) runAndRecord(ctx context.Context, stmt *statement, run runFunc) ([][]any, error) {
	s.log.Info("console command started", "user", s.user, "command", stmt.text)
	var record commandRecord
	if stmt.hasEffect() && stmt.jobs != startsJob { // A job adds its own events.
		record = recordStart(s.events, callerOf(ctx), stmt, nil)
	}
	if stmt.hasEffect() {
		s.warnBeforeCommand(stmt.name())
	}
	began := time.Now()
	rows, err := s.supervise(ctx, run)
	record.end(err, nil)
	if err != nil {
		s.log.Warn("console command failed", "user", s.user, "command", stmt.text, "elapsed", time.Since(began), "error", err)
	} else {
		s.log.Info("console command finished", "user", s.user, "command", stmt.text, "elapsed", time.Since(began))
	}
	return rows, err
}

func permissionDenied(c *command, user string) error {
	return wire.NewError(sqlstate.InsufficientPrivilege, "permission denied for %s", c.name()).
		WithHintf("%s; %q is not one of them", map[privilege]string{
			privilegeAdmin: "only users in console.admin_users may run this command",
			privilegeStats: "only users in console.stats_users or console.admin_users may read this view",
		}[c.privilege], user)
}

// supervise runs a command on its own goroutine. Until the command returns, supervise forwards its
// notices, and cancels it on a cancel request or a failed write.
func (s *session) supervise(ctx context.Context, run runFunc) ([][]any, error) {
	if ctx.Err() != nil {
		return nil, s.classifyError(ctx, ctx.Err())
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	queue := newProgressQueue(time.Now())
	done := make(chan commandResult, 1)
	go func() {
		var rows [][]any
		err := catchPanic(s.log, func() (err error) {
			rows, err = run(ctx, func(text string) { queue.add(text, time.Now()) })
			return err
		})
		done <- commandResult{rows, err}
	}()
	for {
		select {
		case <-s.cancels:
			cancel(errCancelRequest)
		case <-queue.wake:
			if s.sendNotices(queue.drain()) != nil {
				cancel(errClientGone)
			}
		case o := <-done:
			s.sendNotices(queue.drain())
			return o.rows, s.classifyError(ctx, o.err)
		}
	}
}

// classifyError returns a command's error, marked as a shutdown or a cancellation if one of those
// interrupted the command.
func (s *session) classifyError(ctx context.Context, err error) error {
	if err == nil {
		return nil
	}
	select {
	case <-s.shutdown:
		return errors.Join(errShutdown, err)
	default:
		return asCancelError(ctx, err)
	}
}

// sendNotices sends the texts as notices and flushes them.
func (s *session) sendNotices(texts []string) error {
	for _, text := range texts {
		notice := errorResponse("NOTICE", wire.NewError(sqlstate.SuccessfulCompletion, "%s", text))
		s.out.add((*pgproto3.NoticeResponse)(notice))
	}
	return s.out.flush()
}

// guestQueryTimeout limits a query of a user who is neither an administrator nor a stats user.
const guestQueryTimeout = 5 * time.Second

// guestLimiter lets unprivileged users run only one query at a time, across all sessions. These users
// must be able to query the system catalogs, because drivers and psql do so, but such a query can be
// arbitrarily expensive.
type guestLimiter chan struct{}

func newGuestLimiter() guestLimiter { return make(guestLimiter, 1) }

// limit wraps run so that it waits for the limiter. The wait and the query together may take
// guestQueryTimeout.
func (l guestLimiter) limit(run runFunc) runFunc {
	return func(ctx context.Context, progress func(string)) ([][]any, error) {
		timeoutErr := wire.NewError(sqlstate.QueryCanceled, "canceling statement: queries of unprivileged users are limited to %v", guestQueryTimeout).
			WithHint("users in console.stats_users or console.admin_users do not have this limit")
		ctx, cancel := context.WithTimeoutCause(ctx, guestQueryTimeout, timeoutErr)
		defer cancel()
		select {
		case l <- struct{}{}:
			defer func() { <-l }()
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
		rows, err := run(ctx, progress)
		if err != nil && errors.Is(context.Cause(ctx), timeoutErr) {
			err = timeoutErr
		}
		return rows, err
	}
}

// progressQueue passes progress messages from a command to its session, so that the command never waits
// for the client.
type progressQueue struct {
	began time.Time
	wake  chan struct{} // wake has one slot, which is full while messages are pending.

	mu    sync.Mutex
	texts []string
}

func newProgressQueue(began time.Time) *progressQueue {
	return &progressQueue{began: began, wake: make(chan struct{}, 1)}
}

// add queues a message, with the time since the command started appended.
func (q *progressQueue) add(text string, now time.Time) {
	q.mu.Lock()
	q.texts = append(q.texts, fmt.Sprintf("%s (%.3f s)", text, now.Sub(q.began).Seconds()))
	q.mu.Unlock()
	select {
	case q.wake <- struct{}{}:
	default:
	}
}

// drain returns the messages that were queued since the last call.
func (q *progressQueue) drain() []string {
	q.mu.Lock()
	defer q.mu.Unlock()
	texts := q.texts
	q.texts = nil
	return texts
}
