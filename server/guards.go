package server

import (
	"slices"
	"time"

	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/server/internal/guard"
	"github.com/pgherd/pgherd/server/internal/message"
	"github.com/pgherd/pgherd/server/internal/stream"
	"github.com/pgherd/pgherd/sqlparse"
)

// This file applies the rules of BLOCK STATEMENT and LIMIT STATEMENT, and runs only while exchange.rules is
// not nil. refuseByRule enforces them: no Query or Bind reaches a server without passing it. admitBatch looks
// at a batch earlier, while the session can still do without a server connection. It waits there for the
// slots that refuseByRule will ask for.

// admitBatch reports whether the next frame, of type typ, may go on to get a server connection. The error is
// errAnswered if it has failed the batch.
func (ex *exchange) admitBatch(typ byte) (bool, error) {
	s := ex.session
	switch {
	case typ == wire.Sync, typ == wire.Flush, typ == wire.CopyData, typ == wire.CopyDone, typ == wire.CopyFail:
		return true, nil
	case s.server != nil && (!ex.pipeline.AtBoundary() || ex.pipeline.AwaitingCopyData()):
		return true, nil
	}
	ex.rulesAreNew = false
	if s.server != nil && (s.InSessionMode() || !ex.giveUpServerFor(ex.previewBatch(s.parse))) {
		return true, nil
	}
	if s.server != nil {
		return false, nil // The replies to earlier batches decide whether the session can give it up.
	}
	ex.output.MoveScannedToLocal()
	if _, scanned, err := ex.ahead.scanBatch(ex.described.open); !scanned || err != nil {
		return false, err
	}
	if err := ex.awaitAdmission(); err != nil {
		ex.fallback = fallback{}
		return false, ex.failBatch(err)
	}
	return true, nil
}

// awaitAdmission returns once the session has all slots for the scanned batch, or the error that fails the
// batch. The session has no server connection. In session mode it takes no slot yet, because it may have to
// wait for a connection until another client leaves.
func (ex *exchange) awaitAdmission() error {
	wait := batchWait{exchange: ex}
	defer ex.stopWaiting()
	for {
		switch p := ex.previewBatch(ex.ahead.scannedFacts()); {
		case p.blocked != nil:
			return p.blocked.Refuse()
		case ex.session.InSessionMode() || !slices.ContainsFunc(p.limits, ex.slots.Lacks):
			return nil
		default:
			if err := wait.awaitSlots(p.limits); err != nil {
				return err
			}
		}
		ex.rules = ex.session.cluster.guards.Current() // The rules may have changed during a wait.
	}
}

// giveUpServerFor reports whether a batch may have to wait for a slot, and must therefore not use the
// session's server connection. It releases the connection if the earlier batches are answered.
func (ex *exchange) giveUpServerFor(p batchPreview) bool {
	s, batches := ex.session, ex.pipeline.Unanswered()+1
	// A pipeline that never ends must not keep its slot from the other sessions.
	unavailable := func(g *guard.Guard) bool { return (s.MayRelease() && g.Contended()) || !ex.slots.Take(g, batches) }
	if (p.complete || !s.MayRelease()) && !slices.ContainsFunc(p.limits, unavailable) {
		return false
	}
	if !ex.pipeline.Empty() {
		return true
	}
	if s.MayRelease() {
		ex.progress.sequenceDeadline = time.Time{}
		ex.releaseIfDone()
	}
	return s.server == nil
}

// awaitSlots takes a slot of each limit in turn, and waits if necessary.
func (w *batchWait) awaitSlots(limits []*guard.Guard) error {
	w.slots.Release()
	for _, g := range limits {
		if w.slots.Take(g, 1) {
			continue
		}
		if !w.meter.Waiting() {
			w.session.canceled = false // Any earlier cancel request was meant for a previous statement.
		}
		if err := w.awaitSlot(g); err != nil {
			return err
		}
	}
	return nil
}

