package changes

import (
	"context"
	"errors"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/sleep"
	"github.com/pgherd/pgherd/sql"
)

const (
	// heartbeatInterval is the longest time between two probes.
	heartbeatInterval = 200 * time.Millisecond
	// probeInterval is the shortest time between two probes.
	probeInterval = 3 * time.Millisecond
	// lockProbeInterval replaces probeInterval after a look at the lock table, which briefly blocks all
	// backends that need a lock.
	lockProbeInterval = 10 * time.Millisecond
	// maxProbeInterval limits how far the interval grows while Visible is stuck.
	maxProbeInterval = 50 * time.Millisecond
)

var errReloaded = errors.New("the primary has reloaded its configuration")

// prober queries the primary for what the stream does not show: which commits are visible, whether the
// stream is up to date, and whether the configuration has been reloaded.
type prober struct {
	view     *View
	primary  primaryConn
	received *position // received is the end of the WAL that has passed through the decoder.
	// awaited is the oldest probe whose flush position the stream has not been seen to reach.
	awaited progress
	tail    cluster.WALTail
}

// run probes until the View ends, and returns the reason.
func (p *prober) run(ctx context.Context) error {
	heartbeat := time.NewTicker(heartbeatInterval)
	defer heartbeat.Stop()
	v, pause := p.view, time.Duration(0)
	for {
		if !p.wanted() {
			select {
			case <-ctx.Done():
				return ctx.Err()
			case <-heartbeat.C:
			case <-v.visibilityDemand.wake:
				continue
			}
		}
		before, backlog := v.visibility.visible.load(), v.visibility.backlog()
		if err := p.probe(ctx, backlog); err != nil {
			return err
		}
		if backlog.empty() || v.visibility.visible.load() > before {
			pause = 0
		}
		pause = min(pause+probeInterval, maxProbeInterval)
		if backlog.needsLocks {
			pause = max(pause, lockProbeInterval)
		}
		if !sleep.For(ctx, pause) {
			return ctx.Err()
		}
	}
}

func (p *prober) wanted() bool {
	return p.view.visibilityDemand.active() && !p.view.visibility.backlog().empty()
}

func (p *prober) probe(ctx context.Context, b backlog) error {
	if err := p.view.check(); err != nil {
		return err
	}
	ctx, cancel := sleep.WhileAnswered(ctx, p.view.timeout)
	defer cancel()
	if b.needsLocks {
		open, err := p.primary.openTransactions(ctx)
		if err != nil {
			return err
		}
		p.view.visibility.confirmLocks(b.commits, open)
	}
	now, err := p.primary.progress(ctx)
	if err != nil {
		return err
	}
	if !now.configLoadedAt.Equal(p.awaited.configLoadedAt) {
		return errReloaded
	}
	p.view.visibility.confirmSnapshot(now.snapshot)
	if p.confirmReceived(p.awaited) {
		p.awaited = now
		p.confirmReceived(now)
	}
	p.flushTail(ctx, now)
	return nil
}

// flushTail lets Decoded reach the sessions' tokens on a quiet primary. The failover engine flushes sooner,
// but only for standbys.
func (p *prober) flushTail(ctx context.Context, now progress) {
	if !p.tail.ShouldFlush(time.Now(), now.flushed, now.inserted, p.view.streamDemand.active()) {
		return
	}
	// A refusal only costs cache misses, and a broken connection fails the next probe.
	if _, err := p.primary.Conn.Exec(ctx, sql.FlushWAL); err != nil {
		p.tail.NoteRefusal(time.Now())
	}
}

// confirmReceived keeps the View alive if the stream has reached the flush position of a probe.
func (p *prober) confirmReceived(of progress) bool {
	if p.received.load() < of.flushed {
		return false
	}
	p.view.upToDateAt.Store(max(p.view.upToDateAt.Load(), int64(of.askedAt)))
	return true
}
