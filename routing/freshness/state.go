package freshness

import (
	"math"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
)

// State is what a session's next read must see. Use New to create one.
//
// Invariant: every commit that the session has made, has seen or must see is covered by one of these:
//
//  1. It ends at or before token.
//  2. It was on the primary at pendingSince, so any poll that begins later covers it.
//  3. The standby named by node had replayed it at nodeReplied.
//
// A standby may therefore serve a read if nothing is pending, it has replayed the token, and it either is that
// node or has replayed ShownByNode. A session with eventual consistency is exempt from all of this.
type State struct {
	// token never decreases within an epoch, except in ResetAfterLoss. It enters a later epoch only if it has
	// survived the changes of primary in between.
	token cluster.Token

	// pendingSince is the time of the last observation whose position is unknown, or zero.
	pendingSince cluster.Moment
	// epoch is the epoch of that observation. While wrote is set, later observations leave it alone, because the
	// write's epoch decides what must survive a failover.
	epoch cluster.Epoch
	// sinceWrite is at most the number of milliseconds by which that write precedes pendingSince. It is small, because
	// every session has one.
	sinceWrite uint16
	// wrote is set if the pending observation includes a write by this session. It implies pendingSince != 0.
	wrote bool
	// skippedWait is set if a read ran on the primary instead of waiting for the pending observation's position.
	skippedWait bool
	// doubt is about a write of an earlier epoch, until the client has been told.
	doubt Doubt

	// hasRead is set once a read has had to see the earlier writes of all sessions.
	hasRead bool
	// ownCommits is set if the session has itself chosen whether its commits wait for standbys. A failover that
	// has lost no synchronous commit may still have lost those. It is never cleared.
	ownCommits bool

	// nodeReplied is when node last replied as a standby, or zero.
	nodeReplied cluster.Moment
	// node is the node that the session's reads stick to, or NoNode. Before it changes, case 3 of the invariant
	// must be turned into case 1 (Include) or case 2 (Leave).
	node cluster.NodeID

	// shownBy, shownAt and shownEpoch describe the last reply from any standby, until the primary is known to show as much.
	// shownAt is zero if there is none.
	shownBy    cluster.NodeID
	shownAt    cluster.Moment
	shownEpoch cluster.Epoch
}

// New returns the state of a session that has seen nothing yet.
func New() State { return State{node: cluster.NoNode} }

// Token returns the position that a standby must have replayed. It is not enough while Pending is true.
func (s *State) Token() cluster.Token { return s.token }

// Pending reports whether the session needs the primary's position before a standby may serve it.
func (s *State) Pending() bool { return s.pendingSince != 0 }

// PendingSince returns the time after which the poll for that position must begin.
func (s *State) PendingSince() time.Time { return s.pendingSince.Time() }

// HasRead reports whether Require has been called for the session's first read.
func (s *State) HasRead() bool { return s.hasRead }

// HasSeenNothing reports whether the session has had no reply from any node, so that a failover cannot lose
// anything that it knows of.
func (s *State) HasSeenNothing() bool {
	return !s.hasRead && !s.Pending() && s.doubt == NoDoubt && s.token.LSN == 0 && s.shownAt == 0
}

// Observe records that the session has written, or has seen the primary's state, at the given time.
func (s *State) Observe(at time.Time, epoch cluster.Epoch, wrote bool) {
	writePending := s.wrote && s.Pending()
	if !writePending {
		s.epoch = epoch
	}
	sinceWrite := int64(0)
	if writePending && !wrote {
		sinceWrite = min(max(at.Sub(s.writtenBy()).Milliseconds(), 0), math.MaxUint16)
	}
	s.wrote, s.pendingSince, s.sinceWrite = wrote || writePending, cluster.MomentOf(at), uint16(sinceWrite)
}

// writtenBy returns a time by which the pending write was acknowledged.
func (s *State) writtenBy() time.Time {
	return s.PendingSince().Add(-time.Duration(s.sinceWrite) * time.Millisecond)
}

// Include raises the token to a position of its own epoch.
func (s *State) Include(lsn cluster.LSN) { s.token.LSN = max(s.token.LSN, lsn) }

// Require makes the next read see the writes of other sessions: those up to a position, and those that were
// acknowledged without one until lastWrite. Call it after EnterEpoch, with that epoch.
func (s *State) Require(written cluster.Token, lastWrite time.Time, epoch cluster.Epoch) {
	if lastWrite.After(s.PendingSince()) {
		s.Observe(lastWrite, epoch, false)
	}
	if written.Epoch == epoch {
		s.Include(written.LSN)
	}
	s.hasRead = true
}

// Resolve ends the pending observation if a poll of the primary has begun after it. The poll counts even if the
// primary has failed since. Call it after EnterEpoch, with that epoch.
func (s *State) Resolve(t *cluster.Topology, epoch cluster.Epoch) {
	if !s.Pending() {
		return
	}
	poll := t.LastPrimarySample()
	if lsn, ok := poll.Covering(s.PendingSince()); ok && poll.Epoch == epoch {
		s.resolveTo(cluster.Token{Epoch: epoch, LSN: lsn})
	}
}

// ResolveWrite gives the session the primary's position from after its last commit, so that it needs no poll. A
// session with a token of another epoch still does, because a failover may have lost what it saw.
func (s *State) ResolveWrite(position cluster.Token) {
	hasNoToken := s.token.LSN == 0 && !s.skippedWait
	if s.epoch == position.Epoch && (s.token.Epoch == position.Epoch || hasNoToken) {
		s.resolveTo(position)
	}
}

// resolveTo ends the pending observation with a position that covers it.
func (s *State) resolveTo(position cluster.Token) {
	s.token = cluster.Token{Epoch: position.Epoch, LSN: max(position.LSN, s.token.LSN)}
	s.pendingSince, s.wrote, s.skippedWait = 0, false, false
}
