package state

import (
	"slices"
	"strings"

	"github.com/pgherd/pgherd/internal/pool"
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/server/internal/charset"
	"github.com/pgherd/pgherd/sqlparse"
)

// Outcome describes how a batch has ended.
type Outcome struct {
	Server   *pool.Conn
	Encoding *charset.Encoding // Encoding is the session's SQL encoding.
	Failed   bool
	After    wire.TxStatus // After is the status of the batch's ReadyForQuery.
}

// Consequences holds what Apply leaves to its caller.
type Consequences struct {
	SettingsChanged bool
	EndedDDL        bool // EndedDDL is set if a transaction has ended after NoteDDLTag.
	SetsCommitMode  bool // SetsCommitMode is set if the batch may have set synchronous_commit.
	// Defined is not nil if the catalog snapshot must be invalidated, because a transaction that changed
	// the catalog has ended.
	Defined *sqlparse.Redefinition
}

// Apply applies the effects of an answered batch to the session. setting_changes.go says how its
// settings are tracked.
func (s *Session) Apply(e *Effects, o Outcome) (c Consequences) {
	after := o.After
	if e.unparsed != nil {
		e.AddSideEffects(e.unparsed.sideEffects)
	}
	if e.awaitsNameChange() && after == wire.TxActive { // A later batch may execute the portal unnoticed.
		s.pinFor(sqlparse.PinPrepare)
	}
	// A batch in a transaction that stays failed has executed nothing.
	if s.Tx.status != wire.TxFailed || after != wire.TxFailed {
		s.pinFor(e.pin)
	}
	c.SetsCommitMode = e.maySetByName(sqlparse.IsSynchronousCommit)
	s.Settings.constantsDiffer = (s.Settings.constantsDiffer || e.ChangesConstants()) && after != wire.TxIdle
	if e.unparsed != nil && e.unparsed.redefines {
		e.Redefine(sqlparse.Redefinition{Effects: e.unparsed.sideEffects, Anything: true})
	}
	c.Defined = s.Tx.noteCatalogChanges(e, after == wire.TxIdle)
	s.Tx.ranDDL = (s.Tx.ranDDL || e.mayBeDDL) && after != wire.TxIdle
	if after == wire.TxIdle || e.ends {
		c.EndedDDL, s.Tx.ddlTag = s.Tx.ddlTag, s.Tx.ddlTag && e.mayBeDDL && after != wire.TxIdle
	}
	c.SettingsChanged = s.applySettings(e, o)
	s.checkMentioned(e, after)
	s.noteUnknown(e)
	if (after == wire.TxIdle || e.committed) && s.OnServer.hasUnknownValues() {
		s.OnServer.queryNames().committed = true
	}
	s.Tx.changedSettings = (s.Tx.changedSettings || e.changesSettings) && after != wire.TxIdle
	settled := after == wire.TxIdle && !s.OnServer.unknown.Has(unknownSettings|sqlparse.StateNamedSettings) && !s.InSessionMode()
	s.Settings.roleUnknown = (s.Settings.roleUnknown || e.ChangesRole()) && !settled
	return c
}

// noteCatalogChanges records the catalog changes of a batch. Once the transaction has ended, it
// returns those of the whole transaction, or nil if there were none. idle is false if a transaction is open
// after the batch, as after COMMIT AND CHAIN. The batch's changes then count for that one too.
func (t *Transaction) noteCatalogChanges(e *Effects, idle bool) (defined *sqlparse.Redefinition) {
	t.addDefinitions(e)
	if !idle && !e.ends {
		return nil
	}
	defined, t.definitions = t.Defined(), nil
	if !idle {
		t.addDefinitions(e)
	}
	return defined
}

func (t *Transaction) addDefinitions(e *Effects) {
	if e.definitions != nil {
		if t.definitions == nil {
			t.definitions = new(definitions)
		}
		t.definitions.ddl.Merge(*e.definitions)
		t.definitions.invalidate = t.definitions.invalidate || e.changesCatalog
	}
}

