package recovery

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/pgherd/pgherd/sql"

	"github.com/jackc/pgx/v5"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/host"
	"github.com/pgherd/pgherd/internal/node/privilege"
	"github.com/pgherd/pgherd/internal/report"
)

// The source is the node whose files are copied. It is the primary, or a standby that spares the
// primary this work. In both cases the recovered node follows the primary, and its slot on the primary
// retains the WAL.

// sourceState returns the state of the source in the snapshot.
func sourceState(s *cluster.Snapshot, primary cluster.NodeState, requested cluster.NodeID) cluster.NodeState {
	switch {
	case requested == cluster.NoNode:
		return primary
	case requested < 0 || int(requested) >= len(s.Nodes):
		return cluster.NodeState{Node: cluster.Node{ID: requested}}
	}
	return s.Nodes[requested]
}

func sourceObstacles(f Facts) []report.Finding {
	o := f.Source.ID
	switch {
	case o == f.Primary.ID:
		return nil
	case o < 0 || int(o) >= f.NodeCount:
		return oneObstacle(fmt.Sprintf("source node %d does not exist", o), fmt.Sprintf("nodes are numbered from 0 to %d", f.NodeCount-1))
	case o == f.Node.ID:
		return oneObstacle(fmt.Sprintf("node %d cannot be its own source", o), "choose another node as the source, or omit "+
			"source to copy the primary")
	case !isHealthy(f.Source):
		return oneObstacle(fmt.Sprintf("source node %d is %s and is not streaming from the primary", o, f.Source.Status),
			"choose a standby that is in service, or omit source to copy the primary")
	case f.SourceServer != nil && f.SourceServer.ReplicationError != "":
		return oneObstacle(fmt.Sprintf("node %d refused a replication connection: %s", o, f.SourceServer.ReplicationError), hintAllowReplication)
	}
	return nil
}

const hintAllowReplication = "grant REPLICATION to the monitor user and add a line for database replication to pg_hba.conf"

// rewindObstacles returns the obstacles that apply only to a rewind.
func rewindObstacles(f Facts) []report.Finding {
	switch {
	case f.Source.ID != f.Primary.ID && f.PrimaryServer.Major < 14:
		return oneObstacle(fmt.Sprintf("node %d is a standby, but pg_rewind of PostgreSQL %d requires a primary as its source", f.Source.ID, f.PrimaryServer.Major),
			"omit the source option")
	case rewindSourceProblem(f.SourceServer, f.Target.WAL) != "":
		return oneObstacle(fmt.Sprintf("node %d cannot be the source: %s", f.Source.ID, rewindSourceProblem(f.SourceServer, f.Target.WAL)), "omit the source option")
	}
	obstacles := append(slices.Clone(f.PrimaryServer.MissingRewindRights), unreadableFileObstacles(f)...)
	return append(obstacles, tablespaceObstacles(f, unlinkedDirs(f.Target.TablespaceDirs))...)
}

// unreadableFileObstacles reports files that the source's server cannot read. They prevent every kind
// of copy, because the server opens all files that it sends.
func unreadableFileObstacles(f Facts) []report.Finding {
	if len(f.SourceServer.Unreadable) == 0 {
		return nil
	}
	return oneObstacle(fmt.Sprintf("the server of node %d cannot read %s in its data directory, so the directory cannot be copied",
		f.Source.ID, strings.Join(f.SourceServer.Unreadable, ", ")), "move the files elsewhere, or chown them to the owner of the data directory")
}

// querySource gathers the same facts about the source as about the primary.
func (e *Engine) querySource(ctx context.Context, p *jobPlan) (err error) {
	p.facts.SourceServer = p.facts.PrimaryServer
	if p.source.ID != p.primary.ID {
		p.facts.SourceServer, err = e.queryServer(ctx, p.source, p.profile.slotName(p.node))
	}
	if err == nil && p.source.Access.HasHostAccess() {
		p.facts.SourceServer.Unreadable = e.findUnreadableFiles(ctx, p.source)
	}
	return err
}

// findUnreadableFiles finds files that another user has left in a data directory, such as root's copy
// of a configuration file. It skips base and pg_wal, which hold many files. It ignores errors, because
// a copy does not need shell access to the source's host.
func (e *Engine) findUnreadableFiles(ctx context.Context, n cluster.Node) []string {
	i, err := e.instances(n.ID)
	if err != nil {
		return nil
	}
	dir := filepath.Clean(n.DataDirectory)
	out, err := i.Host().Run(ctx, host.Command{Path: "find", Args: []string{"-H", dir, "-ignore_readdir_race",
		"(", "-path", dir + "/base", "-o", "-path", dir + "/pg_wal", ")", "-prune",
		"-o", "(", "-type", "f", "-o", "-type", "d", ")", "!", "-readable", "-prune", "-printf", "%P\\n"}})
	if err != nil {
		return nil
	}
	return strings.FieldsFunc(string(out), func(c rune) bool { return c == '\n' })
}

// awaitSource waits until the standby to be copied has replayed up to the primary's current LSN. The
// slot may retain no WAL before that LSN, so an older copy would leave a gap.
func (r *jobRunner) awaitSource(ctx context.Context) error {
	if r.copiesPrimary() {
		return nil
	}
	goal, err := r.engine.flushLSN(ctx, r.primary)
	if err != nil {
		return err
	}
	return r.engine.withConn(ctx, r.source, func(conn *pgx.Conn) error {
		return pollUntilStalled(ctx, r.engine.cfg.Timeout, func() (bool, cluster.LSN, error) {
			s, err := queryStandbyStatus(ctx, conn)
			if err == nil && !s.inRecovery {
				err = errors.New("the source node is no longer a standby")
			}
			return s.replayed >= goal, s.replayed, err
		})
	})
}

// copiesPrimary reports whether the source is the primary. The node's own slot then retains the WAL for
// the base backup too (see monitorBackup). On a standby, the backup uses a temporary slot.
func (r *jobRunner) copiesPrimary() bool { return r.source.ID == r.primary.ID }

// checkpoint forces checkpoints so that the source's control file shows the primary's timeline.
func (r *jobRunner) checkpoint(ctx context.Context) error {
	if err := r.checkpointOn(ctx, r.primary); err != nil || r.copiesPrimary() {
		return err
	}
	if err := r.awaitSource(ctx); err != nil {
		return err
	}
	return r.checkpointOn(ctx, r.source)
}

func (r *jobRunner) checkpointOn(ctx context.Context, n cluster.Node) error {
	return r.engine.withConn(ctx, n, func(conn *pgx.Conn) error {
		_, err := conn.Exec(ctx, sql.Checkpoint)
		if privilege.IsDenied(err) {
			return r.awaitCheckpoint(ctx, conn, n)
		}
		return err
	})
}

// awaitCheckpoint waits for the checkpoint that PostgreSQL runs on its own after a promotion, which
// completes within checkpoint_timeout.
func (r *jobRunner) awaitCheckpoint(ctx context.Context, conn *pgx.Conn, n cluster.Node) error {
	reported := false
	return poll(ctx, func() (done bool, err error) {
		err = conn.QueryRow(ctx, sql.CheckpointOnTimeline, int32(r.facts.PrimaryServer.Timeline)).Scan(&done)
		if err == nil && !done && !reported {
			reported = true
			r.job.reportMessage(fmt.Sprintf("waiting for the first checkpoint of node %d after the promotion, because user %s is not "+
				"allowed to run CHECKPOINT", n.ID, r.engine.cfg.Monitor.User))
		}
		return done, err
	})
}
