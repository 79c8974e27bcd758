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

// statementNeed returns the kind of node that a statement needs. It takes into account the transaction
// block, which the batch itself may open. f is nil if the statement does not exist or is prepared by
// the same batch.
func (l *lookahead) statementNeed(f *sqlparse.Facts) routing.Need {
	if f != nil && !l.batch.usesChannels {
		l.batch.usesChannels = l.judge.usesSubscriptions(f)
	}
	if l.batch.firstStatement == nil && f != l.batch.begin && !l.isDeferrableBegin(f) {
		l.batch.firstStatement = f
	}
	if f != nil {
		l.batch.unproven = l.batch.unproven || l.reach(f).Has(routing.ReachUnproven)
		l.batch.plansLate = l.batch.plansLate || l.plansLate(f)
		l.batch.changesOrReads = l.batch.changesOrReads || (!f.OnlyClearsSession && !l.isDeferrableBegin(f) && f != l.batch.begin)
	}
	if f != nil && (isMovableRead(f) || (f.OnlySetsLocally && len(f.Functions) > 0)) {
		l.batch.hasQuery = true
	}
	if f != nil && f.Kind != sqlparse.Begin && !f.OnlySetsLocally {
		l.batch.reads = true
	}
	switch {
	case f == nil || f == l.batch.begin:
		return routing.Read
	case l.batch.begin != nil:
		return l.needInBlock(f, l.batch.begin.Modes)
	case l.session.Tx.Movable():
		return l.needInBlock(f, l.session.Tx.Modes())
	case l.isDeferrableBegin(f):
		l.batch.begin = f
		return l.session.needOfBlock(f.Modes, &l.batch)
	case f.Traits.Has(sqlparse.Begins) && !f.Traits.Has(sqlparse.Ends) && !l.mayTieToStandby(f.Modes):
		l.routingInfo.needPrimary(routing.OpensBlock)
		return routing.Write
	}
	return needOf(f)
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

// needOfBlock returns the kind of node on which a transaction block with these modes may begin. It sets
// b.tiesBlock if the block must then stay on that node.
func (s *backendState) needOfBlock(m sqlparse.Modes, b *batch) routing.Need {
	switch s.BlockScope(m) {
	case state.ScopeAnyNode:
		return routing.Read
	case state.ScopeOneNode:
		b.tiesBlock = true
		return routing.Read
	}
	return routing.Write
}

// mayTieToStandby reports whether a transaction block with these modes may be tied to a standby. A block
// with one snapshot may. At READ COMMITTED each later statement would have to wait until that standby has
// caught up, so the session must have asked for a standby.
func (l *lookahead) mayTieToStandby(m sqlparse.Modes) bool {
	s := l.session
	return s.Settings.IsReadOnly(m) && (s.BlockScope(m) == state.ScopeOneNode || l.routing.WantsStandby(l.routingInfo.hint))
}

// needInBlock returns the kind of node that a statement needs in a transaction block with these modes
// that is not yet tied to a server connection.
func (l *lookahead) needInBlock(f *sqlparse.Facts, m sqlparse.Modes) routing.Need {
	if l.session.needOfBlock(m, &l.batch) == routing.Write {
		return routing.Write
	}
	switch {
	case f.Kind == sqlparse.Empty, f.Traits.Has(sqlparse.Ends) && f.Tag != "":
		return routing.Read
	case f.Traits.Has(sqlparse.Begins), f.Traits.Has(sqlparse.Ends):
		return routing.Write
	case isMovableRead(f) && !l.batch.unproven:
		return routing.Read
	case f.OnlySetsLocally && needOf(f) == routing.Read && !l.batch.unproven && l.session.MayKeepLocalSetting():
		l.batch.setsLocally = true
		return routing.Read
	case l.mayTieToStandby(f.Modes.Within(m)) && (needOf(f) == routing.Read || isStandbyCursorCommand(f)):
		l.batch.tiesBlock = true
		return routing.Read
	}
	return routing.Write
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

// needIfTying returns the kind of node that a message needs in a movable transaction block. ties is
// true if the message ties the block to its server connection, because it opens a named portal or
// contains a value such as 'now'. Such a message needs the primary unless mayTieToStandby is true.
func (l *lookahead) needIfTying(ties bool) routing.Need {
	m, movable := l.blockModes()
	if !movable {
		return routing.Read
	}
	l.batch.tiesBlock = l.batch.tiesBlock || ties
	if ties && !l.mayTieToStandby(m) {
		return routing.Write
	}
	return routing.Read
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
func (b *batch) readsNoData() bool { return b.onlySetsParameters() || b.onlyClearsSession() }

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
	from, to := progressNone, progressExecuted
	switch {
	case typ == wire.Sync, typ == wire.Describe && b.describesLatest(body):
		return
	case typ == wire.Query:
	case typ == wire.Parse && message.IsPlainParse(body):
		to = progressParsed
	case typ == wire.Bind && message.IsPlainBind(body) && b.progress <= progressParsed:
		from, to = b.progress, progressBound
	case typ == wire.Execute && len(body) > 0 && body[0] == 0:
		from, f = progressBound, b.soleStatement
	default:
		f = nil
	}
	if b.progress != from || f == nil || (b.soleStatement != nil && b.soleStatement != f) {
		b.progress = progressComplex
		return
	}
	b.progress, b.soleStatement = to, f
}

// describesLatest reports whether a Describe message refers to the unnamed statement or portal that the
// batch has just created.
func (b *batch) describesLatest(body []byte) bool {
	return (string(body) == "S\x00" && b.progress == progressParsed) ||
		(string(body) == "P\x00" && b.progress == progressBound)
}
