package admin

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/report"
	"github.com/pgherd/pgherd/internal/sleep"
)

// differencesTimeout limits how long a node that hangs can delay a command that lists differences.
const differencesTimeout = 2 * time.Second

// differencesFromPrimary describes each parameter that has another value on a node than on the primary. It
// returns none unless both answer.
func differencesFromPrimary(ctx context.Context, d Deps, id cluster.NodeID) (lines []string) {
	primary := d.Topology.Current().Primary
	if d.Parameters == nil || primary == cluster.NoNode || primary == id {
		return nil
	}
	ctx, cancel := sleep.WhileAnswered(ctx, differencesTimeout)
	defer cancel()
	pair := slices.DeleteFunc(slices.Clone(d.Parameters.Settings(ctx)), func(n report.NodeSettings) bool { return n.Node != id && n.Node != primary })
	for _, name := range report.DifferingParameters(pair) {
		lines = append(lines, fmt.Sprintf("%s%s changes for applications when node %d becomes the primary", name, describeValues(name, pair), id))
	}
	return lines
}

// warnOfDifferences reports the result of differencesFromPrimary.
func warnOfDifferences(ctx context.Context, d Deps, id cluster.NodeID, progress func(string)) {
	for _, line := range differencesFromPrimary(ctx, d, id) {
		progress("warning: " + line)
	}
}
