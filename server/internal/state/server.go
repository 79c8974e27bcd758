package state

import (
	"cmp"
	"strings"

	"github.com/pgherd/pgherd/internal/pool"
	"github.com/pgherd/pgherd/sqlparse"
)

// ServerState tracks the state that a session has, or may have, on its server connection beyond the end
// of a transaction.
type ServerState struct {
	pin sqlparse.Pin // pin is the reason why the session keeps its connection.
	// skipsSequences is set if the session did not call currval or lastval when that was expected.
	skipsSequences bool
	unknown        sqlparse.State // unknown holds the kinds of state that the next state query must check.
	held           sqlparse.State // held holds the kinds of state that the server last reported.
	// listens is set if the connection itself listens for the session, until it is released.
	listens  bool
	streamed bool          // streamed is set if the session may have statements whose SQL was too large to keep.
	toQuery  *namesToQuery // toQuery is nil until it is first needed.
	locks    advisoryLocks

	lastWriteConn uint32          // lastWriteConn has the low bits of the ID of the server connection of the session's last write.
	changes       uint32          // changes counts the statements that may have changed the session's state.
	lastWrite     *sqlparse.Facts // lastWrite is the session's last statement that changed rows.
}

func (s *ServerState) Pin() sqlparse.Pin       { return s.pin }
func (s *ServerState) Unknown() sqlparse.State { return s.unknown }
func (s *ServerState) Held() sqlparse.State    { return s.held }
func (s *ServerState) Listens() bool           { return s.listens }
func (s *ServerState) LastWriteConn() uint32   { return s.lastWriteConn }
func (s *ServerState) Changes() uint32         { return s.changes }

// CountChange records a statement that may change the session's state.
func (s *ServerState) CountChange() { s.changes++ }

// namesToQuery holds the names that the next state query must check individually.
type namesToQuery struct {
	settings   []string       // settings lists extension or application settings that the session may have set.
	defaults   []string       // defaults lists custom parameters that may exist without a value of the session.
	statements []string       // statements lists prepared statements that functions may have used or changed.
	mentioned  []string       // mentioned lists the custom parameters that the open transaction has defined.
	locals     []LocalSetting // locals is valid only while block.hasLocals is set.
	pending    pendingSettings
	committed  bool // committed is set if some of the unknown state is from a transaction that has ended.

	unconfirmed   *Unconfirmed
	temporaryCode *sqlparse.SideEffects
}

func (s *ServerState) queryNames() *namesToQuery {
	if s.toQuery == nil {
		s.toQuery = &namesToQuery{}
	}
	return s.toQuery
}

// setHeld records whether the server connection holds a kind of state for the session.
func (s *ServerState) setHeld(kind sqlparse.State, has bool) {
	s.held &^= kind
	if has {
		s.held |= kind
	}
}

// MarkUnknown adds kinds of state, and names of settings, to the next state query.
func (s *ServerState) MarkUnknown(kinds sqlparse.State, names ...string) {
	s.unknown |= kinds
	for _, name := range names {
		s.queryNames().settings = append(s.queryNames().settings, strings.ToLower(name))
	}
}

// discardAll resets the state after DISCARD ALL.
func (s *ServerState) discardAll() {
	pin := s.pin
	// The LISTEN and streaming code clear these flags themselves.
	*s = ServerState{listens: s.listens, streamed: s.streamed, changes: s.changes}
	if pin == sqlparse.PinProcess {
		s.pin = pin
	}
}

// ClearUnknown records that no state has to be queried.
func (s *ServerState) ClearUnknown() {
	s.unknown = 0
	if s.toQuery != nil {
		s.toQuery.settings, s.toQuery.defaults = nil, nil
		s.toQuery.committed = false
	}
}

// isPermanentPin reports whether the state query cannot lift a pin. Such a pin lasts until DISCARD ALL
// or, for PinProcess, until the session ends.
func isPermanentPin(p sqlparse.Pin) bool {
	switch p {
	case sqlparse.PinPrepare, sqlparse.PinSessionSet, sqlparse.PinLoad, sqlparse.PinProcess:
		return true
	}
	return false
}

