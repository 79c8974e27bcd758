package recovery

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/pgherd/pgherd/internal/cluster"
)

// walRemovedError means that the primary removed the WAL that the node needs next after the preflight
// had checked for it. A new slot retains WAL only from the latest checkpoint.
type walRemovedError struct{ reason string }

func (e *walRemovedError) Error() string { return e.reason }

// walCheckInterval is how long replay must stall before the job checks whether the primary still has
// the WAL.
const walCheckInterval = 2 * time.Second

// pollReplay works like pollUntilStalled, but fails early if the node is waiting for WAL that the
// primary has removed.
func (r *jobRunner) pollReplay(ctx context.Context, check func() (bool, cluster.LSN, error)) error {
	var last cluster.LSN
	next := time.Now().Add(walCheckInterval)
	return pollUntilStalled(ctx, r.engine.cfg.Timeout, func() (bool, cluster.LSN, error) {
		done, at, err := check()
		switch {
		case done || err != nil:
		case at != last:
			last, next = at, time.Now().Add(walCheckInterval)
		case time.Now().After(next):
			next = time.Now().Add(walCheckInterval)
			err = r.checkWALRemoved(ctx, at, nil)
		}
		return done, at, err
	})
}

// checkWALRemoved returns a walRemovedError if the primary has removed the WAL that the node needs
// next. Otherwise it returns cause.
func (r *jobRunner) checkWALRemoved(ctx context.Context, at cluster.LSN, cause error) error {
	if r.procedure == Rebuild || r.facts.Target.WAL == nil {
		return cause
	}
	primary := *r.facts.PrimaryServer
	err := r.engine.withConn(ctx, r.primary, func(conn *pgx.Conn) (err error) {
		primary.OldestWAL, err = queryOldestWAL(ctx, conn)
		return err
	})
	l := *r.facts.Target.WAL
	if r.procedure == Rewind {
		l = *l.afterRewind(r.facts.PrimaryServer)
	}
	l.End = max(l.End, at)
	if err != nil || !primaryLacksWAL(&primary, &l) {
		return cause
	}
	return &walRemovedError{fmt.Sprintf("the primary has removed its WAL before %s, but the node needs WAL from %s", primary.OldestWAL, l.End)}
}
