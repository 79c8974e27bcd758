package admin

import (
	"context"

	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/report"
)

// usersView has the 8 columns of PgBouncer 1.25. It lists the users who are configured or connected.
// Pool settings that are not configured for a user are NULL.
func usersView(d Deps) view {
	v := view{name: "users", privilege: privilegeStats, style: pgbouncerStyle,
		help: "users, configured or connected"}
	fetch := func(ctx context.Context) (rows []userRow, _ error) {
		all, err := d.Traffic.ClientGroups(ctx)
		if err != nil {
			return nil, err
		}
		clients, servers := clientsBy(all, func(c report.ClientGroup) string { return c.User }), map[string]int{}
		for _, p := range d.Traffic.Pools() {
			servers[p.User] += p.Active + p.Idle + p.Held
		}
		cfg := d.Config()
		for _, name := range knownNames(cfg.Users, clients, servers) {
			scope := cfg.Scope("", name)
			rows = append(rows, userRow{name: name, own: scope.User, pool: scope.Effective(),
				clients: clients[name], servers: servers[name]})
		}
		return rows, nil
	}
	return withColumns(v, fetch, []column[userRow]{
		{"name", typeText, "Name of the user.", func(r *userRow) any { return r.name }},
		{"pool_size", typeInt4, "The user's own pool size, or null.",
			func(r *userRow) any { return nullIfNil(r.own.Size) }},
		{"reserve_pool_size", typeInt4, "The user's own reserve, or null.",
			func(r *userRow) any { return nullIfNil(r.own.ReserveSize) }},
		{"pool_mode", typeText, "The user's own pool mode, or null.", func(r *userRow) any { return r.ownMode() }},
		{"max_user_connections", typeInt4, "Limit of server connections, or 0.",
			func(r *userRow) any { return r.pool.MaxUserConnections }},
		{"current_connections", typeInt4, "Server connections to all nodes.",
			func(r *userRow) any { return r.servers }},
		{"max_user_client_connections", typeInt4, "Limit of clients, or 0.",
			func(r *userRow) any { return r.pool.MaxUserClientConnections }},
		{"current_client_connections", typeInt4, "Number of clients.", func(r *userRow) any { return r.clients }},
	})
}

type userRow struct {
	name             string
	own              config.User
	pool             config.Pool
	clients, servers int
}

func (r *userRow) ownMode() any {
	if r.own.PoolMode == nil {
		return nil
	}
	return r.own.PoolMode.String()
}
