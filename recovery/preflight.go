package recovery

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/host"
	"github.com/pgherd/pgherd/internal/node"
	"github.com/pgherd/pgherd/internal/node/privilege"
	"github.com/pgherd/pgherd/internal/report"
	"github.com/pgherd/pgherd/internal/sleep"
)

// jobPlan is the result of the preflight. All facts have been gathered, and nothing has been changed
// yet.
type jobPlan struct {
	node, primary cluster.Node // primary is the node that the recovered node will follow.
	source        cluster.Node // source is the node whose files are copied.
	instance      Instance
	facts         Facts
	profile       profile
	procedure     Procedure
}

// preflight gathers the facts, first from the topology snapshot and then from the nodes. It refuses the
// recovery if Plan finds an obstacle.
func (e *Engine) preflight(ctx context.Context, j *job) (jobPlan, error) {
	j.enterStep(StepPreflight, "")
	facts := e.factsFromTopology(j.row.Node, j.opts)
	if _, obstacles := Plan(facts); len(obstacles) > 0 {
		j.needless = (isHealthy(facts.Node) && !j.opts.Force) || facts.Node.Role == cluster.Primary
		return jobPlan{}, &RefusedError{j.row.Node, obstacles}
	}
	facts.Node.DataDirectory = filepath.Clean(facts.Node.DataDirectory)
	p := jobPlan{node: facts.Node.Node, primary: facts.Primary.Node, source: facts.Source.Node, facts: facts}
	if err := e.gatherFacts(ctx, &p); err != nil {
		return p, &preflightError{p.node.ID, err}
	}
	if j.opts.automatic() && len(targetObstacles(p.facts)) == 0 {
		if err := e.requireEvidence(ctx, &p); err != nil {
			return p, err
		}
	}
	procedure, obstacles := Plan(p.facts)
	var unverified error
	p.procedure = procedure
	if len(obstacles) == 0 {
		obstacles, unverified = e.findReachObstacles(ctx, &p)
	}
	if len(obstacles) == 0 { // The inspection takes time, and the node may have come back on its own.
		obstacles = topologyObstacles(e.factsFromTopology(j.row.Node, j.opts))
	}
	if len(obstacles) > 0 {
		return p, &RefusedError{p.node.ID, obstacles}
	}
	if err := e.commitPlan(j, p); err != nil {
		return p, err
	}
	if unverified != nil {
		j.reportMessage(fmt.Sprintf("warning: could not verify that node %d will accept connections: %v", p.node.ID, unverified))
	}
	if warning := p.facts.unusedOptions(p.procedure); warning != "" {
		j.reportMessage(warning)
	}
	j.reportMessage(p.announcement())
	return p, nil
}

// announcement describes what the job is about to do, and why.
func (p jobPlan) announcement() string {
	_, reason := p.facts.diagnose()
	switch {
	case p.procedure == Follow:
		return fmt.Sprintf("node %d will follow node %d: %s", p.node.ID, p.primary.ID, reason)
	case p.procedure == Rewind:
		return fmt.Sprintf("node %d will be rewound to node %d: %s", p.node.ID, p.source.ID, reason) + p.describeTablespaces()
	case p.facts.Options.Procedure == Rebuild:
		reason = "as requested"
	}
	how := "from " + p.source.ID.Label()
	if p.facts.ByCommand {
		how = "with recovery.copy_command"
	}
	return fmt.Sprintf("node %d will be rebuilt %s (%s): %s", p.node.ID, how, report.FormatSize(p.facts.SourceServer.Bytes), reason) + p.describeTablespaces()
}

// describeTablespaces describes where the procedure puts the tablespaces that it copies to the node, and how it
// sets up a new node.
func (p jobPlan) describeTablespaces() string {
	switch p.procedure {
	case Rebuild:
		return describeTablespaceDirs(p.facts.Target.TablespaceDirs) + p.facts.Target.Setup.describe()
	case Rewind:
		return describeTablespaceDirs(unlinkedDirs(p.facts.Target.TablespaceDirs))
	}
	return ""
}

