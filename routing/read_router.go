package routing

import (
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/config"
)

// readRouter holds the state of choosing the node for one read.
type readRouter struct {
	*Input
	session    *Session
	snap       *cluster.Snapshot
	preference Preference
	reason     Reason      // reason is the source of preference.
	minLSN     cluster.LSN // minLSN is the LSN that a standby must have replayed; 0 means no requirement.
	tolerant   bool        // tolerant is set if the read may use an avoided standby.
}

func (r *readRouter) eventual() bool {
	return r.session.Consistency == config.ConsistencyEventual || r.snap.OnlyStandbys
}

// routeToPrimary routes a statement to the primary, or makes it wait if no primary is writable.
func (r *readRouter) routeToPrimary(why Reason) Route {
	if r.snap.WritableNode() == cluster.NoNode {
		return Route{Node: cluster.NoNode, Reason: NoPrimary}
	}
	return Route{Node: r.snap.Primary, Reason: why}
}

// wantsPrimary reports whether the preference selects the primary. An entry of a redirect preference
// list is ignored while no primary is writable.
func (r *readRouter) wantsPrimary() bool {
	wanted := r.preference.Target == config.TargetPrimary || (r.preference.Target == config.TargetNode && r.preference.Node == r.snap.Primary)
	return wanted && (r.reason != Preferred || r.snap.WritableNode() != cluster.NoNode)
}

// preferredNodeInUse reports whether the node that the preference names, if any, is in use.
func (r *readRouter) preferredNodeInUse() bool {
	return r.preference.Target != config.TargetNode || r.snap.At(r.preference.Node).IsStandbyInUse()
}

// Verdict says whether a standby may serve a read, or why not.
type Verdict int

const (
	Eligible       Verdict = iota
	IsPrimary              // the primary, which is spared the reads that a standby can serve
	OutOfService           // the node's status or role excludes it
	ZeroWeight             // the node has weight 0
	NotPreferred           // a hint, pgherd.route or a preference selects other nodes
	CutOff                 // the standby no longer receives WAL from the primary
	ReplayPaused           // WAL replay is paused while the primary moves on
	NotCaughtUp            // the standby has not replayed what the session must see
	OverDelay              // the standby's lag exceeds delay_threshold
	Stalled                // WAL replay waits for a lock, and reads could queue behind it
	NeedsPrimary           // the statement cannot run on a standby
	BoundElsewhere         // the session keeps a server connection to another node
	NoPosition             // the nodes refuse the functions that return WAL positions
	PoolFull               // the read would have to queue for a connection
	Avoided                // the standby does far worse than other nodes
	MayCancel              // replay may cancel the read, which could not be repeated
	ExposedToDDL           // See Input.Exposed.
)

var verdictNames = [...]string{
	Eligible:       "may serve it",
	IsPrimary:      "primary",
	OutOfService:   "not in use",
	ZeroWeight:     "weight 0",
	NotPreferred:   "not wanted",
	CutOff:         "cut off from the primary",
	ReplayPaused:   "its replay is paused",
	NotCaughtUp:    "behind what the session must see",
	OverDelay:      "over the delay threshold",
	Stalled:        "its replay waits for a lock",
	NeedsPrimary:   "the statement needs the primary",
	BoundElsewhere: "the session keeps its server on another node",
	NoPosition:     "its WAL position cannot be read",
	PoolFull:       "no free connection",
	Avoided:        "avoided",
	MayCancel:      "replay may cancel the read, because hot_standby_feedback is off",
	ExposedToDDL:   "DDL that runs CONCURRENTLY could change the answer",
}

func (v Verdict) String() string { return verdictNames[v] }

// cutOffAfter is the lag after which a standby that receives or replays no WAL stops serving reads,
// even for sessions that have seen nothing yet.
const cutOffAfter = time.Second

func (r *readRouter) verdict(id cluster.NodeID) Verdict {
	n := &r.snap.Nodes[id]
	switch {
	case id == r.snap.Primary:
		return IsPrimary
	case !n.IsStandbyInUse():
		return OutOfService
	case !r.preference.admits(n):
		return NotPreferred
	case n.Weight <= 0 && r.preference.Target != config.TargetNode:
		return ZeroWeight
	case n.NoPositions && !r.eventual():
		return NoPosition
	case r.Exposed.Has(id):
		return ExposedToDDL
	case r.Full.Has(id):
		return PoolFull
	}
	position := r.Topology.Position(id)
	sample := position.Load()
	switch {
	case sample.State == cluster.ReplayCutOff && r.lagsTooLong(sample):
		return CutOff
	case sample.State == cluster.ReplayPaused && r.lagsTooLong(sample):
		return ReplayPaused
	case sample.Stall != nil && r.snap.WritableNode() != cluster.NoNode:
		return Stalled
	case r.avoids(id):
		return Avoided
	case r.Unrepeatable && sample.CancelsReads && r.primaryMayStandIn():
		return MayCancel
	case position.Forgotten() && !r.eventual() && r.snap.Primary != cluster.NoNode:
		return NotCaughtUp
	case !r.hasReplayed(id, r.minLSN) && !r.mayProve(id, r.minLSN):
		return NotCaughtUp
	case r.Policy.Delay.exceeded(r.Topology, r.snap, sample, r.Now):
		return OverDelay
	}
	return Eligible
}