// checkMentioned schedules a query for custom parameters that a transaction has set for the first time.
// The value ends with the transaction, but the server keeps the parameter defined, as an empty string.
// Until the transaction has ended, it may still move to another server connection.
func (s *Session) checkMentioned(e *Effects, after wire.TxStatus) {
	for _, name := range e.mentioned {
		if _, known := s.Settings.current.Lookup(name); known || !strings.Contains(name, ".") {
			continue
		}
		if q := s.OnServer.queryNames(); !slices.Contains(q.mentioned, name) {
			q.mentioned = append(q.mentioned, name)
		}
	}
	if q := s.OnServer.toQuery; q != nil && after == wire.TxIdle {
		for _, name := range q.mentioned {
			s.markDefaultUnknown(name)
		}
		q.mentioned, q.locals = nil, nil
	}
}

// applySetting applies one SET or RESET to the tracked settings. For RESET, the caller has
// already sent the startup value to the server.
func (s *Session) applySetting(set sqlparse.Setting, server *pool.Conn) {
	s.Settings.setCurrent(s.Settings.after(s.Settings.current, set))
	server.Settings = s.Settings.after(server.Settings, set)
}

// markDefaultUnknown schedules a query for a custom parameter that may now exist without a value of the session.
// The server does not list such parameters.
func (s *Session) markDefaultUnknown(name string) {
	if !s.InSessionMode() {
		s.OnServer.MarkUnknown(sqlparse.StateNamedSettings)
		s.OnServer.queryNames().defaults = append(s.OnServer.queryNames().defaults, strings.ToLower(name))
	}
}

// noteUnknown records the state that has to be queried from the server. In session mode nothing is
// recorded, because the session keeps its connection anyway.
func (s *Session) noteUnknown(e *Effects) {
	e.unknown |= e.releases & s.OnServer.held
	if s.InSessionMode() || e.unknown == 0 {
		return
	}
	s.OnServer.MarkUnknown(e.unknown & (unknownSettings | unknownPins))
	s.OnServer.queryNames().statements = append(s.OnServer.queryNames().statements, e.preparedForFunctions...)
}

// OnTag updates the session for the command tag of a statement that creates or drops session state.
// e holds the effects of its batch.
func (s *Session) OnTag(tag string, e *Effects, server *pool.Conn) (settingsChanged bool) {
	if e.checkAllTags && e.unparsed == nil { // The query was streamed.
		e.unparsed = new(unparsedEffects)
	}
	e.unparsed.onCommandComplete(tag)
	switch {
	case tag == "PREPARE":
		if n, ok := e.popNaming(); ok {
			s.PutStatement(n.name, n.Prepared)
			server.Statements.Put(n.name, n.statement.Name, n.parseSeq)
		} else if e.checkAllTags { // The statement's name is unknown.
			e.pin = sqlparse.PinPrepare
		}
	case tag == "SET" && e.checkAllTags:
		// It may have set a custom parameter, which the server does not list.
		e.pin = sqlparse.PinSessionSet
	case tag == "DEALLOCATE":
		if n, ok := e.popNaming(); ok {
			s.Statements.Remove(n.name)
			server.Statements.Remove(n.name)
		}
	case tag == "DISCARD ALL":
		s.OnServer.discardAll()
		s.Settings.setCurrent(s.Settings.afterDiscard(s.Settings.current))
		server.Settings = s.Settings.current
		e.unknown = 0
		fallthrough
	case strings.HasPrefix(tag, "DEALLOCATE ALL"):
		e.deallocatesAll = false
		server.Statements.Clear()
		s.Statements.removeAll()
	}
	return tag == "DISCARD ALL"
}

// popNaming removes and returns the effect of the PREPARE or DEALLOCATE that has just completed.
func (e *Effects) popNaming() (nameChange, bool) {
	if len(e.nameChanges) == 0 {
		return nameChange{}, false
	}
	n := e.nameChanges[0]
	e.nameChanges = e.nameChanges[1:]
	return n, true
}
