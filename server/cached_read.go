package server

import (
	"context"
	"time"

	"github.com/pgherd/pgherd/internal/report"
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/routing"
	"github.com/pgherd/pgherd/server/cache"
	"github.com/pgherd/pgherd/server/internal/pipeline"
	"github.com/pgherd/pgherd/server/internal/state"
	"github.com/pgherd/pgherd/server/internal/stats"
	"github.com/pgherd/pgherd/sqlparse"
)

// This file connects the query path to the result cache, and runs only if pgCluster.cache is not nil.
// answerFromCache is the entry point. If it leaves the batch to a node, exchange.read knows the batch's
// tables for routing, and records the node's answer.

// recheckInterval is how often a waiting read looks for progress that nothing signals.
const recheckInterval = 2 * time.Millisecond

// answerFromCache answers the scanned batch from the cache if it can. The error is errAnswered if it did,
// and nil if the batch needs a node.
func (ex *exchange) answerFromCache(need routing.Need) error {
	s := ex.session
	if ex.read == nil {
		ex.read = s.cluster.cache.NewRead()
	}
	ex.read.Reset()
	var read soleRead
	ok := ex.ahead.batch.size > 0 && ex.mayUseCache(need, ex.ahead.batch.begin)
	if ok {
		read, ok = ex.ahead.describeRead(&ex.read.Request, ex.session.cacheScope())
	}
	if !ok {
		if ex.ahead.batch.executes > 0 || ex.ahead.batch.isQuery {
			// A driver may describe each statement in a batch of its own.
			s.cacheStreak.Note(false)
		}
		return nil
	}
	ex.read.Normalized = read.facts.Normalized()
	outcome, err := ex.lookUp()
	if err != nil {
		ex.read.Reset()
		return ex.failBatch(err)
	}
	if outcome == cache.Hit {
		if messages, shows, ok := ex.read.Take(); ok {
			s.routing.NoteCachedRead(shows)
			ex.answerWith(messages, read)
			return errAnswered
		}
	}
	ex.read.BeginFill(s.worker.loop.Now())
	if ex.read.Filling() && s.server != nil {
		ex.fillOnKeptServer()
	}
	if ex.read.ReliesOnAnalysis() && read.named.Name() != "" {
		s.Statements.RequireParseAfter(read.named, ex.read.ParseFloor(s.cluster.parses.next))
	}
	return nil
}

// mayUseCache reports whether a read would run with a new snapshot, and without state that pgherd cannot put
// into a key. begin is the BEGIN in the read's batch, or nil. In a transaction block, need does not matter,
// because it also reflects whether a node's answer would leave the block free to move. A cached answer always does.
func (ex *exchange) mayUseCache(need routing.Need, begin *sqlparse.Facts) bool {
	s, modes := ex.session, ex.session.Tx.Modes()
	switch {
	case s.Tie() != state.NotTied || s.Settings.RoleUnknown() || ex.fallback.retries.last != nil:
		return false
	case len(s.LocalSettings()) > 0, ex.fallback.wait != earlierWait{}:
		return false
	case begin != nil:
		modes = begin.Modes
	case !s.Tx.Movable():
		return need == routing.Read
	}
	return s.BlockScope(modes) == state.ScopeAnyNode && !s.inbox.Subscribed()
}

// fillOnKeptServer prepares a fill on the server connection that has the session's transaction block open.
func (ex *exchange) fillOnKeptServer() {
	s := ex.session
	if !ex.read.CatalogOlderThan(s.worker.started.Add(s.clock.leased), s.cluster.parses.next) {
		ex.read.Abandon()
		return
	}
	ex.read.Sending(routing.Route{Node: s.server.Node(), Role: s.leasedNode.role, Epoch: s.leasedNode.epoch},
		s.cacheScope())
}

// lookUp looks for the answer, and waits for the proof of its freshness if that is likely to be faster than a
// node.
func (ex *exchange) lookUp() (cache.Outcome, error) {
	s, began := ex.session, ex.session.worker.loop.Now()
	outcome := ex.lookUpOnce(began)
	s.cacheStreak.Note(outcome != cache.Miss)
	if outcome != cache.Unconfirmed {
		return outcome, nil
	}
	waitLimit := ex.read.WaitLimit(s.cacheStreak, began)
	if waitLimit == 0 || (s.pollsAlone() && ex.read.CostsLessThanProof()) {
		return outcome, nil
	}
	ex.presence.enter(&s.worker.balance.load.waiting, s.now())
	if s.server != nil { // A cancel request would go to the idle backend, and so be lost.
		waitLimit = min(waitLimit, 2*recheckInterval)
	}
	s.canceled = false // Any earlier cancel request was meant for a previous statement.
	wait, now := ex.newWait(), began
	defer ex.stopWaiting()
	for asked := time.Now(); outcome == cache.Unconfirmed && now.Sub(began) < waitLimit; {
		if s.cluster.topology.LastPrimarySample().Began.After(asked) { // Only an answered request is renewed.
			asked = time.Now()
		}
		ex.read.RequestProof(asked)
		err := wait.awaitTopology(now.Add(min(recheckInterval, waitLimit-now.Sub(began))), nil)
		if err != nil && s.server == nil {
			return outcome, err
		} else if err != nil { // The batch must end on the server that has its transaction.
			break
		}
		now = s.worker.loop.Now()
		outcome = ex.lookUpOnce(now)
	}
	ex.read.NoteWait(now.Sub(began), outcome, now)
	return outcome, nil
}

