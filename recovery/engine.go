package recovery

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/jackc/pgx/v5"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/host"
	"github.com/pgherd/pgherd/internal/report"
	"github.com/pgherd/pgherd/internal/sleep"
	"github.com/pgherd/pgherd/internal/text"
)

// Config holds the settings of the Engine.
type Config struct {
	// LogIn connects to a node's host before a job inspects it, and allows for a slow login. It may be nil.
	LogIn func(context.Context, cluster.NodeID) error

	Monitor cluster.Credentials // Monitor must be allowed to replicate and to create slots.
	// Timeout is how long the node may make no progress while it stops, starts or catches
	// up (Pgpool-II's recovery_timeout). The base backup has no time limit.
	Timeout time.Duration
	// TablespaceMapping returns a node's tablespace paths, keyed by their paths on the source. It may
	// be nil.
	TablespaceMapping func(cluster.NodeID) map[string]string
	// MaxRate is pg_basebackup's --max-rate (kB/s, or with the suffix k or M), or "" for no limit.
	MaxRate   string
	KeepOld   bool      // KeepOld keeps the former data directory as <data_directory>.old-<n>.
	AutoLimit Procedure // AutoLimit is the initial value for SetAutoLimit.
	// CopyCommand is the shell command that replaces the base backup of a rebuild, or "".
	CopyCommand string
	// ArchiveDir is the path of the pgherd receivewal directory on every node's host, or "" if there is
	// none.
	ArchiveDir string
	WALStore   WALStore // WALStore is nil if pgherd stores no WAL that nodes can stream.
	Scripts    Scripts
	ProfileDir string // ProfileDir is where RunProfiles saves the profiles, or "" to save none.
}

// Instance is a node's data directory and the programs that operate on it. *host.Instance implements
// it.
type Instance interface {
	Host() host.Host
	Running() (bool, error)
	StartMode() (host.StartMode, error)
	RecoveryTarget(ctx context.Context) (string, error)
	WrittenFile(ctx context.Context) (string, error)
	StartupWaitsForWAL(ctx context.Context) (bool, error)
	DiskWork(ctx context.Context) string
	ReplayWork(ctx context.Context, segmentSize int) (at cluster.LSN, rest string)
	ArchiveWork(ctx context.Context) string
	SystemIdentifier() (string, error)
	// OwnsBackend reports whether the backend behind conn runs in the data directory.
	OwnsBackend(ctx context.Context, conn *pgx.Conn) (bool, error)
	Stop(ctx context.Context, mode host.StopMode) error
	Start(ctx context.Context) error
	TakeWarning() string
	// ExitedInRecovery reports whether the server has exited because of its data or WAL.
	ExitedInRecovery(ctx context.Context) (bool, error)
	TryReplication(ctx context.Context, info cluster.Conninfo) error
	RestoreCommand(ctx context.Context) (string, error)
	ReplaceRestoreCommand(ctx context.Context, command string) error
	Control(ctx context.Context) (host.Control, error)
	BaseBackup(ctx context.Context, b host.BaseBackup) error // BaseBackup also verifies the copy.
	CopyByCommand(ctx context.Context, c host.CopyCommand) (host.Copy, error)
	Swap(newDir string, between func() error) (oldDir string, err error)
	Configure(set map[string]string, remove ...string) error
	// AlterSystem changes the settings of a running server.
	AlterSystem(ctx context.Context, set map[string]string, reset ...string) (changed bool, err error)
	ConfigureStandby(primaryConninfo, slot string) error
	PrimaryConninfo(ctx context.Context) (string, error)
	PrimarySlot(ctx context.Context) (string, error)
	ClusterName(ctx context.Context) (string, error)
	ConfigFile() string
	IsUnused(ctx context.Context) (bool, error)
	CreateDebianCluster(ctx context.Context, major int) error
	ArchiveHasForCopy(ctx context.Context, dir, restoreCommand, name string) bool
	ArchiveHas(ctx context.Context, restoreCommand, name string) bool
	ReadSetting(ctx context.Context, name string) (string, error)
	ReadOutsideSetting(ctx context.Context, config string, lastStart []byte, name string) (string, error)
	RaiseSettings(ctx context.Context, minimums map[string]int32) (raised []string, err error)
	WALEnd(ctx context.Context) (host.WALEnd, error)
	FinishCrashRecovery(ctx context.Context) error
	Rewind(ctx context.Context, r host.Rewind) error
	ArchivePendingWAL(ctx context.Context) (done []string, err error)
	Commits(ctx context.Context, t cluster.Timeline, from, end cluster.LSN) (host.Commits, error)
	ExactEnd(ctx context.Context, t cluster.Timeline, end cluster.LSN) (cluster.LSN, error)
}

