package decide

import (
	"cmp"
	"slices"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
)

// With failover.self_fence, the member on the primary's host stops that server unless it can show that no other
// node has been promoted. A lease shows that, together with the fleet's record. So does a recent answer from every
// standby that a failover could choose, which keeps the primary running when only the fleet has failed.

const (
	// SelfFenceDelay is how long a primary may run without such proof. It outlasts a short outage of the network.
	SelfFenceDelay = 20 * time.Second
	// SelfFenceGrace is how long its sessions then have to end before the server is killed. Together with the
	// default lease, the two stay within the promised 30 s.
	SelfFenceGrace = 6 * time.Second
	// selfStartDelay is how long the standbys must have answered before a member without a lease starts its
	// primary again. A promotion that was under way shows within that time.
	selfStartDelay = 10 * time.Second
	// resumeGrace is how long a member that was suspended has to find proof.
	resumeGrace = 3 * time.Second
)

// OwnPrimary is what a member knows about the node on its host that was last seen as a primary.
type OwnPrimary struct {
	Node     cluster.NodeID
	Timeline cluster.Timeline
	Held     bool // Held is set if pgherd has stopped the server, or has kept it from starting with its host.
	// Confirmed is set if the last step had proof that the node is still the primary.
	Confirmed bool

	steppedAt  time.Time
	stoppedAt  time.Time // stoppedAt is the last time at which the held server is known to have had no sessions.
	provenAt   time.Time // provenAt is the last time at which the node is known not to have been replaced.
	unprovenAt time.Time // unprovenAt is the last time at which there was no proof, or a start was ordered.
}

// MemberView is the input of OwnPrimary.Step.
type MemberView struct {
	Config  *Config
	Leased  bool
	Record  cluster.Record // Record is the latest that the member has. Without a lease, it may be out of date.
	Reports []Report       // Reports has the member's last probe of each node in Config.
}

// Order is what a member must do with its own primary.
type Order int

const (
	KeepOwn    Order = iota
	StopOwn          // StopOwn asks for a shutdown, after which the member calls Stopped.
	StartOwn         // StartOwn is for a member without a lease. Otherwise the leader starts the server.
	ReleaseOwn       // ReleaseOwn says that the rule no longer applies to the node.
)

// Stopped records that a shutdown has ended the server's sessions.
func (o OwnPrimary) Stopped(now time.Time) OwnPrimary {
	o.stoppedAt = now
	return o
}

// Step applies the rule. It is pure, and should be called several times a second.
func (o OwnPrimary) Step(v MemberView, now time.Time) (OwnPrimary, Order) {
	r := v.Reports[o.Node]
	if r.Began.Before(o.stoppedAt) { // The probe has seen the server that was stopped.
		r = Report{}
	} else if o.Held && (r.Outcome == Refused || r.Outcome == Starting) {
		o.stoppedAt = r.Began
	}
	if r.Outcome == Alive && (r.Role == cluster.Standby || v.isForeign(r)) {
		return o, ReleaseOwn
	}
	o.Timeline = cmp.Or(r.Timeline, o.Timeline)
	if o.steppedAt.IsZero() {
		o.provenAt, o.unprovenAt = now, now
	} else if now.Sub(o.steppedAt) > resumeGrace {
		o.provenAt, o.unprovenAt = latest(o.provenAt, now.Add(resumeGrace-SelfFenceDelay)), now
	}
	o.steppedAt = now
	at, proven := o.proof(v, now)
	o.provenAt = latest(o.provenAt, at)
	if !proven {
		o.unprovenAt = now
	}
	o.Confirmed = proven && v.Record.Primary == o.Node
	applies := v.Guards(o.Node)
	if r.Outcome == Alive && (proven || !applies) {
		o.Held = false
	}
	mayWrite := r.Outcome == Alive || r.Outcome == Rejected || r.Outcome.isSilence()
	mayStart := !v.Leased && v.Record.Primary == o.Node && now.Sub(o.unprovenAt) >= selfStartDelay
	// The leader may have started the server again before this member has heard from it.
	isNew := now.Sub(o.stoppedAt) < SelfFenceDelay && !o.isReplaced(v)
	switch {
	case !applies && !o.Held:
		return o, ReleaseOwn
	case applies && mayWrite && !proven && !isNew && now.Sub(o.provenAt) >= SelfFenceDelay:
		o.Held = true
		return o, StopOwn
	case o.Held && r.Outcome == Refused && mayStart:
		o.unprovenAt = now
		return o, StartOwn
	}
	return o, KeepOwn
}

// Guards reports whether the rule applies to a node. It does not while the fleet is being set up.
func (v MemberView) Guards(id cluster.NodeID) bool {
	n := v.Config.Nodes[id]
	automatic := v.Record.Epoch > 0 && v.Config.Auto && !v.Record.FailoverPaused && n.Flag == cluster.AllowToFailover
	return v.Config.SelfFence && automatic && n.Access.HasHostAccess() && !slices.Contains(v.Record.Detached, id)
}

// isForeign reports whether a server of another cluster has answered, such as the empty one of a new host.
func (v MemberView) isForeign(r Report) bool {
	return r.Outcome == Alive && r.SystemID != v.Record.SystemIdentifier
}

// isReplaced reports whether v shows that another node has been promoted.
func (o OwnPrimary) isReplaced(v MemberView) bool {
	return o.isReplacedOnRecord(v) || slices.ContainsFunc(o.rivals(v), func(id cluster.NodeID) bool {
		return v.Reports[id].Timeline > o.Timeline
	})
}

func (o OwnPrimary) isReplacedOnRecord(v MemberView) bool {
	return v.Record.Primary != o.Node && v.Record.HighWaterMark.Timeline > o.Timeline
}

// rivals returns the other nodes that belong to the cluster.
func (o OwnPrimary) rivals(v MemberView) (ids []cluster.NodeID) {
	setAside := slices.Concat(v.Record.Detached, v.Record.Diverged, v.Record.Forked)
	for _, n := range v.Config.Nodes {
		if n.ID != o.Node && !n.Removed && !slices.Contains(setAside, n.ID) && !v.isForeign(v.Reports[n.ID]) {
			ids = append(ids, n.ID)
		}
	}
	return ids
}

// proof returns a time at which the node had not been replaced, if v shows one.
func (o OwnPrimary) proof(v MemberView, now time.Time) (at time.Time, ok bool) {
	if o.isReplacedOnRecord(v) {
		return time.Time{}, false
	}
	if v.Leased {
		return now, true
	}
	at = now
	for _, id := range o.rivals(v) {
		switch r := v.Reports[id]; {
		case r.Timeline > o.Timeline:
			return time.Time{}, false
		case v.Config.priority(id) == 0:
		case r.Outcome != Alive || r.Role != cluster.Standby:
			return time.Time{}, false
		case r.Began.Before(at):
			at = r.Began
		}
	}
	return at, true
}

func latest(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// heldReportAge is how long the leader relies on a member's word that it holds the primary, and how long a new
// leader waits for that word.
const heldReportAge = 3 * time.Second

// isHeld reports whether the primary p is stopped only because of failover.self_fence.
func (s *State) isHeld(p *nodeView, now time.Time) bool {
	held := p.Last.Held
	for _, r := range s.fleet.reports {
		if int(p.ID) < len(r.Observations) && now.Sub(r.Asked) < heldReportAge {
			held = held || r.Observations[p.ID].Held
		}
	}
	return held && p.Last.Outcome == Refused
}
