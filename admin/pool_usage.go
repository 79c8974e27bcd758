package admin

import (
	"context"
	"time"

	"github.com/pgherd/pgherd/internal/report"
)

// poolClients counts clients by database, user and state. The view clients lists them individually.
func poolClients(d Deps) view {
	v := view{name: "pool_clients", privilege: privilegeStats,
		help: "number of clients by database, user and state"}
	fetch := func(ctx context.Context) ([]report.ClientGroup, error) { return d.Traffic.ClientGroups(ctx) }
	return withColumns(v, fetch, []column[report.ClientGroup]{
		{"database", typeText, "Name of the database.", func(c *report.ClientGroup) any { return c.Database }},
		{"username", typeText, "Name of the user.", func(c *report.ClientGroup) any { return c.User }},
		{"state", typeText, "State, as in `pool_sessions`.",
			func(c *report.ClientGroup) any { return c.State.String() }},
		{"count", typeInt8, "Number of clients.", func(c *report.ClientGroup) any { return c.Clients }},
		{"longest_wait", typeInterval, "Longest current wait for a server connection.",
			func(c *report.ClientGroup) any { return nullUnless(c.State == report.ClientWaiting, c.Longest) }},
	})
}

// poolErrors counts the errors sent to clients, whether they came from a node or from pgherd.
func poolErrors(d Deps) view {
	v := view{name: "pool_errors", privilege: privilegeStats,
		help: "number of errors sent to clients, by SQLSTATE"}
	fetch := func(ctx context.Context) ([]report.ErrorCount, error) { return d.Traffic.ErrorCounts(ctx) }
	return withColumns(v, fetch, []column[report.ErrorCount]{
		{"sqlstate", typeText, "Code of the error.", func(e *report.ErrorCount) any { return e.Code }},
		{"class", typeText, "Its first two characters.",
			func(e *report.ErrorCount) any { return e.Code[:min(2, len(e.Code))] }},
		{"count", typeInt8, "Errors from the nodes and from pgherd.",
			func(e *report.ErrorCount) any { return e.Count }},
	})
}

// poolLoops shows how busy the event loops are. A loop's delay is how long each of its clients waits to
// be served.
func poolLoops(d Deps) view {
	v := view{name: "pool_loops", privilege: privilegeStats,
		help: "event loops, with their number of clients and their delay"}
	fetch := func(ctx context.Context) ([]report.Loop, error) { return d.Traffic.Loops(ctx) }
	return withColumns(v, fetch, []column[report.Loop]{
		{"loop", typeInt4, "Number of the event loop.", func(l *report.Loop) any { return l.Number }},
		{"clients", typeInt8, "Number of its clients.", func(l *report.Loop) any { return l.Clients }},
		{"delay", typeInterval, "How long they currently wait to be served.",
			func(l *report.Loop) any { return l.Delay.Round(time.Microsecond) }},
	})
}
