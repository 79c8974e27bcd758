package server

import (
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/sqlparse"
)

// locks are a session's advisory locks. To ask the server for them it has to look at those of
// all sessions, for as long as a second where others have a million. So they are counted, by
// the answers to statements that do nothing but lock and unlock.
type locks struct {
	counted int32
	others  bool // there are, or may be, some that were not counted
}

// count takes the answer to such a statement, and reports whether the server must tell what is
// left.
func (l *locks) count(does sqlparse.Advisory, answer bool) (ask bool) {
	switch {
	case does == sqlparse.AdvisoryUnlockAll:
		*l = locks{}
	case does == sqlparse.AdvisoryLock, does == sqlparse.AdvisoryTry && answer:
		l.counted++
	case does == sqlparse.AdvisoryUnlock && answer && l.others:
		return true
	case does == sqlparse.AdvisoryUnlock && answer:
		l.counted = max(0, l.counted-1)
	}
	return false
}

func (l *locks) held() bool { return l.others || l.counted > 0 }

// noteAnswered adds a statement whose answer will be seen: if that tells of locks, the server
// need not be asked for them.
func (e *effects) noteAnswered(f *sqlparse.Facts, d *sqlparse.Details) {
	unknown, releases := e.unknown, e.releases
	if e.note(f, d); f.Advisory != sqlparse.AdvisoryNone {
		e.unknown, e.releases = unknown, releases
	}
}

// bindLock follows portals: a lock is counted if its portal is the last one that was made when
// it is carried out, in the same batch.
func (e *effects) bindLock(f *sqlparse.Facts) {
	e.loseLock()
	e.lockBound = f.Advisory != sqlparse.AdvisoryNone
}

// loseLock has the server asked if a portal is left that may lock.
func (e *effects) loseLock() {
	if e.lockBound {
		e.unknown |= sqlparse.StateLocks
	}
	e.lockBound = false
}

// countLock takes a row that the server has sent.
func (u decoder) countLock(does sqlparse.Advisory, frame []byte) {
	s := u.session
	if s.keepsServer() {
		return
	}
	value := wire.ParseTextRow(frame[wire.HeaderLen:])
	if s.state.locks.count(does, len(value) == 1 && (value[0] == "t" || value[0] == "\x01")) {
		s.state.doubt(sqlparse.StateLocks)
		return
	}
	s.state.holds(sqlparse.StateLocks, s.state.locks.held())
	s.repin()
}
