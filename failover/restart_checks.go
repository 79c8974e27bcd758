package failover

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/pgherd/pgherd/failover/decide"
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/report"
	"github.com/pgherd/pgherd/sql"
)

// This file finds out what a restart would change, and whether it would stop a standby.

// restartCheckTimeout limits the checks of one node. They run dozens of commands on its host, which may be busy or
// far away, and no client waits for them.
const restartCheckTimeout = time.Minute

// restartFacts returns what RESTART CLUSTER must know about the node whose parameters are s.
func (r *runner) restartFacts(ctx context.Context, s report.NodeSettings) (f decide.RestartFacts) {
	ctx, cancel := context.WithTimeout(ctx, restartCheckTimeout)
	defer cancel()
	if s.Err != nil {
		f.Obstacle = report.Finding{Problem: fmt.Sprintf("the parameters of node %d could not be read: %s", s.Node, errorDetail(s.Err)),
			Hint: "Run CHECK to see the cause.", Transient: true}
		return f
	}
	if s.FileError != "" {
		f.Obstacle = report.Finding{Problem: fmt.Sprintf("the configuration of node %d has an error: %s", s.Node, s.FileError),
			Hint: "Correct the file. The view pg_file_settings lists all errors."}
		return f
	}
	var err error
	f.Pending = s.PendingNames()
	f.Running, f.Next, err = r.limitsOf(ctx, s)
	if err == nil && r.node(s.Node).Access.HasHostAccess() {
		if err = r.checkHost(ctx, decide.Action{Node: s.Node}); err == nil {
			f.Update, err = r.findUpdate(ctx, s)
		}
	}
	if refused, ok := errors.AsType[*decide.RefusedError](err); ok {
		f.Obstacle = report.Finding{Problem: refused.Error(), Hint: refused.Hint()}
	} else if err != nil {
		f.Obstacle = report.Finding{Problem: fmt.Sprintf("node %d could not be checked: %s", s.Node, errorDetail(err)),
			Hint: "Fix the cause, and verify with pgherd check --connect."}
	}
	return f
}

// findUpdate returns the installed release if it is newer than the running one, and otherwise "".
func (r *runner) findUpdate(ctx context.Context, s report.NodeSettings) (string, error) {
	i, err := r.instances(s.Node)
	if err != nil {
		return "", err
	}
	major, minor, err := i.InstalledVersion(ctx)
	version, _ := s.Find("server_version_num")
	if running, _ := strconv.Atoi(version.Value); err != nil || major != running/10000 || minor <= running%10000 {
		return "", err
	}
	return fmt.Sprintf("%d.%d", major, minor), nil
}

// limitsOf returns a node's limits before and after a restart. If the monitor role may not read the
// configuration files, it asks the node's host.
func (r *runner) limitsOf(ctx context.Context, s report.NodeSettings) (running, next decide.Limits, err error) {
	for at, name := range decide.LimitSettings {
		p, _ := s.Find(name)
		running[at], _ = strconv.Atoi(p.Value) // SHOW prints an integer.
		switch {
		case s.FilesUnread && r.node(s.Node).Access.HasHostAccess():
			var i Instance
			if i, err = r.instances(s.Node); err == nil {
				p.Pending, err = i.ReadSetting(ctx, name)
			}
		case !p.PendingRestart:
			p.Pending = p.Value
		case s.FilesUnread:
			err = decide.Refuse("Grant the monitor role the privileges that pgherd role prints.",
				"the new %s of node %d is unknown, because monitor.user may not read pg_file_settings", name, s.Node)
		}
		if err != nil {
			return running, next, err
		}
		if next[at], err = strconv.Atoi(p.Pending); err != nil {
			return running, next, decide.Refuse("Correct the value.", "node %d would fail to restart: %q is not a valid %s", s.Node, p.Pending, name)
		}
	}
	return running, next, nil
}

