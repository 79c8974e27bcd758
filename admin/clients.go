package admin

import (
	"context"
	"slices"
	"strconv"
	"time"

	"github.com/pgherd/pgherd/admin/internal/livesql"
	"github.com/pgherd/pgherd/internal/report"
)

// connectionColumns returns the columns of SHOW CLIENTS and SHOW SERVERS in PgBouncer 1.25.
func connectionColumns() []livesql.Column {
	return columns("type:s user:s database:s replication:s state:s addr:s port:i local_addr:s local_port:i connect_time:t " +
		"request_time:t wait:i wait_us:i close_needed:i ptr:s link:s remote_pid:i tls:s application_name:s prepared_statements:i id:q")
}

func clients(d Deps) view {
	return view{name: "clients", help: "client connections", costly: true, privilege: privilegeStats, style: pgbouncerStyle, columns: connectionColumns(),
		rows: func(ctx context.Context) ([][]any, error) {
			all, err := d.Traffic.Clients(ctx)
			rows := make([][]any, 0, len(all))
			for _, c := range all {
				rows = append(rows, clientRow(c, c.State.String()))
			}
			return rows, err
		}}
}

func clientRow(c report.Client, state string) []any {
	addr, local := c.Host, c.LocalHost
	if addr == "" {
		addr, local = "unix", "unix"
	}
	seconds := c.Waited.Truncate(time.Second)
	return []any{"C", c.User, c.Database, "none", state, addr, c.Port, local, c.LocalPort, c.Connected, c.Request,
		int(seconds.Seconds()), (c.Waited - seconds).Microseconds(), 0, pointer("c", c.ID), pointer("s", c.Server), 0, c.TLS,
		c.ApplicationName, c.Prepared, c.ID}
}

// pointer returns a value for the columns ptr and link. A client's ptr equals the link of its server
// connection, and vice versa.
func pointer(letter string, id uint64) string {
	if id == 0 {
		return ""
	}
	return letter + strconv.FormatUint(id, 10)
}

func servers(d Deps) view {
	return view{name: "servers", help: "server connections to the nodes", costly: true, privilege: privilegeStats, style: pgbouncerStyle,
		columns: connectionColumns(),
		rows: func(ctx context.Context) ([][]any, error) {
			all, err := d.Traffic.Servers(ctx)
			var rows [][]any
			for _, s := range all {
				rows = append(rows, serverRow(d, s, s.State.String()))
			}
			return rows, err
		}}
}

func serverRow(d Deps, s report.Server, state string) []any {
	node := d.Topology.Current().Nodes[s.Node]
	return []any{"S", s.User, s.Database, "none", state, node.Host, node.Port, s.LocalHost, s.LocalPort, s.Connected, s.Request, 0, 0, bit(s.CloseNeeded),
		pointer("s", s.ID), pointer("c", s.Client), s.PID, s.TLS, s.ApplicationName, s.Prepared, s.ID}
}

// sockets lists client and server connections, with PgBouncer's state prefixes. The buffer columns are
// always 0, because pgherd does not keep a buffer for each connection.
func sockets(d Deps) view {
	return socketView(d, "sockets", "client and server connections", func(string) bool { return true })
}

// activeSockets is like sockets, but omits idle connections.
func activeSockets(d Deps) view {
	return socketView(d, "active_sockets", "client and server connections that are not idle", func(state string) bool { return state != "idle" })
}

func socketView(d Deps, name, help string, include func(state string) bool) view {
	return view{name: name, help: help, costly: true, privilege: privilegeStats, style: pgbouncerStyle,
		columns: slices.Concat(connectionColumns(),
			columns("recv_pos:i pkt_pos:i pkt_remain:i send_pos:i send_remain:i pkt_avail:i send_avail:i")),
		rows: func(ctx context.Context) ([][]any, error) {
			c, err := connectionsOf(ctx, d.Traffic)
			var rows [][]any
			for _, x := range c.clients {
				if state := x.State.String(); include(state) {
					rows = append(rows, append(clientRow(x, "cl_"+state), 0, 0, 0, 0, 0, 0, 0))
				}
			}
			for _, x := range c.servers {
				if state := x.State.String(); include(state) {
					rows = append(rows, append(serverRow(d, x, "sv_"+state), 0, 0, 0, 0, 0, 0, 0))
				}
			}
			return rows, err
		}}
}
