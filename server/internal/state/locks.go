package state

import (
	"github.com/pgherd/pgherd/internal/pool"
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/sqlparse"
)

// advisoryLocks tracks a session's advisory locks. To report them, the server has to scan the locks of
// all sessions, which takes up to a second if there are a million. pgherd therefore counts them from
// the results of statements that only lock or unlock.
type advisoryLocks struct {
	counted   int32
	uncounted bool // uncounted is set if the session has, or may have, locks that were not counted.
}

// count applies the result of a statement that only locks or unlocks. It reports whether the server
// must be queried for the remaining locks.
func (l *advisoryLocks) count(op sqlparse.Advisory, answer bool) (mustQuery bool) {
	switch {
	case op == sqlparse.AdvisoryUnlockAll:
		*l = advisoryLocks{}
	case op == sqlparse.AdvisoryLock, op == sqlparse.AdvisoryTry && answer:
		l.counted++
	case op == sqlparse.AdvisoryUnlock && answer && l.uncounted:
		return true
	case op == sqlparse.AdvisoryUnlock && answer:
		l.counted = max(0, l.counted-1)
	}
	return false
}

func (l *advisoryLocks) held() bool { return l.uncounted || l.counted > 0 }

// AddTrackingLocks is AddStatement for a statement whose result pgherd will see. If the statement only
// locks or unlocks, its result is counted, and no state query is needed.
func (e *Effects) AddTrackingLocks(f *sqlparse.Facts, d *sqlparse.Details) {
	unknown, releases := e.unknown, e.releases
	e.AddStatement(f, d)
	if f.Advisory != sqlparse.AdvisoryNone {
		e.unknown, e.releases = unknown, releases
	}
}

// NoteBoundPortal records a Bind. A lock or a setting is tracked only if its portal is executed in the same batch,
// before another portal is bound.
func (e *Effects) NoteBoundPortal(f *sqlparse.Facts) {
	if e.awaitsNameChange() && e.pin == sqlparse.PinNone { // The command tags may not arrive in the order of the Binds.
		e.pin = sqlparse.PinPrepare
	}
	e.AbandonPortal()
	e.unexecuted = f
}

// AbandonPortal schedules a state query if a portal that may lock or set a parameter was bound but not executed.
func (e *Effects) AbandonPortal() {
	f := e.unexecuted
	e.unexecuted = nil
	switch {
	case f == nil:
	case f.Advisory != sqlparse.AdvisoryNone:
		e.unknown |= sqlparse.StateLocks
	case f.Traits.Has(sqlparse.SessionState):
		e.abandonedSetting = true
	}
}

// NoteExecute records an Execute, which is assumed to run the portal that was bound last.
func (e *Effects) NoteExecute() { e.unexecuted = nil }

// LastExecuted returns the batch's last statement, or nil if there is none or it has only been bound.
func (e *Effects) LastExecuted() *sqlparse.Facts {
	if e.unexecuted != nil {
		return nil
	}
	return e.facts
}

// CountLock updates the lock count from the result row of a statement that locks or unlocks.
func (s *Session) CountLock(op sqlparse.Advisory, frame []byte, server *pool.Conn) {
	if s.InSessionMode() {
		return
	}
	value := wire.ParseTextRow(frame[wire.HeaderLen:])
	if s.OnServer.locks.count(op, len(value) == 1 && (value[0] == "t" || value[0] == "\x01")) {
		s.OnServer.MarkUnknown(sqlparse.StateLocks)
		return
	}
	s.OnServer.setHeld(sqlparse.StateLocks, s.OnServer.locks.held())
	s.updatePin(server)
}
