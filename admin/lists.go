package admin

import (
	"context"
	"runtime/metrics"

	"github.com/pgherd/pgherd/internal/report"
)

// lists has the rows of PgBouncer 1.25. The rows for things that pgherd does not have (peers, the list
// of free clients, a DNS cache) show 0 items.
func lists(d Deps) view {
	return view{name: "lists", help: "number of databases, users, pools, clients and server connections", privilege: privilegeStats, style: pgbouncerStyle,
		columns: columns("list:s items:i"),
		rows: func(ctx context.Context) ([][]any, error) {
			groups, err := d.Traffic.ClientGroups(ctx)
			if err != nil {
				return nil, err
			}
			sums, err := poolSums(ctx, d.Traffic)
			cfg := d.Config()
			databases, users := map[string]int{}, map[string]int{}
			free, used := 0, 0
			for _, s := range sums {
				databases[s.Database]++
				users[s.User]++
				free += s.Idle
				used += s.Active + s.Held
			}
			clients, login := 0, 0
			for _, c := range groups {
				if c.State == report.ClientLogin {
					login += c.Clients
				} else {
					clients += c.Clients
				}
			}
			return [][]any{{"databases", len(knownNames(cfg.Databases, databases))}, {"users", len(knownNames(cfg.Users, users))},
				{"peers", 0}, {"pools", len(sums)}, {"peer_pools", 0}, {"free_clients", 0}, {"used_clients", clients},
				{"login_clients", login}, {"free_servers", free}, {"used_servers", used}, {"dns_names", 0}, {"dns_zones", 0},
				{"dns_queries", 0}, {"dns_pending", 0}}, err
		}}
}

// state has the rows of PgBouncer 1.25.
func state(d Deps) view {
	return view{name: "state", help: "whether pgherd is active", privilege: privilegeStats, style: pgbouncerStyle,
		columns: columns("key:s value:s"),
		rows: func(context.Context) ([][]any, error) {
			all := d.Gates.Gate("")
			paused, suspended := all.Paused, all.Suspended
			return [][]any{{"active", yesNo(!paused && !suspended)}, {"paused", yesNo(paused)}, {"suspended", yesNo(suspended)}}, nil
		}}
}

// mem has the columns of PgBouncer 1.25. Its rows are memory classes of the Go runtime. The column size
// is always 1, so the other columns are in bytes.
func mem() view {
	return view{name: "mem", help: "memory in use, in bytes", privilege: privilegeStats, style: pgbouncerStyle,
		columns: columns("name:s size:q used:q free:q memtotal:q"),
		rows: func(context.Context) ([][]any, error) {
			samples := []metrics.Sample{{Name: "/memory/classes/heap/objects:bytes"}, {Name: "/memory/classes/heap/free:bytes"},
				{Name: "/memory/classes/heap/stacks:bytes"}, {Name: "/memory/classes/total:bytes"}}
			metrics.Read(samples)
			objects, free, stacks, total := samples[0].Value.Uint64(), samples[1].Value.Uint64(), samples[2].Value.Uint64(), samples[3].Value.Uint64()
			return [][]any{{"heap", 1, objects, free, objects + free}, {"stacks", 1, stacks, 0, stacks}, {"process", 1, total, 0, total}}, nil
		}}
}