// awaitSlot waits in the queue of a limit until the session has a slot.
func (w *batchWait) awaitSlot(g *guard.Guard) error {
	task, waiting := w.task, true
	defer func() { waiting = false }()
	place := w.slots.Enqueue(g, func() {
		task.Loop().Post(func() {
			if waiting {
				task.Wake()
			}
		})
	})
	defer place.Leave()
	for inTime := true; !place.Granted(); {
		if !inTime {
			e := g.TimeOut()
			w.session.logError("query timed out waiting for its statement limit", e)
			return e
		}
		inTime = w.await(w.waitDeadline())
		if err := w.checkInterrupted(); err != nil {
			return err
		}
	}
	return nil
}

// leaveQueueForRules is called if the rules have changed while the batch was in a pool's queue. If a rule
// applies to the batch, it leaves the queue so that admitBatch sees the batch again, and returns true.
func (ex *exchange) leaveQueueForRules(rules *guard.Rules) bool {
	ex.rules = rules
	if rules == nil || ex.session.canceled || ex.session.terminateErr != nil || ex.task.Expired() {
		return false
	}
	if p := ex.previewBatch(ex.ahead.scannedFacts()); p.blocked == nil && (ex.session.InSessionMode() || !slices.ContainsFunc(p.limits, ex.slots.Lacks)) {
		return false
	}
	ex.waiter.Cancel()
	ex.waiter, ex.leasing.inQueue = nil, false
	ex.stopWaiting()
	ex.awaitResume()
	return true
}

// refuseByRule fails a Query or Bind whose statement is blocked or finds no free slot, and reports whether it
// did. The server gets a failing statement in its place, so that the transaction fails there too. b is the
// frame, or the beginning of a large one.
func (ex *exchange) refuseByRule(typ byte, b []byte, size int) bool {
	first, rest, _ := wire.CString(b[wire.HeaderLen:])
	var f *sqlparse.Facts
	var sql []byte
	switch {
	case typ == wire.Query && len(ex.ahead.facts) > 0:
		f, sql = ex.ahead.facts[0], first
	case typ == wire.Query:
		f, sql = ex.session.parse(first), first
	case typ == wire.Bind:
		name, _, _ := wire.CString(rest)
		f = ex.session.Statements.FactsOf(name)
	}
	e := ex.enforce(ex.guardsOf(f, sql))
	switch {
	case e == nil:
		return false
	case typ == wire.Query:
		ex.ahead.nextFacts(sql)
		ex.request.refuseQuery(f, e)
	default:
		ex.pipeline.Expect(ex.request.rejectParse(message.HiddenName, e))
	}
	if size > len(b) {
		ex.retry.disable()
		ex.input.DropFrame(size)
	} else {
		ex.retry.consumeInput(size)
	}
	return true
}

// enforce takes the slots that a statement of the open batch needs, or returns the error that it gets.
func (ex *exchange) enforce(guards []*guard.Guard) *wire.Error {
	if i := slices.IndexFunc(guards, (*guard.Guard).Blocks); i >= 0 {
		return guards[i].Refuse()
	}
	for _, g := range guards {
		if batches := ex.pipeline.Unanswered() + 1; ex.rulesAreNew { // The batch has had no chance to wait.
			ex.slots.Adopt(g, batches)
		} else if !ex.slots.Take(g, batches) {
			return g.Refuse()
		}
	}
	return nil
}

// opensBlock reports whether a query starts with BEGIN, in a session that may have transaction blocks.
func (s *session) opensBlock(f *sqlparse.Facts) bool {
	return f.Kind == sqlparse.Begin && !s.inStatementMode()
}

// guardsOf returns the guards that apply to a statement. f may be nil. sql is nil for a prepared statement.
func (ex *exchange) guardsOf(f *sqlparse.Facts, sql []byte) (all []*guard.Guard) {
	for _, id := range ex.ruleIDs(f, sql) {
		if g := ex.rules.Find(id); g != nil {
			all = append(all, g)
		}
	}
	return all
}

