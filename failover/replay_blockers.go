package failover

import (
	"context"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/sql"
)

// A standby's startup process waits for a conflicting query for max_standby_streaming_delay, possibly forever. It
// meanwhile ignores a reload and a promotion, so it neither stops nor starts a WAL receiver.

const (
	// replayStallDelay is how long replay may stall before pgherd looks for the cause.
	replayStallDelay = 300 * time.Millisecond
	// conflictPollInterval is how long the startup process may take to notice that a snapshot is gone.
	conflictPollInterval = time.Second
)

// replayWatch follows the replay of a standby for which an operation waits.
type replayWatch struct {
	runner      *runner
	node        cluster.NodeID
	at          cluster.LSN
	movedAt     time.Time // movedAt is when replay last advanced, or unblockedAt if that is later.
	unblockedAt time.Time // unblockedAt is when the watch began, or last terminated a backend.
	checkAt     time.Time // checkAt is the earliest time to look for such backends.
	guesses     int       // guesses counts the attempts to find the snapshot that blocks replay.
	ended       map[int]bool
}

func (r *runner) newReplayWatch(id cluster.NodeID) *replayWatch {
	return &replayWatch{runner: r, node: id, movedAt: time.Now(), unblockedAt: time.Now(), ended: map[int]bool{}}
}

// poll is replayProgress. If replay has stalled, it also terminates the backends that block it.
func (w *replayWatch) poll(ctx context.Context, c *pgx.Conn) (at cluster.LSN, event string, err error) {
	at, event, err = replayProgress(ctx, c)
	switch {
	case err != nil:
	case at != w.at:
		w.at, w.movedAt, w.checkAt = at, time.Now(), time.Now().Add(replayStallDelay)
	case !awaitsWAL(event) && time.Now().After(w.checkAt):
		w.terminateBlockers(ctx, c)
	}
	return at, event, err
}

// awaitsWAL reports whether a wait event of the startup process means that it has replayed all that it has.
func awaitsWAL(event string) bool { return event == retryWaitEvent || event == "RecoveryWalStream" }

// terminateBlockers spares the backends that block nothing, as far as PostgreSQL shows that. Where it has to guess, it
// begins with the oldest snapshot in the conflict's database, and takes four times as many in each further attempt.
func (w *replayWatch) terminateBlockers(ctx context.Context, c *pgx.Conn) {
	w.checkAt = time.Now().Add(replayStallDelay)
	pids, guessed, err := w.findBlockers(ctx, c)
	if err != nil || len(pids) == 0 {
		return // The next poll tries again.
	}
	r := w.runner
	r.log.Warn("terminating backends that block replay", "node", w.node, "processes", pids)
	for _, pid := range pids {
		_, err := c.Exec(ctx, sql.Terminate, pid)
		if err = r.fallBackToHost(w.node, err, func(i Instance) error { return i.EndSession(ctx, pid) }); err != nil {
			r.log.Warn("could not terminate backend that blocks replay", "node", w.node, "process", pid, "error", err)
		} else if !w.ended[pid] {
			w.ended[pid], w.movedAt, w.unblockedAt = true, time.Now(), time.Now()
		}
	}
	if guessed {
		w.guesses, w.checkAt = w.guesses+1, time.Now().Add(replayStallDelay+conflictPollInterval)
	}
}

// findBlockers guesses among all databases if it cannot tell which one has the conflict.
func (w *replayWatch) findBlockers(ctx context.Context, c *pgx.Conn) (pids []int, guessed bool, err error) {
	count, databases := 1<<min(2*w.guesses, 20), 0
	err = c.QueryRow(ctx, sql.ReplayBlockers, count, 0).Scan(&pids, &guessed, &databases)
	if err != nil || !guessed || databases < 2 {
		return pids, guessed, err
	}
	database, err := w.runner.replayedDatabase(ctx, c, w.node, w.at)
	if err != nil {
		w.runner.log.Warn("could not find the database whose queries block replay", "node", w.node, "error", err)
		return pids, guessed, nil
	}
	err = c.QueryRow(ctx, sql.ReplayBlockers, count, database).Scan(&pids, &guessed, nil)
	return pids, guessed, err
}
