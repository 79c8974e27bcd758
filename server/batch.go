package server

import (
	"cmp"

	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/routing"
	"github.com/pgherd/pgherd/server/internal/message"
	"github.com/pgherd/pgherd/server/internal/state"
	"github.com/pgherd/pgherd/sqlparse"
)

// batch holds what scanBatch has found out about the client's next batch.
type batch struct {
	begin          *sqlparse.Facts // begin is the deferrable BEGIN in the batch, or nil.
	firstStatement *sqlparse.Facts // firstStatement is the first statement other than that BEGIN.
	needsPrimary   bool
	// tiesBlock is set if the transaction block must stay on the server connection that runs the batch.
	tiesBlock bool
	// soleStatement is the batch's only statement if the batch may be answered locally. It is valid
	// only while progress is not progressComplex.
	soleStatement *sqlparse.Facts
	progress      batchProgress
	unnamed       unnamedUse
	portal        portalUse
	size          int // size is the batch's length in bytes, including its last frame, or 0 if that is unknown.

	// A transaction block can change nodes after statements such as SET LOCAL, because pgherd can repeat them. The
	// batch "BEGIN; SET LOCAL a = 1" has only setsLocally, and "SET LOCAL a = 1; SELECT 1" has reads too.
	setsLocally, reads bool
	maySetRole         bool // maySetRole is set unless the parameters that it sets are known not to include the role.
	isQuery            bool // isQuery is set if the batch ends with a simple Query.
	hasQuery           bool // hasQuery is set if any statement takes a snapshot.
	binds, executes    int
	queries            int  // queries counts the statements that it runs, except for those that read no data.
	plansLate          bool // plansLate is set if lookahead.plansLate is true for any statement.
	changesOrReads     bool // changesOrReads is set if a statement lacks Facts.OnlyClearsSession.
	describes          bool // describes is set if the batch has a Describe.
	// onlyDescribes is set if the scan has ended at a Flush, and a standby may have what precedes it; see
	// described_read.go.
	onlyDescribes bool

	// onlyChangesSession is set if the batch is complete, runs outside a transaction block, and needsMoreThanSession is not
	// set; see stand_in.go.
	onlyChangesSession   bool
	needsMoreThanSession bool // needsMoreThanSession is set if a statement lacks Facts.OnlyChangesSession, or may run code.
	configures           bool // configures is set if a statement may call set_config for the session.
	foresight            state.Foresight

	unproven     bool // unproven is set unless the catalog proves that all statements are plain reads.
	usesChannels bool // usesChannels is set if the result depends on the session's LISTEN channels.
}

// unnamedUse says what a batch does with the client's unnamed statement. The session keeps only the
// latest unnamed statement, which matters if the batch has to be sent again.
type unnamedUse uint8

const (
	unnamedUnused    unnamedUse = iota
	unnamedReplaced             // The batch replaces the statement, and may then use the new one.
	unnamedInherited            // The batch uses the statement of an earlier batch.
	// The batch uses the earlier statement and then replaces it, so it cannot be encoded twice.
	unnamedBoth
)

// noteUnnamedUse records that a frame uses or replaces the unnamed statement.
func (b *batch) noteUnnamedUse(use unnamedUse) {
	switch {
	case b.unnamed == unnamedUnused:
		b.unnamed = use
	case b.unnamed == unnamedInherited && use == unnamedReplaced:
		b.unnamed = unnamedBoth
	}
}

// batchProgress is the last step that scanBatch has seen of a batch that may be answered locally.
type batchProgress uint8

const (
	progressNone batchProgress = iota
	progressParsed
	progressBound
	progressExecuted
	progressComplex // The batch has several statements, or other messages, and cannot be answered locally.
)

// demand is what a statement or a message asks of its batch.
type demand struct {
	need        routing.Need
	tiesBlock   bool // See batch.tiesBlock.
	setsLocally bool // See batch.setsLocally.
}

var (
	onAnyNode     = demand{need: routing.Read}
	onOneNode     = demand{need: routing.Read, tiesBlock: true}
	onPrimaryNode = demand{need: routing.Write}
)

// add makes the batch meet a demand.
func (b *batch) add(d demand) {
	b.needsPrimary = b.needsPrimary || d.need == routing.Write
	b.tiesBlock = b.tiesBlock || d.tiesBlock
	b.setsLocally = b.setsLocally || d.setsLocally
}

// need returns the kind of node that the scanned part of the batch needs.
func (b *batch) need() routing.Need {
	if b.needsPrimary {
		return routing.Write
	}
	return routing.Read
}

