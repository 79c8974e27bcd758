package server

import (
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/server/internal/pipeline"
	"github.com/pgherd/pgherd/sql"
	"github.com/pgherd/pgherd/sqlparse"
)

// For a client, RESET returns to the values of its startup packet. A backend has got those values by SET, so pgherd
// sets them again: before the client's next statement if the SQL shows the reset, and after the batch if code may
// have run it.

// restoreBeforeMessage restores the values that the open batch has reset, if the next message may see them or fail.
func (r *requestWriter) restoreBeforeMessage(typ byte) {
	e := r.pipeline.Open()
	beginsStatement := typ == wire.Parse || typ == wire.Bind || typ == wire.Query || typ == wire.FunctionCall
	mayFail := beginsStatement || typ == wire.Describe || typ == wire.Execute
	if !mayFail || !e.HasRunResets() {
		return
	}
	settings := &r.session.Settings
	values, all := settings.SettableMidBatch(settings.StartupValuesReset(e), e, r.session.server.Key.User)
	// DISCARD ALL has committed, so a later error must not undo the values either.
	commits := e.Discards() && len(values) > 0
	if commits {
		r.executeHidden("", sql.BeginReset)
	}
	for _, value := range values {
		r.executeHidden("", sql.SetWithoutSnapshot(value.Name, value.Value))
	}
	if commits {
		r.executeHidden("", "COMMIT")
	}
	e.NoteRestored(0, all)
}

// restoreWithinQuery returns a Query message with a SET for each value after each reset that another statement follows.
// Splitting the Query instead would commit its first part.
func (r *requestWriter) restoreWithinQuery(frame []byte, f *sqlparse.Facts, d *sqlparse.Details) ([]byte, []pipeline.Insertion) {
	if d == nil || len(d.InnerResets) == 0 || f.OnlyClearsSession {
		return frame, nil
	}
	query, _, _ := wire.CString(frame[wire.HeaderLen:])
	var text []byte
	var inserted []pipeline.Insertion
	settings, effects, copied, complete := &r.session.Settings, r.pipeline.Open(), 0, true
	for _, reset := range d.InnerResets {
		text = append(text, query[copied:reset.End]...)
		copied = reset.End
		values, all := settings.SettableMidBatch(settings.StartupValuesResetBy(d.Settings[reset.Setting:reset.Setting+1]), effects, r.session.server.Key.User)
		complete = complete && all
		for _, value := range values {
			set := sql.SetWithoutSnapshot(value.Name, value.Value)
			text = append(text, set...)
			inserted = append(inserted, pipeline.Insertion{After: reset.Statement + 1, Length: len(set)})
		}
		effects.NoteRestored(len(d.Settings)-reset.Setting-1, complete)
	}
	return wire.AppendQuery(nil, string(text)+string(query[copied:])), inserted
}

// restoreStartupSettings restores the remaining values that a batch has reset. It reports whether it sent anything;
// the batch's ReadyForQuery then waits for the reply. No other batch is in progress; see pipeline.BlocksNextBatch.
func (ex *exchange) restoreStartupSettings(status wire.TxStatus) bool {
	if ex.current.failed || ex.pipeline.Unanswered() == 0 {
		return false
	}
	var statements []string
	settings, effects := &ex.session.Settings, ex.pipeline.CurrentEffects()
	for _, e := range settings.StartupValuesReset(effects) {
		switch {
		case effects.MaySetInCode(e.Name) && !e.Placeholder:
			statements = append(statements, sql.SetIfReset(e.Name, e.Value))
		case status == wire.TxActive && !e.Placeholder: // See hidden.go.
			statements = append(statements, sql.SetWithoutSnapshot(e.Name, e.Value))
		default:
			statements = append(statements, e.SQL())
		}
	}
	for _, e := range settings.StartupValuesCodeMayReset(effects, status) {
		statements = append(statements, sql.SetOnlyIfReset(e.Name, e.Value))
	}
	if len(statements) == 0 {
		return false
	}
	ex.request.buf = ex.session.appendInternal(ex.request.buf, statements...)
	ex.pipeline.ExpectOwnBatch(pipeline.Reply{Request: pipeline.Restore, Visibility: pipeline.Silent})
	return true
}
