package admin

import (
	"context"
	"errors"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
)

// defaultTimeout is the default statement_timeout of a console session.
const defaultTimeout = 30 * time.Second

// timeoutCommands returns the commands that show, set and reset statement_timeout, which limits the
// session's queries.
func (s *session) timeoutCommands() commandTable {
	const name = "STATEMENT_TIMEOUT"
	reset := func() { s.timeout = defaultTimeout }
	show := showSettingCommand("statement_timeout", "", "STATEMENT_TIMEOUT")
	show.parse = noArgs(func(context.Context, func(string)) ([][]any, error) {
		return [][]any{{formatGUCDuration(s.timeout)}}, nil
	})
	return commandTable{
		show, s.setTimeout("SET", name), s.setTimeout("SET", "SESSION", name),
		ignoringArgs("SET SESSION", "SET", nil),
		ignoringArgs("RESET STATEMENT_TIMEOUT", "RESET", reset), ignoringArgs("RESET ALL", "RESET", func() { reset(); s.resetCluster() }),
		ignoringArgs("DISCARD ALL", "DISCARD ALL", func() { reset(); s.resetCluster(); s.deallocateAll() }),
	}
}

// setTimeout returns the command SET statement_timeout. The value is in milliseconds or has a unit, as
// in '5s'. 0 means no limit.
func (s *session) setTimeout(words ...string) command {
	return command{
		words:     words,
		privilege: privilegeNone,
		tag:       "SET",
		parse: func(a *args) (runFunc, error) {
			if !a.try("TO") && !a.trySymbol("=") {
				return nil, a.fail()
			}
			limit, err := a.timeout()
			if err != nil {
				return nil, err
			}
			return func(context.Context, func(string)) ([][]any, error) {
				s.timeout = limit
				return nil, nil
			}, a.end()
		},
	}
}

func (a *args) timeout() (time.Duration, error) {
	value := a.peek()
	if value.kind == tokenEnd || value.kind == tokenSymbol {
		a.expected = append(a.expected, "a number of milliseconds")
		return 0, a.fail()
	}
	a.next()
	if value.is("DEFAULT") {
		return defaultTimeout, nil
	}
	text := strings.TrimSpace(value.literal())
	unit := strings.TrimLeft(text, "0123456789.")
	n, err := strconv.ParseFloat(text[:len(text)-len(unit)], 64)
	unitLength, known := map[string]time.Duration{"": time.Millisecond, "us": time.Microsecond, "ms": time.Millisecond, "s": time.Second,
		"min": time.Minute, "h": time.Hour, "d": 24 * time.Hour}[strings.TrimSpace(unit)]
	if err != nil || !known || n*float64(unitLength) > math.MaxInt32*float64(time.Millisecond) {
		return 0, value.invalid("invalid value for parameter \"statement_timeout\": %q", text).
			WithHint(`use a number of milliseconds, or a number with one of the units "us", "ms", "s", "min", "h" and "d"`)
	}
	return time.Duration(n * float64(unitLength)), nil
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

// withTimeout wraps run so that it is canceled after the session's statement_timeout.
func (s *session) withTimeout(run runFunc) runFunc {
	if s.timeout == 0 {
		return run
	}
	limit := s.timeout
	return func(ctx context.Context, progress func(string)) ([][]any, error) {
		timeoutErr := wire.NewError(sqlstate.QueryCanceled, "canceling statement due to statement timeout").
			WithHintf("the timeout is %s; SET statement_timeout changes it for this session", formatGUCDuration(limit))
		ctx, cancel := context.WithTimeoutCause(ctx, limit, timeoutErr)
		defer cancel()
		rows, err := run(ctx, progress)
		if err != nil && errors.Is(context.Cause(ctx), timeoutErr) {
			err = timeoutErr
		}
		return rows, err
	}
}