// factsFromTopology returns the facts that the current topology snapshot provides.
func (e *Engine) factsFromTopology(requested cluster.NodeID, opts Options) Facts {
	s := e.topology.Current()
	f := Facts{RequestedNode: requested, Options: opts, NodeCount: len(s.Nodes), Paused: s.FailoverPaused, Switches: s.Switches}
	f.Primary.ID, f.ByCommand = cluster.NoNode, e.cfg.CopyCommand != "" && opts.Source == cluster.NoNode
	if requested >= 0 && int(requested) < len(s.Nodes) {
		f.Node = s.Nodes[requested]
	}
	if s.Primary != cluster.NoNode {
		f.Primary = s.Nodes[s.Primary]
	}
	f.Source = sourceState(s, f.Primary, opts.Source)
	f.CopiedBy, f.SameHost = e.nodesCopyingFrom(requested), nodesOnSameHost(s, f.Node.Node)
	return f
}

// gatherFacts inspects the node's host first and the primary afterwards. In that order, the primary is
// certain to report all WAL that the node had received from it.
func (e *Engine) gatherFacts(ctx context.Context, p *jobPlan) (err error) {
	if p.instance, err = e.openInstance(ctx, p.node.ID); err != nil {
		return err
	}
	p.node.DataDirectory = host.ResolveDataDir(ctx, p.instance.Host(), p.node.DataDirectory)
	if err := e.loadProfile(ctx, p); err != nil {
		return err
	}
	p.profile = p.profile.withAutoConf()
	p.facts.Target, err = inspectDataDir(ctx, p.instance, p.node.DataDirectory, p.facts.Switches)
	if err != nil {
		return fmt.Errorf("node %d: %w", p.node.ID, err)
	}
	p.facts.Target.HasConfig, p.facts.Target.ConfigFile, p.facts.Target.Forked = p.profile.hasConfig(), p.profile.Config, p.facts.Node.Forked
	p.facts.Target.DirMismatch = e.findDirMismatch(ctx, p)
	p.facts.Target.Archive = readArchive(ctx, p.instance.Host(), e.cfg.ArchiveDir)
	restoreCommand, _ := p.instance.RestoreCommand(ctx) // A node whose configuration is unreadable has no archive.
	p.facts.Target.OwnArchive = restoreCommand != ""
	if p.facts.PrimaryServer, err = e.queryServer(ctx, p.primary, p.profile.slotName(p.node)); err != nil {
		return err
	}
	if err := e.inspectNewNode(ctx, p); err != nil {
		return err
	}
	p.facts.Target.ForeignHistory = e.findForeignHistory(ctx, p)
	p.readOwnCommits(ctx)
	p.facts.Target.WALStore = readWALStore(e.cfg.WALStore, p.facts.PrimaryServer.SystemIdentifier)
	if err := e.findDamagedFiles(ctx, p); err != nil {
		return err
	}
	if err := e.querySource(ctx, p); err != nil {
		return err
	}
	return e.planTablespaceDirs(ctx, p)
}

// inspectDataDir inspects a data directory and the free space next to it.
func inspectDataDir(ctx context.Context, i Instance, dir string, switches []cluster.Switch) (*Target, error) {
	h := i.Host()
	inPlace := host.NeedsInPlaceSwap(ctx, h, dir)
	vol, err := volumeOf(ctx, h, filepath.Dir(host.SwapPrefix(dir, inPlace)))
	if err != nil {
		return nil, fmt.Errorf("could not determine the free disk space: %w", err)
	}
	reclaimable, err := unfinishedBytes(h, dir)
	if err != nil {
		return nil, fmt.Errorf("could not measure unfinished copies: %w", err)
	}
	vol.free = min(vol.free+int64(reclaimable), 1<<62)
	t := &Target{Volume: vol, InPlace: inPlace}
	if t.Leftovers, err = host.PathsWithSuffix(h, dir, oldSuffix); err != nil {
		return nil, err
	}
	if at := slices.IndexFunc(t.Leftovers, func(path string) bool { return filepath.Dir(path) == dir }); at >= 0 {
		t.KeptInside = t.Leftovers[at]
	}
	t.Directory, err = classifyDir(h, dir)
	if err != nil || t.Directory != dirUnread {
		return t, err
	}
	t.Major, _ = host.MajorVersion(h, dir) // It is 0 if PG_VERSION is unreadable.
	if t.RebuildBegun, err = rebuildBegun(ctx, h, dir); err != nil {
		return nil, err
	}
	if rewinding, _ := h.Exists(rewindMarker(dir)); rewinding { // The rewind may have damaged the control file.
		t.Incomplete = reasonRewinding
	}
	if systemID, _ := i.SystemIdentifier(); cluster.WasUpgraded(switches, systemID) { // After an error, Control fails too.
		t.Directory = DirOutdated
	} else if c, err := i.Control(ctx); err != nil {
		t.Directory = DirDamaged
	} else {
		t.Directory, t.SystemIdentifier = DirReadable, c.SystemIdentifier
		if err := inspectWAL(ctx, i, dir, t); err != nil {
			return t, err
		}
	}
	return t, ctx.Err()
}

