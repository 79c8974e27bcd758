package cache

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/sleep"
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/server/cache/depends"
)

const (
	// stampTimeout limits the wait for the decoded commits to become visible before an analysis.
	stampTimeout = 100 * time.Millisecond
	// decodeTimeout limits the wait for the WAL that was written during an analysis.
	decodeTimeout = 2 * time.Second
)

// analyze asks the primary what a statement depends on. It must not run on an event loop. A wait that times
// out costs only a later analysis, because the Result's positions say what has been proven.
func (c *Cache) analyze(ctx context.Context, scope depends.Scope, request depends.Request) (depends.Result, error) {
	s := c.current()
	if s == nil {
		return depends.Result{}, errors.New(c.tracker.Problem())
	}
	decoded := s.Decoded()
	await(ctx, stampTimeout, func() bool { s.Want(); return s.Visible() >= decoded })
	stamp := depends.Stamp{Stream: s.number, Visible: s.Visible()}
	r, err := c.analyzer.Analyze(ctx, scope, request)
	r.Stamp = stamp
	if r.HasNewTrees() && await(ctx, decodeTimeout, func() bool { return s.Decoded() >= r.Until }) && s.describes(&r) && s.Alive() {
		c.analyzer.Trees.Keep(&r)
	}
	return r, err
}

// await polls a condition, and reports whether it has come true in time.
func await(ctx context.Context, timeout time.Duration, condition func() bool) bool {
	for deadline := time.Now().Add(timeout); !condition(); {
		if time.Now().After(deadline) || !sleep.For(ctx, time.Millisecond) {
			return false
		}
	}
	return true
}

// lastCatalogChange returns the end of the last commit that may have changed the catalog behind an analysis.
func (s *stream) lastCatalogChange(r *depends.Result) cluster.LSN {
	return s.LastChange(r.Database, r.Catalogs)
}

// describes reports whether no change of the catalog that has been decoded so far voids an analysis.
func (s *stream) describes(r *depends.Result) bool {
	return r.Stamp.Stream == s.number && s.lastCatalogChange(r) <= r.Stamp.Visible
}

// Explain says whether a statement can be cached, and if not, why. It asks the primary, so it must not run
// on an event loop.
func (c *Cache) Explain(ctx context.Context, scope Scope, sql []byte) string {
	if problem := c.tracker.Problem(); problem != "" {
		return "not at the moment, because " + problem
	}
	request := depends.Request{SQL: sql}
	result, err := c.analyze(ctx, scope.forAnalysis(), request)
	if e, ok := errors.AsType[*wire.Error](err); ok {
		return "no, because the primary reports an error: " + e.Message
	}
	switch {
	case errors.Is(err, depends.ErrLogBudget):
		return "not at the moment, because " + depends.ErrLogBudget.Error()
	case err != nil:
		return "not known: " + err.Error()
	case result.Refusal != "":
		return "no, because " + result.Refusal
	case !result.AllowsText(sql):
		return "no, because a constant may stand for the current date or time"
	case result.MissingSetting(scope.Settings) != "":
		return "no, because the statement reads the setting " + result.MissingSetting(scope.Settings) + ", which may differ between nodes"
	case c.usage.of(&scope, depends.AppendTemplate(nil, request)).paused(time.Now()):
		return "not at the moment, because its recent answers were not used before they became obsolete"
	case len(result.Tables) == 0:
		return "yes; it depends on no table"
	}
	return "yes; it depends on " + strings.Join(result.Tables, ", ")
}
