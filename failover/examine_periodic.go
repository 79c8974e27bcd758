package failover

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/pgherd/pgherd/failover/decide"
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/config/sections"
	"github.com/pgherd/pgherd/internal/report"
	"github.com/pgherd/pgherd/internal/sleep"
)

const (
	examineInterval = time.Minute
	// examineSoon is the time until the first examination, and at most until the next if the nodes have
	// changed or one did not answer.
	examineSoon = 10 * time.Second
)

// NewExamination returns the examination that suits a configuration.
func NewExamination(c decide.Config, nodes []cluster.NodeState, instances func(cluster.NodeID) (Instance, error)) *Examination {
	return &Examination{Nodes: nodes, Monitor: c.Monitor, Instances: instances, Synchronous: c.Synchronous > 0,
		SyncWALStore: c.SyncWALStore, AutoRewind: c.AutoRecover == sections.AutoRecoverRewind, ReadsOnStandbys: c.ReadsOnStandbys,
		byOthers: c.ByOthers(), NoFailover: c.ByOthers() || (len(nodes) < 2 && !c.SyncWALStore)}
}

// Examine returns the problems of the engine's saves and of the nodes.
func (e *Engine) Examine(ctx context.Context) []report.Finding {
	return append(e.saveProblems(), e.examineNodes(ctx)...)
}

// examineNodes runs an Examination. It does not while the cluster waits for a writable primary, because other
// problems matter more then.
func (e *Engine) examineNodes(ctx context.Context) []report.Finding {
	now := e.topology.Current()
	if now.WritableNode() == cluster.NoNode && !now.OnlyStandbys {
		return report.NotExamined("there is no writable primary", true)
	}
	x := NewExamination(*e.config.Load(), now.ConfiguredNodes(), e.runner.instances)
	x.MinSessionAge, x.checkHost, x.NoFailover = examineInterval, e.checkHost, x.NoFailover || now.OnlyStandbys
	var ofMembers []report.Finding
	var members sync.WaitGroup
	if e.memberAccess != nil {
		members.Go(func() { ofMembers = e.examineMembers(ctx, now) })
	}
	found := x.Run(ctx)
	members.Wait()
	found = append(found, ofMembers...)
	if e.writable != nil && !x.NoFailover && e.saveError.Load() == nil { // The test would hang with the disk.
		if err := e.writable(); err != nil {
			found = append(found, report.Finding{Node: now.Primary, Problem: "failover is impossible because pgherd cannot " +
				"write to state_dir: " + err.Error(),
				Hint: "Make state_dir and its files writable for the user that runs pgherd."})
		}
	}
	switch {
	case e.topology.Current().Epoch != now.Epoch:
		return report.NotExamined("the primary has changed during the check", true)
	case ctx.Err() == nil: // Otherwise the caller has given up, which says nothing about the nodes.
		e.examined.Store(&examinationResult{now, found})
	}
	return e.withLogicalWaits(ctx, found)
}

// examinationResult is what Examine has found in a snapshot.
type examinationResult struct {
	snapshot *cluster.Snapshot
	concerns []report.Finding
}

// lastConcerns returns the results of the last examination in this epoch.
func (e *Engine) lastConcerns() []report.Finding {
	if last := e.examined.Load(); last != nil && last.snapshot.Epoch == e.topology.Current().Epoch {
		return last.concerns
	}
	return report.NotExamined("pgherd or the primary has only just started", true)
}

// covers reports whether an examination has reached all nodes that are up now. r may be nil.
func (r *examinationResult) covers(now *cluster.Snapshot) bool {
	return r != nil && r.snapshot.Epoch == now.Epoch &&
		slices.EqualFunc(r.snapshot.Nodes, now.Nodes, func(a, b cluster.NodeState) bool { return a.PGUp == b.PGUp && a.Started == b.Started }) &&
		!slices.ContainsFunc(r.concerns, func(c report.Finding) bool { return c.Unchecked && !c.Minor })
}

// checkHost returns why pgherd could not stop or start a node's server.
func (e *Engine) checkHost(ctx context.Context, id cluster.NodeID) error {
	i, err := e.runner.instances(id)
	if err == nil {
		// A slow host must not occupy the connection for actions, which Run closes before it returns.
		err = e.runner.withNewConn(ctx, id, func(c *pgx.Conn) error { return e.runner.checkDataDir(ctx, c, i, id) })
	}
	if err == nil {
		err = i.CheckRestartable(ctx)
	}
	return err
}

// examinePeriodically runs Examine regularly and logs the problems that are new or resolved.
func (e *Engine) examinePeriodically(ctx context.Context) {
	var known []report.Finding
	for due := time.Now(); sleep.For(ctx, examineSoon); {
		if time.Now().Before(due) && e.examined.Load().covers(e.topology.Current()) {
			continue
		}
		due = time.Now().Add(examineInterval)
		if found := e.examineNodes(ctx); ctx.Err() == nil {
			known = e.logConcerns(known, found)
		}
	}
}

// logConcerns logs the differences between two examinations, and returns the problems that are known now.
// A problem of a node that was not checked is not resolved.
func (e *Engine) logConcerns(known, found []report.Finding) (next []report.Finding) {
	for _, c := range found {
		if c.Minor && c.Unchecked {
			continue
		}
		next = append(next, c)
		if !slices.Contains(known, c) {
			e.log.Warn("failover readiness check found a problem", "node", c.Node, "problem", c.Problem, "hint", c.Hint)
			e.recordEvent(cluster.EventFailover, c.Node, c.Problem+" ("+c.Hint+")")
		}
	}
	for _, c := range known {
		switch {
		case slices.Contains(found, c):
		case slices.ContainsFunc(found, func(f report.Finding) bool {
			return f.Node == cluster.NoNode || (f.Node == c.Node && f.Unchecked && !f.Minor)
		}):
			next = append(next, c)
		default:
			e.log.Info("failover readiness problem resolved", "node", c.Node, "problem", c.Problem)
		}
	}
	return next
}
