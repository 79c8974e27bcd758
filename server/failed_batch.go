package server

import (
	"bytes"
	"cmp"
	"errors"

	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/routing"
	"github.com/pgherd/pgherd/server/internal/pgerr"
	"github.com/pgherd/pgherd/server/internal/state"
	"github.com/pgherd/pgherd/server/internal/stream"
	"github.com/pgherd/pgherd/sqlparse"
)

// This file applies the first rule of state.Session to the batches that pgherd itself fails. The session ends in place
// of the batch's ReadyForQuery, even if no statement has arrived behind it, because one may be on its way.

// failBatch answers the scanned batch with an error, without involving a server. It returns errAnswered, or an
// error that ends the session.
func (ex *exchange) failBatch(err error) error {
	ex.beginRequest()
	var e *wire.Error
	if !errors.As(err, &e) {
		return err
	}
	if e.Severity == wire.SeverityFatal {
		return e
	}
	s := ex.session
	if ex.ahead.leavesFailedBlock() {
		s.Tx.Begin(sqlparse.Modes{})
	}
	s.Tx.Fail()
	ex.sendError(e)
	ex.noteOwnError(e)
	typ, size := wire.Peek(ex.input.Pending())
	if typ == wire.Query || (typ == wire.Parse && isUnnamed(ex.input.Pending()[wire.HeaderLen:])) {
		s.Statements.DropUnnamed()
	}
	if typ == wire.Query || typ == wire.FunctionCall {
		ex.input.StreamFrame(size) // Without a server connection, the message is discarded.
		return cmp.Or(ex.endBatchWithoutServer(), errAnswered)
	}
	ex.pipeline.SkipToSync()
	return errAnswered
}

// leavesFailedBlock reports whether the failure of the scanned batch leaves a failed transaction block, so that the
// statements behind it are not committed one by one. Drivers do not roll back after a BEGIN that has failed by itself.
func (l *lookahead) leavesFailedBlock() bool {
	b := &l.batch
	onlyBegins := b.progress == progressExecuted && b.soleStatement.Tag != "" && b.size == len(l.input.Pending())
	runs := b.isQuery || b.executes > 0
	return l.routingInfo.leavesBlockOpen && runs && !onlyBegins && !l.policy.inStatementMode()
}

// endBatchWithoutServer sends ReadyForQuery, or returns the error that ends the session instead.
func (ex *exchange) endBatchWithoutServer() error {
	status := ex.session.Tx.Status()
	if e := ex.pipeline.Open(); ex.endsSession(e, status) {
		return pgerr.SettingsLost(e.OwnError())
	}
	ex.pipeline.EndSkipping()
	ex.skippedParse = false
	ex.output.AddReady(status)
	return nil
}

// endsSession reports whether the session must end with a batch. after is the transaction status that it leaves. A failed
// block protects the next statements, unless the client has sent its COMMIT already.
func (ex *exchange) endsSession(e *state.Effects, after wire.TxStatus) bool {
	return e.OwnError() != nil && e.ChangesSettings() && (after == wire.TxIdle || ex.commitFollows())
}

// commitFollows reports whether a COMMIT has arrived behind the last frame that was dispatched.
func (ex *exchange) commitFollows() bool {
	b := ex.input.Pending()
	b = b[min(ex.input.FrameRemaining(), len(b)):]
	for {
		typ, size := wire.Peek(b)
		if size <= 0 || size > len(b) {
			return false
		}
		f, _ := ex.session.statementIn(typ, b[wire.HeaderLen:size])
		if f != nil && f.Traits.Has(sqlparse.Ends) && f.Kind != sqlparse.Rollback {
			return true
		}
		b = b[size:]
	}
}

// statementIn returns the statement of a Query, a Parse or a Bind, or nil. body may be only its beginning.
func (s *session) statementIn(typ byte, body []byte) (f *sqlparse.Facts, sql []byte) {
	first, rest, _ := bytes.Cut(body, []byte{0})
	second, _, _ := bytes.Cut(rest, []byte{0})
	switch typ {
	case wire.Query:
		return s.parse(first), first
	case wire.Parse:
		return s.parse(second), second
	case wire.Bind:
		return s.Statements.FactsOf(second), s.sqlOf(second)
	}
	return nil, nil
}

// noteOwnError records that pgherd fails the open batch at the client's next frame.
func (ex *exchange) noteOwnError(e *wire.Error) {
	ex.pipeline.Open().NoteOwnError(e)
	ex.skippedParse = false
	ex.noteSkippedFrame()
}

// skipFrame drops a frame of a batch that has failed. It returns false if more of the frame must arrive first.
func (ex *exchange) skipFrame(size int) bool {
	if ex.pipeline.Open().OwnError() != nil {
		if size <= stream.MaxBufferedFrame && !ex.input.HasWholeFrame(size) {
			return false
		}
		ex.noteSkippedFrame()
	}
	return ex.dropFrame(size)
}

// noteSkippedFrame records whether the next frame, which no server will get, is meant to change the session's settings.
func (ex *exchange) noteSkippedFrame() {
	s, b := ex.session, ex.input.Pending()
	typ, size := wire.Peek(b)
	body := b[wire.HeaderLen:min(size, len(b))]
	_, afterName, _ := wire.CString(body)
	var changes bool
	switch {
	case typ == wire.Query && size > len(b):
		changes = state.NamesSettingChange(sqlparse.SideEffectsWithoutData(string(body), nil))
	case typ == wire.Bind && isUnnamed(afterName) && ex.skippedParse:
	default:
		changes = s.changesSettings(s.statementIn(typ, body))
	}
	ex.skippedParse = ex.skippedParse || (typ == wire.Parse && isUnnamed(body))
	if changes {
		ex.pipeline.Open().AddSettingChange()
	}
}

// changesSettings returns state.Effects.ChangesSettings for a query that is not encoded. f may be nil.
func (s *session) changesSettings(f *sqlparse.Facts, sql []byte) bool {
	if f == nil {
		return false
	}
	for _, name := range f.Executes {
		p := s.Statements.Get(name)
		if inner := p.Facts(); inner != nil && len(inner.Executes) == 0 && s.changesSettings(inner, statementSQL(p.Statement())) {
			return true
		}
	}
	if state.ShowsSettingChange(f, s.details(f, func() []byte { return sql })) {
		return true
	}
	c := s.catalog()
	if c == nil {
		return false
	}
	effects := c.SideEffects(f)
	if f.Opaque() || (f.State | effects.State).Has(sqlparse.StateDynamic) {
		effects.Merge(c.SideEffectsOfSQL(string(sql)))
	}
	return s.codeChangesSettings(f, effects)
}

// codeChangesSettings reports whether a statement runs code in order to change settings. l has the side effects of that
// code. Code without a readable source counts only if the statement does nothing but call it: a default such as
// uuid_generate_v4() would otherwise make each failover end the sessions that were writing.
func (s *session) codeChangesSettings(f *sqlparse.Facts, l sqlparse.SideEffects) bool {
	switch {
	case l.State == 0, f.Kind == sqlparse.DDL:
		return false
	case !routing.CallsCode(f) && s.catalog().For(f).Pending(): // l has the effects of all code in the database.
		return false
	}
	onlyCalls := f.Kind == sqlparse.Select && len(f.Tables) == 0
	return state.NamesSettingChange(l) || (onlyCalls && l.State.Has(sqlparse.StateSettings))
}