// lagsTooLong reports whether there is a primary and the standby lags behind it by more than
// cutOffAfter.
func (r *readRouter) lagsTooLong(standby *cluster.Sample) bool {
	return standby.Lag > cutOffAfter && r.snap.Primary != cluster.NoNode
}

// routeToStandby chooses among the standbys that may serve the read. A switch to another standby must
// not show the session older data than the previous one did.
func (r *readRouter) routeToStandby() Route {
	current := r.session.Freshness.Node()
	if r.keepsStandby(current) {
		return r.stickTo(current)
	}
	to := r.drawStandby()
	switch {
	case r.awaitsCascade(to):
		return r.fallback(Behind)
	case to == cluster.NoNode && (current == cluster.NoNode || r.eventual() || r.snap.Nodes[current].IsStandbyInUse()):
		return r.fallback(Behind)
	case to != cluster.NoNode && (current == cluster.NoNode || to == current || r.eventual() || r.canSwitchStandby(current, to)):
		return r.stickTo(to)
	case current != r.snap.Primary && r.verdict(current) == Eligible:
		return Route{Node: current, Reason: KeptUntilCaughtUp}
	}
	// No other standby is known to have replayed what the current one has shown, so a new token is
	// needed.
	r.session.Freshness.Leave(r.Now, r.snap.Epoch)
	return r.fallback(TokenPending)
}

// stickTo routes the read to a node and keeps the session's later reads there.
func (r *readRouter) stickTo(to cluster.NodeID) Route {
	s := r.session
	switch {
	case r.preference.Target == config.TargetNode:
	case s.Freshness.Node() == to:
		r.reason = KeptOnStandby
	default:
		r.reason = Balanced
	}
	s.Freshness.StickTo(to)
	return Route{Node: to, Reason: r.reason}
}

// canSwitchStandby reports whether another standby has replayed, or can prove that it has, everything that the current one can
// have shown. The bound is the LSN of the current standby, or of the primary, in a poll that began after
// its last reply. On success, that LSN becomes the session's token.
func (r *readRouter) canSwitchStandby(current, to cluster.NodeID) bool {
	s := r.session
	shown, known := s.Freshness.ShownByNode(r.Topology, r.snap.Epoch)
	if !s.Freshness.NodeHasReplied() || !known || current == r.snap.Primary {
		return false
	}
	token := max(s.Freshness.Token().LSN, shown)
	if !r.hasReplayed(to, token) && !r.mayProve(to, token) {
		return false
	}
	s.Freshness.Include(shown)
	return true
}

// fallback routes a read to the primary because no standby can serve it.
func (r *readRouter) fallback(why Reason) Route {
	candidates, delayed, primaryIsSooner, whyNone := 0, 0, false, NoStandby
	var waitLimit time.Duration
	var first *cluster.Sample // first is the standby that will probably catch up first.
	for i := range r.snap.Nodes {
		switch id := r.snap.Nodes[i].ID; r.verdict(id) {
		case Avoided:
			whyNone = StandbysAvoided
		case MayCancel:
			whyNone = Cancelable
		case ExposedToDDL:
			whyNone = ConcurrentDDL
		case OverDelay:
			candidates, delayed = candidates+1, delayed+1
		case Eligible, NotCaughtUp:
			candidates++
			limit, sooner := r.waitLimit(id)
			waitLimit, primaryIsSooner = max(waitLimit, limit), primaryIsSooner || sooner
			if sample := r.Topology.Position(id).Load(); limit > 0 && (first == nil || UsualLag(sample) < UsualLag(first)) {
				first = sample
			}
		}
	}
	switch {
	case candidates == 0:
		why = whyNone
	case candidates == delayed && why == Behind:
		why = Delayed
	}
	to := r.routeToPrimary(why)
	switch worthWaiting := first != nil && waitLimit > r.Waited; {
	case to.Reason != why:
	case worthWaiting && why == TokenPending && r.runsQuicklyOnPrimary():
		return r.preferPrimary(QuickRead)
	case worthWaiting:
		to.WorthWaiting, to.WaitLimit = true, waitLimit
		to.Lag, to.ReadyIn = UsualLag(first), max(0, r.replayWait(first)-r.Waited)
	case primaryIsSooner:
		return r.preferPrimary(SoonerThanReplay)
	}
	return to
}

// routeAmongStandbys routes any statement if the configuration lists only standbys. There is no primary
// to compare positions with, so a session merely stays on its standby. A statement that may write runs
// there too, because most such statements only read, and the standby refuses the others.
func (r *readRouter) routeAmongStandbys() Route {
	r.preference, r.reason = r.Input.preference(r.session)
	if r.wantsPrimary() || !r.preferredNodeInUse() {
		r.preference = Preference{}
	}
	r.followStandings()
	if current := r.session.Freshness.Node(); r.keepsStandby(current) {
		return r.stickTo(current)
	}
	if to := r.drawStandby(); to != cluster.NoNode {
		return r.stickTo(to)
	}
	for i := range r.snap.Nodes { // Weights and preferences give way, because no primary can take over.
		if n := &r.snap.Nodes[i]; n.IsStandbyInUse() {
			return r.stickTo(n.ID)
		}
	}
	return Route{Node: cluster.NoNode, Reason: NoPrimary}
}
