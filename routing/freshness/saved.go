package freshness

import (
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
)

// SessionRecord is a State on its way to another process. It is encoded with gob, so its fields must not be renamed or
// nested. It has no times, because that process has another monotonic clock.
type SessionRecord struct {
	Luck   uint32 // Luck is routing.Session.Roll, which this package does not use.
	Writer int    // Writer is routing.Session.Writes, which it does not use either.

	Token      cluster.Token
	Epoch      cluster.Epoch
	Seen       bool // Seen is set if the session has an observation whose LSN is not known yet.
	Wrote      bool
	Standby    cluster.NodeID // Standby is the node that the session's reads stick to, or NoNode.
	OwnCommits bool           // OwnCommits is set if the session has set synchronous_commit.
	Doubt      Doubt

	// Shown is set if the standby ShownBy has returned data in ShownEpoch that the primary may not show yet.
	Shown      bool
	ShownBy    cluster.NodeID
	ShownEpoch cluster.Epoch
}

// Save returns the state for a takeover.
func (s *State) Save() SessionRecord {
	return SessionRecord{Token: s.token, Epoch: s.epoch, Seen: s.Pending(), Wrote: s.wrote, OwnCommits: s.ownCommits,
		Standby: s.node, Doubt: s.doubt, Shown: s.LastReadOnStandby(), ShownBy: s.shownBy, ShownEpoch: s.shownEpoch}
}

// Restore gives a new session the saved state. All times become now, which is later and therefore safe.
func (s *State) Restore(p SessionRecord, now time.Time) {
	s.token, s.epoch, s.wrote, s.node = p.Token, p.Epoch, p.Wrote, p.Standby
	if p.Doubt == Unknown { // Release 0.8.0 has a further value, for a warning.
		s.doubt = Unknown
	}
	s.ownCommits = s.ownCommits || p.OwnCommits
	if p.Seen {
		s.pendingSince = cluster.MomentOf(now)
	}
	if p.Standby != cluster.NoNode {
		s.nodeReplied = cluster.MomentOf(now)
	}
	if p.Shown {
		s.shownBy, s.shownAt, s.shownEpoch = p.ShownBy, cluster.MomentOf(now), p.ShownEpoch
	}
}
