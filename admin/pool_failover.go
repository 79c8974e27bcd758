package admin

import (
	"context"

	"github.com/pgherd/pgherd/internal/report"
)

// poolFailover lists the changes of primary: the end of each epoch with its cause, and the journal entry of a
// change in progress.
func poolFailover(d Deps) view {
	v := view{name: "pool_failover", privilege: privilegeStats,
		help:  "changes of primary, completed and in progress",
		notes: "pgherd keeps the last 64."}
	fetch := func(ctx context.Context) ([]report.Change, error) { return d.Cluster.Changes(ctx) }
	return withColumns(v, fetch, []column[report.Change]{
		{"epoch", typeInt8, "The epoch that the change ends.", func(c *report.Change) any { return uint64(c.Epoch) }},
		{"state", typeText, "`running` or `done`.", func(c *report.Change) any { return changeState(c) }},
		{"kind", typeText, "`promote` for a switchover, `failover`, `upgrade`, or `outside` for a [change made " +
			"outside pgherd](failover.md#changes-made-outside-pgherd). A running operation can also be `restart` " +
			"or `move`.",
			func(c *report.Change) any { return nullIfZero(c.Kind) }},
		{"from_node", typeInt4, "The old primary.", func(c *report.Change) any { return nullNode(c.From) }},
		{"to_node", typeInt4, "The new primary.", func(c *report.Change) any { return nullNode(c.To) }},
		{"phase", typeText, "Step of a running operation. From `epoch` on, it can no longer be rolled back, and in " +
			"`rejoin` writes have resumed.",
			func(c *report.Change) any { return nullIfZero(c.Phase) }},
		{"since", typeTime, "Start of the phase, or time of the decision for a completed change.",
			func(c *report.Change) any { return c.Since }},
		{"end_lsn", typeLSN, "Position at which the new primary took over.",
			func(c *report.Change) any { return nullUnless(c.Phase == "", nullLSN(c.End)) }},
		{"lossless", typeBool, "Whether it is [proven that no commit was " +
			"lost](failover-guarantees.md#what-lossless-means).",
			func(c *report.Change) any { return nullUnless(c.Phase == "", c.Complete) }},
		{"loss", typeText, "The [loss](failover-guarantees.md#what-was-lost): `none`, `known` or `unknown`.",
			func(c *report.Change) any { return nullUnless(c.Phase == "", lossState(c)) }},
		{"lost_since", typeTime, "Start of a known loss.", func(c *report.Change) any { return nullIfZero(c.Lost.Since) }},
		{"lost_until", typeTime, "Its end.", func(c *report.Change) any { return nullIfZero(c.Lost.Until) }},
		{"lost_bytes", typeInt8, "Least amount of lost WAL.", func(c *report.Change) any { return nullIfZero(c.Lost.Bytes) }},
		{"lost_commits", typeInt8, "Commits that a recovery has found in it.", func(c *report.Change) any { return nullIfZero(int64(c.Lost.Commits)) }},
		{"lost_copy", typeText, "Where it has kept them, on the old primary's host.", func(c *report.Change) any { return nullIfZero(c.Lost.Copy) }},
	})
}

func lossState(c *report.Change) string {
	switch {
	case c.KnownLoss:
		return "known"
	case c.Complete:
		return "none"
	}
	return "unknown"
}

func changeState(c *report.Change) string {
	if c.Phase != "" {
		return "running"
	}
	return "done"
}
