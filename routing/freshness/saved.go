package freshness

import (
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
)

// Saved is a State on its way to another process. It has no times, because that process has another monotonic clock.
// routing.SessionRecord is its stored form.
type Saved struct {
	Token                      cluster.Token
	Epoch                      cluster.Epoch
	Pending, Wrote, OwnCommits bool
	Node                       cluster.NodeID
	Doubt                      Doubt

	// Shown is set if the standby ShownBy has returned data in ShownEpoch that the primary may not show yet.
	Shown      bool
	ShownBy    cluster.NodeID
	ShownEpoch cluster.Epoch
}

// Save returns the state for a takeover.
func (s *State) Save() Saved {
	return Saved{Token: s.token, Epoch: s.epoch, Pending: s.Pending(), Wrote: s.wrote, OwnCommits: s.ownCommits, Node: s.node, Doubt: s.doubt,
		Shown: s.LastReadOnStandby(), ShownBy: s.shownBy, ShownEpoch: s.shownEpoch}
}

// Restore gives a new session the saved state. All times become now, which is later and therefore safe.
func (s *State) Restore(p Saved, now time.Time) {
	s.token, s.epoch, s.wrote, s.node, s.doubt = p.Token, p.Epoch, p.Wrote, p.Node, p.Doubt
	s.ownCommits = s.ownCommits || p.OwnCommits
	if p.Pending {
		s.pendingSince = cluster.MomentOf(now)
	}
	if p.Node != cluster.NoNode {
		s.nodeReplied = cluster.MomentOf(now)
	}
	if p.Shown {
		s.shownBy, s.shownAt, s.shownEpoch = p.ShownBy, cluster.MomentOf(now), p.ShownEpoch
	}
}
