package server

import (
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/routing"
	"github.com/pgherd/pgherd/server/internal/pipeline"
	"github.com/pgherd/pgherd/server/internal/stats"
	"github.com/pgherd/pgherd/sqlparse"
)

// sessionTimes holds a session's timestamps, as durations since the server was created.
type sessionTimes struct {
	connected time.Duration
	requested time.Duration // requested is when the current or the latest request began.
	leased    time.Duration // leased is when the request began that leased the server connection.
}

// uptime converts between times and durations since the server was created.
type uptime struct{ started time.Time }

// now returns the time since the server was created. It reads only the monotonic clock, which is
// cheaper.
func (s uptime) now() time.Duration { return time.Since(s.started) }

// now returns the time since the server was created by the event loop's cached clock, which is read
// once for all events that are handled together.
func (s *session) now() time.Duration { return s.worker.loop.Now().Sub(s.worker.started) }

// wallTime converts a duration since the server was created to a time. It returns the zero time for 0.
func (s uptime) wallTime(d time.Duration) time.Time {
	if d == 0 {
		return time.Time{}
	}
	return s.started.Add(d)
}

// beginRequest starts timing a new request, and resets the queue time of the previous one.
func (u *exchange) beginRequest() {
	u.session.clock.requested = u.session.now()
	u.meter.ResetQueueTime()
}

// recordAnswer updates the statistics for a batch that the server has answered with this transaction
// status.
func (u *exchange) recordAnswer(status wire.TxStatus) {
	s, now := u.session, u.session.now()
	u.meter.RecordRequest(s.group, s.server.Node(), now-s.clock.requested)
	u.beginRequest() // The next request in the pipeline is timed from here.
	u.meter.ResetStatements()
	if status == wire.TxIdle {
		counts := s.group.Counts()
		counts.Transactions++
		counts.InTransaction += now - s.clock.leased
		s.clock.leased = now
	}
}

// recordStatement updates the statistics of the statement of e, whose reply has ended.
func (u *exchange) recordStatement(e *pipeline.Reply, failed bool) {
	if s := u.session; e.Facts != nil {
		if !failed && u.isTimedRead(e.Facts) {
			u.recordRead(e.Facts, routing.Answered)
		}
		took, queued := u.meter.RecordStatement(s.group, stats.Answer{Text: e.Facts.Normalized(), ID: e.Facts.ID(), Reason: u.routeReason(),
			Requested: s.clock.requested, Now: s.now(), Buffered: u.output.PendingBytes(), OnStandby: s.leasedNode.role != cluster.Primary, Failed: failed})
		s.worker.recentTimes.Record(s.group, e.Facts.Normalized(), max(0, took-queued-s.detourTo(s.leasedNode.node)), s.leasedNode.role != cluster.Primary)
		u.logIfSlow(e, took, queued)
		u.countRead(e.Facts)
		if s.server != nil {
			s.server.LastStatement = e.Facts.Normalized()
		}
	}
}

// The counters of a node leave out a batch whose reply is discarded after a failed proof.

// countRoute counts the decision that has led to the session's new server connection.
func (u *exchange) countRoute() {
	if u.position.routeUncounted = u.position.proves != 0; !u.position.routeUncounted {
		u.session.worker.stats.CountRoute(u.session.server.Node(), u.leasing.need, u.leasing.route.Reason)
	}
}

// countStatement counts a statement that is being sent for execution.
func (u *exchange) countStatement(f *sqlparse.Facts) {
	if u.position.proves != 0 {
		u.position.uncounted = append(u.position.uncounted, f)
		return
	}
	u.session.worker.stats.CountStatement(u.session.server.Node(), f)
}

// countProven counts what was sent behind a proof that has succeeded.
func (u *exchange) countProven(q *positionQuery) {
	if q.routeUncounted {
		u.countRoute()
	}
	for _, f := range q.uncounted {
		u.countStatement(f)
	}
}

// stopWaiting ends the session's wait for a server connection, if there is one.
func (u *exchange) stopWaiting() {
	if u.meter.Waiting() {
		u.meter.StopWaiting(u.session.group, u.session.now())
		u.timing.waitEnded = u.session.now()
	}
}

// waited returns how long the session has been waiting for a server connection, or 0 if it is not
// waiting.
func (s *session) waited() time.Duration {
	if s.exchange == nil {
		return 0
	}
	return s.exchange.meter.Waited(s.now())
}

// joinGroup moves the session from its current client group to g.
func (s *session) joinGroup(g *stats.Group) {
	if s.group != nil {
		s.group.Leave(s.server != nil)
	}
	s.group = g
	if g.Account != (stats.Account{}) {
		s.Account = &g.Account // All sessions of the group share one copy of the account.
	}
	g.Join(s.server != nil)
}