// Membership decides which nodes are in service. The failover engine implements it. Every successful
// BeginRecovery is followed by exactly one EndRecovery. A nil err means that the node is streaming, has
// caught up and should be attached; otherwise the node stays down. EndRecovery must end the recovery
// even if it returns an error.
type Membership interface {
	BeginRecovery(ctx context.Context, node cluster.NodeID) error
	EndRecovery(ctx context.Context, node cluster.NodeID, err error) error
	// RecordLoss reports what the change of primary that ended an epoch has lost.
	RecordLoss(ctx context.Context, epoch cluster.Epoch, loss cluster.Loss, lost cluster.LossExtent)
	// ReportUnrecovered says why an automatic recovery has left a node out of service. An empty reason
	// withdraws the last one.
	ReportUnrecovered(ctx context.Context, node cluster.NodeID, reason string)
}

// Engine runs recoveries. It can recover several nodes at once, with one job for each node.
type Engine struct {
	cfg        Config
	topology   *cluster.Topology
	instances  func(cluster.NodeID) (Instance, error)
	membership Membership
	log        hclog.Logger
	profiles   profileStore
	pastValues pastValueStore

	autoLimit      atomic.Int32  // autoLimit holds the Procedure from SetAutoLimit.
	seenGeneration atomic.Uint64 // seenGeneration belongs to the last snapshot that onTopologyChange saw.
	jobs           sync.WaitGroup

	mu       sync.Mutex // mu guards the fields below.
	running  map[cluster.NodeID]*job
	finished []Job // finished has the most recent finished jobs, oldest first.
	closed   bool
}

// maxFinishedJobs is the number of finished jobs that Jobs returns.
const maxFinishedJobs = 32

// New returns an engine without jobs. instances opens a node's Instance. The engine calls it at the
// start of each job, for nodes whose access is not none.
func New(cfg Config, topology *cluster.Topology, instances func(cluster.NodeID) (Instance, error), membership Membership, log hclog.Logger) *Engine {
	e := &Engine{
		cfg: cfg, topology: topology, instances: instances, membership: membership, log: log, profiles: profileStore{cfg.ProfileDir},
		pastValues: pastValueStore{dir: cfg.ProfileDir}, running: make(map[cluster.NodeID]*job),
	}
	e.SetAutoLimit(cfg.AutoLimit)
	topology.Watch(e.onTopologyChange)
	return e
}

