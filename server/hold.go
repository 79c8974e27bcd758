package server

import (
	"cmp"
	"context"
	"time"

	"github.com/pgherd/pgherd/server/internal/pgerr"
)

// idleCheckInterval is how often AwaitHeld looks for idle sessions.
const idleCheckInterval = 100 * time.Millisecond

// Hold makes all clients queue before their next transaction, until Release. Each Hold needs its own
// Release. Holds are independent of PAUSE and RESUME.
func (s *Server) Hold() { s.cluster.pools.Hold() }

// Release undoes one Hold.
func (s *Server) Release() { s.cluster.pools.Release() }

// AwaitHeld waits, after Hold, until no client has a server connection. It terminates a session that
// keeps its connection without a request for idleLimit: at once if idleLimit is negative, and never if
// it is 0 (Pgpool-II's client_idle_limit_in_recovery).
func (s *Server) AwaitHeld(ctx context.Context, idleLimit time.Duration) error {
	if idleLimit == 0 {
		return s.cluster.pools.WaitDrained(ctx, "")
	}
	settled := make(chan error, 1)
	go func() { settled <- s.cluster.pools.WaitDrained(ctx, "") }()
	ticker := time.NewTicker(idleCheckInterval)
	defer ticker.Stop()
	idle := idleSessions{}
	for {
		if err := s.terminateIdle(ctx, idle, idleLimit); err != nil {
			return cmp.Or(<-settled, err)
		}
		select {
		case err := <-settled:
			return err
		case <-ticker.C:
		}
	}
}

// idleSessions holds, by session ID, the timers of sessions that were idle with a server connection at
// the last check.
type idleSessions map[uint64]*stateTimer

// terminateIdle checks all sessions once, and terminates those that have been idle with a server
// connection for limit. The loops are visited one after another, so seen needs no lock.
func (s *Server) terminateIdle(ctx context.Context, seen idleSessions, limit time.Duration) error {
	now := time.Now()
	return s.eachWorker(ctx, func(w *worker) {
		for c := range w.sessions {
			if c.ending() || !c.isIdleOnServer() {
				delete(seen, c.id)
				continue
			}
			x := seen[c.id]
			if x == nil {
				x = &stateTimer{}
				seen[c.id] = x
			}
			if lasted := x.elapsed(true, c.activity.inputs, now); limit < 0 || lasted >= limit {
				c.terminate(pgerr.IdleInRecovery())
			}
		}
	})
}

// isIdleOnServer reports whether the session has a server connection but no request in progress.
func (s *session) isIdleOnServer() bool {
	return s.server != nil && (s.exchange == nil || s.exchange.pipeline.Empty())
}
