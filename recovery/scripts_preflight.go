package recovery

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/pgherd/pgherd/sql"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/host"
	"github.com/pgherd/pgherd/internal/node"
	"github.com/pgherd/pgherd/internal/report"
)

// scriptFacts are the facts that decide whether a recovery by scripts can start.
type scriptFacts struct {
	nodeRunning       bool // nodeRunning is set if the node's server responds.
	primaryInRecovery bool // primaryInRecovery is set if the supposed primary is a standby.
	scriptsRunning    bool // scriptsRunning is set if scripts for the node are already running.
	functions         host.Functions
}

// prepareScripts is the preflight of a recovery by scripts and changes nothing. If it succeeds, the
// caller must close the runner's connection.
func (e *Engine) prepareScripts(ctx context.Context, j *job) (*scriptRunner, error) {
	j.enterStep(StepPreflight, "")
	f := e.factsFromTopology(j.row.Node, j.opts)
	if obstacles := e.scriptsObstacles(f); len(obstacles) > 0 {
		return nil, &RefusedError{j.row.Node, obstacles}
	}
	s := &scriptRunner{Scripts: e.cfg.Scripts, jobRunner: jobRunner{engine: e, job: j,
		jobPlan: jobPlan{node: f.Node.Node, primary: f.Primary.Node, source: f.Primary.Node, facts: f, procedure: TwoStage}}}
	if err := s.checkAndCommit(ctx); err != nil {
		if s.conn != nil {
			closeWithTimeout(ctx, s.close)
		}
		return nil, err
	}
	j.reportMessage(fmt.Sprintf("node %d will be recovered by the scripts on node %d", s.node.ID, s.primary.ID))
	return s, nil
}

// checkAndCommit gathers the facts, checks them for obstacles and commits the plan.
func (s *scriptRunner) checkAndCommit(ctx context.Context) error {
	facts, err := s.gatherFacts(ctx)
	if err != nil {
		return err
	}
	if obstacles := facts.obstacles(s); len(obstacles) > 0 {
		return &RefusedError{s.node.ID, obstacles}
	}
	s.functions = facts.functions
	return s.engine.commitPlan(s.job, s.jobPlan)
}

// scriptsObstacles returns the obstacles that are known without contacting a node.
func (e *Engine) scriptsObstacles(f Facts) []report.Finding {
	if e.cfg.Scripts.FirstStage == "" {
		return oneObstacle("recovery_1st_stage_command is not configured, so there are no scripts to recover the node with",
			"set recovery.recovery_1st_stage_command, or recover the node without two_stage")
	}
	return topologyObstacles(f)
}

// gatherFacts checks whether the node responds and queries the primary for the other facts. It opens
// the connection through which the scripts are run later.
func (s *scriptRunner) gatherFacts(ctx context.Context) (f scriptFacts, err error) {
	f.nodeRunning = s.engine.serverResponds(ctx, s.node)
	if s.conn, err = node.Connect(ctx, s.primary, s.Credentials, forRecovery); err == nil {
		err = f.queryPrimary(ctx, s.conn, s.node.ID, s.Names())
	}
	if err != nil {
		err = &preflightError{s.node.ID, fmt.Errorf("node %d (%s): %w", s.primary.ID, s.primary.Address(), err)}
	}
	return f, err
}

// serverResponds reports whether a server is running, even if it rejects the login.
func (e *Engine) serverResponds(ctx context.Context, n cluster.Node) bool {
	err := e.withConn(ctx, n, func(*pgx.Conn) error { return nil })
	return err == nil || errors.As(err, new(*pgconn.PgError))
}

// scriptLockKey identifies the advisory lock of a recovery by scripts. The lock belongs to the
// backend, so it also covers a backend that still waits for a script after pgherd has crashed.
// Canceling the query interrupts its script too, because PostgreSQL signals the whole process group.
const (
	scriptLockKey = 0x70676872 // "pghr"
)

func (f *scriptFacts) queryPrimary(ctx context.Context, conn *pgx.Conn, node cluster.NodeID, scripts []string) error {
	if _, err := conn.Exec(ctx, sql.RemoveTimeouts); err != nil {
		return err
	}
	err := conn.QueryRow(ctx, sql.LockScripts, scriptLockKey, int32(node)).Scan(&f.primaryInRecovery, &f.scriptsRunning)
	if err == nil {
		f.functions, err = host.FindFunctions(ctx, conn, scripts...)
	}
	return err
}

func (f scriptFacts) obstacles(s *scriptRunner) (obstacles []report.Finding) {
	add := func(bad bool, problem, hint string) {
		if bad {
			obstacles = append(obstacles, report.Finding{Problem: problem, Hint: hint})
		}
	}
	p := s.primary.ID
	add(f.nodeRunning, fmt.Sprintf("the server of node %d is running", s.node.ID), stopHint(s.node))
	add(f.primaryInRecovery, fmt.Sprintf("node %d is in recovery, although pgherd considers it the primary", p), "wait until SHOW POOL_NODES shows a primary")
	add(f.scriptsRunning, fmt.Sprintf("recovery scripts for node %d are still running on node %d", s.node.ID, p), "wait for them to finish, or terminate "+
		"them; pg_locks shows their backend as the holder of an advisory lock")
	if !f.functions.Superuser {
		return append(obstacles, report.Finding{Problem: fmt.Sprintf("user %s is not a superuser on node %d", s.Credentials.User, p),
			Hint: "set recovery.recovery_user and recovery_password"})
	}
	add(f.functions.Recovery == "" || f.functions.Start == "",
		fmt.Sprintf("database %s of node %d has no function pgpool_recovery or pgpool_remote_start that a superuser owns", s.Credentials.Database, p),
		"run CREATE EXTENSION pgherd_recovery (or pgpool_recovery) in that database, or set recovery.recovery_database")
	add(len(f.functions.MissingScripts) > 0, fmt.Sprintf("scripts are missing in the data directory of node %d: %s", p, strings.Join(f.functions.MissingScripts, ", ")),
		"copy them there and make them executable for the server's operating system user")
	return obstacles
}

func stopHint(n cluster.Node) string {
	if n.Access == cluster.AccessSQL {
		return "stop the server first by running SELECT pgpool_pgctl('stop', 'fast') on it, because the scripts write to its data directory"
	}
	return "stop the server first, because the scripts write to its data directory"
}

// explainScripts is the counterpart of Explain for a recovery by scripts.
func (e *Engine) explainScripts(ctx context.Context, j *job) (Explanation, error) {
	s, err := e.prepareScripts(ctx, j)
	if refused, ok := errors.AsType[*RefusedError](err); ok {
		return Explanation{Obstacles: refused.Obstacles}, nil
	}
	if err != nil {
		return Explanation{}, err
	}
	closeWithTimeout(ctx, s.close)
	x := Explanation{Procedure: TwoStage, Reason: "the scripts on the primary recover the node", Steps: []Step{StepMark, StepFirstStage}}
	if !s.node.Access.HasHostAccess() {
		x.Reason += fmt.Sprintf(", because node %d has access %s", s.node.ID, s.node.Access)
	}
	if s.SecondStage != "" {
		x.Steps = append(x.Steps, StepHold, StepSecondStage)
	}
	x.Steps = append(x.Steps, StepRemoteStart, StepStreaming, StepCatchUp, StepAttach)
	return x, nil
}
