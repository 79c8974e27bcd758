package admin

import (
	"cmp"
	"context"
	"strconv"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/report"
)

// socketRow describes a client or a server connection. A server connection uses those fields of Client that both have.
type socketRow struct {
	report.Client
	kind, state, ptr, link string
	remotePID              uint32
	closeNeeded            bool
}

// connectionColumns returns the columns of SHOW CLIENTS and SHOW SERVERS in PgBouncer 1.25.
func connectionColumns() []column[socketRow] {
	return []column[socketRow]{
		{"type", typeText, "`C` for a client, or `S` for a server connection.",
			func(s *socketRow) any { return s.kind }},
		{"user", typeText, "Name of the user.", func(s *socketRow) any { return s.User }},
		{"database", typeText, "Name of the database.", func(s *socketRow) any { return s.Database }},
		{"replication", typeText, "`physical` or `logical` for a replication client; otherwise `none`.",
			func(s *socketRow) any { return cmp.Or(s.Replication, "none") }},
		{"state", typeText, "`idle` or `active`; also `login` or `waiting` for a client, and `being_canceled` for " +
			"a server connection.",
			func(s *socketRow) any { return s.state }},
		{"addr", typeText, "Address of the client or node.", func(s *socketRow) any { return s.Host }},
		{"port", typeInt4, "Port of the client or node.", func(s *socketRow) any { return s.Port }},
		{"local_addr", typeText, "Address of pgherd's end.", func(s *socketRow) any { return s.LocalHost }},
		{"local_port", typeInt4, "Port of pgherd's end.", func(s *socketRow) any { return s.LocalPort }},
		{"connect_time", typeTime, "When the connection was opened.", func(s *socketRow) any { return s.Connected }},
		{"request_time", typeTime, "Start of the last request.", func(s *socketRow) any { return s.Request }},
		{"wait", typeInt4, "Whole seconds for which a client has been queued.",
			func(s *socketRow) any { return int(s.Waited / time.Second) }},
		{"wait_us", typeInt4, "The remaining microseconds.",
			func(s *socketRow) any { return (s.Waited % time.Second).Microseconds() }},
		{"close_needed", typeInt4, "1 if a server connection will be closed when it is released.",
			func(s *socketRow) any { return bit(s.closeNeeded) }},
		{"ptr", typeText, "Name of the connection in `link`.", func(s *socketRow) any { return s.ptr }},
		{"link", typeText, "`ptr` of the connection that is paired with it.", func(s *socketRow) any { return s.link }},
		{"remote_pid", typeInt4, "Process ID of the backend, or 0 for a client.",
			func(s *socketRow) any { return s.remotePID }},
		{"tls", typeText, "TLS version and cipher.", func(s *socketRow) any { return s.TLS }},
		{"application_name", typeText, "Name of the application.", func(s *socketRow) any { return s.ApplicationName }},
		{"prepared_statements", typeInt4, "Number of prepared statements.",
			func(s *socketRow) any { return s.Prepared }},
		{"id", typeInt8, "ID of the connection.", func(s *socketRow) any { return s.ID }},
	}
}

func clients(d Deps) view {
	v := view{name: "clients", privilege: privilegeStats, style: pgbouncerStyle, costly: true,
		help: "client connections"}
	return withColumns(v, func(ctx context.Context) ([]socketRow, error) {
		all, err := d.Traffic.Clients(ctx)
		rows := make([]socketRow, len(all))
		for i, c := range all {
			rows[i] = clientRow(c)
		}
		return rows, err
	}, connectionColumns())
}

func clientRow(c report.Client) socketRow {
	if c.Host == "" {
		c.Host, c.LocalHost = "unix", "unix"
	}
	return socketRow{Client: c, kind: "C", state: c.State.String(), ptr: pointer("c", c.ID),
		link: pointer("s", c.Server)}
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
	v := view{name: "servers", privilege: privilegeStats, style: pgbouncerStyle, costly: true,
		help: "server connections to the nodes"}
	return withColumns(v, func(ctx context.Context) ([]socketRow, error) {
		all, err := d.Traffic.Servers(ctx)
		rows := make([]socketRow, len(all))
		for i, c := range all {
			rows[i] = serverRow(d, c)
		}
		return rows, err
	}, connectionColumns())
}

func serverRow(d Deps, s report.Server) socketRow {
	node := d.Topology.Current().At(cluster.NodeID(s.Node))
	return socketRow{kind: "S", state: s.State.String(), ptr: pointer("s", s.ID), link: pointer("c", s.Client),
		remotePID: s.PID, closeNeeded: s.CloseNeeded,
		Client: report.Client{ID: s.ID, User: s.User, Database: s.Database, Host: node.Host, Port: node.Port,
			LocalHost: s.LocalHost, LocalPort: s.LocalPort, Connected: s.Connected, Request: s.Request, TLS: s.TLS,
			ApplicationName: s.ApplicationName, Prepared: s.Prepared}}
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
	v := view{name: name, help: help, costly: true, privilege: privilegeStats, style: pgbouncerStyle,
		notes: "`state` begins with `cl_` or `sv_`."}
	fetch := func(ctx context.Context) (rows []socketRow, _ error) {
		add := func(prefix string, row socketRow) {
			if include(row.state) {
				row.state = prefix + row.state
				rows = append(rows, row)
			}
		}
		c, err := connectionsOf(ctx, d.Traffic)
		for _, client := range c.clients {
			add("cl_", clientRow(client))
		}
		for _, server := range c.servers {
			add("sv_", serverRow(d, server))
		}
		return rows, err
	}
	return withColumns(v, fetch, append(connectionColumns(), []column[socketRow]{
		{"recv_pos", typeInt4, "Always 0.", always[socketRow](0)},
		{"pkt_pos", typeInt4, "Always 0.", always[socketRow](0)},
		{"pkt_remain", typeInt4, "Always 0.", always[socketRow](0)},
		{"send_pos", typeInt4, "Always 0.", always[socketRow](0)},
		{"send_remain", typeInt4, "Always 0.", always[socketRow](0)},
		{"pkt_avail", typeInt4, "Always 0.", always[socketRow](0)},
		{"send_avail", typeInt4, "Always 0.", always[socketRow](0)},
	}...))
}
