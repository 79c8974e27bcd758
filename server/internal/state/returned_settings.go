package state

import (
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/server/internal/message"
	"github.com/pgherd/pgherd/sqlparse"
)

// returnedSetting is a call of set_config whose result pgherd reads from the client's reply. Follows counts the settings
// of the whole batch.
type returnedSetting struct {
	sqlparse.ReturnedSetting
	query string // query is the normalized SQL of its query.
	value string
}

// expectReturned records such calls of a query, before its other settings are added.
func (e *settingEffects) expectReturned(f *sqlparse.Facts, d *sqlparse.Details) {
	for _, call := range d.SetConfig.Returned {
		call.Follows += len(e.settings)
		e.returned = append(e.returned, returnedSetting{ReturnedSetting: call, query: f.Normalized()})
	}
}

// nameReturned gives the calls of the latest query the names that its Bind passes.
func (e *settingEffects) nameReturned(bind []byte) {
	for i := e.named; i < len(e.returned); i++ {
		if call := &e.returned[i]; call.ParamNumber > 0 {
			call.Name, _ = message.BindParameter(bind, call.ParamNumber)
		}
	}
	e.named = len(e.returned)
}

// NotePortal records the portal of a Bind or an Execute. With several portals, a row may belong to any of them.
func (e *Effects) NotePortal(name []byte) { e.usesNamedPortal = e.usesNamedPortal || len(name) > 0 }

// NoteRow takes the values from a DataRow if it answers the next calls. statement is its index in the query f.
func (e *Effects) NoteRow(f *sqlparse.Facts, statement int, frame []byte) {
	next := e.returned[e.answered:]
	if len(next) == 0 || e.usesNamedPortal || next[0].Statement != statement || next[0].query != f.Normalized() {
		return
	}
	for column, value := range wire.ParseTextRow(frame[wire.HeaderLen:]) {
		if column == len(next) || next[column].Column != column {
			return
		}
		next[column].value = value
		e.answered++
	}
}

// allReturned reports whether the reply has shown the result of every call of set_config, and no code has made any.
func (e *settingEffects) allReturned() bool {
	return e.answered == len(e.customNames) && e.answered == len(e.returned)
}
