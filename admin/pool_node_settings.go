package admin

import (
	"context"
	"slices"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/report"
)

// poolNodeSettings shows PostgreSQL's parameters on each node that answers.
func poolNodeSettings(d Deps) view {
	v := view{name: "pool_node_settings", privilege: privilegeStats,
		help:  "PostgreSQL's parameters on each node, and whether they differ or await a restart",
		notes: "It queries every node each time, and lists those that answer."}
	type row struct {
		report.Parameter
		node                 cluster.NodeID
		differs, showPending bool
	}
	fetch := func(ctx context.Context) (rows []row, _ error) {
		if d.Parameters == nil {
			return nil, nil
		}
		nodes := d.Parameters.Settings(ctx)
		differing := report.DifferingParameters(nodes)
		for _, n := range nodes {
			for _, p := range n.Parameters {
				r := row{Parameter: p, node: n.Node, differs: slices.Contains(differing, p.Name),
					showPending: p.PendingRestart && !n.FilesUnread && n.FileError == ""}
				if p.MayHoldSecret() && !seesSecrets(ctx) {
					r.Value, r.showPending = "***", false
				}
				rows = append(rows, r)
			}
		}
		return rows, context.Cause(ctx)
	}
	return withColumns(v, fetch, []column[row]{
		{"node_id", typeInt4, "Number of the node.", func(p *row) any { return int(p.node) }},
		{"name", typeText, "Name of the parameter.", func(p *row) any { return p.Name }},
		{"setting", typeText, "Its value. Only administrators see commands and the parameters of extensions.",
			func(p *row) any { return p.Value }},
		{"source", typeText, "`source` in `pg_settings`.", func(p *row) any { return p.Source }},
		{"differs", typeBool, "Whether the nodes have different values. It ignores the parameters that pgherd " +
			"manages or that identify a node.",
			func(p *row) any { return p.differs }},
		{"pending_restart", typeBool, "Whether the node's files have a value that needs a restart, even before a " +
			"reload.",
			func(p *row) any { return p.PendingRestart }},
		{"pending_setting", typeText, "That value.", func(p *row) any { return nullUnless(p.showPending, p.Pending) }},
	})
}
