package admin

import (
	"context"
	"regexp"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/config"
)

// Shell commands in the configuration may contain tokens and passwords, and may print them. Only
// administrators see these commands and their output.

// adminKey marks the context of a statement that an administrator runs.
type adminKey struct{}

func withPrivilege(ctx context.Context, p privilege) context.Context {
	return context.WithValue(ctx, adminKey{}, p == privilegeAdmin)
}

func seesSecrets(ctx context.Context) bool { return ctx.Value(adminKey{}) == true }

// visibleValue returns the value of a setting as the statement's user may see it.
func visibleValue(ctx context.Context, s config.Setting) string {
	if seesSecrets(ctx) {
		return s.Value
	}
	return s.Redacted()
}

// hookOutcome matches the text of a hook's event up to the hook's output. Events that were saved by
// earlier versions, or come from other members of a fleet, have only this text.
var hookOutcome = regexp.MustCompile(`^\w[\w.]* (finished after [^:]*|failed after [^:]*: (signal: )?[^:]*)`)

// visibleText returns the text of an event as the statement's user may see it.
func visibleText(ctx context.Context, e cluster.Event) string {
	if e.Kind != cluster.EventHook || seesSecrets(ctx) {
		return e.Text
	}
	outcome := hookOutcome.FindString(e.Text)
	if outcome != e.Text {
		outcome += ": ***"
	}
	return outcome
}
