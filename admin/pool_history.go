package admin

import (
	"cmp"
	"slices"

	"github.com/pgherd/pgherd/internal/report"
)

// poolHistory shows the last hour in intervals of ten seconds.
func poolHistory(d Deps) view {
	v := view{name: "pool_history", privilege: privilegeStats,
		help:  "requests and errors per second, latencies and clients over the last hour",
		notes: "It has a row for every 10 s."}
	fetch := listed(func() []report.Interval { return d.Traffic.History() })
	return withColumns(v, fetch, []column[report.Interval]{
		{"at", typeTime, "End of the interval.", func(m *report.Interval) any { return m.At }},
		{"on_primary", typeDecimal(1), "Requests per second on the primary.",
			func(m *report.Interval) any { return float64(m.Primary) / m.Length.Seconds() }},
		{"on_standbys", typeDecimal(1), "Requests per second on standbys.",
			func(m *report.Interval) any { return float64(m.Standby) / m.Length.Seconds() }},
		{"transactions", typeDecimal(1), "Transactions per second.",
			func(m *report.Interval) any { return float64(m.Transactions) / m.Length.Seconds() }},
		{"errors", typeDecimal(1), "Errors per second.",
			func(m *report.Interval) any { return float64(m.Errors) / m.Length.Seconds() }},
		{"p50", typeInterval, "Median latency.", func(m *report.Interval) any { return m.Median }},
		{"p99", typeInterval, "99th percentile of the latency.", func(m *report.Interval) any { return m.P99 }},
		{"clients", typeInt4, "Clients at the end of the interval.", func(m *report.Interval) any { return m.Clients }},
		{"waiting", typeInt4, "Clients that waited for a server connection then.",
			func(m *report.Interval) any { return m.Waiting }},
		{"active", typeInt4, "Clients that held one.", func(m *report.Interval) any { return m.Active }},
		{"saturation", typeDecimal(2), "Fraction of the fullest pool that was in use.",
			func(m *report.Interval) any { return m.Saturation }},
		{"behind_bytes", typeInt8, "Highest lag of a standby in service, in bytes.",
			func(m *report.Interval) any { return nullUnless(m.LagKnown, m.LagBytes) }},
		{"behind", typeInterval, "Highest lag as a time.",
			func(m *report.Interval) any { return nullUnless(m.LagKnown, m.Lag) }},
		{"has_primary", typeBool, "Whether the cluster had a primary.",
			func(m *report.Interval) any { return m.HasPrimary }},
		{"standby_share", typeDecimal(2), "Fraction of the reads that ran on standbys.",
			func(m *report.Interval) any { return nullUnless(m.Reads > 0, mean(float64(m.StandbyReads), m.Reads)) }},
	})
}

// poolSaturation shows how full each pool is. Unlike the view pools, it does not sum over the nodes,
// because the size limits each node's pool separately.
func poolSaturation(d Deps) view {
	v := view{name: "pool_saturation", privilege: privilegeStats,
		help: "how full each pool is, fullest first"}
	fetch := listed(func() []report.Pool { return fullestFirst(d.Traffic.Pools()) })
	return withColumns(v, fetch, []column[report.Pool]{
		{"node_id", typeInt4, "Number of the node.", func(p *report.Pool) any { return p.Node }},
		{"database", typeText, "Name of the database.", func(p *report.Pool) any { return p.Database }},
		{"username", typeText, "Name of the user.", func(p *report.Pool) any { return p.User }},
		{"size", typeInt4, "Size of the pool, with the extra connections of pinned sessions.",
			func(p *report.Pool) any { return p.Size }},
		{"active", typeInt4, "Server connections in use.", func(p *report.Pool) any { return p.Active }},
		{"idle", typeInt4, "Idle server connections.", func(p *report.Pool) any { return p.Idle }},
		{"waiting", typeInt4, "Clients that wait for the pool.", func(p *report.Pool) any { return p.Waiting }},
		{"saturation", typeDecimal(2), "Fraction of the pool that is in use.",
			func(p *report.Pool) any { return p.Saturation() }},
	})
}

func fullestFirst(pools []report.Pool) []report.Pool {
	return slices.SortedFunc(slices.Values(pools), func(a, b report.Pool) int {
		return cmp.Or(cmp.Compare(b.Saturation(), a.Saturation()), cmp.Compare(b.Waiting, a.Waiting),
			cmp.Compare(a.Database, b.Database), cmp.Compare(a.User, b.User), cmp.Compare(a.Node, b.Node))
	})
}