// updatePin recomputes the pin from the state that the session has on its server connection. A
// permanent pin stays.
func (s *Session) updatePin(server *pool.Conn) {
	s.OnServer.streamed = s.HasStreamedStatement(server)
	if isPermanentPin(s.OnServer.pin) {
		return
	}
	s.OnServer.pin = sqlparse.PinOf(s.OnServer.held)
	if s.OnServer.pin == sqlparse.PinNone && s.OnServer.streamed {
		s.OnServer.pin = sqlparse.PinStatement
	}
	if u := s.OnServer.Unconfirmed(); s.OnServer.pin == sqlparse.PinNone && u != nil && u.holds {
		s.OnServer.pin = sqlparse.PinUnknownCode
	}
}

// pinFor pins the session for a reason that cannot be queried from the server. It ignores other
// reasons, which the state query finds, except in session mode.
func (s *Session) pinFor(p sqlparse.Pin) {
	if p != sqlparse.PinNone && s.OnServer.pin != sqlparse.PinProcess && (isPermanentPin(p) || s.InSessionMode()) {
		s.OnServer.pin = p
	}
}

// SetServerListens records whether the session's own server connection listens for it, and updates the
// pin.
func (s *Session) SetServerListens(listens bool, server *pool.Conn) {
	s.OnServer.listens = listens
	s.OnServer.setHeld(sqlparse.StateChannels, listens)
	s.updatePin(server)
}

// HasStreamedStatement reports whether the session has a streamed statement on its server connection.
func (s *Session) HasStreamedStatement(server *pool.Conn) bool {
	if !s.OnServer.streamed || server == nil {
		return false
	}
	if s.Statements.Unnamed.StreamedOn(server) {
		return true
	}
	for _, p := range s.Statements.named {
		if p.statement.Streamed() && p.IsOn(server) {
			return true
		}
	}
	return false
}

// PinForStreamed runs once all replies have arrived, and pins the session for as long as it has
// streamed statements. A session must not stay on a standby that long, so there the unnamed statement
// is dropped when its transaction ends.
func (s *Session) PinForStreamed(server *pool.Conn, idleOnStandby bool) {
	if !s.OnServer.streamed || s.InSessionMode() {
		return
	}
	if s.Statements.Unnamed.streamed && idleOnStandby {
		s.Statements.DropUnnamed()
	}
	s.updatePin(server)
}

// RecordWrite records a write on a server connection. f is the statement that changed rows, or nil.
func (s *ServerState) RecordWrite(server *pool.Conn, f *sqlparse.Facts) {
	s.lastWriteConn, s.lastWrite = uint32(server.ID), cmp.Or(f, s.lastWrite)
}

// ForgetSequences records DISCARD SEQUENCES, which may have run on another connection than the session's last write.
func (s *ServerState) ForgetSequences() { s.lastWriteConn, s.lastWrite = 0, nil }

// ForgetLastWrite records that the currval or lastval call for the last write has come.
func (s *ServerState) ForgetLastWrite() { s.lastWrite = nil }

// ExpectsSequenceCall reports whether the last write is known to be followed by currval or lastval.
func (s *ServerState) ExpectsSequenceCall() bool {
	return !s.skipsSequences && s.lastWrite != nil && s.lastWrite.PrecedesCurrval()
}

// RecordSequenceCall records that the session calls currval or lastval in a later transaction than its
// last write. on is the pool that must keep the values from now on.
func (s *ServerState) RecordSequenceCall(on *pool.Pool) {
	on.KeepSequences()
	s.skipsSequences = false
	if s.lastWrite != nil {
		s.lastWrite.SetPrecedesCurrval(true)
	}
}

// RecordMissingCall records that an expected currval or lastval call did not come.
func (s *ServerState) RecordMissingCall() {
	if s.ExpectsSequenceCall() {
		s.skipsSequences = true
		s.lastWrite.SetPrecedesCurrval(false)
	}
}
