package admin

import (
	"context"
	"slices"

	"github.com/pgherd/pgherd/admin/internal/livesql"
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/report"
	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
)

// obstacleKind returns the value under which EXPLAIN and CHECK list an obstacle.
func obstacleKind(o report.Finding) string {
	if o.Transient {
		return "waits"
	}
	return "refused"
}

// planRows returns the rows of EXPLAIN for a plan. The columns are kind, number, text and hint.
func planRows(p report.Plan) [][]any {
	var rows [][]any
	if p.Diagnosis != "" {
		rows = append(rows, []any{"diagnosis", 1, p.Diagnosis, nil})
	}
	if p.Loss != "" {
		rows = append(rows, []any{"loss", 1, p.Loss, "this data exists only on that node and will be discarded permanently; " +
			"if it matters, inspect the node first"})
	}
	for i, step := range p.Steps {
		rows = append(rows, []any{"step", i + 1, step, nil})
	}
	for i, warning := range p.Warnings {
		rows = append(rows, []any{"warning", i + 1, warning, nil})
	}
	for i, o := range p.Obstacles {
		rows = append(rows, []any{obstacleKind(o), i + 1, o.Problem, nullIfZero(o.Hint)})
	}
	return rows
}

// explainPromote returns the command that shows the plan of PROMOTE NODE without executing it.
func explainPromote(d Deps) command {
	return command{
		words:   []string{"EXPLAIN", "PROMOTE", "NODE"},
		usage:   "n [SWITCHOVER | FORCE]",
		help:    "show the steps that PROMOTE NODE would take and every reason to refuse it, without changing anything",
		columns: planColumns(),
		parse: withPromoteArgs(d.Topology, func(ctx context.Context, node cluster.NodeID, mode report.PromoteMode, _ func(string)) ([][]any, error) {
			plan, err := planPromote(ctx, d, node, mode)
			return planRows(plan), err
		}),
	}
}

// explainRecover returns the command that shows the plan of RECOVER NODE without executing it.
func explainRecover(d Deps) command {
	return command{
		words:   []string{"EXPLAIN", "RECOVER", "NODE"},
		usage:   recoverUsage,
		help:    "show the diagnosis, the steps that RECOVER NODE would take and every reason to refuse it, without changing anything",
		columns: planColumns(),
		parse: func(a *args) (runFunc, error) {
			r, err := parseRecoverArgs(a)
			return func(ctx context.Context, _ func(string)) (rows [][]any, err error) {
				err = r.resolve(ctx, d.Topology, func(ctx context.Context, node cluster.NodeID, o RecoverOptions) error {
					plan, err := d.Recovery.ExplainRecover(ctx, node, o)
					harm, unknown := planNode(ctx, d, node, report.RecoverNode, false)
					plan.Warnings = append(plan.Warnings, harm.Warnings...)
					if unknown != nil {
						plan.Warnings = append(plan.Warnings, unknownHarm(unknown))
					}
					rows = planRows(plan)
					return err
				})
				return rows, err
			}, err
		},
	}
}

// explainNode returns the command that shows the plan of ATTACH NODE, DETACH NODE or RESTART NODE. verb is the first word.
func explainNode(d Deps, verb string, explained report.NodeCommand) command {
	usage := "n"
	if explained == report.DetachNode {
		usage += " [GRACEFULLY]"
	}
	return command{
		words:   []string{"EXPLAIN", verb, "NODE"},
		usage:   usage,
		help:    "show the steps that " + verb + " NODE would take, its warnings and why it would be refused, without changing anything",
		columns: planColumns(),
		parse: func(a *args) (runFunc, error) {
			number, err := a.number("a node number")
			if err != nil {
				return nil, err
			}
			graceful := explained == report.DetachNode && a.try("GRACEFULLY")
			return func(ctx context.Context, _ func(string)) ([][]any, error) {
				node, err := findNode(d.Topology, number)
				if err != nil {
					return nil, err
				}
				plan, err := planNode(ctx, d, node, explained, graceful)
				return planRows(plan), err
			}, a.endWithBackground()
		},
	}
}

// explainRoute lists EXPLAIN ROUTE in HELP. In the console the command always fails, because console
// statements are not routed.
func explainRoute() command {
	return command{words: []string{"EXPLAIN", "ROUTE"}, usage: "statement", privilege: privilegeNone,
		help: "show which node a statement would be sent to, and why; available in every database except the console",
		parse: func(a *args) (runFunc, error) {
			a.rest()
			return nil, wire.NewError(sqlstate.FeatureNotSupported, "cannot explain a route in the console: its statements are not sent to a node").
				WithHint("run EXPLAIN ROUTE in a session on any other database")
		}}
}

// planColumns returns the columns of the EXPLAIN commands.
func planColumns() []livesql.Column {
	return slices.Insert(textColumns("kind", "text", "hint"), 1, livesql.Column{Name: "number", Type: livesql.Int4})
}
