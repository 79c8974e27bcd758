package failover

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/host"
	"github.com/pgherd/pgherd/internal/report"
)

// This file has the checks that run on the nodes' hosts.

// checkFiles checks free disk space and file ownership. A file that the server cannot access otherwise
// goes unnoticed until the node is restarted or copied.
func (e *Examination) checkFiles(ctx context.Context, n cluster.NodeState) {
	if !n.Access.HasHostAccess() {
		return
	}
	i, err := e.Instances(n.ID)
	if err != nil {
		return // Other checks report this error.
	}
	free, spaceErr := i.FreeSpace()
	if spaceErr == nil && free < minFreeSpace {
		e.add(n.ID, "Free space on that disk, or enlarge it.",
			"the data or WAL disk has only %d MB free, so the node could not be promoted or follow a new primary", free>>20)
	}
	file, err := i.FindInaccessibleFile(ctx)
	if err == nil && file != "" {
		e.advise(n.ID, "On the node's host, run chown -R --reference "+n.DataDirectory+" "+n.DataDirectory+", or remove the files that do not belong there.",
			"the server cannot access %s in its data directory, so restarting, recovering or copying the node may fail", file)
	}
	if err = cmp.Or(spaceErr, err); err != nil { // This is minor, because a large directory may always take too long.
		e.addConcern(report.Finding{Node: n.ID, Unchecked: true, Minor: true, Problem: "disk space and file ownership: not checked: " + errorDetail(err)})
	}
}

// checkHostAccess reports a node whose server pgherd could not stop or start.
func (e *Examination) checkHostAccess(ctx context.Context, n cluster.NodeState) {
	if e.checkHost == nil || !n.Access.HasHostAccess() {
		return
	}
	switch err := e.checkHost(ctx, n.ID); {
	case err == nil:
	case ctx.Err() != nil, errors.As(err, new(*connectError)):
		e.addUnchecked(ctx, n.ID, "access to the host", err)
	default:
		e.add(n.ID, fmt.Sprintf("Fix the cause and verify with pgherd check --connect. Or set access: none for node %d and "+
			"manage its server yourself.", n.ID), "PROMOTE and RECOVER will fail: %s", errorDetail(err))
	}
}

// checkUnit reports a server that runs outside its systemd unit, or that would after its next start.
func (e *Examination) checkUnit(ctx context.Context, n cluster.NodeState) {
	if !n.Access.HasHostAccess() {
		return
	}
	var p host.UnitProblem
	i, err := e.Instances(n.ID)
	if err == nil {
		p, err = i.CheckUnit(ctx)
	} else if !e.NoFailover {
		return // Other checks report this error.
	}
	if err != nil {
		e.addConcern(report.Finding{Node: n.ID, Unchecked: true, Minor: true, Problem: "the server's service: not checked: " + errorDetail(err)})
	} else if p.Problem != "" {
		e.addConcern(report.Finding{Node: n.ID, Problem: p.Problem, Hint: p.Hint, Minor: !p.Outside})
	}
}