// RecoverWith recovers a node and returns when the node is attached and has caught up. progress may be
// nil. It is called from the job's goroutines, but never concurrently. The job is canceled when ctx
// ends.
//
// Errors include a *NodeError that wraps ErrBusy, ErrClosed, a *RefusedError if nothing was changed,
// and a *StepError. The last two carry a hint and a SQLSTATE.
func (e *Engine) RecoverWith(ctx context.Context, node cluster.NodeID, opts Options, progress func(Progress)) error {
	if refused := e.refuseIfByOthers(node); refused != nil {
		return refused
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	j := newJob(node, e.preferScripts(node, opts), cancel, progress, time.Now())
	if err := e.registerJob(j); err != nil {
		return err
	}
	defer e.jobs.Done()
	defer close(j.ended)
	return e.finishJob(j, e.run(ctx, j))
}

// Check runs only the preflight of RecoverWith. It returns every reason for a refusal and changes
// nothing.
func (e *Engine) Check(ctx context.Context, node cluster.NodeID) error {
	if refused := e.refuseIfByOthers(node); refused != nil {
		return refused
	}
	j := newJob(node, e.preferScripts(node, DefaultOptions(Undecided)), func(error) {}, nil, time.Now())
	if j.opts.Procedure == TwoStage {
		s, err := e.prepareScripts(ctx, j)
		if err == nil {
			closeWithTimeout(ctx, s.close)
		}
		return err
	}
	_, err := e.preflight(ctx, j)
	return err
}

// run executes one job, from the preflight to the last step.
func (e *Engine) run(ctx context.Context, j *job) error {
	e.awaitPrimary(ctx, j)
	if j.opts.Procedure == TwoStage {
		return e.runScripts(ctx, j)
	}
	p, err := e.preflight(ctx, j)
	if err != nil && j.opts.automatic() && isHealthy(*e.topology.Current().At(j.row.Node)) {
		j.needless = true // The node has come back during the inspection, as after a slow switchover.
		return errYielded
	}
	if err != nil {
		return err
	}
	j.enterStep(StepMark, "")
	if err := e.membership.BeginRecovery(ctx, p.node.ID); err != nil {
		return fmt.Errorf("could not begin the recovery of node %d: %w", p.node.ID, err)
	}
	r := newJobRunner(e, j, p)
	if err := r.run(ctx); err != nil {
		return e.endFailedRecovery(ctx, p.node.ID, err)
	}
	return nil
}

// primaryWaitTimeout is how long a new job waits for a failover in progress to finish.
const primaryWaitTimeout = 5 * time.Second

// awaitPrimary waits for a primary to copy from. If none appears, the preflight reports that.
func (e *Engine) awaitPrimary(ctx context.Context, j *job) {
	hasPrimary := func() bool { return e.topology.Current().Primary != cluster.NoNode }
	if hasPrimary() {
		return
	}
	j.enterStep(StepPreflight, "waiting for a primary")
	for end := time.Now().Add(primaryWaitTimeout); !hasPrimary() && time.Now().Before(end) && sleep.For(ctx, 20*time.Millisecond); {
	}
}

// endFailedRecovery leaves the node out of service after a failure, even if ctx has ended.
func (e *Engine) endFailedRecovery(ctx context.Context, node cluster.NodeID, failed *StepError) error {
	if failed.Step >= StepAttach {
		return failed // The attach step has already called EndRecovery.
	}
	ctx, cancel := cleanupContext(ctx)
	defer cancel()
	if err := e.membership.EndRecovery(ctx, node, failed); err != nil {
		e.log.Error("could not mark the node down after a failed recovery", "node", node, "error", err)
	}
	return failed
}

func (e *Engine) registerJob(j *job) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.closed {
		return ErrClosed
	}
	if !j.opts.automatic() {
		e.yieldLocked(j.row.Node)
	}
	if e.running[j.row.Node] != nil {
		return &NodeError{Node: j.row.Node, Err: ErrBusy}
	}
	e.running[j.row.Node] = j
	e.jobs.Add(1)
	return nil
}

func (e *Engine) finishJob(j *job, err error) error {
	row := j.finish(err, time.Now())
	switch recorded, previous := e.recordFinished(j, row); {
	case !recorded:
		return errYielded
	case j.needless:
	case err == nil:
		e.log.Info("recovery done", "node", row.Node, "procedure", row.Procedure, "took", row.Ended.Sub(row.Since))
	case j.opts.automatic() && previous != nil && text.WithoutLocalPorts(previous.Error()) == text.WithoutLocalPorts(err.Error()):
		e.log.Debug("automatic recovery failed again", "node", row.Node, "step", row.Step)
	default:
		e.log.Error("recovery failed", "node", row.Node, "step", row.Step, "error", err)
	}
	return err
}

// recordFinished moves a job to the finished ones unless it has yielded, and returns the error of the node's previous job.
func (e *Engine) recordFinished(ended *job, row Job) (recorded bool, previous error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.running[row.Node] != ended {
		return false, nil
	}
	delete(e.running, row.Node)
	for _, j := range e.finished {
		if j.Node == row.Node {
			previous = j.Err
		}
	}
	if !ended.needless {
		e.finished = trimJobs(append(e.finished, row))
	}
	return true, previous
}

