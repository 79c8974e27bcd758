package failover

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/pgherd/pgherd/failover/decide"
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/node"
	"github.com/pgherd/pgherd/internal/sleep"
	"github.com/pgherd/pgherd/sql"
)

// A monitor keeps its connection open, so it does not see what happens to new connections. A server in
// a smart shutdown refuses new connections and waits for the old ones to end. An address may also have
// come to lead to another server. The monitor therefore regularly opens one extra connection.

const (
	newConnCheckInterval = 10 * time.Second
	// maxOtherServerHits is how many consecutive new connections must reach another server before the
	// monitor reconnects. With fewer, it would keep switching between the servers behind a load
	// balancer.
	maxOtherServerHits = 3
)

// newConnCheck is the state of the periodic check with a new connection.
type newConnCheck struct {
	requested       atomic.Bool // requested is set when another connection has reached an unexpected server.
	last            time.Time
	otherServerHits int
}

// checkNewConn closes the monitor's connection if new connections no longer get the same result.
func (m *monitor) checkNewConn(ctx context.Context) {
	e := &m.newConn
	if m.conn == nil || e.last.IsZero() {
		e.last, e.otherServerHits = time.Now(), 0
	}
	if (!e.requested.Swap(false) && e.otherServerHits == 0 && time.Since(e.last) < newConnCheckInterval) || m.conn == nil {
		return
	}
	e.last = time.Now()
	began, limit := e.last, m.config.Load().HealthCheck.Timeout/retryProbeDivisor
	ctx, cancel := sleep.WhileAnswered(ctx, limit)
	defer cancel()
	ctx = sleep.OnAnswer(ctx, func() {
		if time.Since(began) > limit && m.wakeup.isSignaled() { // A slow login must not delay a probe that is awaited.
			cancel()
		}
	})
	var started cluster.ServerStart
	conn, err := m.connect(ctx)
	if err == nil {
		err = conn.QueryRow(ctx, sql.StartMicroseconds).Scan(&started)
		node.Close(conn)
	}
	e.otherServerHits++
	if !started.Differs(m.timelines.started) {
		e.otherServerHits = 0
	}
	if e.otherServerHits >= maxOtherServerHits || classifyError(err) == decide.Starting || isStorageError(err) {
		m.close()
	}
}
