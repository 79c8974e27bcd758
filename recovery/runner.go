package recovery

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/host"
	"github.com/pgherd/pgherd/internal/sleep"
	"github.com/pgherd/pgherd/sql"
)

// jobRunner executes the steps of one job, for any procedure.
type jobRunner struct {
	jobPlan
	engine   *Engine
	job      *job
	work     workdir
	phase    phase
	oldDir   string // oldDir is the path of the former data directory after the swap, or "" if there was none.
	undo     []func(context.Context) error
	examined examinedLoss
	// rewound is set once pg_rewind has changed the directory, which then has no commits of its own.
	rewound bool
	// restoreForCopy is the temporary restore_command that the result of Config.CopyCommand needs, or "".
	restoreForCopy string
	// ownParameters undoes adoptParameters.
	ownParameters parameterChanges
	// createdSlot is set if the job has created the node's slot, and usesSlot once it has configured the node for it.
	createdSlot, usesSlot bool
}

// phase describes the state in which a failure would leave the node.
type phase int

const (
	phaseUntouched  phase = iota // phaseUntouched means that the job has not stopped the node.
	phaseStopped                 // phaseStopped means that the node is stopped and its old directory is in place.
	phaseFollowing               // phaseFollowing means that the server was started on its old directory.
	phaseRewinding               // phaseRewinding means that the directory is unusable.
	phaseRewound                 // phaseRewound means that pg_rewind has completed.
	phaseSwapped                 // phaseSwapped means that the new directory is in place, which is final.
	phaseScriptsRan              // phaseScriptsRan means that scripts have run, with effects unknown to pgherd.
)

// stage pairs a Step with the function that executes it.
type stage struct {
	step Step
	do   func(context.Context) error
}

// run executes the steps in order. If a step fails, the registered undo functions run, newest first.
func (r *jobRunner) run(ctx context.Context) *StepError {
	err := r.runSteps(ctx)
	if err != nil && err.Step < StepAttach {
		r.cleanUpAfter(ctx, err)
	}
	return err
}

func (r *jobRunner) runSteps(ctx context.Context) *StepError {
	err := r.runStages(ctx, stage{StepStop, r.stopNode}, stage{StepSlot, r.prepareSlotAndWAL})
	for caughtUp := false; err == nil && !caughtUp; {
		caughtUp, err = r.runProcedure(ctx)
	}
	if err == nil {
		err = r.runStages(ctx, stage{StepAttach, r.attach})
	}
	if err == nil && r.procedure == Rebuild {
		err = r.runStages(ctx, stage{StepCleanup, r.removeOldDirectory})
	}
	if err != nil {
		return err
	}
	r.job.enterStep(StepDone, fmt.Sprintf("node %d is attached", r.node.ID))
	return nil
}

// runProcedure follows, rewinds or rebuilds, up to a node that has caught up. If it returns neither that nor an error,
// the diagnosis was wrong, and r.procedure is the next one to try.
func (r *jobRunner) runProcedure(ctx context.Context) (caughtUp bool, failed *StepError) {
	switch r.procedure {
	case Rebuild:
		failed = r.runStages(ctx, append([]stage{{StepBackup, r.takeBaseBackup}, {StepSwap, r.swapDirectories}}, r.startupStages()...)...)
		return failed == nil, failed
	case Rewind:
		failed = r.rewindOrFallBack(ctx)
		if failed != nil || r.procedure != Rewind {
			return false, failed
		}
	case Follow: // The data directory stays as it is.
	}
	failed = r.runStages(ctx, r.startupStages()...)
	if failed != nil {
		return r.retryOrFallBack(ctx, failed)
	}
	return true, nil
}

// startupStages returns the stages that lead from a usable data directory to a node that has caught up.
func (r *jobRunner) startupStages() []stage {
	return []stage{{StepConfigure, r.configure}, {StepStart, r.startNode}, {StepStreaming, r.awaitStreaming}, {StepCatchUp, r.catchUp}}
}

func (r *jobRunner) runStages(ctx context.Context, stages ...stage) *StepError {
	for _, s := range stages {
		if err := r.runStage(ctx, s); err != nil {
			return r.fail(s.step, err)
		}
	}
	return nil
}

func (r *jobRunner) runStage(ctx context.Context, s stage) error {
	r.job.enterStep(s.step, describeStep(s.step, r.facts.ByCommand))
	r.engine.log.Debug("recovery step", "node", r.node.ID, "step", s.step)
	cancelled := func() bool { return s.step < StepAttach && ctx.Err() != nil }
	if cancelled() {
		return cancelCause(ctx)
	}
	err := s.do(ctx)
	if r.instance != nil { // Recovery scripts need no access to the host.
		if warning := r.instance.TakeWarning(); warning != "" {
			r.warn(warning)
		}
	}
	if cancelled() {
		return cancelCause(ctx) // The cause is more informative than the step's own error.
	}
	return err
}

