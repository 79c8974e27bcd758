package positions

import (
	"context"
	"errors"
	"os"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/pgherd/pgherd/internal/cluster"
)

// Most of what a poll costs pgherd is waking a thread: once to send it, and once for its answer. While reads keep asking,
// the primary's poller therefore waits on its connection instead of its channel, and the read that needs the next
// poll sends it.

// listenWindow is how long the poller does so after the last such read.
const listenWindow = 100 * time.Millisecond

// shouldListen reports whether the poller waits for its next poll in that way. A distant primary has
// primaryPolls.overlap instead.
func (p *poller) shouldListen(now *cluster.Snapshot) bool {
	topology := p.shared.topology
	isPrimary := now.Primary == p.node.ID && isPolled(now.At(p.node.ID)) && !isUpgraded(now, p.node.ID)
	inDemand := time.Since(topology.LastUrgentPollRequest()) < listenWindow && topology.LastUrgentPollRequest().Before(p.schedule.last)
	return isPrimary && inDemand && !topology.LastPrimarySample().Distant && p.preparedRequest(now) != nil
}

// listen waits until due or until the poller is woken, and records the poll that the waking read may have sent.
func (p *poller) listen(ctx context.Context, now *cluster.Snapshot, due time.Time) error {
	topology, last := p.shared.topology, p.schedule.last
	earliest := last.Add(pollDemand{lateness: topology.LastPrimarySample().Lateness}.spacing())
	polls := &primaryPolls{conn: p.kept.Conn.PgConn(), request: p.preparedRequest(now)}
	err := polls.awaitWakeup(topology, p.node.ID, due, func() bool {
		return !topology.LastUrgentPollRequest().Before(last) && topology.Current() == now && time.Now().After(earliest)
	})
	if err != nil {
		return err
	}
	return p.recordSeries(ctx, polls, now)
}

// awaitWakeup waits until due or the next wakeup of a node's poller. If isNeeded returns true for that wakeup, the
// waking goroutine sends a poll, and the wait lasts until its answer begins. No poll is sent after awaitWakeup has returned.
//
// The waking goroutine is often an event loop. It cannot block, because nothing else is under way on the connection.
func (p *primaryPolls) awaitWakeup(topology *cluster.Topology, id cluster.NodeID, due time.Time, isNeeded func() bool) error {
	if err := p.conn.Conn().SetReadDeadline(due); err != nil {
		return err
	}
	topology.OnNextWakeup(id, func() {
		if !isNeeded() {
			p.interrupt()
		} else if _, err := p.send(); err != nil {
			p.interrupt()
		}
	})
	var err error
	if len(topology.PollerWakeups(id)) == 0 {
		err = p.awaitBindComplete()
	}
	p.close()
	select {
	case <-topology.PollerWakeups(id): // The poller examines all requests again before it waits.
	default:
	}
	return errors.Join(err, p.conn.Conn().SetReadDeadline(time.Time{}))
}

// awaitBindComplete reads the first message of an answer, which has no content, unless the deadline passes first.
func (p *primaryPolls) awaitBindComplete() error {
	reply, err := p.conn.ReceiveMessage(context.Background())
	if e, failed := reply.(*pgproto3.ErrorResponse); failed {
		return pgconn.ErrorResponseToPgError(e)
	}
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return nil
	}
	return err
}

// interrupt ends awaitWakeup, if that still runs.
func (p *primaryPolls) interrupt() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.closed {
		_ = p.conn.Conn().SetReadDeadline(time.Now()) // If the connection is closed, the read has ended anyway.
	}
}
