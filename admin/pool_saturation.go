package admin

import (
	"cmp"
	"context"
	"slices"

	"github.com/pgherd/pgherd/admin/internal/livesql"
	"github.com/pgherd/pgherd/internal/report"
)

// saturationColumn holds the fraction of a pool that is in use.
var saturationColumn = livesql.Column{Name: "saturation", Type: livesql.Numeric, Scale: 2}

// poolSaturation shows how full each pool is. Unlike the view pools, it does not sum over the nodes,
// because the size limits each node's pool separately.
func poolSaturation(d Deps) view {
	return view{name: "pool_saturation", help: "how full each pool is, fullest first", privilege: privilegeStats,
		columns: append(columns("node_id:i database:s username:s size:i active:i idle:i waiting:i"), saturationColumn),
		rows: func(context.Context) (rows [][]any, err error) {
			for _, p := range fullestFirst(d.Traffic.Pools()) {
				rows = append(rows, []any{p.Node, p.Database, p.User, p.Size, p.Active, p.Idle, p.Waiting, p.Saturation()})
			}
			return rows, nil
		}}
}

func fullestFirst(pools []report.Pool) []report.Pool {
	return slices.SortedFunc(slices.Values(pools), func(a, b report.Pool) int {
		return cmp.Or(cmp.Compare(b.Saturation(), a.Saturation()), cmp.Compare(b.Waiting, a.Waiting),
			cmp.Compare(a.Database, b.Database), cmp.Compare(a.User, b.User), cmp.Compare(a.Node, b.Node))
	})
}
