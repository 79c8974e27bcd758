package routing

import (
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/routing/freshness"
)

// WriteHistory says whether a session has written since it began.
type WriteHistory uint8

const (
	NeverWrote        WriteHistory = iota
	WroteOutsideBlock              // only outside transaction blocks
	WroteInBlock
)

// Session is the part of a session's history and preferences that affects routing.
type Session struct {
	Consistency config.Consistency
	Round       uint8 // Round is Standings.Round as of when the session last reconsidered its node.
	Writes      WriteHistory
	Writing     bool // Writing is set while a fleet counts the session as one that has a write under way.
	// Roll is a random number that decides on which side of a preference's ratio the session falls.
	Roll       uint32
	Requested  Preference // Requested is the value of pgherd.route.
	Preference Preference // Preference comes from the redirect preference lists.
	Freshness  freshness.State
}

// NewSession returns the state of a session that has seen nothing yet.
func NewSession(c config.Consistency) Session {
	return Session{Consistency: c, Freshness: freshness.New()}
}

// MustSeeAllWrites reports whether a read must see the earlier writes of all sessions. A session's
// first read must, because an application that connects for each request made its writes on another
// connection.
func (s *Session) MustSeeAllWrites() bool {
	return s.Consistency.SpansSessions() || !s.Freshness.HasRead()
}

// NoteWrite records a write by the session.
func (s *Session) NoteWrite(w WriteHistory) { s.Writes = max(s.Writes, w) }

// updateToken makes the token cover what a read must see. If that needs another poll, the token is pending
// afterward.
func (s *Session) updateToken(in *Input, snap *cluster.Snapshot) {
	if s.MustSeeAllWrites() {
		s.Freshness.Require(in.Written, in.LastWrite, snap.Epoch)
	}
	s.Freshness.LeaveIfRestarted(in.Topology, in.Now)
	s.Freshness.Resolve(in.Topology, snap.Epoch)
}

// AheadOfPrimary reports whether a session that is about to use the primary must first wait until that shows what a
// standby has shown. If it need not, the caller records the change of node with Freshness.ReturnToPrimary.
func (s *Session) AheadOfPrimary(t *cluster.Topology) bool {
	hasWaited := s.Consistency == config.ConsistencyLinearizable // Its replies were held back until then.
	return s.Consistency != config.ConsistencyEventual && !hasWaited && s.Freshness.AheadOfPrimary(t)
}

// MayWriteNext reports whether the session has written, and has not read on a standby since it last used the primary.
// Such a session often reads once and writes again, so the check for AheadOfPrimary is worth making in advance.
func (s *Session) MayWriteNext() bool {
	return s.Writes != NeverWrote && !s.Freshness.LastReadOnStandby() && s.Consistency != config.ConsistencyEventual
}
