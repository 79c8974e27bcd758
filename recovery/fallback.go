package recovery

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// Diagnose cannot see every fault of a data directory. If a follow or a rewind turns out to be wrong, the
// job continues with the next procedure that is allowed. It does not after a failure that another
// procedure would meet too, such as an invalid configuration or a rejected login.

// retryOrFallBack handles a failure in the startupStages of a follow or a rewind. caughtUp is set if a second start has
// worked. Without that and without an error, the job has switched to the next procedure.
func (r *jobRunner) retryOrFallBack(ctx context.Context, failed *StepError) (caughtUp bool, _ *StepError) {
	if !r.mayFallBack() {
		return false, failed
	}
	exited := r.serverExited(ctx, failed)
	if exited { // The server may have been killed, which says nothing about its data.
		failed = r.runStages(ctx, r.startupStages()...)
		if failed == nil {
			return true, nil
		}
		exited = r.serverExited(ctx, failed)
	}
	if !exited && !r.cannotReplay(ctx, failed) {
		return false, failed
	}
	return false, r.fallBack(ctx, failed)
}

// mayFallBack reports whether the options allow a more invasive procedure than the current one.
func (r *jobRunner) mayFallBack() bool {
	opts := r.facts.Options
	return opts.Procedure == Undecided && (!opts.automatic() || opts.Limit > r.procedure)
}

// mayRebuild reports whether the job may fall back to a rebuild after another procedure has failed.
func (r *jobRunner) mayRebuild() bool {
	opts := r.facts.Options
	return r.mayFallBack() && (!opts.automatic() || opts.Limit >= Rebuild) && !opts.noFallbackRebuild && len(rebuildObstacles(r.facts)) == 0
}

// exitTimeout is how long a server may take to exit after it has closed its connections.
const exitTimeout = 2 * time.Second

// serverExited reports whether a step failed because the server has exited while it replayed WAL.
func (r *jobRunner) serverExited(ctx context.Context, failed *StepError) bool {
	if failed.Step < StepStart || errors.As(failed, new(*walRemovedError)) || errors.Is(failed, errReplayStalled) {
		return false
	}
	var exited bool
	end := time.Now().Add(exitTimeout)
	_ = poll(ctx, func() (_ bool, err error) { // After an error, nothing is known against the data directory.
		exited, err = r.instance.ExitedInRecovery(ctx)
		return exited || failed.Step == StepStart || time.Now().After(end), err
	})
	return exited
}

// cannotReplay reports whether a step failed because the running server cannot use the primary's WAL.
func (r *jobRunner) cannotReplay(ctx context.Context, failed *StepError) bool {
	switch {
	case errors.As(failed, new(*walRemovedError)):
		return true
	case failed.Step == StepStart && r.procedure == Rewind: // The server accepts no connection before it has that WAL.
		running, _ := r.instance.Running()
		return running && errors.As(r.checkWALRemoved(ctx, 0, nil), new(*walRemovedError))
	case !errors.Is(failed, errReplayStalled):
		return false
	}
	waits, err := r.engine.waitsForWAL(ctx, r.node)
	return err == nil && waits && r.tryReplication(ctx) == nil
}

// fallBack stops the server and switches the job to the next procedure. It returns failed if there is
// none. A node that has tried to follow is inspected again, because its replay may have revealed WAL of
// its own.
func (r *jobRunner) fallBack(ctx context.Context, failed *StepError) *StepError {
	if r.procedure == Rewind && !r.mayRebuild() {
		return failed
	}
	if stopFailed := r.runStages(ctx, stage{StepStop, r.stopFastOrImmediate}); stopFailed != nil {
		return stopFailed
	}
	next, prepare := Rebuild, r.reserveWAL
	if r.procedure == Follow {
		again := r.jobPlan // The job keeps its profile, because it has changed the node's configuration.
		if err := r.engine.gatherFacts(ctx, &again); err != nil {
			return r.fail(failed.Step, errors.Join(failed.Err, err))
		}
		r.facts, prepare = again.facts, r.prepareSlotAndWAL
		switch planned, obstacles := Plan(r.facts); {
		case len(obstacles) > 0:
			return r.fail(failed.Step, fmt.Errorf("%w; %v", failed.Err, &RefusedError{r.node.ID, obstacles}))
		case planned != Follow:
			next = planned
		case !r.mayRebuild():
			return r.fail(failed.Step, failed.Err)
		}
	}
	r.switchTo(next, failed.Err)
	return r.runStages(ctx, stage{StepSlot, prepare})
}

func (r *jobRunner) switchTo(next Procedure, cause error) {
	r.warn(fmt.Sprintf("the %s failed, so the node will be %s: %v", r.procedure, map[Procedure]string{Rewind: "rewound", Rebuild: "rebuilt"}[next], cause))
	r.procedure = next
	r.job.setPlan(next, r.primary.ID, r.source.ID)
}
