package admin

import (
	"context"
	"strconv"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/report"
	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
)

// findNode returns the configured node with the given number, or an error that lists the valid numbers.
func findNode(topology *cluster.Topology, number token) (cluster.NodeID, error) {
	nodes := topology.Current().ConfiguredNodes()
	var known []string
	for _, n := range nodes {
		known = append(known, strconv.Itoa(int(n.ID)))
		if id, err := strconv.Atoi(number.text); err == nil && cluster.NodeID(id) == n.ID {
			return n.ID, nil
		}
	}
	e := wire.NewError(sqlstate.UndefinedObject, "node %s does not exist", number.text).WithHint(listNodes(known))
	e.Position = number.position
	return cluster.NoNode, e
}

func listNodes(known []string) string {
	switch len(known) {
	case 0:
		return "there are no nodes"
	case 1:
		return "the only node is " + known[0]
	}
	return "nodes are " + joinList(known, "and")
}

func attachNode(topology *cluster.Topology, engine Cluster) command {
	return command{
		words: []string{"ATTACH", "NODE"},
		usage: "n",
		help:  "put a node back into service",
		tag:   "ATTACH NODE",
		parse: withNodeArg(topology, (*args).end, func(ctx context.Context, node cluster.NodeID, _ func(string)) error {
			return engine.Attach(ctx, node)
		}),
	}
}

func detachNode(d Deps) command {
	topology, engine := d.Topology, d.Cluster
	return command{
		words: []string{"DETACH", "NODE"},
		usage: "n [GRACEFULLY]" + backgroundUsage,
		help:  "take a node out of service until it is attached again; GRACEFULLY waits for its running statements",
		tag:   "DETACH NODE",
		parse: func(a *args) (runFunc, error) {
			number, err := a.number("a node number")
			if err != nil {
				return nil, err
			}
			gracefully := a.try("GRACEFULLY")
			return func(ctx context.Context, progress func(string)) ([][]any, error) {
				node, err := findNode(topology, number)
				if err != nil {
					return nil, err
				}
				warnBefore(ctx, d, node, report.DetachNode, gracefully, progress)
				if gracefully && node != topology.Current().Primary { // Detach refuses the primary in any case.
					return nil, engine.DetachGracefully(ctx, node, afterChecks(ctx, progress))
				}
				return nil, engine.Detach(ctx, node)
			}, a.endWithBackground()
		},
	}
}

func promoteNode(d Deps) command {
	return command{
		words: []string{"PROMOTE", "NODE"},
		usage: "n [SWITCHOVER | FORCE]",
		help: "make a standby the primary; SWITCHOVER (the default) stops the old primary cleanly and loses nothing, FORCE " +
			"proceeds without the old primary",
		tag: "PROMOTE NODE",
		parse: withPromoteArgs(d.Topology, func(ctx context.Context, node cluster.NodeID, mode report.PromoteMode, progress func(string)) ([][]any, error) {
			plan, err := planPromote(ctx, d, node, mode)
			warnOfHarm(plan, err, progress)
			return nil, d.Cluster.Promote(ctx, node, mode, progress)
		}),
	}
}

// withPromoteArgs returns a parse function that reads "n [SWITCHOVER | FORCE]" and passes the node and
// mode to run.
func withPromoteArgs(topology *cluster.Topology, run func(context.Context, cluster.NodeID, report.PromoteMode, func(string)) ([][]any, error)) func(*args) (runFunc, error) {
	return func(a *args) (runFunc, error) {
		number, err := a.number("a node number")
		if err != nil {
			return nil, err
		}
		mode := report.Switchover
		if !a.try("SWITCHOVER") && a.try("FORCE") {
			mode = report.Force
		}
		return func(ctx context.Context, progress func(string)) ([][]any, error) {
			node, err := findNode(topology, number)
			if err != nil {
				return nil, err
			}
			return run(ctx, node, mode, progress)
		}, a.end()
	}
}

func pauseFailover(engine Cluster) command {
	return command{
		words: []string{"PAUSE", "FAILOVER"},
		help:  "turn off automatic failover, for example during maintenance; RESUME FAILOVER undoes it",
		tag:   "PAUSE FAILOVER",
		parse: noArgs(func(ctx context.Context, _ func(string)) ([][]any, error) { return nil, engine.PauseFailover(ctx) }),
	}
}

func resumeFailover(engine Cluster) command {
	return command{
		words: []string{"RESUME", "FAILOVER"},
		help:  "turn automatic failover on again",
		tag:   "RESUME FAILOVER",
		parse: noArgs(func(ctx context.Context, _ func(string)) ([][]any, error) { return nil, engine.ResumeFailover(ctx) }),
	}
}
