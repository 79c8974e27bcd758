package admin

import (
	"context"

	"github.com/pgherd/pgherd/internal/cluster"
)

// poolEvents lists the cluster's recent events, oldest first.
func poolEvents(d Deps) view {
	v := view{name: "pool_events", privilege: privilegeStats,
		help:  "recent cluster events, with their times and reasons",
		notes: "pgherd keeps up to 1000, and they survive a restart."}
	fetch := func(ctx context.Context) (events []cluster.Event, _ error) {
		for _, e := range d.Events.WithOutcomes() {
			e.Text = visibleText(ctx, e)
			events = append(events, e)
		}
		return events, nil
	}
	return withColumns(v, fetch, []column[cluster.Event]{
		{"id", typeInt8, "Number of the event in this process.", func(e *cluster.Event) any { return e.Number }},
		{"at", typeTime, "Time of the event.", func(e *cluster.Event) any { return e.At }},
		{"node_id", typeInt4, "Node that it concerns, if there is one.",
			func(e *cluster.Event) any { return nullNode(e.Node) }},
		{"kind", typeText, "`status`, `failover`, `recovery`, `hook` or `command`.",
			func(e *cluster.Event) any { return string(e.Kind) }},
		{"event", typeText, "What happened, and why.", func(e *cluster.Event) any { return e.Text }},
		{"member", typeText, "Member of the fleet that recorded it.",
			func(e *cluster.Event) any { return nullIfZero(e.Source.Member) }},
		{"client", typeText, "Address that a command came from.",
			func(e *cluster.Event) any { return nullIfZero(e.Command.Client) }},
		{"value", typeText, "Value of `SET` or `ALTER SYSTEM`, or `***` if it may be secret.",
			func(e *cluster.Event) any { return nullIfZero(e.Command.Value) }},
		{"outcome", typeText, "`succeeded`, `failed` or `canceled`, once a command is known to have ended.",
			func(e *cluster.Event) any { return nullIfZero(string(e.Command.Outcome)) }},
	})
}
