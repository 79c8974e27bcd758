package recovery

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/pgherd/pgherd/sql"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/host"
)

// Scripts configures Pgpool-II's online recovery, in which an extension's functions run shell scripts
// on the primary. The script names refer to files in the primary's data directory.
type Scripts struct {
	// Credentials are a superuser and the database that has the functions (recovery_user,
	// recovery_database).
	Credentials cluster.Credentials
	FirstStage  string // FirstStage is recovery_1st_stage_command. "" disables recovery by scripts.
	// SecondStage is recovery_2nd_stage_command. If it is "", there is one stage and no client waits.
	SecondStage string
	// IdleLimit is how long a session may hold an idle server connection while the second stage waits
	// (client_idle_limit_in_recovery). 0 means no limit, and a negative value ends such sessions at
	// once.
	IdleLimit time.Duration
	Clients   Clients // Clients is required if SecondStage is set.
}

// Names returns the scripts that must exist.
func (s Scripts) Names() []string {
	names := []string{cluster.RemoteStartScript}
	for _, script := range []string{s.FirstStage, s.SecondStage} {
		if script != "" {
			names = append(names, script)
		}
	}
	return names
}

// Clients pauses the clients of the cluster. Package server implements it. Every Hold is followed by
// one Release.
type Clients interface {
	Hold() // Hold makes new transactions wait.
	Release()
	// AwaitHeld waits until no client holds a server connection.
	AwaitHeld(ctx context.Context, idleLimit time.Duration) error
}

// preferScripts selects TwoStage for a node that pgherd has no shell access to, if scripts are
// configured and no other procedure was requested. An automatic recovery never uses scripts.
func (e *Engine) preferScripts(node cluster.NodeID, opts Options) Options {
	f := e.factsFromTopology(node, opts)
	if opts.Procedure == Undecided && !opts.automatic() && e.cfg.Scripts.FirstStage != "" && !f.Node.Access.HasHostAccess() {
		opts.Procedure = TwoStage
	}
	return opts
}

// scriptRunner executes a recovery by scripts.
type scriptRunner struct {
	jobRunner
	Scripts
	conn        *pgx.Conn // conn is connected to the primary. Its advisory lock shows that the scripts are running.
	functions   host.Functions
	clientsHeld bool
}

// runScripts is the counterpart of run for a recovery by scripts.
func (e *Engine) runScripts(ctx context.Context, j *job) error {
	s, err := e.prepareScripts(ctx, j)
	if err != nil {
		return err
	}
	defer closeWithTimeout(ctx, s.close)
	j.enterStep(StepMark, "")
	if err := e.membership.BeginRecovery(ctx, s.node.ID); err != nil {
		return fmt.Errorf("could not begin the recovery of node %d: %w", s.node.ID, err)
	}
	if err := s.run(ctx); err != nil {
		return e.endFailedRecovery(ctx, s.node.ID, err)
	}
	return nil
}

// close closes the connection. It releases the lock first, because the backend may exit only after the next
// command has found the lock taken. A backend that is still running a script keeps it.
func (s *scriptRunner) close(ctx context.Context) error {
	_, err := s.conn.Exec(ctx, sql.Unlock)
	return errors.Join(err, s.conn.Close(ctx))
}

func (s *scriptRunner) run(ctx context.Context) *StepError {
	s.phase = phaseScriptsRan
	defer s.releaseClients()
	err := s.runStages(ctx, stage{StepFirstStage, s.firstStage})
	if err == nil && s.SecondStage != "" {
		err = s.runStages(ctx, stage{StepHold, s.holdClients}, stage{StepSecondStage, s.secondStage})
	}
	if err == nil {
		err = s.runStages(ctx, stage{StepRemoteStart, s.startRemotely}, stage{StepStreaming, s.awaitStreaming},
			stage{StepCatchUp, s.catchUp}, stage{StepAttach, s.attach})
	}
	if err != nil {
		return err
	}
	s.releaseClients()
	s.job.enterStep(StepDone, fmt.Sprintf("node %d is attached", s.node.ID))
	return nil
}

func (s *scriptRunner) firstStage(ctx context.Context) error {
	return s.runStageScript(ctx, s.FirstStage)
}

