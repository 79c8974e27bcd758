package admin

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/report"
)

// poolSessions shows the routing and pooling state of each client: its node, the reason why it is
// pinned to a server connection, and the LSN that its reads must see. Statements have no constants, as
// in pool_statements, because stats users may not see the applications' data.
func poolSessions(d Deps) view {
	v := view{name: "pool_sessions", privilege: privilegeStats, costly: true,
		help: "client sessions, with their node, pin reason, read consistency and current statement"}
	fetch := func(ctx context.Context) ([]report.Client, error) {
		all, err := d.Traffic.Clients(ctx)
		for i := range all {
			if c := &all[i]; strings.HasSuffix(c.Activity, "(aborted)") {
				c.Statement = visibleStatement(ctx, c.Statement)
			}
		}
		return all, err
	}
	return withColumns(v, fetch, []column[report.Client]{
		{"id", typeInt8, "ID of the client, for `KILL CLIENT`.", func(c *report.Client) any { return c.ID }},
		{"database", typeText, "Name of the database.", func(c *report.Client) any { return c.Database }},
		{"username", typeText, "Name of the user.", func(c *report.Client) any { return c.User }},
		{"application_name", typeText, "Name of the application.",
			func(c *report.Client) any { return c.ApplicationName }},
		{"client_addr", typeText, "Address of the client, or null for a Unix-domain socket.",
			func(c *report.Client) any { return nullIfZero(c.Host) }},
		{"state", typeText, "`login` while the client logs in, `idle` while it holds no server connection, " +
			"`active` while it holds one, or `waiting` while it is queued for one.",
			func(c *report.Client) any { return c.State.String() }},
		{"node_id", typeInt4, "Node of the client's backend.",
			func(c *report.Client) any { return nullNode(cluster.NodeID(c.Node)) }},
		{"pin", typeText, "Why the client keeps its server connection: a [pin](sessions.md#pins), `transaction`, " +
			"or `pool mode session`.",
			func(c *report.Client) any { return nullIfZero(c.Pin) }},
		{"request_time", typeTime, "Start of the client's last request.",
			func(c *report.Client) any { return nullIfZero(c.Request) }},
		{"waiting", typeInterval, "How long the client has been queued.",
			func(c *report.Client) any { return nullIfZero(c.Waited) }},
		{"consistency", typeText, "Consistency level of its reads.",
			func(c *report.Client) any { return c.Consistency }},
		{"token", typeLSN, "LSN that a standby must have replayed to serve the session.",
			func(c *report.Client) any { return nullIfZero(c.Token) }},
		{"token_pending", typeBool, "Whether pgherd is querying a newer token.",
			func(c *report.Client) any { return c.TokenPending }},
		{"activity", typeText, "`active`, `idle`, `idle in transaction` or `idle in transaction (aborted)`, like " +
			"`state` in `pg_stat_activity`.",
			func(c *report.Client) any { return nullIfZero(c.Activity) }},
		{"backend_pid", typeInt8, "The client's backend, as in `pg_locks` on its node.",
			func(c *report.Client) any { return nullIfZero(int64(c.PID)) }},
		{"wait_event_type", typeText, "Kind of event that the backend waits for. This column and the next two are " +
			"filled in once a statement has run for 2 to 3 s. It is `pgherd` for DDL that waits for reads on the standbys.",
			func(c *report.Client) any { return nullIfZero(c.WaitType) }},
		{"wait_event", typeText, "Name of that event.", func(c *report.Client) any { return nullIfZero(c.WaitEvent) }},
		{"blocked_by", typeText, "Process IDs that block the backend.",
			func(c *report.Client) any { return nullIfZero(joinPIDs(c.BlockedBy)) }},
		{"query", typeText, "The running statement, or the last one of an idle transaction. It never shows " +
			"constants or parameters.",
			func(c *report.Client) any { return nullIfZero(c.Statement) }},
	})
}

// joinPIDs lists process IDs in order. pg_blocking_pids repeats the ID of a parallel query.
func joinPIDs(pids []uint32) string {
	var words []string
	for _, pid := range slices.Compact(slices.Sorted(slices.Values(pids))) {
		words = append(words, fmt.Sprint(pid))
	}
	return strings.Join(words, ", ")
}
