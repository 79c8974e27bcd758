package routing

import (
	"time"

	"github.com/pgherd/pgherd/routing/freshness"
)

// SessionRecord holds a session's routing history for a takeover.
type SessionRecord = freshness.SessionRecord

// Record returns the session's routing history for a takeover.
func (s *Session) Record() SessionRecord {
	record := s.Freshness.Save()
	record.Luck = s.Roll
	record.Writer = int(s.Writes)
	return record
}

// Restore gives a new session the routing history from a takeover.
func (s *Session) Restore(p SessionRecord, now time.Time) {
	s.Roll, s.Writes = p.Luck, WriteHistory(p.Writer)
	s.Freshness.Restore(p, now)
}
