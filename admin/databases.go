package admin

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strconv"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/report"
)

// databases has the 17 columns of PgBouncer 1.25. It lists the databases that are configured or in use.
// The columns host and port describe the primary.
func databases(d Deps) view {
	v := view{name: "databases", privilege: privilegeStats, style: pgbouncerStyle,
		help:          "databases, configured or in use",
		legacyColumns: map[string]string{"reserve_pool": "reserve_pool_size"}}
	fetch := func(ctx context.Context) (rows []databaseRow, _ error) {
		all, err := d.Traffic.ClientGroups(ctx)
		if err != nil {
			return nil, err
		}
		clients, servers := clientsBy(all, func(c report.ClientGroup) string { return c.Database }), map[string]int{}
		for _, p := range d.Traffic.Pools() {
			servers[p.Database] += p.Active + p.Idle + p.Held
		}
		cfg, primary := d.Config(), primaryOf(d.Topology)
		gated := map[string]int{} // A database may be paused or disabled before its first client comes.
		for _, name := range d.Gates.GatedDatabases() {
			if name != "" {
				gated[name] = 1
			}
		}
		for _, name := range knownNames(d.ownDatabases(), clients, servers, gated) {
			scope := cfg.Scope(name, "")
			rows = append(rows, databaseRow{name: name, own: scope.Database, pool: scope.Effective(), primary: &primary,
				gate: d.Gates.Gate(name), clients: clients[name], servers: servers[name]})
		}
		return rows, nil
	}
	return withColumns(v, fetch, []column[databaseRow]{
		{"name", typeText, "Name that clients use.", func(r *databaseRow) any { return r.name }},
		{"host", typeText, "Host of the primary.", func(r *databaseRow) any { return r.primary.Host }},
		{"port", typeInt4, "Port of the primary.", func(r *databaseRow) any { return r.primary.Port }},
		{"database", typeText, "Name on the nodes.", func(r *databaseRow) any { return cmp.Or(r.own.DBName, r.name) }},
		{"force_user", typeText, "User of all server connections, if one is configured.",
			func(r *databaseRow) any { return nullIfZero(r.own.User) }},
		{"pool_size", typeInt4, "Size of each pool.", func(r *databaseRow) any { return r.pool.Size }},
		{"min_pool_size", typeInt4, "Minimum size of each pool.", func(r *databaseRow) any { return r.pool.MinSize }},
		{"reserve_pool_size", typeInt4, "Size of each pool's reserve.",
			func(r *databaseRow) any { return r.pool.ReserveSize }},
		{"server_lifetime", typeInt4, "Lifetime of a server connection, in seconds.",
			func(r *databaseRow) any { return int(r.pool.ServerLifetime.Seconds()) }},
		{"pool_mode", typeText, "Pool mode.", func(r *databaseRow) any { return r.pool.Mode.String() }},
		{"load_balance_hosts", typeText, "Always null.", always[databaseRow](nil)},
		{"max_connections", typeInt4, "Limit of server connections, or 0.",
			func(r *databaseRow) any { return r.pool.MaxDBConnections }},
		{"current_connections", typeInt4, "Server connections to all nodes.",
			func(r *databaseRow) any { return r.servers }},
		{"max_client_connections", typeInt4, "Limit of clients, or 0.",
			func(r *databaseRow) any { return r.pool.MaxDBClientConnections }},
		{"current_client_connections", typeInt4, "Number of clients.", func(r *databaseRow) any { return r.clients }},
		{"paused", typeInt4, "1 after `PAUSE`.", func(r *databaseRow) any { return bit(r.gate.Paused) }},
		{"disabled", typeInt4, "1 after `DISABLE`.", func(r *databaseRow) any { return bit(r.gate.Disabled) }},
	})
}

type databaseRow struct {
	name             string
	own              config.Database
	pool             config.Pool
	primary          *cluster.NodeState
	gate             report.Gate
	clients, servers int
}

// primaryOf returns the primary's state, or the zero value if there is no primary.
func primaryOf(b *cluster.Topology) cluster.NodeState {
	snap := b.Current()
	if snap.Primary == cluster.NoNode {
		return cluster.NodeState{}
	}
	return snap.Nodes[snap.Primary]
}

// knownNames returns the sorted names of the databases or users that are configured or occur in counts.
func knownNames[T any](configured map[string]T, counts ...map[string]int) []string {
	names := map[string]bool{}
	for name := range configured {
		names[name] = true
	}
	for _, count := range counts {
		for name := range count {
			names[name] = true
		}
	}
	delete(names, "*")
	delete(names, "")
	return slices.Sorted(maps.Keys(names))
}

func countBy[T any](list []T, name func(T) string) map[string]int {
	counts := map[string]int{}
	for _, x := range list {
		counts[name(x)]++
	}
	return counts
}

// clientsBy sums the clients of the groups by the key that name returns.
func clientsBy(all []report.ClientGroup, name func(report.ClientGroup) string) map[string]int {
	counts := map[string]int{}
	for _, c := range all {
		counts[name(c)] += c.Clients
	}
	return counts
}

// formatPort formats a port number. It returns "" for 0.
func formatPort(n int) string {
	if n == 0 {
		return ""
	}
	return strconv.Itoa(n)
}
