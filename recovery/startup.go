package recovery

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/sleep"
)

// startNode starts the server, and waits for as long as it advances. A copy accepts connections only after it has
// replayed all WAL that was written while it was made, which can take hours.
func (r *jobRunner) startNode(ctx context.Context) error {
	if r.phase == phaseStopped {
		r.phase = phaseFollowing
	}
	return r.whileStarting(ctx, r.instance, func(ctx context.Context) error {
		err := r.instance.Start(ctx)
		if err != nil && ctx.Err() == nil {
			return r.startWithOwnParameters(ctx, err)
		}
		return err
	})
}

// whileStarting runs wait with a context that ends when the starting server stalls, and reports its replay.
func (r *jobRunner) whileStarting(ctx context.Context, i Instance, wait func(context.Context) error) error {
	control, _ := i.Control(ctx) // The start reports what is wrong with the data directory.
	watch := &startupWatch{instance: i, segmentSize: control.WALSegmentSize, first: control.RedoLSN}
	limited, stop := sleep.WhileAdvancing(ctx, r.engine.cfg.Timeout, watch.sample)
	var reporter sync.WaitGroup
	defer reporter.Wait()
	defer stop()
	reporter.Go(func() {
		for sleep.For(limited, progressInterval) {
			watch.sample(limited)
			if goal := r.primaryPosition(); watch.position() != 0 {
				r.reportReplay(goal, watch.first, watch.position())
			}
		}
	})
	err := wait(limited)
	if stalled := limited.Err() != nil && ctx.Err() == nil; err != nil && stalled && watch.position() != 0 {
		return fmt.Errorf("replay has not advanced beyond the WAL file at %s for %s: %w",
			watch.position(), r.engine.cfg.Timeout, err)
	}
	return err
}

// primaryPosition returns the last known end of the primary's WAL.
func (r *jobRunner) primaryPosition() cluster.LSN {
	polled := r.engine.topology.Position(r.primary.ID).Load().LSN
	if r.facts.PrimaryServer == nil { // A recovery by scripts gathers no facts.
		return polled
	}
	return max(r.facts.PrimaryServer.Position, polled)
}

// reportReplay reports how much WAL remains up to goal, and how long that will take.
func (r *jobRunner) reportReplay(goal, first, at cluster.LSN) {
	r.job.setLag(int64(goal.Sub(at)))
	r.job.reportProgress(replayProgress(goal, first, at))
}

// startupWatch follows a server that accepts no connections yet.
type startupWatch struct {
	instance    Instance
	segmentSize int
	first       cluster.LSN // first is where replay begins.
	// highest only grows, because a server that lacks WAL tries several files in turn.
	highest atomic.Uint64
}

func (w *startupWatch) position() cluster.LSN { return cluster.LSN(w.highest.Load()) }

// sample returns a text that changes while the server advances, or "" if that is unknown.
func (w *startupWatch) sample(ctx context.Context) string {
	at, rest := w.instance.ReplayWork(ctx, w.segmentSize)
	if before := w.position(); at > before {
		w.highest.CompareAndSwap(uint64(before), uint64(at))
	}
	if rest == "" {
		return ""
	}
	return w.position().String() + " " + rest
}
