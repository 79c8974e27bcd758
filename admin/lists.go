package admin

import (
	"context"
	"runtime/metrics"

	"github.com/pgherd/pgherd/internal/report"
)

// lists has the rows of PgBouncer 1.25. The rows for things that pgherd does not have (peers, the list
// of free clients, a DNS cache) show 0 items.
func lists(d Deps) view {
	v := view{name: "lists", privilege: privilegeStats, style: pgbouncerStyle,
		help: "number of databases, users, pools, clients and server connections"}
	fetch := func(ctx context.Context) ([]namedValue, error) {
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
		return []namedValue{{"databases", len(knownNames(cfg.Databases, databases))},
			{"users", len(knownNames(cfg.Users, users))},
			{"peers", 0}, {"pools", len(sums)}, {"peer_pools", 0}, {"free_clients", 0}, {"used_clients", clients},
			{"login_clients", login}, {"free_servers", free}, {"used_servers", used}, {"dns_names", 0}, {"dns_zones", 0},
			{"dns_queries", 0}, {"dns_pending", 0}}, err
	}
	return withColumns(v, fetch, []column[namedValue]{
		{"list", typeText, "What is counted.", func(r *namedValue) any { return r.name }},
		{"items", typeInt4, "The count, or 0 for what pgherd does not have.",
			func(r *namedValue) any { return r.value }},
	})
}

// state has the rows of PgBouncer 1.25.
func state(d Deps) view {
	v := view{name: "state", privilege: privilegeStats, style: pgbouncerStyle,
		help: "whether pgherd is active"}
	fetch := func(context.Context) ([]namedValue, error) {
		all := d.Gates.Gate("")
		paused, suspended := all.Paused, all.Suspended
		return []namedValue{{"active", yesNo(!paused && !suspended)}, {"paused", yesNo(paused)},
			{"suspended", yesNo(suspended)}}, nil
	}
	return withColumns(v, fetch, []column[namedValue]{
		{"key", typeText, "`active`, `paused` or `suspended`.", func(r *namedValue) any { return r.name }},
		{"value", typeText, "`yes` or `no`.", func(r *namedValue) any { return r.value }},
	})
}

// mem has the columns of PgBouncer 1.25. Its rows are memory classes of the Go runtime. The column size
// is always 1, so the other columns are in bytes.
func mem() view {
	v := view{name: "mem", privilege: privilegeStats, style: pgbouncerStyle,
		help: "memory in use, in bytes"}
	type class struct {
		name       string
		used, free uint64
	}
	fetch := func(context.Context) ([]class, error) {
		samples := []metrics.Sample{{Name: "/memory/classes/heap/objects:bytes"}, {Name: "/memory/classes/heap/free:bytes"},
			{Name: "/memory/classes/heap/stacks:bytes"}, {Name: "/memory/classes/total:bytes"}}
		metrics.Read(samples)
		objects, free := samples[0].Value.Uint64(), samples[1].Value.Uint64()
		stacks, total := samples[2].Value.Uint64(), samples[3].Value.Uint64()
		return []class{{"heap", objects, free}, {"stacks", stacks, 0}, {"process", total, 0}}, nil
	}
	return withColumns(v, fetch, []column[class]{
		{"name", typeText, "`heap`, `stacks` or `process`.", func(r *class) any { return r.name }},
		{"size", typeInt8, "Always 1.", always[class](1)},
		{"used", typeInt8, "Bytes in use.", func(r *class) any { return r.used }},
		{"free", typeInt8, "Bytes that are kept for reuse.", func(r *class) any { return r.free }},
		{"memtotal", typeInt8, "Sum of both.", func(r *class) any { return r.used + r.free }},
	})
}
