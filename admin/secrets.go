package admin

import (
	"context"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/pgherd/pgherd/admin/internal/ownwords"
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/report"
	"github.com/pgherd/pgherd/sqlparse"
)

// Shell commands in the configuration may contain tokens and passwords, and may print them. Only
// administrators see these commands and their output. The same goes for the errors of statements, which may quote the
// applications' data, and for mistyped statements, whose constants cannot be told from names.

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

const maskedValue = "***"

// recordedValue returns the value of SET for the events. It is masked unless stats users would see it in pool_settings,
// so a password that is given for a mistyped key stays secret too.
func recordedValue(d Deps, name, value string) string {
	key, translated, _, invalid := translateSetting(d, name, value)
	if next, err := d.Config().With(key, translated); err == nil && invalid == nil {
		for _, s := range next.Settings() {
			if s.Key == key && !strings.Contains(s.Redacted(), maskedValue) {
				return value
			}
		}
	}
	return maskedValue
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

// commandFailure matches the error of a shell command up to the command's output. Other errors quote it, and so
// do the reasons, findings, jobs and events that are made of those, including the ones that earlier versions saved.
// It also matches the start of a quoted server log, which has statements and the output of restore_command.
var commandFailure = func() *regexp.Regexp {
	var keys []string
	for _, d := range config.Declarations() {
		if d.Command {
			keys = append(keys, regexp.QuoteMeta(d.Key))
		}
	}
	return regexp.MustCompile(`(` + strings.Join(keys, "|") + `) failed: (signal: |interrupted: )?[^:]*: |last lines of [^:]*:\s`)
}()

// withoutOutput masks the output of a shell command in text. Output is arbitrary, so nothing after it is shown.
func withoutOutput(text string) string {
	if strings.Contains(text, " failed: ") || strings.Contains(text, "last lines of ") { // This spares most texts the pattern.
		if at := commandFailure.FindStringIndex(text); at != nil {
			return text[:at[1]] + maskedValue
		}
	}
	return text
}

// quotedError matches a text that quotes an error with a SQLSTATE. Where that error begins is unknown, so the first
// group ends at the first colon. The second group is the code.
var quotedError = regexp.MustCompile(`(?s)^(.*?: )?.*\(SQLSTATE (\w{5})\)`)

// withoutErrorMessage leaves only the SQLSTATE of a quoted error.
func withoutErrorMessage(text string) string {
	return quotedError.ReplaceAllString(text, "${1}"+maskedValue+" (SQLSTATE ${2})")
}

// mayQuoteData reports whether text has the error of a statement, as opposed to that of a login or a connection. A
// client's own code can raise any SQLSTATE.
func mayQuoteData(text string) bool {
	if !strings.Contains(text, "(SQLSTATE ") { // This spares most texts the pattern.
		return false
	}
	connectionClasses := []string{"08", "28", "3D", "53", "57"}
	m := quotedError.FindStringSubmatch(text)
	return m != nil && (strings.Contains(text, report.HaveFailed) || !slices.Contains(connectionClasses, m[2][:2]))
}

// hideSecrets masks the output of commands and the errors of statements in a row.
func hideSecrets(row []any) {
	afterClientError := false
	for i, value := range row {
		text, _ := value.(string)
		shown := withoutOutput(text)
		if afterClientError { // The hint of a finding may be that of the error.
			shown = ownwords.Filter(nil).Apply(shown)
		}
		if mayQuoteData(shown) {
			shown, afterClientError = withoutErrorMessage(shown), strings.Contains(shown, report.HaveFailed)
		}
		if shown != text {
			row[i] = shown
		}
	}
}

var failedStatements = sync.OnceValue(func() *sqlparse.Parser { return sqlparse.New(1000) })

// visibleStatement returns a normalized statement that no server has accepted, as the console's user may see it.
func visibleStatement(ctx context.Context, text string) string {
	if text == "" || seesSecrets(ctx) || failedStatements().Parse([]byte(text)).Kind != sqlparse.Unknown {
		return text
	}
	return maskedValue
}