func (r *jobRunner) fail(step Step, err error) *StepError {
	if r.copiesByCommand() && step >= StepBackup && step < StepAttach {
		err = &copyError{err, r.primary.ID}
	}
	return &StepError{Node: r.node.ID, Procedure: r.procedure, Step: step, Err: err, NodeState: r.describeNodeState()}
}

// cleanUpAfter removes what a failed job has created.
func (r *jobRunner) cleanUpAfter(ctx context.Context, failed *StepError) {
	var problems string
	for _, undo := range slices.Backward(append([]func(context.Context) error{r.releaseSlot}, r.undo...)) {
		if err := r.runUndo(ctx, undo); err != nil {
			problems += fmt.Sprintf("; cleanup failed: %v", err)
		}
	}
	failed.NodeState = r.describeNodeState() + problems
}

// runUndo runs one undo function with its own timeout, because removing a large copy can be slow.
func (r *jobRunner) runUndo(ctx context.Context, undo func(context.Context) error) error {
	ctx, cancel := cleanupContext(ctx)
	defer cancel()
	return undo(ctx)
}

// describeNodeState describes the node for the operator who must continue after a failure.
func (r *jobRunner) describeNodeState() string {
	switch {
	case r.phase == phaseUntouched:
		return "the node was not changed"
	case r.phase == phaseStopped:
		return "the node is stopped and its data directory is unchanged"
	case r.phase == phaseFollowing:
		return "the node's data directory is unchanged, and its server was started as a standby"
	case r.phase == phaseRewinding:
		return "the node is stopped, and its data directory is unusable and must be rebuilt"
	case r.phase == phaseRewound:
		return "the node's data directory has been rewound"
	case r.phase == phaseScriptsRan:
		return "the node is in the state in which the scripts left it"
	case r.oldDir == "":
		return "the new data directory is in place"
	default:
		return "the new data directory is in place, and the former one is kept as " + r.oldDir
	}
}

// stopNode stops the server. It tries a clean shutdown first, because the directory may be reused. It
// uses an immediate shutdown if that fails or if the operator requested a rebuild.
func (r *jobRunner) stopNode(ctx context.Context) error {
	if r.engine.topology.Current().Primary == r.node.ID {
		return fmt.Errorf("node %d: %w: this node is now the primary", r.node.ID, ErrPrimaryChanged)
	}
	if err := r.cleanUpInterrupted(ctx); err != nil {
		return err
	}
	running, err := r.instance.Running()
	if err != nil {
		return fmt.Errorf("node %d: %w", r.node.ID, err)
	}
	r.phase = phaseStopped
	if !running {
		return nil
	}
	if r.facts.Options.Procedure == Rebuild {
		return r.stopServer(ctx, host.Immediate)
	}
	if err := r.stopFastOrImmediate(ctx); err != nil {
		return err
	}
	return r.replan(ctx)
}

// stopFastOrImmediate tries a fast shutdown and falls back to an immediate one.
func (r *jobRunner) stopFastOrImmediate(ctx context.Context) error {
	if r.phase == phaseFollowing {
		r.phase = phaseStopped
	}
	err := r.stopServer(ctx, host.Fast)
	if err != nil && ctx.Err() == nil {
		err = r.stopServer(ctx, host.Immediate)
	}
	return err
}

func (r *jobRunner) stopServer(ctx context.Context, mode host.StopMode) error {
	ctx, cancel := sleep.WhileAdvancing(ctx, r.engine.cfg.Timeout, r.instance.DiskWork)
	defer cancel()
	return r.instance.Stop(ctx, mode)
}

// replan gathers the facts and chooses the procedure again. It is needed if the server was still
// running during the preflight, or if the data directory has been restored since.
func (r *jobRunner) replan(ctx context.Context) error {
	if err := r.engine.gatherFacts(ctx, &r.jobPlan); err != nil {
		return err
	}
	procedure, obstacles := Plan(r.facts)
	if len(obstacles) > 0 {
		return &RefusedError{r.node.ID, obstacles}
	}
	r.procedure = procedure
	r.job.setPlan(procedure, r.primary.ID, r.source.ID)
	r.job.reportMessage("stopped; " + r.announcement())
	return nil
}

// prepareSlotAndWAL reserves the slot, saves and reports the WAL that will be discarded, and archives pending
// WAL. It is the last step before any data of the node is lost.
func (r *jobRunner) prepareSlotAndWAL(ctx context.Context) error {
	if err := r.reserveWAL(ctx); err != nil {
		return err
	}
	r.examined = r.examineLoss(ctx)
	r.recordLoss(ctx, "")
	if r.mustSaveWAL() {
		if err := r.saveWAL(ctx); err != nil {
			return err
		}
	}
	r.reportLoss()
	r.archivePendingWAL(ctx)
	return nil
}

