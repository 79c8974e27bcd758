package cache

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/server/cache/depends"
)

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