// classifyDir recognizes a data directory by the entries that initdb always creates.
func classifyDir(h host.Host, dir string) (DirState, error) {
	if link, err := isLink(h, dir); link || err != nil {
		return DirLink, err
	}
	names, err := host.Contents(h, dir)
	if err != nil {
		return DirOther, err
	}
	if len(names) == 0 {
		return DirMissing, nil
	}
	for _, name := range names {
		switch name {
		case "PG_VERSION", "global", "base", "pg_wal":
			return dirUnread, nil
		}
	}
	return DirOther, nil
}

func isLink(h host.Host, path string) (bool, error) {
	entries, err := h.ReadDir(filepath.Dir(path))
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	at := slices.IndexFunc(entries, func(e fs.DirEntry) bool { return e.Name() == filepath.Base(path) })
	return at >= 0 && entries[at].Type()&fs.ModeSymlink != 0, err
}

// newJobRunner returns the runner that executes a plan.
func newJobRunner(e *Engine, j *job, p jobPlan) *jobRunner {
	return &jobRunner{
		jobPlan: p, engine: e, job: j,
		work: newWorkdir(p.instance.Host(), host.SwapPrefix(p.node.DataDirectory, p.facts.Target.InPlace), time.Now()),
	}
}

// findDirMismatch checks that the configured data directory belongs to the node. It returns a
// description if another node's server runs in the directory or if the node's own server runs
// elsewhere, and "" otherwise. With such a misconfiguration, a recovery would destroy another server.
func (e *Engine) findDirMismatch(ctx context.Context, p *jobPlan) string {
	if p.facts.Target.Running {
		for _, n := range e.topology.Current().ConfiguredNodes() {
			if runsThere, responded := e.serverRunsIn(ctx, n, p.instance); responded && runsThere && n.ID != p.node.ID {
				return fmt.Sprintf("the server of node %d is running in %s, which is configured as the data_directory of node %d", n.ID, p.node.DataDirectory, p.node.ID)
			}
		}
	}
	if runsThere, responded := e.serverRunsIn(ctx, p.facts.Node, p.instance); responded && !runsThere {
		return fmt.Sprintf("the server at %s is not running in %s on the host that the access setting of node %d reaches",
			p.node.Address(), p.node.DataDirectory, p.node.ID)
	}
	return ""
}

func (e *Engine) serverRunsIn(ctx context.Context, n cluster.NodeState, i Instance) (runsThere, responded bool) {
	if !n.PGUp {
		return false, false
	}
	ctx, cancel := sleep.WhileAnswered(ctx, time.Second)
	defer cancel()
	err := e.withConn(ctx, n.Node, func(conn *pgx.Conn) (err error) {
		runsThere, err = i.OwnsBackend(ctx, conn)
		return err
	})
	return runsThere, err == nil
}

// queryRights finds the privileges that the monitor user lacks on the node to copy from.
func (e *Engine) queryRights(ctx context.Context, conn *pgx.Conn, n cluster.Node, s *ServerFacts) error {
	missing, err := node.MissingPrivileges(ctx, conn)
	if err != nil {
		return err
	}
	s.MissingRights = e.rightsObstacles(n, missing.For(privilege.Monitoring, privilege.BaseBackup), "")
	s.MissingRewindRights = e.rightsObstacles(n, missing.For(privilege.Rewind), " for pg_rewind")
	for i := range s.MissingRewindRights {
		s.MissingRewindRights[i].Hint += " Alternatively, request REBUILD."
	}
	return nil
}

func (e *Engine) rightsObstacles(n cluster.Node, missing privilege.Missing, purpose string) []report.Finding {
	if len(missing) == 0 {
		return nil
	}
	monitor := e.cfg.Monitor
	return oneObstacle(fmt.Sprintf("on node %d, %s%s", n.ID, missing.Problem(monitor.User), purpose), missing.Remedy(monitor.User, monitor.Database))
}