// reserveWAL makes the primary retain its WAL from before the copy until the node streams. The base
// backup requests its own checkpoint (pg_basebackup -c fast).
func (r *jobRunner) reserveWAL(ctx context.Context) error {
	err := r.engine.withConn(ctx, r.primary, func(conn *pgx.Conn) error {
		if r.profile.Slot != "" && r.profile.Slot != r.node.SlotName() && slotInUse(ctx, conn, r.profile.Slot) {
			r.warn("the node will use replication slot " + r.node.SlotName() + ", because another client is using its former slot " + r.profile.Slot)
			r.profile.Slot = ""
		}
		if err := terminateBackends(ctx, conn, sql.TerminateSenders, r.backupAppName()); err != nil {
			return err
		}
		created, err := reserveSlot(ctx, conn, r.profile.slotName(r.node))
		r.createdSlot = r.createdSlot || created
		return err
	})
	if err != nil {
		return err
	}
	return r.awaitSource(ctx)
}

// configure adapts the data directory to this node and sets it up to follow the primary.
func (r *jobRunner) configure(ctx context.Context) error {
	if r.procedure != Rebuild && r.facts.Target.RebuildBegun {
		if err := host.UnmarkForRebuild(r.instance.Host(), r.node.DataDirectory); err != nil {
			return err
		}
	}
	if r.procedure != Follow && !r.profile.hasConfig() {
		r.explainConfiguration()
		if err := r.instance.Configure(map[string]string{"port": strconv.Itoa(r.node.Port)}); err != nil {
			return err
		}
	}
	if l := r.facts.Target.WAL; r.procedure == Follow && !l.WasStandby {
		if err := r.dropOwnSlots(); err != nil {
			return err
		}
	}
	if err := r.adoptParameters(ctx); err != nil {
		return err
	}
	if err := r.configureStandby(ctx); err != nil {
		return err
	}
	if err := r.enableArchiveRestore(ctx); err != nil {
		return err
	}
	if err := r.raiseSettings(ctx); err != nil {
		return err
	}
	return r.endRewind()
}

func (r *jobRunner) configureStandby(ctx context.Context) error {
	if r.needsWALStore() {
		return r.followWALStore(ctx)
	}
	conninfo, err := r.primaryConninfo(ctx)
	if err != nil {
		return err
	}
	r.usesSlot = true
	return r.instance.ConfigureStandby(conninfo, r.profile.slotName(r.node))
}

func (r *jobRunner) primaryConninfo(ctx context.Context) (string, error) {
	node := r.node
	if r.profile.Conninfo == "" {
		name, _ := r.instance.ClusterName(ctx) // The start reports any error in the configuration.
		node.Name = node.ReceiverName(r.facts.PrimaryServer.SyncStandbyNames, name)
	}
	return r.profile.conninfoFor(host.ForPeers(ctx, r.facts.Primary), node, r.engine.cfg.Monitor)
}

// tryReplication tests whether the node can log in to the primary as its WAL receiver does.
func (r *jobRunner) tryReplication(ctx context.Context) error {
	text, err := r.primaryConninfo(ctx)
	if err != nil {
		return err
	}
	info, err := cluster.ParseConninfo(text)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, r.engine.cfg.Timeout)
	defer cancel()
	return r.instance.TryReplication(ctx, info)
}

// raiseSettings raises the settings that are lower than the primary's, because a standby does not start
// with lower values.
func (r *jobRunner) raiseSettings(ctx context.Context) error {
	minimums := maps.Clone(r.facts.PrimaryServer.MinSettings)
	// The WAL to replay may date from before the primary lowered them.
	if c, err := r.instance.Control(ctx); err == nil && minimums != nil {
		for name, value := range c.MinSettings {
			minimums[name] = max(minimums[name], value)
		}
	}
	raised, err := r.instance.RaiseSettings(ctx, minimums)
	if len(raised) > 0 {
		r.warn("raised " + strings.Join(raised, ", ") + " on the node, because a standby needs at least the values that the primary has or had")
	}
	return err
}

// explainConfiguration tells the operator that the node's configuration is not its own.
func (r *jobRunner) explainConfiguration() {
	r.job.reportMessage("the configuration was copied from node " + strconv.Itoa(int(r.source.ID)) + ", with only the port changed")
	if s := r.facts.SourceServer; len(s.FilesOutside) > 0 {
		r.warn(fmt.Sprintf("%s of node %d is outside its data directory and was not copied: check the file on the recovered node",
			strings.Join(s.FilesOutside, ", "), r.source.ID))
	}
}

func (r *jobRunner) warn(message string) {
	r.engine.log.Warn("recovery warning", "node", r.node.ID, "warning", message)
	r.job.reportMessage("warning: " + message)
}

// attach puts the node back into service. It ignores cancellation, because the node is already healthy.
func (r *jobRunner) attach(ctx context.Context) error {
	ctx, cancel := cleanupContext(ctx)
	defer cancel()
	return r.engine.membership.EndRecovery(ctx, r.node.ID, nil)
}
