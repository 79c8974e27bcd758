package server

import (
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/routing"
	"github.com/pgherd/pgherd/server/internal/pgerr"
	"github.com/pgherd/pgherd/server/internal/pipeline"
	"github.com/pgherd/pgherd/server/internal/stats"
	"github.com/pgherd/pgherd/sqlparse"
)

// This file measures how the nodes do with their reads; see balance.go.

// A read is heavy from this time or this size of its reply; see routing.Input.Unrepeatable.
const heavyTime, heavyBytes = time.Second, 1 << 20

// readTiming is an exchange's state for these measurements.
type readTiming struct {
	// waitEnded is when the request last got a server connection or ended a wait. Earlier time is not its node's.
	waitEnded time.Duration
	// workEnded is when pgherd last awaited work of its own, such as a read of the catalog. That is not a queue either.
	workEnded time.Duration
	index     int // index is the exchange's position in worker.exchanges.
}

func (w *worker) addExchange(ex *exchange) {
	ex.timing.index, w.exchanges = len(w.exchanges), append(w.exchanges, ex)
}

func (w *worker) removeExchange(ex *exchange) {
	end := len(w.exchanges) - 1
	last := w.exchanges[end]
	w.exchanges[ex.timing.index], last.timing.index = last, ex.timing.index
	w.exchanges[end] = nil
	w.exchanges = w.exchanges[:end]
}

// isTimedRead reports whether a statement reads data, and could do so on a standby. f lacks what the catalog
// says about its functions, but the route shows that.
func (ex *exchange) isTimedRead(f *sqlparse.Facts) bool {
	if f.ID() == "" || readsNoData(f) {
		return false
	}
	why := ex.leasing.route.Reason
	standsIn := why == routing.Refused || why == routing.TrialRead || why == routing.StandbysAvoided
	routedAsRead := ex.session.leasedNode.role != cluster.Primary || ex.leasing.need == routing.Read || standsIn
	return f.ReadOnly() || (f.Traits.Has(sqlparse.CatalogDecides) && routedAsRead)
}

func (s *session) statementOf(f *sqlparse.Facts) routing.Statement {
	return routing.Statement{Database: s.Database, User: s.User, ID: f.ID()}
}

// timingOf describes the statement that the session's node is answering.
func (ex *exchange) timingOf(f *sqlparse.Facts, outcome routing.Outcome) routing.Timing {
	s := ex.session
	began := max(s.clock.requested, ex.timing.waitEnded, ex.timing.workEnded, ex.meter.LastAnswerAt())
	t := routing.Timing{Statement: s.statementOf(f), Node: s.leasedNode.node, Session: s.id, Took: s.now() - began,
		Outcome: outcome, Others: ex.presence.others}
	if began == ex.timing.waitEnded {
		t.Queued = max(0, began-max(ex.presence.since, s.clock.requested))
	}
	return t
}

func (ex *exchange) isTrial() bool { return ex.leasing.route.Reason == routing.TrialRead }

// recordRead records a read that has ended. It must precede Meter.RecordStatement.
func (ex *exchange) recordRead(f *sqlparse.Facts, outcome routing.Outcome) {
	s, t := ex.session, ex.timingOf(f, outcome)
	large := ex.meter.StatementBytes(ex.output.PendingBytes()) >= heavyBytes
	hasStandbys, how := s.cluster.nodeCount() > 1, stats.SampleRandomly
	switch {
	case large, !hasStandbys: // The time of a large reply depends on the client.
		how = stats.SampleNever
	case ex.isTrial():
		how = stats.SampleAlways
	}
	s.worker.reads.Record(t, how)
	if hasStandbys && outcome == routing.Answered {
		s.worker.balance.heavy.Record(s.Database, f.ID(), large || t.Took >= heavyTime)
	}
}

// recordReadError records an error of the current statement, whether or not it will be retried.
func (ex *exchange) recordReadError(e *wire.Error) {
	if ex.pipeline.Empty() || ex.pipeline.OwnBatchFirst() {
		return
	}
	s, f := ex.session, ex.pipeline.FailedFacts()
	switch kind := pgerr.ClassifyRefusal(e); {
	case !ex.isTimedRead(f):
	case kind == pgerr.RefusedNodeFault, e.Code == sqlstate.QueryCanceled:
		// Many drivers enforce their timeouts with cancel requests.
		ex.recordRead(f, routing.Failed)
	case kind == pgerr.RefusedConflict && s.onStandby():
		s.worker.balance.heavy.Record(s.Database, f.ID(), true)
	}
}

// appendRunningReads adds the reads for which this event loop awaits a node's answer.
func (w *worker) appendRunningReads(list []routing.Timing) []routing.Timing {
	for _, ex := range w.exchanges {
		if ex.session.server == nil || ex.meter.Waiting() || !ex.output.Flushed() || ex.serverNeedsInput() ||
			ex.session.suspended() {
			continue
		}
		for _, e := range ex.pipeline.Outstanding() {
			if e.Visibility == pipeline.Shown && ex.isTimedRead(e.Facts) {
				list = append(list, ex.timingOf(e.Facts, routing.Unfinished))
				break
			}
		}
	}
	return list
}

// isHeavy reports whether a read is expected to be long or large.
func (s *session) isHeavy(f *sqlparse.Facts) bool {
	return f.Kind == sqlparse.CopyTo || (s.cluster.nodeCount() > 1 && s.worker.balance.heavy.Has(s.Database, f.ID()))
}