func (ex *exchange) lookUpOnce(now time.Time) cache.Outcome {
	in := ex.routingInput(routing.Read)
	h, ok := routing.HorizonOf(&in, &ex.session.routing)
	if !ok {
		ex.read.Reset()
		return cache.Miss
	}
	ex.ahead.routingInfo.sawEarlierWrites = true
	return ex.read.Lookup(h, now)
}

// answerWith answers the batch with a node's earlier messages.
func (ex *exchange) answerWith(messages []byte, read soleRead) {
	s := ex.session
	counts, now := s.group.Counts(), s.now()
	ex.ahead.batch.soleStatement = ex.ahead.batch.begin
	ex.answerFrames(read.begin)
	switch {
	case read.simple:
		s.Statements.DropUnnamed()
	case read.parseBody != nil:
		s.Statements.SetUnnamed(read.parseBody, ex.ahead.facts[len(ex.ahead.facts)-1], nil, s.Settings.Reported())
		counts.ClientParses++
	case read.named.Name() != "":
		s.Statements.MarkUsed(read.named)
	}
	ex.output.Add(messages)
	ex.answerReady()
	counts.Queries++
	if s.Tx.Movable() {
		s.Tx.NoteSnapshot()
	} else {
		counts.Transactions++
	}
	ex.meter.RecordStatement(s.group,
		stats.Answer{Text: read.facts.Normalized(), ID: read.facts.ID(), Reason: routing.Cached,
			Requested: s.clock.requested, Now: now, Buffered: ex.output.PendingBytes()})
	ex.beginRequest()
	ex.meter.ResetStatements()
	ex.read.Reset()
	ex.ahead.clearFacts()
	ex.retry.consumeInput(ex.ahead.batch.size)
}

// recordForCache passes a message of the server to the fill that is in progress. Only an answer without
// errors, notices and changes of parameters is stored.
func (ex *exchange) recordForCache(typ byte, frame []byte) {
	switch {
	case typ == wire.NotificationResponse, ex.pipeline.Empty():
	case typ == wire.ErrorResponse:
		ex.read.Abandon()
	case ex.pipeline.First().Visibility != pipeline.Shown: // pgherd has sent the request.
	case typ == wire.NoticeResponse, typ == wire.ParameterStatus:
		ex.read.Abandon()
	case typ == wire.ReadyForQuery:
		ex.read.Complete()
	default:
		ex.read.Add(frame)
	}
}

// explainCache returns the line of EXPLAIN ROUTE that says whether a statement can be cached.
func (ex *exchange) explainCache(sql string, need routing.Need) string {
	s, verdict := ex.session, ""
	switch {
	case need != routing.Read:
		verdict = "no, because it needs the primary"
	case !ex.mayUseCache(need, nil):
		verdict = "no, because the session's transaction or other state ties it to a server connection"
	default:
		scope, text := s.cacheScope(), s.currentEncoding().Encode(sql)
		ex.task.Await(func() {
			ctx, cancel := context.WithTimeout(s.worker.consoles.consoleCtx, consoleQueryTimeout)
			defer cancel()
			verdict = s.cluster.cache.Explain(ctx, scope, []byte(text))
		})
		ex.progress.yielded = true
	}
	return "Cacheable: " + verdict
}

// CacheReport returns the state of the result cache. on is false if pgherd does not decode the WAL.
func (s *Server) CacheReport() (r report.Cache, on bool) {
	if s.cluster.cache == nil {
		return r, false
	}
	return s.cluster.cache.Report(), true
}

// CacheMemory returns the bytes that the result caches of all clusters hold.
func (s *Server) CacheMemory() (bytes int64) {
	for _, each := range s.servers {
		r, _ := each.CacheReport()
		bytes += r.Used
	}
	return bytes
}

// ResetCache discards all cached answers.
func (s *Server) ResetCache() {
	if s.cluster.cache != nil {
		s.cluster.cache.Clear()
	}
}
