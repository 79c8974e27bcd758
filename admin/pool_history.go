package admin

import (
	"cmp"
	"context"
	"slices"

	"github.com/pgherd/pgherd/admin/internal/livesql"
	"github.com/pgherd/pgherd/internal/report"
)

// poolHistory shows the last hour in intervals of ten seconds. Counters are shown as rates per second.
func poolHistory(d Deps) view {
	rate := func(name string) livesql.Column { return livesql.Column{Name: name, Type: livesql.Numeric, Scale: 1} }
	return view{name: "pool_history", help: "requests and errors per second, latencies and clients over the last hour", privilege: privilegeStats,
		columns: slices.Concat(columns("at:t"), []livesql.Column{rate("on_primary"), rate("on_standbys"), rate("transactions"), rate("errors")},
			columns("p50:v p99:v clients:i waiting:i active:i"), []livesql.Column{saturationColumn}, columns("behind_bytes:q behind:v has_primary:b"),
			[]livesql.Column{{Name: "standby_share", Type: livesql.Numeric, Scale: 2}}),
		rows: func(context.Context) ([][]any, error) {
			var rows [][]any
			for _, m := range d.Traffic.History() {
				perSecond := func(n uint64) any { return float64(n) / m.Length.Seconds() }
				rows = append(rows, []any{m.At, perSecond(m.Primary), perSecond(m.Standby), perSecond(m.Transactions), perSecond(m.Errors), m.Median, m.P99,
					m.Clients, m.Waiting, m.Active, m.Saturation, nullUnless(m.LagKnown, m.LagBytes), nullUnless(m.LagKnown, m.Lag), m.HasPrimary,
					nullUnless(m.Reads > 0, mean(float64(m.StandbyReads), m.Reads))})
			}
			return rows, nil
		}}
}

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
