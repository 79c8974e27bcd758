package failover

import (
	"context"
	"fmt"
	"strings"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/pgversion"
	"github.com/pgherd/pgherd/internal/report"
)

// This file names what will prevent the rebuild of the standbys after a major upgrade.

// rebuildWarnings returns the warnings for START UPGRADE, when the new server cannot be asked yet.
func rebuildWarnings(snap *cluster.Snapshot, nodes []report.NodeSettings) (warnings []string) {
	var restoring []cluster.NodeID
	for _, n := range nodes {
		for _, p := range n.Parameters {
			if major := pgversion.RefusedSince(p.Name, p.Value); major != 0 && p.Source == report.SourceFile {
				warnings = append(warnings, fmt.Sprintf("node %d sets %s, with which PostgreSQL %d and later do not start", n.Node, p.Name, major))
			}
		}
		if p, _ := n.Find("restore_command"); p.Value != "" {
			restoring = append(restoring, n.Node)
		}
	}
	if len(restoring) > 0 && len(nodes) > 1 && snap.At(snap.Primary).Timeline > 1 {
		warnings = append(warnings, fmt.Sprintf("the new cluster needs an empty WAL archive, because it begins on timeline 1: the restore_command of %s "+
			"would find the old cluster's history files, and a rebuilt standby would not start", cluster.Labels(restoring)))
	}
	return warnings
}

// unknownParameters returns a warning for each old standby that sets parameters which the upgraded primary does
// not know. It returns none while that server does not answer.
func (r *runner) unknownParameters(ctx context.Context) (warnings []string) {
	snap := r.topology.Current()
	nodes := standbysFirst(snap)
	if !snap.Upgrading {
		return nil
	}
	upgraded := r.readSettings(ctx, nodes[len(nodes)-1].ID)
	for _, n := range nodes[:len(nodes)-1] {
		if upgraded.Err != nil || !n.PGUp {
			continue
		}
		var names []string
		for _, p := range r.readSettings(ctx, n.ID).Parameters {
			if _, known := upgraded.Find(p.Name); !known && p.Source == report.SourceFile && !strings.Contains(p.Name, ".") {
				names = append(names, p.Name)
			}
		}
		if len(names) > 0 {
			warnings = append(warnings, fmt.Sprintf("before you rebuild node %d, remove %s from its configuration; the new version does not have it",
				n.ID, strings.Join(names, ", ")))
		}
	}
	return warnings
}