// ruleIDs returns the IDs of a statement and of the prepared statements that it runs with EXECUTE. If sql is
// not nil, they include those that the query itself prepares.
func (ex *exchange) ruleIDs(f *sqlparse.Facts, sql []byte) []string {
	ids := slices.Clip(f.RuleIDs())
	if f == nil || len(f.Executes) == 0 || (f.Kind == sqlparse.Explain && f.Statements == 1) {
		return ids
	}
	for _, name := range f.Executes {
		ids = append(ids, ex.session.Statements.Get(name).Facts().RuleIDs()...)
		for effects := range ex.pipeline.AllBatches {
			for _, p := range effects.ChangesTo(name) {
				ids = append(ids, p.Facts().RuleIDs()...)
			}
		}
	}
	if sql != nil && f.Traits.Has(sqlparse.Prepares) {
		for _, c := range ex.session.details(f, func() []byte { return sql }).PrepareCommands {
			if slices.Contains(f.Executes, c.Name) {
				ids = append(ids, c.Inner.RuleIDs()...)
			}
		}
	}
	return ids
}

// batchPreview says which rules apply to the client's next batch, as far as it has arrived.
type batchPreview struct {
	complete bool
	// blocked is set if the first statement is blocked, so that the batch can fail without a server.
	blocked *guard.Guard
	limits  []*guard.Guard // limits is in the order of guard.Compare.
}

// previewBatch finds the rules for the next batch. parse returns the facts of each Query and Parse in turn.
func (ex *exchange) previewBatch(parse func(sql []byte) *sqlparse.Facts) (p batchPreview) {
	statements, complete := ex.nextStatements(parse)
	for i, st := range statements {
		for _, g := range ex.guardsOf(st.facts, st.sql) {
			switch {
			case !g.Blocks():
				p.limits = append(p.limits, g)
			case i == 0 && !st.onlyParsed && !ex.session.opensBlock(st.facts):
				p.blocked = g
			}
		}
	}
	slices.SortFunc(p.limits, guard.Compare)
	p.limits, p.complete = slices.Compact(p.limits), complete
	return p
}

// nextStatement is a statement that the client's next batch will run.
type nextStatement struct {
	facts      *sqlparse.Facts // facts is nil if there is no such prepared statement.
	sql        []byte          // sql is set for a Query.
	onlyParsed bool            // onlyParsed is set if the batch has stopped at Flush, and may yet run the statement.
}

// nextStatements returns the statements in the buffered frames of the next batch, and whether these frames
// include the end of the batch.
func (ex *exchange) nextStatements(parse func(sql []byte) *sqlparse.Facts) (all []nextStatement, complete bool) {
	var parsed map[string]*sqlparse.Facts // parsed holds the statements that the batch itself prepares.
	for b := ex.input.Pending(); ; {
		typ, size := wire.Peek(b)
		if size <= 0 || (size > len(b) && (typ != wire.Bind || size <= stream.MaxBufferedFrame)) {
			return all, false
		}
		first, rest, _ := wire.CString(b[wire.HeaderLen:min(size, len(b))])
		second, _, named := wire.CString(rest)
		switch typ {
		case wire.Query:
			return append(all, nextStatement{facts: parse(first), sql: first}), true
		case wire.Parse:
			if parsed == nil {
				parsed = map[string]*sqlparse.Facts{}
			}
			parsed[string(first)] = parse(second)
		case wire.Bind:
			f, ok := parsed[string(second)]
			if !ok && named {
				f = ex.session.Statements.FactsOf(second)
			}
			all = append(all, nextStatement{facts: f})
		case wire.Flush: // asyncpg, for example, sends Bind after it has read the reply to Parse.
			for _, f := range parsed {
				all = append(all, nextStatement{facts: f, onlyParsed: true})
			}
			return all, true
		case wire.Sync, wire.FunctionCall, wire.Terminate:
			return all, true
		}
		b = b[min(size, len(b)):]
	}
}
