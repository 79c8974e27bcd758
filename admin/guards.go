package admin

import (
	"context"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/pgherd/pgherd/admin/internal/livesql"
	"github.com/pgherd/pgherd/internal/report"
	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/sqlparse"
)

// Guards is the console's interface to the rules for statements. In a fleet, ChangeRule and
// CancelStatement act on all members.
type Guards interface {
	ChangeRule(ctx context.Context, change report.RuleChange, progress func(string)) error
	// CancelStatement cancels the running and the waiting executions of a statement, and returns their
	// number.
	CancelStatement(ctx context.Context, id string) (int, error)
	Rules() []report.RuleStatus // Rules returns the rules in this process, oldest first.
}

// poolRules shows the rules that BLOCK STATEMENT and LIMIT STATEMENT have made.
func poolRules(guards Guards) view {
	v := view{name: "pool_rules", privilege: privilegeStats,
		help: "blocked and limited statements"}
	fetch := listed(func() []report.RuleStatus {
		if guards == nil {
			return nil
		}
		return guards.Rules()
	})
	return withColumns(v, fetch, []column[report.RuleStatus]{
		{"id", typeText, "ID of the statement.", func(r *report.RuleStatus) any { return r.ID }},
		{"action", typeText, "What the [rule](guards.md) does: `block` or `limit`.",
			func(r *report.RuleStatus) any { return ruleAction(r.Rule) }},
		{"max_running", typeInt4, "Limit of concurrent executions in each process.",
			func(r *report.RuleStatus) any { return nullIfZero(r.Limit) }},
		{"running", typeInt4, "Executions in progress.", func(r *report.RuleStatus) any { return r.Running }},
		{"waiting", typeInt4, "Executions that are queued.", func(r *report.RuleStatus) any { return r.Waiting }},
		{"delayed", typeInt8, "Executions that have had to wait.", func(r *report.RuleStatus) any { return r.Delayed }},
		{"refused", typeInt8, "Executions that the rule has refused.",
			func(r *report.RuleStatus) any { return r.Refused }},
		{"created", typeTime, "When the rule was made.", func(r *report.RuleStatus) any { return r.Created }},
		{"expires", typeTime, "When it ends, or null.",
			func(r *report.RuleStatus) any { return nullIfZero(r.Expires) }},
		{"query", typeText, "The statement without its constants, if known.",
			func(r *report.RuleStatus) any { return nullIfZero(r.Text) }},
	})
}

func ruleAction(r report.Rule) string {
	if r.Blocks() {
		return "block"
	}
	return "limit"
}

// guardDeps holds what the commands for statements need.
type guardDeps struct {
	guards  Guards
	traffic Traffic
}

// guardCommands returns the commands that act on a statement of pool_statements.
func guardCommands(guards Guards, traffic Traffic) commandTable {
	d := guardDeps{guards, traffic}
	return commandTable{
		statementCommand(d, "BLOCK", "[FOR 'duration']", "make every new execution of a statement fail; SHOW POOL_STATEMENTS lists the ids",
			func(a *args, id string) (runFunc, error) { return d.parseRule(a, report.Rule{ID: id}) }),
		statementCommand(d, "LIMIT", "TO n [FOR 'duration']", "let a statement run only n times at once in each pgherd; further executions wait",
			d.parseLimit),
		statementCommand(d, "UNBLOCK", "", "lift the block or the limit of a statement", d.parseUnblock),
		statementCommand(d, "CANCEL", "", "cancel the running and the waiting executions of a statement", d.parseCancel),
	}
}

// statementCommand returns the command "verb STATEMENT 'id' ...". parseRest parses what follows the ID.
func statementCommand(d guardDeps, verb, usage, help string, parseRest func(a *args, id string) (runFunc, error)) command {
	return command{
		words: []string{verb, "STATEMENT"},
		usage: strings.TrimSpace("'id' " + usage),
		help:  help,
		tag:   verb + " STATEMENT",
		parse: func(a *args) (runFunc, error) {
			if d.guards == nil {
				return nil, wire.NewError(sqlstate.FeatureNotSupported, "this console has no rules for statements")
			}
			id, err := a.statementID()
			if err != nil {
				return nil, err
			}
			return parseRest(a, id)
		},
	}
}

