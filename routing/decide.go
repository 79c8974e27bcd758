package routing

import (
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/config"
)

// Need is the kind of node that a statement requires.
type Need int

const (
	Write Need = iota // the primary
	Read              // any node that is fresh enough
)

// Block is what a session's transaction block has done so far.
type Block int

const (
	NoBlock    Block = iota // the session is not in a transaction block
	BlockReads              // the statement opens a block, or runs in one that has not written
	BlockWrote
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
	QuickReads  bool  // QuickReads is set if the pending observation includes a read that chose the primary.
	Round       uint8 // Round is Standings.Round as of when the session last reconsidered its node.
	// Standby is the node that the session's reads stick to, or NoNode if none is chosen yet.
	Standby    cluster.NodeID
	Route      Preference // Route is the value of pgherd.route.
	Preference Preference // Preference comes from the redirect preference lists.
	// Roll is a random number that decides on which side of a preference's ratio the session falls.
	Roll   uint32
	Writes WriteHistory
	// HasRead is set once a read has been routed that had to see all earlier writes; see
	// MustSeeAllWrites.
	HasRead bool

	// OwnCommits is set if the session has itself chosen whether its commits wait for standbys.
	OwnCommits bool
	Wrote      bool          // Wrote is set if the pending observation includes a write by this session.
	Epoch      cluster.Epoch // Epoch is the epoch of the last observation.
	// PendingSince is the time of the last observation while its LSN is unknown, and zero otherwise.
	PendingSince Moment
	// Token is a WAL position at or after everything that the session saw before the pending
	// observation.
	Token            cluster.Token
	LastStandbyReply Moment // LastStandbyReply is when the session last got a reply from Standby, or zero.
	LastStandbyRead  StandbyRead
}

// NewSession returns the state of a session that has seen nothing yet.
func NewSession(c config.Consistency) Session {
	return Session{Consistency: c, Standby: cluster.NoNode}
}

// MustSeeAllWrites reports whether a read must see the earlier writes of all sessions. A session's
// first read must, because an application that connects for each request made its writes on another
// connection.
func (s *Session) MustSeeAllWrites() bool {
	return s.Consistency == config.ConsistencyGlobal || !s.HasRead
}

// HasSeenNothing reports whether the session has had no reply from any node, so that a failover cannot lose
// anything that it knows of.
func (s *Session) HasSeenNothing() bool {
	return !s.HasRead && s.PendingSince == 0 && s.Token.LSN == 0 && s.LastStandbyRead.At == 0
}

// Observe records that the session has written, or has seen the primary's state, at the given time.
func (s *Session) Observe(at time.Time, epoch cluster.Epoch, wrote bool) {
	pending := s.Wrote && s.PendingSince != 0
	if !pending { // Otherwise the epoch of the earlier write decides what must survive a failover.
		s.Epoch = epoch
	}
	s.Wrote, s.PendingSince = wrote || pending, momentOf(at)
}

// ResetAfterLoss clears the session's token after the client has been told that a failover lost its
// data.
func (s *Session) ResetAfterLoss(epoch cluster.Epoch) {
	s.Token, s.PendingSince, s.Wrote, s.Epoch = cluster.Token{Epoch: epoch}, 0, false, epoch
}

// NoteWrite records a write by the session.
func (s *Session) NoteWrite(w WriteHistory) { s.Writes = max(s.Writes, w) }

// NoteRead records a reply from a standby.
func (s *Session) NoteRead(from cluster.NodeID, at time.Time, epoch cluster.Epoch) {
	s.LastStandbyRead = StandbyRead{From: from, At: momentOf(at), Epoch: epoch}
	if from == s.Standby {
		s.LastStandbyReply = s.LastStandbyRead.At
	}
}

