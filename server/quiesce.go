package server

import (
	"context"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/server/internal/state"
)

const (
	// quiescePollInterval is how often Quiesce checks for open transactions.
	quiescePollInterval = 20 * time.Millisecond
	// readGrace is how long Quiesce lets a read run on the primary if it could be repeated.
	readGrace = 200 * time.Millisecond
	// pinGrace is how long a pinned session counts as active after a request, and how long Quiesce waits for one
	// that stays active. It ends just before an attempt of a switchover does, because further attempts would hold
	// the writes in vain for a session that keeps its lock for days.
	pinGrace = 4750 * time.Millisecond
	// A pin younger than newPinAge probably belongs to one request of the application, which may be waiting for
	// a held write. newPinGrace outlasts the attempt, so that the switchover releases that write.
	newPinAge, newPinGrace = 2 * time.Second, 6 * time.Second
)

// Quiesce waits until no client has work on a node that could not continue elsewhere. It interrupts the
// primary's reads that can be repeated, and waits only a few seconds for idle sessions that keep their connection.
func (s *Server) Quiesce(ctx context.Context, node cluster.NodeID) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	result := make(chan error, 1)
	go func() { result <- s.cluster.pools.Quiesce(ctx, node) }()
	ticker := time.NewTicker(quiescePollInterval)
	defer ticker.Stop()
	began, onlyReads := time.Now(), false
	for {
		select {
		case err := <-result:
			return err
		case <-ticker.C:
		}
		busy, reading := false, false
		err := s.eachWorker(ctx, func(w *worker) {
			for c := range w.sessions {
				switch {
				case c.server == nil || c.server.Node() != node:
				case !c.runsRepeatableRead():
					busy = busy || c.needsNode(began)
				case onlyReads && time.Since(began) > readGrace:
					// If the read ran until the shutdown, the client might have part of its result by then.
					c.server.Socket.Abandon()
				default:
					reading = true
				}
			}
		})
		if err == nil && !busy && !reading {
			cancel()
			<-result
			return nil
		}
		onlyReads = !busy
	}
}

// runsRepeatableRead reports whether the session waits for a read on the primary that handleConnLost would send again.
func (s *session) runsRepeatableRead() bool {
	return s.leasedNode.role == cluster.Primary && !s.isIdleOnServer() && s.exchange.retry.mode.readOnly() &&
		s.Tie() == state.NotTied
}

// needsNode reports whether a Quiesce that began at the given time still waits for the session.
func (s *session) needsNode(began time.Time) bool {
	switch {
	case !s.isIdleOnServer(), s.Tx.Tied(), s.awaitsSync(), s.holdsSequenceValues():
		return true
	case s.Tie() == state.NotTied:
		return false
	case s.InSessionMode(): // Only a client that connects for each request will leave soon.
		return s.now()-s.clock.connected < pinGrace
	case began.Sub(s.server.PinnedSince()) < newPinAge:
		return time.Since(began) < newPinGrace
	}
	return s.now()-max(s.clock.requested, s.clock.leased) < pinGrace && time.Since(began) < pinGrace
}

// awaitsSync reports whether a statement has run in a batch that the client has not ended, as after Execute and Flush.
// Its transaction is then open, although no ReadyForQuery has said so. A batch that has only prepared a statement does
// not count: it can continue elsewhere, and some drivers leave it open indefinitely.
func (s *session) awaitsSync() bool {
	ex := s.exchange
	return ex != nil && !ex.pipeline.AtBoundary() && ex.pipeline.Open().Facts() != nil
}
