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
func (ex uptime) now() time.Duration { return time.Since(ex.started) }

// now returns the time since the server was created by the event loop's cached clock, which is read
// once for all events that are handled together.
func (s *session) now() time.Duration { return s.worker.loop.Now().Sub(s.worker.started) }

// wallTime converts a duration since the server was created to a time. It returns the zero time for 0.
func (ex uptime) wallTime(d time.Duration) time.Time {
	if d == 0 {
		return time.Time{}
	}
	return ex.started.Add(d)
}

// beginRequest starts timing a new request, and resets the queue time of the previous one.
func (ex *exchange) beginRequest() {
	ex.session.clock.requested = ex.session.now()
	ex.meter.ResetQueueTime()
}

// recordAnswer updates the statistics for a batch that the server has answered with this transaction
// status.
func (ex *exchange) recordAnswer(status wire.TxStatus) {
	s, now := ex.session, ex.session.now()
	ex.meter.RecordRequest(s.group, s.server.Node(), now-s.clock.requested)
	ex.beginRequest() // The next request in the pipeline is timed from here.
	ex.meter.ResetStatements()
	if status == wire.TxIdle {
		counts := s.group.Counts()
		counts.Transactions++
		counts.InTransaction += now - s.clock.leased
		s.clock.leased = now
	}
}

// recordStatement updates the statistics of the statement of e, whose reply has ended.
func (ex *exchange) recordStatement(e *pipeline.Reply, failed bool) {
	if s := ex.session; e.Facts != nil {
		if !failed && ex.isTimedRead(e.Facts) {
			ex.recordRead(e.Facts, routing.Answered)
		}
		took, queued := ex.meter.RecordStatement(s.group,
			stats.Answer{Text: e.Facts.Normalized(), ID: e.Facts.ID(), Reason: ex.routeReason(),
				Requested: s.clock.requested, Now: s.now(), Buffered: ex.output.PendingBytes(),
				OnStandby: s.leasedNode.role != cluster.Primary, Failed: failed})
		s.worker.recentTimes.Record(s.group, e.Facts.Normalized(), max(0, took-queued-s.detourTo(s.leasedNode.node)),
			s.leasedNode.role != cluster.Primary)
		ex.session.logIfSlow(e, took, queued)
		ex.countRead(e.Facts)
		if s.server != nil {
			s.server.LastStatement = e.Facts.Normalized()
		}
	}
}

// The counters of a node leave out a batch whose reply is discarded after a failed proof.

// countRoute counts the decision that has led to the session's new server connection.
func (ex *exchange) countRoute() {
	ex.positions.query.routeUncounted = ex.positions.query.proves != 0
	if !ex.positions.query.routeUncounted {
		ex.session.worker.stats.CountRoute(ex.session.server.Node(), ex.leasing.need, ex.leasing.route.Reason)
	}
}

// countStatement counts a statement that is being sent for execution.
func (p *positionTracker) countStatement(f *sqlparse.Facts) {
	if p.query.proves != 0 {
		p.query.uncounted = append(p.query.uncounted, f)
		return
	}
	p.user.countStatement(f)
}

func (s *session) countStatement(f *sqlparse.Facts) {
	s.worker.stats.CountStatement(s.server.Node(), f)
}

// countProven counts what was sent behind a proof that has succeeded.
func (ex *exchange) countProven(q *positionQuery) {
	if q.routeUncounted {
		ex.countRoute()
	}
	for _, f := range q.uncounted {
		ex.positions.countStatement(f)
	}
}

// stopWaiting ends the session's wait for a server connection, if there is one.
func (ex *exchange) stopWaiting() {
	if ex.meter.Waiting() {
		ex.meter.StopWaiting(ex.session.group, ex.session.now())
		ex.timing.waitEnded = ex.session.now()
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
