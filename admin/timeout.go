package admin

import (
	"context"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/durations"
	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
)

// defaultTimeout is the default statement_timeout of a console session.
const defaultTimeout = 30 * time.Second

// parseGUCDuration reads a number of milliseconds, or a number with a unit, as in 5s.
func parseGUCDuration(value string) (_ time.Duration, valid bool) {
	d, err := durations.Parse(strings.TrimSpace(value), time.Millisecond)
	return d, err == nil && d >= 0 && d <= math.MaxInt32*time.Millisecond
}

// formatGUCDuration formats a duration as PostgreSQL's SHOW prints it.
func formatGUCDuration(d time.Duration) string {
	for _, unit := range []struct {
		name   string
		length time.Duration
	}{{"d", 24 * time.Hour}, {"h", time.Hour}, {"min", time.Minute}, {"s", time.Second}} {
		if d >= unit.length && d%unit.length == 0 {
			return strconv.FormatInt(int64(d/unit.length), 10) + unit.name
		}
	}
	if d == 0 {
		return "0"
	}
	return strconv.FormatInt(d.Milliseconds(), 10) + "ms"
}

// withTimeout wraps run so that it is canceled after limit, unless that is 0. It sets no deadline, because a command
// must undo its work as after a cancel request.
func withTimeout(limit time.Duration, run runFunc) runFunc {
	if limit == 0 {
		return run
	}
	return func(ctx context.Context, progress func(string)) ([][]any, error) {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		timer := time.AfterFunc(limit, cancel)
		rows, err := run(ctx, progress)
		if timer.Stop() || outcomeOf(err) != cluster.Canceled {
			return rows, err
		}
		e := wire.NewError(sqlstate.QueryCanceled, "canceling statement due to statement timeout").
			WithHintf("the timeout is %s; SET statement_timeout changes it for this session", formatGUCDuration(limit))
		if err != context.Canceled {
			e.Detail = err.Error()
		}
		return nil, e
	}
}
