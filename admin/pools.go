package admin

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/pgherd/pgherd/internal/report"
)

// pools has the 17 columns of PgBouncer 1.25.
func pools(d Deps) view {
	v := view{name: "pools", privilege: privilegeStats, style: pgbouncerStyle,
		help:  "client and server connections by database and user",
		notes: "It sums over all nodes."}
	type row struct {
		poolSum
		mode string
	}
	fetch := func(ctx context.Context) (rows []row, _ error) {
		sums, err := poolSums(ctx, d.Traffic)
		for _, s := range sums {
			scope := d.Config().Scope(s.Database, s.User)
			rows = append(rows, row{*s, scope.Effective().Mode.String()})
		}
		return rows, err
	}
	columns := []column[row]{
		{"database", typeText, "Name of the database.", func(p *row) any { return p.Database }},
		{"user", typeText, "Name of the user.", func(p *row) any { return p.User }},
		{"cl_active", typeInt4, "Clients that are not queued.", func(p *row) any { return p.clients - p.waiting }},
		{"cl_waiting", typeInt4, "Clients that wait for a server connection.", func(p *row) any { return p.waiting }},
		{"cl_active_cancel_req", typeInt4, "Always 0.", always[row](0)},
		{"cl_waiting_cancel_req", typeInt4, "Always 0.", always[row](0)},
		{"sv_active", typeInt4, "Server connections in use.", func(p *row) any { return p.Active }},
		{"sv_active_cancel", typeInt4, "Always 0.", always[row](0)},
		{"sv_being_canceled", typeInt4, "Server connections with a cancel request in flight.",
			func(p *row) any { return p.Held }},
		{"sv_idle", typeInt4, "Idle server connections.", func(p *row) any { return p.Idle }},
		{"sv_used", typeInt4, "Always 0.", always[row](0)},
		{"sv_tested", typeInt4, "Always 0.", always[row](0)},
		{"sv_login", typeInt4, "Server connections that are being opened.", func(p *row) any { return p.Dialing }},
		{"maxwait", typeInt4, "Whole seconds of the longest current wait.",
			func(p *row) any { return int(p.Longest / time.Second) }},
		{"maxwait_us", typeInt4, "The remaining microseconds.",
			func(p *row) any { return (p.Longest % time.Second).Microseconds() }},
		{"pool_mode", typeText, "Pool mode.", func(p *row) any { return p.mode }},
		{"load_balance_hosts", typeText, "Always null.", always[row](nil)},
	}
	v.consoleRow = func() []any {
		own := poolSum{Pool: report.Pool{Database: "pgbouncer", User: "pgbouncer"}, clients: int(d.sessions.Load())}
		return rowOf(&row{own, "statement"}, columns)
	}
	return withColumns(v, fetch, columns)
}

// poolSum sums the pools of one database and user on all nodes, and counts their clients.
type poolSum struct {
	report.Pool
	clients, waiting int
}

func poolSums(ctx context.Context, t Traffic) ([]*poolSum, error) {
	groups, err := t.ClientGroups(ctx)
	if err != nil {
		return nil, err
	}
	var list []*poolSum
	sums := map[[2]string]*poolSum{}
	sumFor := func(database, user string) *poolSum {
		key := [2]string{database, user}
		if sums[key] == nil {
			sums[key] = &poolSum{Pool: report.Pool{Database: database, User: user}}
			list = append(list, sums[key])
		}
		return sums[key]
	}
	for _, p := range t.Pools() {
		sumFor(p.Database, p.User).addPool(p)
	}
	for _, c := range groups {
		if c.State != report.ClientLogin {
			sumFor(c.Database, c.User).addClients(c)
		}
	}
	slices.SortFunc(list, func(a, b *poolSum) int {
		return cmp.Or(cmp.Compare(a.Database, b.Database), cmp.Compare(a.User, b.User))
	})
	return list, nil
}

func (s *poolSum) addPool(p report.Pool) {
	s.Idle += p.Idle
	s.Active += p.Active
	s.Held += p.Held
	s.Dialing += p.Dialing
}

func (s *poolSum) addClients(c report.ClientGroup) {
	s.clients += c.Clients
	if c.State == report.ClientWaiting {
		s.waiting += c.Clients
		s.Longest = max(s.Longest, c.Longest)
	}
}