// addStatement adds a statement to the batch. f is nil if the statement does not exist or is prepared by the same batch.
func (l *lookahead) addStatement(f *sqlparse.Facts) {
	if f == nil {
		return
	}
	b := &l.batch
	l.addTraits(f)
	switch modes, inBlock := l.blockModes(); {
	case f == b.begin:
	case inBlock:
		ofBlock := l.session.demandOfBlock(modes)
		b.add(ofBlock)
		if ofBlock != onPrimaryNode {
			b.add(l.demandInBlock(f, modes))
		}
	case l.isDeferrableBegin(f):
		b.begin = f
		b.add(l.session.demandOfBlock(f.Modes))
	case opensBlock(f) && !l.mayTieToStandby(f.Modes):
		l.addPrimaryReason(routing.OpensBlock)
	default:
		b.add(demand{need: needOf(f)})
	}
}

// addTraits records what a statement says about its batch in any transaction block.
func (l *lookahead) addTraits(f *sqlparse.Facts) {
	b := &l.batch
	isBegin := f == b.begin || l.isDeferrableBegin(f)
	if b.firstStatement == nil && !isBegin {
		b.firstStatement = f
	}
	b.usesChannels = b.usesChannels || l.judge.usesSubscriptions(f)
	b.unproven = b.unproven || l.reach(f).Has(routing.ReachUnproven)
	b.plansLate = b.plansLate || l.plansLate(f)
	b.changesOrReads = b.changesOrReads || (!f.OnlyClearsSession && !isBegin)
	b.needsMoreThanSession = b.needsMoreThanSession || !f.OnlyChangesSession || l.reach(f).Has(routing.ReachCode)
	b.configures = b.configures || f.Traits.Has(sqlparse.Configures)
	b.hasQuery = b.hasQuery || isMovableRead(f) || (f.OnlySetsLocally && len(f.Functions) > 0)
	b.reads = b.reads || (f.Kind != sqlparse.Begin && !f.OnlySetsLocally)
}

// addPrimaryReason records that the batch needs the primary, and why.
func (l *lookahead) addPrimaryReason(why routing.Reason) {
	l.routingInfo.needPrimary(why)
	l.batch.add(onPrimaryNode)
}

// isDeferrableBegin reports whether f is a lone BEGIN whose node pgherd may choose by the statements
// that follow. It must be the first statement of the batch, because earlier ones belong to the same
// transaction.
func (l *lookahead) isDeferrableBegin(f *sqlparse.Facts) bool {
	s := l.session
	if loneBegin := f != nil && f.Kind == sqlparse.Begin && f.Tag != ""; !loneBegin {
		return false
	}
	startsTransaction := s.Tx.Status() == wire.TxIdle && l.batch.firstStatement == nil
	return startsTransaction && l.policy.defersBegin()
}

func (s *session) defersBegin() bool {
	return s.config().Routing.DeferBegin && !s.InSessionMode() && !s.inStatementMode()
}

// demandOfBlock returns where a transaction block with these modes may begin.
func (s *backendState) demandOfBlock(m sqlparse.Modes) demand {
	switch s.BlockScope(m) {
	case state.ScopeAnyNode:
		return onAnyNode
	case state.ScopeOneNode:
		return onOneNode
	}
	return onPrimaryNode
}

// mayTieToStandby reports whether a transaction block with these modes may be tied to a standby. A block
// with one snapshot may. At READ COMMITTED each later statement would have to wait until that standby has
// caught up, so the session must have asked for a standby.
func (l *lookahead) mayTieToStandby(m sqlparse.Modes) bool {
	s := l.session
	return s.Settings.IsReadOnly(m) && (s.BlockScope(m) == state.ScopeOneNode || l.routing.WantsStandby(l.routingInfo.hint))
}

// demandInBlock returns the demand of a statement in a transaction block with these modes
// that is not yet tied to a server connection.
func (l *lookahead) demandInBlock(f *sqlparse.Facts, m sqlparse.Modes) demand {
	switch {
	case f.Kind == sqlparse.Empty, f.Traits.Has(sqlparse.Ends) && f.Tag != "":
		return onAnyNode
	case f.Traits.Has(sqlparse.Begins), f.Traits.Has(sqlparse.Ends):
		return onPrimaryNode
	case isMovableRead(f) && !l.batch.unproven:
		return onAnyNode
	case f.OnlySetsLocally && needOf(f) == routing.Read && !l.batch.unproven && l.session.MayKeepLocalSetting():
		return demand{need: routing.Read, setsLocally: true}
	case l.mayTieToStandby(f.Modes.Within(m)) && (needOf(f) == routing.Read || isStandbyCursorCommand(f)):
		return onOneNode
	}
	return onPrimaryNode
}

