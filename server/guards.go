package server

import (
	"slices"

	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/server/internal/guard"
	"github.com/pgherd/pgherd/server/internal/message"
	"github.com/pgherd/pgherd/sqlparse"
)

// This file applies the rules of BLOCK STATEMENT and LIMIT STATEMENT, and runs only while statementGuards.rules is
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
	ex.guards.rulesAreNew = false
	if s.server != nil && (s.InSessionMode() || !ex.giveUpServerFor(ex.guards.previewBatch(s.parse))) {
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
	wait := ex.newWait()
	defer ex.stopWaiting()
	for {
		switch p := ex.guards.previewBatch(ex.ahead.scannedFacts()); {
		case p.blocked != nil:
			return p.blocked.Refuse()
		case ex.session.InSessionMode() || !slices.ContainsFunc(p.limits, ex.guards.slots.Lacks):
			return nil
		default:
			if err := wait.awaitSlots(&ex.guards.slots, p.limits); err != nil {
				return err
			}
		}
		ex.guards.rules = ex.session.cluster.guards.Current() // The rules may have changed during a wait.
	}
}

// giveUpServerFor reports whether a batch may have to wait for a slot, and must therefore not use the
// session's server connection. It releases the connection if the earlier batches are answered.
func (ex *exchange) giveUpServerFor(p batchPreview) bool {
	s, batches := ex.session, ex.pipeline.Unanswered()+1
	// A pipeline that never ends must not keep its slot from the other sessions.
	unavailable := func(g *guard.Guard) bool {
		return (s.MayRelease() && g.Contended()) || !ex.guards.slots.Take(g, batches)
	}
	if (p.complete || !s.MayRelease()) && !slices.ContainsFunc(p.limits, unavailable) {
		return false
	}
	if !ex.pipeline.Empty() {
		return true
	}
	if s.MayRelease() {
		ex.isolation.endSequenceWait()
		ex.releaseIfDone()
	}
	return s.server == nil
}

// awaitSlots takes a slot of each limit in turn, and waits if necessary.
func (w *batchWait) awaitSlots(slots *guard.Slots, limits []*guard.Guard) error {
	slots.Release()
	for _, g := range limits {
		if slots.Take(g, 1) {
			continue
		}
		if !w.meter.Waiting() {
			w.session.canceled = false // Any earlier cancel request was meant for a previous statement.
		}
		if err := w.awaitSlot(slots, g); err != nil {
			return err
		}
	}
	return nil
}

// awaitSlot waits in the queue of a limit until the session has a slot.
func (w *batchWait) awaitSlot(slots *guard.Slots, g *guard.Guard) error {
	task, waiting := w.task, true
	defer func() { waiting = false }()
	place := slots.Enqueue(g, func() {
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
	ex.guards.rules = rules
	if rules == nil || ex.session.canceled || ex.session.terminateErr != nil || ex.task.Expired() {
		return false
	}
	p := ex.guards.previewBatch(ex.ahead.scannedFacts())
	if p.blocked == nil && (ex.session.InSessionMode() || !slices.ContainsFunc(p.limits, ex.guards.slots.Lacks)) {
		return false
	}
	ex.leasing.waiter.Cancel()
	ex.leasing.waiter, ex.leasing.inQueue = nil, false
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
	e := ex.guards.enforce(ex.guards.applyingTo(f, sql))
	if e == nil {
		return false
	}
	ex.noteOwnError(e)
	if typ == wire.Query {
		ex.ahead.nextFacts(sql)
		ex.refuseQuery(f, e)
	} else {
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

// opensBlock reports whether a query starts with BEGIN, in a session that may have transaction blocks.
func (s *session) opensBlock(f *sqlparse.Facts) bool {
	return f.Kind == sqlparse.Begin && !s.inStatementMode()
}
