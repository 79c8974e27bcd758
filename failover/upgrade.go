package failover

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/pgherd/pgherd/failover/decide"
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/host"
	"github.com/pgherd/pgherd/internal/report"
	"github.com/pgherd/pgherd/internal/sleep"
	"github.com/pgherd/pgherd/sql"
)

// Upgrade executes one command of a major upgrade; see step_upgrade.go in package decide.
func (e *Engine) Upgrade(ctx context.Context, step report.UpgradeStep, mode decide.Mode, progress func(string)) error {
	applied, cancel := sleep.WhileAnswered(ctx, decide.ConnectTimeout)
	defer cancel()
	err := waitUntil(applied, "waiting for the new data_directory to take effect", func() (bool, error) {
		now := e.topology.Current()
		return !slices.ContainsFunc(e.Nodes(), func(n cluster.Node) bool { return !n.Removed && now.At(n.ID).DataDirectory != n.DataDirectory }), nil
	})
	if err != nil {
		return err
	}
	if step == report.FinishUpgrade && progress != nil {
		for _, warning := range e.runner.unknownParameters(ctx) {
			progress("warning: " + warning)
		}
	}
	return e.request(ctx, decide.Requested{Kind: decide.RequestUpgrade, Step: step, Mode: mode}, progress)
}

// ExplainUpgrade returns what START UPGRADE would do. It changes nothing.
func (e *Engine) ExplainUpgrade(ctx context.Context) (x report.Plan, err error) {
	err = e.inspect(ctx, func(s *decide.State) { x = s.ExplainUpgrade(time.Now()) })
	if primary := e.topology.Current().Primary; err == nil && len(x.Obstacles) == 0 && primary != cluster.NoNode {
		x.Warnings = append(x.Warnings, e.harmToClusterRestart()...)
		x.Warnings = append(x.Warnings, rebuildWarnings(e.topology.Current(), e.Settings(ctx))...)
		if problems := e.runner.unreadableDatabases(ctx, primary); len(problems) > 0 {
			x.Warnings = append(x.Warnings, "FINISH UPGRADE will need FORCE unless the monitor's role may connect to every database: "+strings.Join(problems, "; "))
		}
	}
	return x, err
}

// SetDataDirectory gives a node that is out of service another data directory.
func (e *Engine) SetDataDirectory(ctx context.Context, id cluster.NodeID, dir string) {
	nodes := slices.Clone(e.Nodes())
	nodes[id].DataDirectory = dir
	e.storeNodes(nodes)
	select {
	case e.events <- decide.DirectoryChanged{Node: id, Directory: dir}:
	case <-e.stopped(): // A follower publishes its own nodes with the leader's snapshot.
	case <-ctx.Done():
	}
}

// finalPollTimeout limits the wait for the last poll of a primary that is about to stop.
const finalPollTimeout = time.Second

// stopForUpgrade stops a primary, and keeps what revertUpgrade needs to start it again.
func (r *runner) stopForUpgrade(ctx context.Context, i Instance, a decide.Action) (decide.Result, error) {
	if err := i.SaveStartOptions(); err != nil {
		return decide.Result{}, err
	}
	if a.To == cluster.NoNode { // No standby will show what the node had.
		r.upgradeInventory.Store(new(r.takeInventory(ctx, a.Node)))
	}
	f, err := r.stop(ctx, i, a)
	f.StartBlocked = i.StartBlocked()
	return f, err
}

// pollAfterQuiesce waits for a poll of the primary that covers the commits of the sessions that have just
// finished. Their reads then need not wait until the primary has stopped. It returns the position, or 0.
func (r *runner) pollAfterQuiesce(ctx context.Context) cluster.LSN {
	ctx, cancel := context.WithTimeout(ctx, finalPollTimeout)
	defer cancel()
	now := time.Now()
	r.topology.RequestPoll(now)
	if waitUntil(ctx, "waiting for a poll", func() (bool, error) { return r.topology.LastPrimarySample().Began.After(now), nil }) != nil {
		return 0
	}
	return r.topology.LastPrimarySample().LSN
}

