package admin

import "github.com/pgherd/pgherd/internal/report"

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
