package admin

import (
	"context"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/report"
)

const restartClusterUsage = "[ALL] [SWITCHOVER] [FORCE]"

func restartCluster(d Deps) command {
	return command{
		words: []string{"RESTART", "CLUSTER"},
		usage: restartClusterUsage + backgroundUsage,
		help: "restart the nodes that have a pending parameter or a newer release installed, in the right order; ALL restarts every " +
			"node, SWITCHOVER promotes a standby instead of restarting the primary, FORCE aborts long transactions",
		tag: "RESTART CLUSTER",
		parse: withRestartOptions(func(ctx context.Context, o report.RestartOptions, progress func(string)) ([][]any, error) {
			// The engine reports its own warnings. A second plan takes long, and is needed only if a session may end.
			if len(harmOfRestarts(ctx, d, o, nodeIDs(d.Topology.Current()))) > 0 {
				plan, err := d.Cluster.ExplainRestart(ctx, o)
				plan.Warnings = harmOfRestarts(ctx, d, o, plan.Restarts)
				warnOfHarm(plan, err, progress)
			}
			return nil, d.Cluster.RestartCluster(ctx, o, afterChecks(ctx, progress))
		}),
	}
}

func explainRestart(d Deps) command {
	return command{
		words:   []string{"EXPLAIN", "RESTART", "CLUSTER"},
		usage:   restartClusterUsage,
		help:    "show the steps that RESTART CLUSTER would take and every reason to refuse it, without changing anything",
		columns: planColumns(),
		parse: withRestartOptions(func(ctx context.Context, o report.RestartOptions, _ func(string)) ([][]any, error) {
			plan, err := d.Cluster.ExplainRestart(ctx, o)
			plan.Warnings = append(plan.Warnings, harmOfRestarts(ctx, d, o, plan.Restarts)...)
			return planRows(plan), err
		}),
	}
}

// harmOfRestarts returns the warnings about the sessions on the nodes that RESTART CLUSTER restarts.
func harmOfRestarts(ctx context.Context, d Deps, o report.RestartOptions, nodes []cluster.NodeID) []string {
	if o.Force {
		return harmToSessions(ctx, d, afterWait, nodes...)
	}
	return harmToSessions(ctx, d, neverAborts, nodes...)
}

func nodeIDs(snap *cluster.Snapshot) (ids []cluster.NodeID) {
	for _, n := range snap.ConfiguredNodes() {
		ids = append(ids, n.ID)
	}
	return ids
}

// withRestartOptions returns a parse function that reads the options of RESTART CLUSTER, in any order.
func withRestartOptions(run func(context.Context, report.RestartOptions, func(string)) ([][]any, error)) func(*args) (runFunc, error) {
	return func(a *args) (runFunc, error) {
		var o report.RestartOptions
		for {
			switch {
			case !o.All && a.try("ALL"):
				o.All = true
			case !o.Switchover && a.try("SWITCHOVER"):
				o.Switchover = true
			case !o.Force && a.try("FORCE"):
				o.Force = true
			default:
				return func(ctx context.Context, progress func(string)) ([][]any, error) {
					return run(ctx, o, progress)
				}, a.endWithBackground()
			}
		}
	}
}

func restartNode(d Deps) command {
	return command{
		words: []string{"RESTART", "NODE"},
		usage: "n" + backgroundUsage,
		help:  "start or restart PostgreSQL on a node; while the primary restarts, writes wait and no failover occurs",
		tag:   "RESTART NODE",
		parse: withNodeArg(d.Topology, (*args).endWithBackground,
			func(ctx context.Context, node cluster.NodeID, progress func(string)) error {
				warnBefore(ctx, d, node, report.RestartNode, false, progress)
				return d.Cluster.Restart(ctx, node, afterChecks(ctx, progress))
			}),
	}
}
