package app

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/pgherd/pgherd/failover/decide"
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/report"
)

// upgradeCommands implements admin.Upgrades. It adds to the failover engine what only the process knows: the
// configuration file, the sessions and the other members of the fleet.
type upgradeCommands struct {
	*components
	file string // file is the path of the configuration file.
}

func (u upgradeCommands) ExplainUpgrade(ctx context.Context) (report.Plan, error) {
	plan, err := u.failover.ExplainUpgrade(ctx)
	if err != nil || len(plan.Steps) == 0 {
		return plan, err
	}
	if names := u.fleet.MembersWithoutUpgrades(); len(names) > 0 {
		plan.Obstacles = append(plan.Obstacles, report.Finding{Problem: "these members are not known to run a pgherd that supports upgrades: " + strings.Join(names, ", "),
			Hint: "Start them with this version of pgherd, or remove them with REMOVE MEMBER."})
	}
	if limit := u.Config().Pool.QueryWaitTimeout; limit > 0 {
		plan.Warnings = append(plan.Warnings, fmt.Sprintf("a write fails when it has waited for %v (pool.query_wait_timeout)", limit))
	}
	clients, err := u.sessions.Clients(ctx)
	if pinned := len(slices.DeleteFunc(clients, func(c report.Client) bool { return c.Pin == "" })); pinned > 0 {
		plan.Warnings = append(plan.Warnings, fmt.Sprintf("pinned sessions end with their servers, and this pgherd has %d; SHOW POOL_SESSIONS lists them", pinned))
	}
	return plan, err
}

func (u upgradeCommands) Upgrade(ctx context.Context, step report.UpgradeStep, mode report.PromoteMode, progress func(string)) error {
	if step == report.StartUpgrade {
		return u.start(ctx, progress)
	}
	if !u.topology.Current().Upgrading {
		return u.failover.Upgrade(ctx, step, mode, progress) // The engine has the reason to refuse.
	}
	switch err := u.RereadDirectories(ctx, progress); {
	case err != nil && step == report.FinishUpgrade:
		return decide.Refuse("Correct the file, and run FINISH UPGRADE again.", "could not read the configuration: %v", err)
	case err != nil: // A mistake in the file must not block the way back.
		progress(fmt.Sprintf("warning: could not read the configuration: %v", err))
	}
	if err := u.failover.Upgrade(ctx, step, mode, progress); err != nil {
		return err
	}
	// The old standbys have left service, and the other members have not read their files yet.
	ctx = context.WithoutCancel(ctx)
	if err := errors.Join(u.RereadDirectories(ctx, progress), u.fleet.RereadDirectories(ctx)); err != nil {
		progress(fmt.Sprintf("warning: not every pgherd has reread data_directory: %v", err))
	}
	return nil
}

func (u upgradeCommands) start(ctx context.Context, progress func(string)) error {
	plan, err := u.ExplainUpgrade(ctx)
	if err != nil {
		return err
	}
	if len(plan.Obstacles) > 0 {
		return decide.RefuseUpgrade(plan.Obstacles)
	}
	for _, warning := range plan.Warnings {
		progress("warning: " + warning)
	}
	return u.failover.Upgrade(ctx, report.StartUpgrade, report.Switchover, progress)
}

// RereadDirectories takes new values of data_directory from the configuration file. It leaves the other keys
// alone, which SET may have changed for the upgrade.
func (u upgradeCommands) RereadDirectories(ctx context.Context, progress func(string)) error {
	if u.file == "" {
		return nil
	}
	file, err := config.Load(u.file)
	if err != nil {
		return err
	}
	u.reloads.mu.Lock()
	defer u.reloads.mu.Unlock()
	for _, note := range u.changeDirectories(ctx, file.Nodes) {
		progress(note)
	}
	return nil
}

// changeDirectories applies new values of data_directory to the nodes that may have one without a restart, and
// describes the changes. The reload state must be locked.
func (comp *components) changeDirectories(ctx context.Context, file []config.Node) (notes []string) {
	r, now := &comp.reloads, comp.topology.Published()
	for _, n := range file {
		id := now.NodeAt(n.Address())
		if comp.followed || id == cluster.NoNode || !mayChangeDirectory(now, id) || n.DataDirectory == "" || r.roster.Nodes[id].DataDirectory == n.DataDirectory {
			continue
		}
		notes = append(notes, fmt.Sprintf("nodes.%d.data_directory: %s -> %s", id, r.roster.Nodes[id].DataDirectory, n.DataDirectory))
		r.roster.Nodes = withDirectory(r.roster.Nodes, n)
		for _, cfg := range []**config.Config{&r.started, &r.current, &r.effective} {
			next := **cfg // Readers may share the old value.
			next.Nodes = withDirectory(next.Nodes, n)
			*cfg = &next
		}
		r.applied.cfg = r.current
		comp.hosts.SetNodes(r.roster.Nodes)
		comp.instances.Forget([]cluster.NodeID{id})
		comp.failover.SetDataDirectory(ctx, id, n.DataDirectory)
	}
	if len(notes) > 0 && comp.fleet != nil {
		comp.fleet.Republish()
	}
	return notes
}

// mayChangeDirectory reports whether no server or recovery that pgherd relies on uses a node's data directory.
// A member of a fleet may get the new directory of an upgraded primary only after it has entered service.
func mayChangeDirectory(s *cluster.Snapshot, id cluster.NodeID) bool {
	n := s.At(id)
	upgraded := s.LastUpgrade() != 0 && s.LastUpgrade() == s.Epoch-1 && n.Role == cluster.Primary
	beingUpgraded := s.Upgrading && n.Role == cluster.Primary
	unused := n.Status == cluster.Down || n.Outdated
	return n.Status != cluster.Recovering && (unused || upgraded || beingUpgraded)
}

// withDirectory returns a copy of nodes in which the node at n's address has n's data directory.
func withDirectory(nodes []config.Node, n config.Node) []config.Node {
	nodes = slices.Clone(nodes)
	for i := range nodes {
		if strings.EqualFold(nodes[i].Address(), n.Address()) {
			nodes[i].DataDirectory = n.DataDirectory
		}
	}
	return nodes
}