// Input holds everything besides the session that Decide considers.
type Input struct {
	Need        Need
	WriteReason Reason     // WriteReason is why the statement needs the primary, if Need is Write.
	Hint        Preference // Hint is the routing hint in the statement.
	Block       Block
	Policy      Policy
	Topology    *cluster.Topology
	Tables      Tables
	// Written and LastWrite cover the writes that were acknowledged to any client: those that have brought their
	// position back, and the time of the latest other one.
	Written     cluster.Token
	LastWrite   time.Time
	Now         time.Time     // Now is the current time.
	CatchupWait time.Duration // CatchupWait is the longest worthwhile wait for a standby to catch up; 0 means no wait.
	Roll        uint32        // Roll selects a node by weight. It is random for statement-level balancing; otherwise see Place.
	Rank        uint32        // Rank orders the sessions that a standby sheds, lowest first.
	// Quick is set if the read needs a poll of its own, takes about as long as one, and finds the primary
	// nearly idle.
	Quick bool
	// CarriesProof is set if the read can be sent behind a proof, and be sent again if that fails.
	CarriesProof bool
	// ReadsNoData is set if the statement only sets parameters, so that it needs no fresh standby.
	ReadsNoData bool
	Full        NodeSet // Full has the nodes that the read avoids because it would queue there; see LeaveFullNode.
	// Exposed has the standbys on which DDL that runs CONCURRENTLY could change the read's answer.
	Exposed NodeSet

	Standings *Standings
	Trial     Preference // Trial names the node of the Trial that the read has taken on, if any.
	// BetweenTransactions is set if the session has no server connection, so that a change of its node costs little.
	BetweenTransactions bool
	Load                *Load         // Load does not include the read itself.
	Cost                time.Duration // Cost is the statement's entry in Standings.Costs, or 0.
	// Waited is how long the read has waited for replay, and Queued how long for a server connection.
	Waited, Queued time.Duration
	// Unrepeatable is set if the read could probably not be repeated after a conflict with recovery, or only at great cost.
	Unrepeatable bool
}

// Decide chooses the node for a statement. readRouter.decide lists the rules in the order in which they
// apply.
func Decide(in Input, s *Session) Route {
	r := readRouter{Input: &in, session: s, snap: in.Topology.Current()}
	to := r.decide()
	to.Epoch, to.Role = r.snap.Epoch, cluster.Standby
	if to.Node == r.snap.Primary {
		to.Role = cluster.Primary
	}
	return to
}

func (r *readRouter) decide() Route {
	in, s := r.Input, r.session
	if r.snap.OnlyStandbys {
		return r.routeAmongStandbys()
	}
	s.confirmPendingWrite(in.Topology, r.snap)
	s.coverQuickReads(in.Topology, r.snap)
	// A write goes to the primary, regardless of preferences.
	if in.Need == Write {
		return r.routeToPrimary(in.WriteReason)
	}
	// A session never reads data older than what it has seen, on any node.
	if !r.eventual() && !s.advanceEpoch(r.snap) {
		return Route{Node: cluster.NoNode, Reason: WritesLost}
	}
	// Apply hints, settings and preferences.
	r.preference, r.reason = in.preference(s)
	if r.wantsPrimary() {
		return r.routeToPrimary(r.reason)
	}
	if !r.preferredNodeInUse() {
		r.preference = Preference{}
	}
	// Sessions follow the standbys' shares, and a few reads serve as trials.
	r.followStandings()
	if r.wantsPrimary() {
		return r.routeToPrimary(r.reason)
	}
	// The primary may serve a share of the reads, by its weight.
	if r.choosesPrimaryByWeight() {
		return Route{Node: r.snap.Primary, Reason: PrimaryShare}
	}
	if in.ReadsNoData && r.keepsStandby(s.Standby) {
		return r.stickTo(s.Standby)
	}
	if !r.eventual() {
		s.updateToken(in, r.snap)
	}
	// It also takes what saturated standbys cannot serve in time.
	if r.overflows() {
		return r.preferPrimary(StandbysBusy)
	}
	if r.staysOnPrimary() {
		return r.preferPrimary(SoonerThanReplay)
	}
	// A standby serves the read if it has replayed enough WAL.
	if r.eventual() {
		return r.routeToStandby()
	}
	if s.PendingSince != 0 {
		return r.fallback(TokenPending)
	}
	r.minLSN = r.requiredLSN()
	to := r.routeToStandby()
	if to.Node == r.snap.Primary || to.Node == cluster.NoNode {
		return to
	}
	return r.withProof(to)
}

// updateToken makes the token cover what a read must see. If that needs another poll, PendingSince is set
// afterward.
func (s *Session) updateToken(in *Input, snap *cluster.Snapshot) {
	if s.MustSeeAllWrites() && in.LastWrite.After(s.PendingSince.Time()) {
		s.Observe(in.LastWrite, snap.Epoch, false)
	}
	if s.MustSeeAllWrites() && in.Written.Epoch == snap.Epoch {
		s.Token.LSN = max(s.Token.LSN, in.Written.LSN)
	}
	s.HasRead = true
	s.leaveRestartedStandby(in)
	s.resolveToken(in.Topology, snap)
}