// trimJobs drops the oldest job if there are too many. It keeps the last job of each node, however often
// the recovery of another node fails, because automatic recovery must know whether it was canceled.
func trimJobs(jobs []Job) []Job {
	for i := 0; i < len(jobs) && len(jobs) > maxFinishedJobs; i++ {
		if slices.ContainsFunc(jobs[i+1:], func(later Job) bool { return later.Node == jobs[i].Node }) {
			return slices.Delete(jobs, i, i+1)
		}
	}
	return jobs
}

// Jobs lists the finished jobs, oldest first, and then the running ones in node order.
func (e *Engine) Jobs() []Job {
	e.mu.Lock()
	defer e.mu.Unlock()
	rows := slices.Clone(e.finished)
	for _, n := range e.topology.Current().Nodes {
		if j := e.running[n.ID]; j != nil {
			rows = append(rows, j.snapshot())
		}
	}
	return rows
}

// Kill cancels the job of a node and returns when the job has cleaned up. The error is ErrNotRunning or
// the error of ctx.
func (e *Engine) Kill(ctx context.Context, node cluster.NodeID) error {
	e.mu.Lock()
	j := e.running[node]
	e.mu.Unlock()
	if j == nil {
		return &NodeError{Node: node, Err: ErrNotRunning}
	}
	j.cancel(ErrKilled)
	select {
	case <-j.ended:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Close cancels the running jobs, waits until they have cleaned up, and makes RecoverWith refuse new
// ones.
func (e *Engine) Close() {
	e.mu.Lock()
	e.closed = true
	for _, j := range e.running {
		j.cancel(ErrClosed)
	}
	e.mu.Unlock()
	e.jobs.Wait()
}

// onTopologyChange cancels the jobs whose node was going to follow a node that is no longer the
// primary. The topology calls it often, so it skips snapshots that it has already seen.
func (e *Engine) onTopologyChange() {
	generation := e.topology.Current().Generation
	seen := e.seenGeneration.Swap(generation)
	if seen == generation {
		return
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	s := e.topology.Current() // An earlier snapshot could predate the plan of a job.
	for _, j := range e.running {
		if p := j.plannedPrimary(); p != cluster.NoNode && p != s.Primary {
			j.cancel(fmt.Errorf("%w: node %d is no longer the primary", ErrPrimaryChanged, p))
		}
	}
}

// cleanupContext returns a context for cleanup work. It ignores the cancellation of ctx but has its own
// timeout.
func cleanupContext(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeout(context.WithoutCancel(ctx), 30*time.Second)
}

// refuseIfByOthers returns a refusal if another tool manages the cluster, and otherwise nil.
func (e *Engine) refuseIfByOthers(node cluster.NodeID) *RefusedError {
	if !e.topology.Current().ByOthers {
		return nil
	}
	return &RefusedError{Node: node, Obstacles: []report.Finding{{Problem: "another tool manages the cluster",
		Hint: "with failover.by: others, pgherd changes no node; recover it with that tool, such as patronictl reinit, and " +
			"pgherd uses it again once it streams"}}}
}

// Options specifies how to recover a node. Use DefaultOptions to create them.
type Options struct {
	Procedure Procedure // Procedure is Undecided to let Diagnose choose.
	// Limit is the most invasive procedure that an automatic recovery may use. It is Undecided for a
	// recovery that an operator started.
	Limit   Procedure
	Force   bool           // Force also recovers a node that is in service and streaming.
	Source  cluster.NodeID // Source is the node to copy, or NoNode for Config.CopyCommand or else the primary.
	MaxRate string         // MaxRate overrides Config.MaxRate unless it is "".
	KeepOld bool           // KeepOld keeps the former data directory even without Config.KeepOld.

	noFallbackRebuild bool // noFallbackRebuild allows a rebuild only if Diagnose asks for one.
}

func (o Options) automatic() bool { return o.Limit != Undecided }

// DefaultOptions returns the options for a recovery with procedure p and the configured defaults.
func DefaultOptions(p Procedure) Options { return Options{Procedure: p, Source: cluster.NoNode} }
