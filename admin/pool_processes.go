package admin

import (
	"context"

	"github.com/pgherd/pgherd/internal/report"
)

// poolProcesses has the 8 columns of Pgpool-II 4.7, with one row for each client. A pgherd session
// corresponds to a Pgpool-II process, so pool_pid is the session's ID.
func poolProcesses(d Deps) view {
	v := view{name: "pool_processes", privilege: privilegeNone, style: pgpoolStyle, costly: true,
		help: "client sessions, in the format of Pgpool-II's processes"}
	fetch := func(ctx context.Context) (rows []linkRow, _ error) {
		c, err := connectionsOf(ctx, d.Traffic)
		for _, client := range c.clients {
			rows = append(rows, linkRow{client, c.serversByID[client.Server]})
		}
		return rows, err
	}
	return withColumns(v, fetch, []column[linkRow]{
		poolPIDColumn, startTimeColumn, connectionCountColumn,
		{"database", typeText, "Name of the database.", func(l *linkRow) any { return l.client.Database }},
		{"username", typeText, "Name of the user.", func(l *linkRow) any { return l.client.User }},
		backendTimeColumn,
		poolCounterColumn,
		processStatusColumn,
	})
}

// linkRow is a client with the server connection that it holds. Either may be the zero value.
type linkRow struct {
	client report.Client
	server report.Server
}

// These columns are in both pool_processes and pool_pools.
var (
	poolPIDColumn = column[linkRow]{"pool_pid", typeInt8, "ID of the client's session, not of a process.",
		func(l *linkRow) any { return l.client.ID }}
	startTimeColumn = column[linkRow]{"start_time", typeTime, "When the client connected.",
		func(l *linkRow) any { return l.client.Connected }}
	connectionCountColumn = column[linkRow]{"client_connection_count", typeInt8, "Always 1.", always[linkRow](1)}

	backendTimeColumn = column[linkRow]{"backend_connection_time", typeTime, "When the server connection was opened.",
		func(l *linkRow) any { return l.server.Connected }}
	poolCounterColumn = column[linkRow]{"pool_counter", typeInt8, "How often the server connection was assigned to a client.",
		func(l *linkRow) any { return l.server.Leases }}
	processStatusColumn = column[linkRow]{"status", typeText, "State of the client, in Pgpool-II's words.",
		func(l *linkRow) any { return processStatus(l.client) }}
)

// poolPools has the 21 columns of Pgpool-II 4.7, with one row for each server connection. The column
// statement is always empty.
func poolPools(d Deps) view {
	v := view{name: "pool_pools", privilege: privilegeNone, style: pgpoolStyle, costly: true,
		help: "server connections, in the format of Pgpool-II's pools"}
	fetch := func(ctx context.Context) (rows []linkRow, _ error) {
		c, err := connectionsOf(ctx, d.Traffic)
		for _, server := range c.servers {
			rows = append(rows, linkRow{c.clientsByID[server.Client], server})
		}
		return rows, err
	}
	return withColumns(v, fetch, []column[linkRow]{
		poolPIDColumn, startTimeColumn, connectionCountColumn,
		{"pool_id", typeInt4, "Always 0.", always[linkRow](0)},
		{"backend_id", typeInt4, "Number of the node.", func(l *linkRow) any { return l.server.Node }},
		{"database", typeText, "Name of the database.", func(l *linkRow) any { return l.server.Database }},
		{"username", typeText, "Name of the user.", func(l *linkRow) any { return l.server.User }},
		backendTimeColumn,
		{"client_connection_time", typeTime, "Same as `start_time`.",
			func(l *linkRow) any { return l.client.Connected }},
		{"client_disconnection_time", typeTime, "Always null.", always[linkRow](nil)},
		{"client_idle_duration", typeInt8, "Always 0.", always[linkRow](0)},
		{"majorversion", typeInt4, "Always 3.", always[linkRow](3)},
		{"minorversion", typeInt4, "Always 0.", always[linkRow](0)},
		poolCounterColumn,
		{"pool_backendpid", typeInt8, "Process ID of the backend.", func(l *linkRow) any { return l.server.PID }},
		{"pool_connected", typeInt4, "1 if a client holds the connection.",
			func(l *linkRow) any { return bit(l.server.Client != 0) }},
		processStatusColumn,
		{"load_balance_node", typeInt4, "Always 0.", always[linkRow](0)},
		{"client_host", typeText, "Address of the client.", func(l *linkRow) any { return l.client.Host }},
		{"client_port", typeText, "Port of the client.", func(l *linkRow) any { return formatPort(l.client.Port) }},
		{"statement", typeText, "Always empty.", always[linkRow]("")},
	})
}

// connections is a snapshot of the client and server connections.
type connections struct {
	clients     []report.Client
	servers     []report.Server
	clientsByID map[uint64]report.Client
	serversByID map[uint64]report.Server
}

func connectionsOf(ctx context.Context, t Traffic) (connections, error) {
	c := connections{clientsByID: map[uint64]report.Client{}, serversByID: map[uint64]report.Server{}}
	var err error
	if c.clients, err = t.Clients(ctx); err != nil {
		return c, err
	}
	if c.servers, err = t.Servers(ctx); err != nil {
		return c, err
	}
	for _, client := range c.clients {
		c.clientsByID[client.ID] = client
	}
	for _, s := range c.servers {
		c.serversByID[s.ID] = s
	}
	return c, nil
}

func processStatus(c report.Client) string {
	switch {
	case c.ID == 0:
		return "Wait for connection"
	case c.State == report.ClientLogin:
		return "Connecting"
	case c.Transaction:
		return "Idle in transaction"
	case c.State == report.ClientIdle:
		return "Idle"
	}
	return "Execute command"
}

func bit(b bool) int {
	if b {
		return 1
	}
	return 0
}
