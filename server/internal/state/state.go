// Package state tracks what PostgreSQL would keep for a session in its backend: settings, prepared
// statements, the transaction, and the state that pins the session to a server connection. It does no
// I/O. While a batch is encoded, its statements are added to an Effects value, and Session.Apply applies
// that when the batch has been answered. Session.Tie says whether the session may change its server
// connection.
package state

import (
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/sqlparse"
)

// Session is the state of one session that PostgreSQL would keep in a backend. Methods that take a
// server connection are given the one that the session has leased.
//
// Two rules protect this state, because a client may send its next statements without waiting for a reply:
//
//  1. If pgherd cannot give a session exactly the state that PostgreSQL would have, the session ends before its next
//     statement runs. So it ends if pgherd fails or loses a reset or a change of settings, unless that rolls back with
//     its transaction block. An error of PostgreSQL's own ends no session. See failed_batch.go.
//  2. A statement that only changes its session never waits for a standby, because a write may be behind it. pgherd
//     answers a reset itself (reset.go). Where a server must check a value, the primary stands in for a full or silent
//     standby, and a standby gets only the changes whose reply shows their result (Foresee).
type Session struct {
	Settings   Settings
	Statements Statements
	Tx         Transaction
	OnServer   ServerState
}

// New returns the state of a session that is about to log in.
func New() Session { return Session{Tx: Transaction{status: wire.TxIdle}} }

// Tie is a reason why a session cannot continue on another server connection.
type Tie uint8

const (
	NotTied Tie = iota
	TiedByBlock
	TiedByPin
	TiedByMode
	tiedByUnknownState
)

// Tie returns NotTied if the session may change its server connection, and otherwise the first reason
// why it may not.
func (s *Session) Tie() Tie {
	switch {
	case s.Tx.Tied():
		// 1. Its transaction has done more than read. Locks, a snapshot or changes exist only there.
		return TiedByBlock
	case s.OnServer.pin != sqlparse.PinNone:
		// 2. It has state that pgherd cannot recreate elsewhere, such as a temporary table.
		return TiedByPin
	case s.Settings.sessionMode:
		// 3. Pool mode session promises it one backend until it ends.
		return TiedByMode
	case s.OnServer.unknown != 0:
		// 4. It may have such state, and the state query has yet to find out.
		return tiedByUnknownState
	}
	return NotTied
}

// MayRelease reports whether the server connection can return to its pool as it is: the session is not
// tied to it, and has no transaction that would have to be rolled back first.
func (s *Session) MayRelease() bool { return s.Tx.status == wire.TxIdle && s.Tie() == NotTied }

// Unpinned reports whether the session is known to have no state on its server connection that outlives
// a transaction and cannot be recreated on another connection.
func (s *Session) Unpinned() bool {
	return s.OnServer.pin == sqlparse.PinNone && s.OnServer.unknown == 0
}

// UseSessionMode records, at login, that the session keeps one server connection until it ends.
func (s *Session) UseSessionMode() { s.Settings.sessionMode = true }

// InSessionMode reports whether UseSessionMode was called.
func (s *Session) InSessionMode() bool { return s.Settings.sessionMode }

// Detach records that the session has given up its server connection.
func (s *Session) Detach() {
	s.Statements.Unnamed.server, s.OnServer.listens = nil, false
	if q := s.OnServer.toQuery; q != nil {
		q.unconfirmed, q.temporaryCode, q.pending = nil, nil, pendingSettings{}
		if len(q.settings)+len(q.statements)+len(q.mentioned)+len(q.locals) == 0 {
			s.OnServer.toQuery = nil
		}
	}
}

// PrimaryOnly reports whether all of the session's statements must run on the primary, because a hot standby does not
// support SERIALIZABLE, or because it is in session pool mode.
func (s *Session) PrimaryOnly() bool {
	return s.Settings.isolation == sqlparse.SerializableLevel || s.InSessionMode()
}
