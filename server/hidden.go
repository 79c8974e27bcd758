package server

import (
	"regexp"
	"slices"

	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/routing"
	"github.com/pgherd/pgherd/server/internal/pipeline"
	"github.com/pgherd/pgherd/server/internal/state"
	"github.com/pgherd/pgherd/sqlparse"
)

// This file decides where pgherd may run a statement of its own among those of a client. Nearly every statement takes a
// snapshot, and the first one of a transaction matters: it is too late for SET TRANSACTION afterward, and at REPEATABLE
// READ a later LOCK no longer shows what was committed while it waited. So a hidden statement never takes that snapshot
// earlier than the client would. If a Query has the client's first such statement in its middle, the hidden statement
// precedes the deferred BEGIN, or else the Query is split there. The exception is a Query behind an open batch that a split
// would commit. It gets an early snapshot, or an error if it would then miss what its LOCK has waited for.

// hiddenPlace is where a hidden statement runs.
type hiddenPlace uint8

const (
	nowhere hiddenPlace = iota
	inOwnTransaction
	inClientTransaction
)

// hiddenSite describes the server connection just before a statement of the client.
type hiddenSite struct {
	idle        bool // idle is set if the server is certain to be outside a transaction.
	afterEnd    bool // afterEnd is set if the open batch has just ended its transaction.
	failed      bool // failed is set if it is certain to be in a failed one.
	hasSnapshot bool // hasSnapshot is set if its transaction is certain to have taken a snapshot.
	shared      bool // shared is set if the statement is certain not to have its transaction to itself.
	simple      bool // simple is set if the statement comes in a Query or a FunctionCall, and so has its own batch.
	leftWhole   bool // leftWhole is set if the Query cannot be split, so that there is no later place.
}

// placeBefore returns where a hidden statement may run before the client's statement f.
func (at hiddenSite) placeBefore(f *sqlparse.Facts) hiddenPlace {
	// Some DDL cannot run in a transaction block. Other DDL, such as CREATE TABLE AS, can call functions.
	ddlMayBeAlone := f.Kind == sqlparse.DDL && !f.Traits.Has(sqlparse.Sequences) && !at.shared
	mustBeAlone := ddlMayBeAlone || f.Kind == sqlparse.Vacuum || f.Kind == sqlparse.Utility
	switch {
	case at.idle:
		return inOwnTransaction
	case at.afterEnd && at.simple: // syncSilently commits the hidden statement.
		return inClientTransaction
	case at.leftWhole && !at.failed:
		return inClientTransaction
	case at.failed, f.StartsWithoutSnapshot && !at.hasSnapshot, mustBeAlone && !at.simple:
		return nowhere
	}
	return inClientTransaction
}

// site describes the point up to which the request has been encoded.
func (r *requestWriter) site(simple bool) hiddenSite {
	tx, q := &r.session.Tx, r.pipeline
	current := q.Unanswered() == 0 && q.Open().Facts() == nil // Otherwise the transaction may have ended.
	inBlock := q.Open().Begins() || (q.Unanswered() == 0 && tx.Status() == wire.TxActive)
	followsSelect := q.Open().Facts() != nil && q.Open().Facts().Kind == sqlparse.Select
	return hiddenSite{idle: r.betweenTransactions(), failed: current && tx.Status() == wire.TxFailed,
		hasSnapshot: current && tx.Status() == wire.TxActive && tx.HasSnapshot(), simple: simple,
		shared: (inBlock && !q.Open().Ends()) || followsSelect, afterEnd: q.FollowsTransactionEnd(), leftWhole: r.queryLeftWhole}
}

func (r *requestWriter) betweenTransactions() bool {
	return r.pipeline.AtBoundary() && r.pipeline.Unanswered() == 0 && r.session.Tx.Status() == wire.TxIdle
}

// runHiddenBefore makes the server run a hidden statement before the client's statement f, and reports
// whether that is possible here.
func (r *requestWriter) runHiddenBefore(sql string, f *sqlparse.Facts, simple bool) bool {
	place := r.site(simple).placeBefore(f)
	switch {
	case place == inOwnTransaction:
		r.sendHidden(sql)
	case place == inClientTransaction && simple:
		from := len(r.pipeline.Outstanding())
		r.executeHidden("", sql)
		r.syncSilently(from)
	case place == inClientTransaction:
		r.executeHidden("", sql)
	}
	return place != nowhere
}

// acceptsHiddenStatement reports whether the scanned batch behaves the same if another statement runs first in its
// transaction.
func (b *batch) acceptsHiddenStatement() bool {
	return b.takesSnapshot() && b.begin == nil && b.executes == 1 && !b.isQuery
}

// acceptsProof reports whether a standby's proof may precede the scanned batch. On a new lease it precedes BEGIN too.
func (l *lookahead) acceptsProof() bool {
	s := l.session
	if l.takesSnapshotMidway() { // A Query that is split cannot be sent again if the proof fails.
		return false
	}
	inOpenBlock := s.server != nil && s.Tx.Movable() && s.onStandbyIn(l.topology)
	return !inOpenBlock || s.Tx.HasSnapshot() || l.batch.takesSnapshot()
}

// takesSnapshotMidway reports whether the scanned batch is a Query in whose middle a block with a deferred BEGIN
// may take its first snapshot.
func (l *lookahead) takesSnapshotMidway() bool {
	tx, b := &l.session.Tx, &l.batch
	switch f := b.firstStatement; {
	case !tx.Movable() || tx.HasSnapshot():
		return false
	case f == nil: // The batch may be too large to scan.
		return b.size == 0
	default:
		return b.isQuery && mayTakeSnapshotMidway(f)
	}
}