// checkLimits refuses a restart after which a standby would have lower limits than the primary. Such a standby
// does not start, or pauses its replay.
func (r *runner) checkLimits(ctx context.Context, a decide.Action) error {
	running, next, err := r.readLimits(ctx, a.Node)
	if err != nil {
		return err
	}
	snap := r.topology.Current()
	if snap.At(a.Node).Role == cluster.Primary {
		return r.checkStandbysFollow(ctx, snap, a.Node, running, next)
	}
	if lacks := next.Shortfall(decide.OptionsOf[decide.CheckpointOptions](a).MinLimits); len(lacks) > 0 {
		return decide.Refuse(fmt.Sprintf("To lower the settings, restart the primary first, as RESTART CLUSTER does. Otherwise, on node %d, run %s.", a.Node, decide.AlterSystemStatements(lacks)),
			"cannot restart node %d: a standby does not start with settings lower than the primary's (%s)", a.Node, decide.SettingNames(lacks))
	}
	if lowered := next.Shortfall(running); len(lowered) > 0 && !r.hasReplayedLimits(ctx, a, next) {
		return decide.Refuse("Try again when it has caught up with the primary.",
			"cannot restart node %d: it would not start before it has replayed the primary's change of %s", a.Node, decide.SettingNames(lowered))
	}
	return nil
}

// readLimits is limitsOf for the node's current parameters. It uses the long-lived connection, because the node
// may have no free connection slot.
func (r *runner) readLimits(ctx context.Context, id cluster.NodeID) (running, next decide.Limits, err error) {
	var s report.NodeSettings
	err = r.withActionConn(ctx, id, func(c *pgx.Conn) (err error) {
		s, err = querySettings(ctx, c)
		return err
	})
	s.Node = id
	if err != nil {
		return running, next, err
	}
	if s.FileError != "" {
		return running, next, decide.Refuse("Correct the file. The view pg_file_settings lists all errors.",
			"node %d would fail to restart because its configuration is invalid: %s", id, s.FileError)
	}
	return r.limitsOf(ctx, s)
}

// checkStandbysFollow checks that the running standbys can follow a primary that raises its limits. It asks
// them, because one may have restarted since its last health check.
func (r *runner) checkStandbysFollow(ctx context.Context, snap *cluster.Snapshot, primary cluster.NodeID, running, next decide.Limits) error {
	raised := running.Shortfall(next)
	for _, n := range snap.ConfiguredNodes() {
		runs := n.Status.InService() || (n.PGUp && n.PGRole == cluster.Standby)
		if len(raised) == 0 || n.ID == primary || n.Foreign || !runs {
			continue
		}
		var own decide.Limits
		err := r.withActionConn(ctx, n.ID, func(c *pgx.Conn) error {
			var name string
			var value int
			rows, _ := c.Query(ctx, sql.HotStandbyLimits) // The rows carry the error.
			_, err := pgx.ForEachRow(rows, []any{&name, &value}, func() error {
				own[slices.Index(decide.LimitSettings[:], name)] = value
				return nil
			})
			return err
		})
		if err != nil {
			return fmt.Errorf("could not verify that the standbys can follow a higher %s: %w", decide.SettingNames(raised), err)
		}
		lacks := own.Shortfall(next)
		maps.DeleteFunc(lacks, func(name, _ string) bool { return raised[name] == "" })
		if len(lacks) > 0 {
			return decide.Refuse(fmt.Sprintf("The standbys must restart first. In the console, run %s; RESTART CLUSTER.", decide.AlterSystemStatements(lacks)),
				"cannot restart node %d: its new %s is higher than that of node %d, whose replay would stop", primary, decide.SettingNames(lacks), n.ID)
		}
	}
	return nil
}

// hasReplayedLimits reports whether a standby can start with the limits next. PostgreSQL compares them with
// the primary's values in the last WAL that the standby has replayed, which its control file records. Without
// access to that file, the standby must catch up with the primary.
func (r *runner) hasReplayedLimits(ctx context.Context, a decide.Action, next decide.Limits) bool {
	ctx, cancel := context.WithTimeout(ctx, attachTimeout)
	defer cancel()
	if i, err := r.instances(a.Node); err == nil && r.node(a.Node).Access.HasHostAccess() {
		return waitUntil(ctx, "waiting for replay", func() (bool, error) {
			c, err := i.Control(ctx)
			var replayed decide.Limits
			for at, name := range decide.LimitSettings {
				replayed[at] = int(c.MinSettings[name])
			}
			return len(next.Shortfall(replayed)) == 0, err
		}) == nil
	}
	primary := r.topology.Current().Primary
	return primary != cluster.NoNode && r.awaitNearlyCaughtUp(ctx, decide.Action{Node: primary, To: a.Node}) == nil
}
