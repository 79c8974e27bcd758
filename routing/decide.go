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

// Input holds everything besides the session that Decide considers.
type Input struct {
	Need        Need
	WriteReason Reason // WriteReason is why the statement needs the primary, if Need is Write.
	// ReportsLoss is set if a statement that needs the primary must, like a read, fail if a failover has lost data.
	ReportsLoss bool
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
	// ReadsNoData is set if the statement only sets parameters or clears the session's state, so that it needs no fresh standby.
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
	onPrimary := to.Role == cluster.Primary && to.Node != cluster.NoNode
	readsData := in.Need == Read && !in.ReadsNoData
	// Only a cluster that others manage is polled often enough to judge what such a read has shown.
	if r.snap.ByOthers && onPrimary && readsData && !r.eventual() {
		s.Freshness.NoteReadOnPrimary()
	}
	return to
}

func (r *readRouter) decide() Route {
	in, s := r.Input, r.session
	if r.snap.OnlyStandbys {
		return r.routeAmongStandbys()
	}
	s.Freshness.ConfirmWrite(in.Topology, r.snap)
	s.Freshness.ConfirmReads(in.Topology, r.snap)
	// A session never reads data older than what it has seen, on any node.
	intact := true
	if !r.eventual() && (in.Need == Read || in.ReportsLoss) {
		intact = s.Freshness.EnterEpoch(r.snap)
	}
	switch {
	case !intact && in.ReadsNoData: // The error is for the application, and not for its pool.
		return r.routeToPrimary(Behind)
	case !intact:
		return Route{Node: cluster.NoNode, Reason: WritesLost}
	case in.Need == Write: // A write goes to the primary, regardless of preferences.
		return r.routeToPrimary(in.WriteReason)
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
	if in.ReadsNoData && r.keepsStandby(s.Freshness.Node()) {
		return r.stickTo(s.Freshness.Node())
	}
	if in.ReadsNoData && in.Block == NoBlock {
		return r.routeToStandby()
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
	if s.Freshness.Pending() {
		return r.fallback(TokenPending)
	}
	r.minLSN = r.requiredLSN()
	to := r.routeToStandby()
	if to.Node == r.snap.Primary || to.Node == cluster.NoNode {
		return to
	}
	return r.withProof(to)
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
	case s.Requested.Target != config.TargetAny:
		return s.Requested, RouteSetting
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
