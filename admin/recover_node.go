package admin

import (
	"context"
	"strings"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/report"
)

func recoverNode(d Deps) command {
	return command{
		words: []string{"RECOVER", "NODE"},
		usage: recoverUsage,
		help: "bring a node back as a standby of the primary and attach it; uses the cheapest procedure that works, " +
			"unless one is specified",
		tag: "RECOVER NODE",
		parse: func(a *args) (runFunc, error) {
			r, err := parseRecoverArgs(a)
			return func(ctx context.Context, progress func(string)) ([][]any, error) {
				return nil, r.resolve(ctx, d.Topology, func(ctx context.Context, node cluster.NodeID, o RecoverOptions) error {
					if n := d.Topology.Current().At(node); o.Force || !n.Status.InService() || n.ReplicationState != "streaming" || n.Upstream == cluster.NoNode {
						warnBefore(ctx, d, node, report.RecoverNode, false, progress) // Otherwise the command is refused.
					}
					if err := d.Recovery.Recover(ctx, node, o, progress); err != nil {
						return err
					}
					warnOfDifferences(ctx, d, node, progress)
					return nil
				})
			}, err
		},
	}
}

func parseRecoverMode(a *args) report.Procedure {
	for m := report.Follow; m <= report.Rebuild; m++ {
		if a.try(strings.ToUpper(m.String())) {
			return m
		}
	}
	return report.Undecided
}

func killRecovery(d Deps) command {
	return command{
		words: []string{"KILL", "RECOVERY"},
		usage: "n",
		help:  "cancel the recovery of a node, regardless of how it was started, and wait until it has ended",
		tag:   "KILL RECOVERY",
		parse: withNodeArg(d.Topology, (*args).end, func(ctx context.Context, node cluster.NodeID, _ func(string)) error {
			return d.Recovery.KillRecovery(ctx, node)
		}),
	}
}

// RecoveryJob is one recovery of a node, running or finished.
type RecoveryJob struct {
	report.Recovery
	Procedure string `json:"Procedure"`
	Step      string `json:"Step"` // Step is the current step, or the step at which the job failed.
	Error     string `json:"Error"`
}
