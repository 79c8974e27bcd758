package admin

import (
	"context"
	"errors"
	"time"

	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
)

// guestQueryTimeout limits a query of a user who is neither an administrator nor a stats user.
const guestQueryTimeout = 5 * time.Second

// guestLimiter lets unprivileged users run only one query at a time, across all sessions. These users
// must be able to query the system catalogs, because drivers and psql do so, but such a query can be
// arbitrarily expensive.
type guestLimiter chan struct{}

func newGuestLimiter() guestLimiter { return make(guestLimiter, 1) }

// limit wraps run so that it waits for the limiter. The wait and the query together may take
// guestQueryTimeout.
func (n guestLimiter) limit(run runFunc) runFunc {
	return func(ctx context.Context, progress func(string)) ([][]any, error) {
		timeoutErr := wire.NewError(sqlstate.QueryCanceled, "canceling statement: queries of unprivileged users are limited to %v", guestQueryTimeout).
			WithHint("users in console.stats_users or console.admin_users do not have this limit")
		ctx, cancel := context.WithTimeoutCause(ctx, guestQueryTimeout, timeoutErr)
		defer cancel()
		select {
		case n <- struct{}{}:
			defer func() { <-n }()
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