// revertUpgrade stops the new server and starts the old one. It fails unless the node's data directory has
// the old cluster's control file, which pg_upgrade renames before it links or moves any file.
func (r *runner) revertUpgrade(ctx context.Context, i Instance, a decide.Action) error {
	o := decide.OptionsOf[decide.RevertOptions](a)
	if err := r.checkNoOtherNode(ctx, i, a.Node); err != nil {
		return err
	}
	if err := r.stopUpgraded(ctx, i, a); err != nil {
		r.log.Warn("could not stop the upgraded server", "node", a.Node, "error", err)
	}
	if err := i.Stop(ctx, host.Fast); err != nil { // The upgrade's programs may have left the old server running.
		return err
	}
	if err := i.RestoreStartOptions(); err != nil {
		return err
	}
	switch systemID, err := i.SystemIdentifier(); {
	case err != nil:
		return err
	case systemID != o.SystemID:
		return fmt.Errorf("its data_directory %s does not hold the old cluster", r.node(a.Node).DataDirectory)
	}
	return i.Start(ctx)
}

// stopUpgraded stops a server of a later version that answers at the node's address, whatever its data
// directory is.
func (r *runner) stopUpgraded(ctx context.Context, i Instance, a decide.Action) error {
	var upgraded *host.Instance
	var answers bool
	err := r.withNewConn(ctx, a.Node, func(c *pgx.Conn) (err error) {
		var found decide.Report
		answers = true
		err = queryBasics(ctx, c, &found)
		if err == nil && found.Major > decide.OptionsOf[decide.RevertOptions](a).Major {
			upgraded, err = i.ServerOf(ctx, c, found.SystemID)
		}
		return err
	})
	switch {
	case answers && err != nil:
		return err
	case upgraded == nil:
		return nil
	}
	return upgraded.Stop(ctx, host.Fast)
}

// verifyUpgraded checks that pgherd can control the new server, and compares it with the standby a.To. If
// the server is acceptable, it sets synchronous_standby_names, so that the first commit waits.
func (r *runner) verifyUpgraded(ctx context.Context, i Instance, a decide.Action) (f decide.Result, err error) {
	o := decide.OptionsOf[decide.VerifyOptions](a)
	err = r.withNewConn(ctx, a.Node, func(c *pgx.Conn) error {
		if owns, err := i.OwnsBackend(ctx, c); owns || err != nil {
			return err
		}
		where := "the new server's data directory"
		if other, err := i.ServerOf(ctx, c, o.SystemID); err == nil {
			where = other.DataDirectory()
		}
		return decide.Refuse(fmt.Sprintf("Set data_directory of node %d to %s in the configuration file, and run FINISH UPGRADE again.", a.Node, where),
			"the new server does not run in the node's data_directory, %s", r.node(a.Node).DataDirectory)
	})
	if err != nil {
		return f, err
	}
	if err := i.Flush(ctx); err != nil { // The node is about to have the only copy of the data.
		return f, err
	}
	switch before := r.upgradeInventory.Load(); {
	case a.To != cluster.NoNode:
		f.Differences = r.compareUpgraded(ctx, r.takeInventory(ctx, a.To), a.Node)
	case len(r.topology.Current().ConfiguredNodes()) > 1: // FORCE does without a standby.
	case before == nil:
		f.Differences = []string{"the list of its earlier tables was lost in a restart of pgherd"}
	default:
		f.Differences = r.compareUpgraded(ctx, *before, a.Node)
	}
	if ctx.Err() != nil {
		return f, fmt.Errorf("could not compare the tables in time: %w", ctx.Err())
	}
	if o.SyncNames != "" && (o.AcceptDifferences || len(f.Differences) == 0) {
		err = r.withActionConn(ctx, a.Node, func(c *pgx.Conn) error {
			return r.alterSystem(ctx, c, a.Node, map[string]string{"synchronous_standby_names": o.SyncNames})
		})
	}
	return f, err
}