func (s *scriptRunner) secondStage(ctx context.Context) error {
	return s.runStageScript(ctx, s.SecondStage)
}

// runStageScript runs a checkpoint and then a script. The script has no time limit.
func (s *scriptRunner) runStageScript(ctx context.Context, script string) error {
	if _, err := s.conn.Exec(ctx, sql.Checkpoint); err != nil {
		return fmt.Errorf("could not run CHECKPOINT on node %d: %w", s.primary.ID, err)
	}
	return s.callScript(ctx, script, s.functions.Recovery, s.arguments(script)[:s.functions.RecoveryArgs])
}

// arguments returns the arguments of pgpool_recovery. Older versions of that function take fewer.
func (s *scriptRunner) arguments(script string) []any {
	return []any{script, host.ScriptHost(s.node), s.node.DataDirectory, strconv.Itoa(s.primary.Port), int32(s.node.ID),
		strconv.Itoa(s.node.Port), host.ScriptHost(s.primary)}
}

func (s *scriptRunner) callScript(ctx context.Context, script, function string, args []any) error {
	s.job.reportMessage(fmt.Sprintf("running %s on node %d", script, s.primary.ID))
	var ok bool
	err := s.conn.QueryRow(ctx, sql.CallPgpoolFunction(function, len(args)), args...).Scan(&ok)
	if err == nil && !ok {
		err = errors.New(function + " returned false")
	}
	if err != nil {
		return fmt.Errorf("script %s failed on node %d: %s; its output is in that node's server log", script, s.primary.ID, oneLineError(err))
	}
	return nil
}

// oneLineError formats err as one line. It includes the detail of a server error, which has the
// script's exit status.
func oneLineError(err error) string {
	var e *pgconn.PgError
	switch {
	case !errors.As(err, &e):
	case e.Detail != "":
		return e.Message + " (" + e.Detail + ")"
	default:
		return e.Message
	}
	return strings.Join(strings.Fields(err.Error()), " ")
}

// holdClients makes new transactions wait, and waits for the running ones to finish.
func (s *scriptRunner) holdClients(ctx context.Context) error {
	s.Clients.Hold()
	s.clientsHeld = true
	s.job.reportMessage("holding new transactions and waiting for running ones to finish")
	ctx, cancel := context.WithTimeout(ctx, s.engine.cfg.Timeout)
	defer cancel()
	err := s.Clients.AwaitHeld(ctx, s.IdleLimit)
	if errors.Is(err, context.DeadlineExceeded) {
		return fmt.Errorf("clients still hold server connections after %s: end their transactions, or set client_idle_limit_in_recovery", s.engine.cfg.Timeout)
	}
	return err
}

func (s *scriptRunner) releaseClients() {
	if s.clientsHeld {
		s.clientsHeld = false
		s.Clients.Release()
	}
}

// startRemotely runs pgpool_remote_start and waits until the node accepts connections.
func (s *scriptRunner) startRemotely(ctx context.Context) error {
	if err := s.callScript(ctx, cluster.RemoteStartScript, s.functions.Start, []any{host.ScriptHost(s.node), s.node.DataDirectory}); err != nil {
		return err
	}
	// Only the host shows the progress of a server that accepts no connections. Held clients cannot wait for hours.
	if s.node.Access.HasHostAccess() && !s.clientsHeld {
		if i, err := s.engine.openInstance(ctx, s.node.ID); err == nil {
			return s.whileStarting(ctx, i, s.awaitConnection)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, s.engine.cfg.Timeout)
	defer cancel()
	return s.awaitConnection(ctx)
}

func (s *scriptRunner) awaitConnection(ctx context.Context) error {
	var lastErr error
	err := poll(ctx, func() (bool, error) {
		lastErr = s.engine.withConn(ctx, s.node, func(*pgx.Conn) error { return nil })
		return lastErr == nil, nil
	})
	if err != nil && lastErr != nil {
		return fmt.Errorf("%s finished, but the node does not accept connections after %s: %s",
			cluster.RemoteStartScript, s.engine.cfg.Timeout, oneLineError(lastErr))
	}
	return err
}