// statementID consumes the quoted ID of a statement.
func (a *args) statementID() (string, error) {
	t, err := a.quoted("the id of a statement in single quotes")
	if err != nil {
		return "", err
	}
	id := strings.ToLower(t.literal())
	if _, err := strconv.ParseUint(id, 16, 64); err != nil || len(id) != sqlparse.IDLength {
		return "", t.invalid("%s is not the id of a statement", t.text).
			WithHintf("an id has %d hexadecimal digits; SHOW POOL_STATEMENTS lists the ids", sqlparse.IDLength)
	}
	return id, nil
}

// quoted consumes a string literal. what describes it in the syntax error.
func (a *args) quoted(what string) (token, error) {
	if t := a.peek(); t.kind == tokenQuoted && t.text[0] == '\'' {
		return a.next(), nil
	}
	a.expected = append(a.expected, what)
	return token{}, a.fail()
}

func (d guardDeps) parseLimit(a *args, id string) (runFunc, error) {
	if !a.try("TO") {
		return nil, a.fail()
	}
	t, err := a.number("a number of concurrent executions")
	if err != nil {
		return nil, err
	}
	limit, err := strconv.ParseInt(t.text, 10, 32)
	if err != nil || limit == 0 {
		return nil, t.invalid("the limit must be between 1 and %d", math.MaxInt32).WithHint("use BLOCK STATEMENT to allow no execution")
	}
	return d.parseRule(a, report.Rule{ID: id, Limit: int(limit)})
}

// parseRule parses the optional FOR clause, and returns the function that adds the rule.
func (d guardDeps) parseRule(a *args, rule report.Rule) (runFunc, error) {
	var lifetime time.Duration
	if a.try("FOR") {
		t, err := a.quoted("a duration in single quotes, such as '10min'")
		if err != nil {
			return nil, err
		}
		var ok bool
		lifetime, ok = livesql.ParseDuration(t.literal())
		if !ok {
			return nil, t.invalid("invalid duration %s", t.text).WithHint("use a positive number with a unit, such as '30s', '10min' or '2h', up to ten years")
		}
	}
	return func(ctx context.Context, progress func(string)) ([][]any, error) {
		return nil, d.addRule(ctx, rule, lifetime, progress)
	}, a.end()
}

// addRule adds a rule that ends after lifetime, or never if that is 0.
func (d guardDeps) addRule(ctx context.Context, rule report.Rule, lifetime time.Duration, progress func(string)) (err error) {
	if rule.Text, err = d.statementText(ctx, rule.ID); err != nil {
		return err
	}
	if f := sqlparse.New(1).Parse([]byte(rule.Text)); rule.Text != "" && f.ID() == rule.ID && len(f.RuleIDs()) == 0 {
		return wire.NewError(sqlstate.FeatureNotSupported, "cannot block or limit %q, because sessions must be able to begin and end transactions", rule.Text)
	}
	rule.Created = time.Now().Round(0)
	if lifetime > 0 {
		rule.Expires = rule.Created.Add(lifetime)
	}
	if err := d.guards.ChangeRule(ctx, report.RuleChange{Rule: rule}, progress); err != nil {
		return err
	}
	if rule.Text == "" {
		progress("the rule is in effect, but pool_statements of this pgherd has no statement " + rule.ID + "; check the id")
	}
	if rule.Blocks() {
		progress("executions that are already running continue; CANCEL STATEMENT '" + rule.ID + "' ends them")
	}
	return nil
}

// statementText returns the normalized text of a statement, or "" if this process does not know it.
func (d guardDeps) statementText(ctx context.Context, id string) (string, error) {
	for _, r := range d.guards.Rules() {
		if r.ID == id && r.Text != "" {
			return r.Text, nil
		}
	}
	all, err := d.traffic.Statements(ctx)
	for i := range all {
		if all[i].ID == id {
			return all[i].Text, nil
		}
	}
	return "", err
}

func (d guardDeps) parseUnblock(a *args, id string) (runFunc, error) {
	return func(ctx context.Context, progress func(string)) ([][]any, error) {
		return nil, d.guards.ChangeRule(ctx, report.RuleChange{Rule: report.Rule{ID: id}, Remove: true}, progress)
	}, a.end()
}

func (d guardDeps) parseCancel(a *args, id string) (runFunc, error) {
	return func(ctx context.Context, progress func(string)) ([][]any, error) {
		n, err := d.guards.CancelStatement(ctx, id)
		progress(fmt.Sprintf("executions that were sent a cancel request: %d", n))
		return nil, err
	}, a.end()
}