func mayTakeSnapshotMidway(f *sqlparse.Facts) bool {
	return f.StartsWithoutSnapshot && f.Statements != 1 && !f.OnlySetsLocally
}

// mayNeedHidden reports whether a hidden DISCARD or PREPARE may have to precede a statement.
func (i *isolator) mayNeedHidden(f *sqlparse.Facts) bool {
	s := i.session
	if s.InSessionMode() {
		return false
	}
	mayHavePlans := !s.server.Plans.Empty() || i.pipeline.Unanswered() > 0
	if s.server.Sequences.Mixed || (mayHavePlans && i.ahead.reachOf(f).Has(routing.ReachImmutable)) {
		return true
	}
	mayNameStatements := len(f.Executes) > 0 || f.Opaque() || f.State.Has(sqlparse.StateDynamic)
	return (mayNameStatements && s.Statements.Count() > 0) || len(i.judge.sideEffects(f).Prepared) > 0
}

// mayHaveToSplit reports whether a hidden statement may have to follow the leading statements of a Query, and must not
// precede them.
func (ex *exchange) mayHaveToSplit(f *sqlparse.Facts) bool {
	return mayTakeSnapshotMidway(f) && ex.request.site(true).placeBefore(f) == nowhere && ex.isolation.mayNeedHidden(f)
}

// splitResult is what splitForHidden has done with a Query.
type splitResult uint8

const (
	leftWhole      splitResult = iota // It cannot be split, or its first statement takes the snapshot.
	noSnapshotSeen                    // None of the statements that have arrived takes a snapshot.
	awaitsRest                        // It must arrive completely, because its leading statements may commit.
	sentFirstPart
)

// splitForHidden sends the leading statements of such a Query by themselves. If whole is false, sql is only its beginning.
// The earlier batches must have been answered.
func (ex *exchange) splitForHidden(f *sqlparse.Facts, sql []byte, whole bool) splitResult {
	s := ex.session
	open := ex.pipeline.Open()
	outsideBlock := open.LeavesBlock() || (s.Tx.Status() == wire.TxIdle && !open.Begins())
	n, found, encoding := 0, false, s.currentEncoding()
	ex.progress.yielded = true
	ex.task.Await(func() { n, found = encoding.FindFirstSnapshot(sql, whole) })
	switch {
	case !found:
		return noSnapshotSeen
	case n == 0:
		return leftWhole
	case outsideBlock && !opensBlock(s.parse(sql[:n])): // The first part would commit by itself.
		ex.guardLock(f, sql, n)
		return leftWhole
	}
	switch mustCheck := ex.mustCheckSyntax(f, sql, n, whole); {
	case mustCheck && !whole:
		return awaitsRest
	case mustCheck && outsideBlock: // The check needs a transaction block.
		ex.guardLock(f, sql, n)
		return leftWhole
	case mustCheck:
		ex.retry.disable()
		ex.sendSyntaxCheck(sql, rejectedByParser(f, sql, whole))
	default:
		ex.retry.disable()
		ex.sendFirstPart(n)
	}
	return sentFirstPart
}

// opensBlock reports whether statements begin a transaction block, and end none.
func opensBlock(f *sqlparse.Facts) bool {
	return f.Traits.Has(sqlparse.Begins) && !f.Traits.Has(sqlparse.Ends)
}

// mustCheckSyntax reports whether the server must parse a Query before its first n bytes may run; see syntax_check.go.
// The check leaves an error in the server's log. So a Query that is probably valid gets it only if those bytes could
// commit a transaction that has written.
func (ex *exchange) mustCheckSyntax(f *sqlparse.Facts, sql []byte, n int, whole bool) bool {
	wrote := ex.session.Tx.Wrote() || ex.pipeline.Open().MayCommit()
	switch {
	case ex.syntaxIsChecked():
		return false
	case rejectedByParser(f, sql, whole):
		return true
	case !wrote:
		return false
	}
	leading := ex.session.parse(sql[:n])
	return leading.Kind == sqlparse.Unknown || (leading.Traits.Has(sqlparse.Ends) && commitWord.Match(sql[:n]))
}

func rejectedByParser(f *sqlparse.Facts, sql []byte, whole bool) bool {
	return f.Kind == sqlparse.Unknown && whole && len(sql) <= sqlparse.MaxQueryLength
}

// commitWord tells COMMIT from ROLLBACK, which have the same traits.
var commitWord = regexp.MustCompile(`(?i)\b(commit|end)\b`)

// awaitsSnapshot reports whether the next message belongs to a transaction that may have yet to take the snapshot for
// all its statements.
func (ex *exchange) awaitsSnapshot() bool {
	batches := make([]*state.Effects, 0, 16) // Passing the iterator itself would allocate.
	for e := range ex.pipeline.AllBatches {
		batches = append(batches, e)
	}
	return ex.session.AwaitsSnapshot(batches)
}

// parsesSince reports whether a statement that takes a snapshot is prepared after the first n outstanding requests.
func (r *requestWriter) parsesSince(n int) bool {
	return slices.ContainsFunc(r.pipeline.Outstanding()[n:], func(e pipeline.Reply) bool {
		return e.Request == pipeline.Parse && (e.Facts == nil || !e.Facts.StartsWithoutSnapshot)
	})
}

// sendHidden queues statements for the server whose results the client does not see. The server must be outside a
// transaction.
func (r *requestWriter) sendHidden(statements ...string) {
	r.buf = r.session.appendTransaction(r.buf, statements...)
	r.pipeline.ExpectOwnBatch(pipeline.Reply{Request: pipeline.Query, Visibility: pipeline.Hidden})
}
