package routing

import (
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/routing/freshness"
)

// SessionRecord holds a session's routing history for a takeover. It is encoded with gob, so its field
// names must not change. It contains no times, because the successor has a different monotonic clock;
// Restore uses the time of the transfer instead.
type SessionRecord struct {
	// Luck is Session.Roll.
	Luck uint32
	// Writer is the session's WriteHistory.
	Writer  int
	Token   cluster.Token
	Epoch   cluster.Epoch
	Seen    bool // Seen is set if the session has an observation whose LSN is not known yet.
	Wrote   bool
	Standby cluster.NodeID // Standby is the node that the session's reads stick to, or NoNode.

	Shown bool // Shown is set if a standby has returned data that the primary may not show yet.
	// ShownBy and ShownEpoch are the node and the epoch of that reply.
	ShownBy    cluster.NodeID
	ShownEpoch cluster.Epoch

	OwnCommits bool // OwnCommits is set if the session has set synchronous_commit.
	Doubt      freshness.Doubt
}

// Record returns the session's routing history for a takeover.
func (s *Session) Record() SessionRecord {
	f := s.Freshness.Save()
	return SessionRecord{Luck: s.Roll, Writer: int(s.Writes), Token: f.Token, Epoch: f.Epoch, Seen: f.Pending, Wrote: f.Wrote,
		Standby: f.Node, Shown: f.Shown, ShownBy: f.ShownBy, ShownEpoch: f.ShownEpoch, OwnCommits: f.OwnCommits, Doubt: f.Doubt}
}

// Restore gives a new session the routing history from a takeover.
func (s *Session) Restore(p SessionRecord, now time.Time) {
	s.Roll, s.Writes = p.Luck, WriteHistory(p.Writer)
	s.Freshness.Restore(freshness.Saved{Token: p.Token, Epoch: p.Epoch, Pending: p.Seen, Wrote: p.Wrote, Node: p.Standby,
		Shown: p.Shown, ShownBy: p.ShownBy, ShownEpoch: p.ShownEpoch, OwnCommits: p.OwnCommits, Doubt: p.Doubt}, now)
}