// maxDifferences is how many differences a message lists.
const maxDifferences = 5

// inventory describes the data of a cluster.
type inventory struct {
	tables   []databaseTables
	nextXID  int64
	problems []string // problems lists what could not be read.
}

// databaseTables lists the tables of a database that have data.
type databaseTables struct {
	database string
	oids     []uint32
	names    []string
}

func (r *runner) takeInventory(ctx context.Context, id cluster.NodeID) (v inventory) {
	databases, nextXID, err := r.databasesAndXID(ctx, id)
	v.nextXID = nextXID
	if err != nil {
		v.problems = append(v.problems, err.Error())
	}
	creds := r.config.Load().Monitor
	for _, creds.Database = range databases {
		t := databaseTables{database: creds.Database}
		err := r.withNewConnAs(ctx, id, creds, func(c *pgx.Conn) error { return c.QueryRow(ctx, sql.TablesWithData).Scan(&t.oids, &t.names) })
		if err != nil {
			v.problems = append(v.problems, fmt.Sprintf("database %s could not be compared (%v)", t.database, err))
		} else {
			v.tables = append(v.tables, t)
			r.databasesRead.Add(1)
		}
	}
	return v
}

// compareUpgraded returns what the upgraded node lacks of the old cluster's data. A pg_upgrade that has
// failed halfway leaves a server that starts and has the roles, but not all tables. Whatever cannot be
// read counts as a difference.
func (r *runner) compareUpgraded(ctx context.Context, old inventory, upgraded cluster.NodeID) []string {
	_, newXID, err := r.databasesAndXID(ctx, upgraded)
	if err != nil {
		return []string{err.Error()}
	}
	differences, oldXID := slices.Clone(old.problems), old.nextXID
	for _, t := range old.tables {
		differences = append(differences, r.compareTables(ctx, t, upgraded)...)
	}
	if newXID < oldXID { // pg_upgrade has read an earlier copy, as in a rehearsal.
		differences = append(differences, fmt.Sprintf("its next transaction ID is %d, but the old cluster's is %d", newXID, oldXID))
	}
	if more := len(differences) - maxDifferences; more > 0 {
		differences = append(differences[:maxDifferences], fmt.Sprintf("there are %d more differences", more))
	}
	return differences
}

func (r *runner) databasesAndXID(ctx context.Context, id cluster.NodeID) (databases []string, nextXID int64, err error) {
	err = r.withNewConn(ctx, id, func(c *pgx.Conn) error { return c.QueryRow(ctx, sql.DatabasesAndNextXID).Scan(&databases, &nextXID) })
	return databases, nextXID, err
}

func (r *runner) compareTables(ctx context.Context, old databaseTables, upgraded cluster.NodeID) (differences []string) {
	creds, database := r.config.Load().Monitor, old.database
	creds.Database = database
	var names []string
	err := r.withNewConnAs(ctx, upgraded, creds, func(c *pgx.Conn) error {
		return c.QueryRow(ctx, sql.TablesWithoutData, old.oids, old.names).Scan(&names)
	})
	if err != nil {
		return []string{fmt.Sprintf("database %s could not be compared (%v)", database, err)}
	}
	r.databasesRead.Add(1)
	for _, name := range names {
		differences = append(differences, fmt.Sprintf("table %s in database %s is missing or empty", name, database))
	}
	return differences
}

// unreadableDatabases returns the errors with which the monitor's role cannot connect to a node's databases.
func (r *runner) unreadableDatabases(ctx context.Context, id cluster.NodeID) (problems []string) {
	databases, _, err := r.databasesAndXID(ctx, id)
	if err != nil {
		return []string{err.Error()}
	}
	creds := r.config.Load().Monitor
	for _, creds.Database = range databases {
		if err := r.withNewConnAs(ctx, id, creds, func(*pgx.Conn) error { return nil }); err != nil && len(problems) < maxDifferences {
			problems = append(problems, fmt.Sprintf("database %s (%v)", creds.Database, err))
		}
	}
	return problems
}