// preference returns where a read should go, and the source of that preference. The first source that
// applies wins.
func (in *Input) preference(s *Session) (Preference, Reason) {
	primary := Preference{Target: config.TargetPrimary}
	switch {
	case in.Block == BlockWrote: // Only the primary shows the transaction's own writes.
		return primary, AfterWrite
	case in.Hint.Target != config.TargetAny:
		return in.Hint, Hinted
	case s.Route.Target != config.TargetAny:
		return s.Route, RouteSetting
	case in.Policy.AfterWrite == config.DisableAlways && s.Writes != NeverWrote,
		in.Policy.AfterWrite == config.DisableInTransactions && s.Writes == WroteInBlock && in.Block != NoBlock:
		return primary, AfterWrite
	case in.Policy.BalancingOff:
		return primary, BalancingOff
	case s.Preference.Target != config.TargetAny:
		return s.Preference.applyRatio(in.preferenceRoll(s)), Preferred
	}
	return Preference{}, Balanced
}

// preferenceRoll returns the random number for a preference's ratio: one for the whole session, or a
// new one for each statement.
func (in *Input) preferenceRoll(s *Session) uint32 {
	if in.Policy.StatementLevel {
		return in.Roll
	}
	return s.Roll
}

// advanceEpoch carries the session's token into the current epoch. It returns false if a failover may
// have lost data that the session has written or seen.
func (s *Session) advanceEpoch(snap *cluster.Snapshot) bool {
	if s.Epoch == snap.Epoch && s.Token.Epoch == snap.Epoch {
		return true
	}
	token, ok := snap.TranslateToken(s.Token, !s.OwnCommits)
	if !ok {
		return false
	}
	if s.PendingSince != 0 {
		if _, ok := snap.TranslateToken(cluster.Token{Epoch: s.Epoch, LSN: cluster.MaxLSN}, !s.OwnCommits); s.Wrote && !ok {
			return false
		}
	}
	s.Token, s.Epoch = token, snap.Epoch
	return true
}

// confirmPendingWrite gives a pending write the position of an early poll that covers it. pgherd often cannot
// prove that a change of primary lost nothing at all, but it can prove that this write has survived. If the poll
// shows WAL that was lost, it becomes the token, which advanceEpoch refuses.
func (s *Session) confirmPendingWrite(b *cluster.Topology, snap *cluster.Snapshot) {
	if !s.Wrote || !b.LastPrimarySample().Began.After(s.PendingSince.Time()) {
		return
	}
	write, covered := b.LowestCovering(s.Epoch, s.PendingSince.Time())
	if !covered {
		return
	}
	if s.Epoch == snap.Epoch { // Further reads on the primary would keep the write pending forever.
		s.ResolveWrite(write)
	} else if _, survived := snap.TranslateToken(write, !s.OwnCommits); survived {
		s.Wrote = false
	} else {
		s.Token = write
	}
}

// leaveRestartedStandby drops the session's standby if it may have restarted since its last reply. How
// much WAL it had replayed then is unknown, so the session needs a new token from the primary.
func (s *Session) leaveRestartedStandby(in *Input) {
	if s.Standby == cluster.NoNode || s.LastStandbyReply == 0 || !in.Topology.Position(s.Standby).ForgottenAfter(s.LastStandbyReply.Time()) {
		return
	}
	s.Standby, s.LastStandbyReply = cluster.NoNode, 0
	s.Observe(in.Now, in.Topology.Current().Epoch, false)
}

// resolveToken turns the time of the last observation into an LSN, using a poll of the primary that
// began after that time. The poll counts even if the primary has failed since.
func (s *Session) resolveToken(b *cluster.Topology, snap *cluster.Snapshot) {
	if s.PendingSince == 0 {
		return
	}
	poll := b.LastPrimarySample()
	if lsn, ok := poll.Covering(s.PendingSince.Time()); ok && poll.Epoch == snap.Epoch {
		s.resolveTo(cluster.Token{Epoch: snap.Epoch, LSN: lsn})
	}
}