// isMovableRead reports whether the SQL of a statement shows nothing that ties its transaction to a
// server connection. The catalog must prove the same for the objects that the statement names.
func isMovableRead(f *sqlparse.Facts) bool {
	switch f.Kind {
	case sqlparse.Select, sqlparse.CopyTo, sqlparse.Explain:
	default:
		return false
	}
	const disqualifying = sqlparse.TransactionBound | sqlparse.MultiStatement | sqlparse.SessionState | sqlparse.Locks
	return needOf(f) == routing.Read && f.Traits&disqualifying == 0
}

// isStandbyCursorCommand reports whether f is a DECLARE, FETCH or CLOSE that a standby can execute.
func isStandbyCursorCommand(f *sqlparse.Facts) bool {
	const disqualifying = sqlparse.Locks | sqlparse.PrimaryOnly | sqlparse.MultiStatement
	return f.Traits.Has(sqlparse.Cursors) && f.Traits&disqualifying == 0 && f.Pin == sqlparse.PinNone &&
		!f.StandbyRefused()
}

// demandOfTie returns the demand of a message that ties a movable transaction block to its server connection, because
// it opens a named portal or contains a value such as 'now'.
func (l *lookahead) demandOfTie() demand {
	switch modes, movable := l.blockModes(); {
	case !movable:
		return onAnyNode
	case l.mayTieToStandby(modes):
		return onOneNode
	}
	return demand{need: routing.Write, tiesBlock: true}
}

// blockModes returns the modes of the movable transaction block that the batch opens or continues, if there is one.
func (l *lookahead) blockModes() (m sqlparse.Modes, movable bool) {
	if l.batch.begin != nil {
		return l.batch.begin.Modes, true
	}
	return l.session.Tx.Modes(), l.session.Tx.Movable()
}

// countQuery counts a statement that the batch runs. f is nil if the batch itself prepares it.
func (b *batch) countQuery(f *sqlparse.Facts) {
	if f == nil || (!readsNoData(f) && !f.OnlySetsLocally) {
		b.queries++
	}
}

// onlyClearsSession reports whether all statements of the batch, apart from its BEGIN, have Facts.OnlyClearsSession.
func (b *batch) onlyClearsSession() bool {
	return b.firstStatement != nil && !b.changesOrReads && !b.tiesBlock
}

// readsNoData returns routing.Input.ReadsNoData.
func (b *batch) readsNoData() bool {
	return b.onlySetsParameters() || b.onlyClearsSession() || (b.onlyChangesSession && !b.foresight.NeedsCatalog)
}

// takesSnapshot reports whether the batch begins with a statement that takes a snapshot.
func (b *batch) takesSnapshot() bool {
	return b.firstStatement != nil && state.IsPlannable(b.firstStatement)
}

// failsInFailedBlock reports whether the batch is certain to fail before it has done anything, if the server is in a
// failed transaction block.
func (b *batch) failsInFailedBlock() bool {
	f := cmp.Or(b.begin, b.firstStatement)
	if f == nil || f.Traits.Has(sqlparse.Ends) {
		return false
	}
	return f.Kind != sqlparse.Unknown && f.Kind != sqlparse.Empty && f.Kind != sqlparse.RollbackTo
}

// onlyEndsBlock reports whether the batch consists of a single COMMIT or ROLLBACK.
func (b *batch) onlyEndsBlock() bool {
	return b.progress == progressExecuted && b.soleStatement.Tag != "" && b.soleStatement.Traits.Has(sqlparse.Ends)
}

// trackProgress follows the batch frame by frame for as long as it may be answered locally. f holds the
// statement's facts for Query, Parse and Bind.
func (b *batch) trackProgress(typ byte, body []byte, f *sqlparse.Facts) {
	if typ == wire.Sync || (typ == wire.Describe && b.describesLatest(body)) {
		return
	}
	if typ == wire.Execute {
		f = b.soleStatement
	}
	if isSole := f != nil && (b.soleStatement == nil || b.soleStatement == f); !isSole {
		b.progress = progressComplex
		return
	}
	b.progress = b.progress.after(typ, body)
	b.soleStatement = f
}

// after returns the progress after one more frame for the batch's only statement.
func (p batchProgress) after(typ byte, body []byte) batchProgress {
	switch {
	case p == progressNone && typ == wire.Query:
		return progressExecuted
	case p == progressNone && typ == wire.Parse && message.IsPlainParse(body):
		return progressParsed
	case p <= progressParsed && typ == wire.Bind && message.IsPlainBind(body):
		return progressBound
	case p == progressBound && typ == wire.Execute && isUnnamed(body):
		return progressExecuted
	}
	return progressComplex
}

// describesLatest reports whether a Describe message refers to the unnamed statement or portal that the
// batch has just created.
func (b *batch) describesLatest(body []byte) bool {
	return (string(body) == "S\x00" && b.progress == progressParsed) ||
		(string(body) == "P\x00" && b.progress == progressBound)
}
