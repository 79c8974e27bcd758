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

	steppedAt  time.Time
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
	StopOwn          // StopOwn asks for an immediate shutdown, because a fast one would wait for the standbys.
	StartOwn         // StartOwn is for a member without a lease. Otherwise the leader starts the server.
	ReleaseOwn       // ReleaseOwn says that the rule no longer applies to the node.
)

// Step applies the rule. It is pure, and should be called several times a second.
func (o OwnPrimary) Step(v MemberView, now time.Time) (OwnPrimary, Order) {
	r := v.Reports[o.Node]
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
	if o.provenAt = latest(o.provenAt, at); !proven {
		o.unprovenAt = now
	}
	applies := v.Guards(o.Node)
	if r.Outcome == Alive && (proven || !applies) {
		o.Held = false
	}
	mayWrite := r.Outcome == Alive || r.Outcome == Rejected || r.Outcome.isSilence()
	mayStart := !v.Leased && v.Record.Primary == o.Node && now.Sub(o.unprovenAt) >= selfStartDelay
	switch {
	case !applies && !o.Held:
		return o, ReleaseOwn
	case applies && mayWrite && !proven && now.Sub(o.provenAt) >= SelfFenceDelay:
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

// proof returns a time at which the node had not been replaced, if v shows one.
func (o OwnPrimary) proof(v MemberView, now time.Time) (at time.Time, ok bool) {
	if v.Record.Primary != o.Node && v.Record.HighWaterMark.Timeline > o.Timeline {
		return time.Time{}, false
	}
	if v.Leased {
		return now, true
	}
	at, setAside := now, slices.Concat(v.Record.Detached, v.Record.Diverged, v.Record.Forked)
	for _, n := range v.Config.Nodes {
		r := v.Reports[n.ID]
		switch {
		case n.ID == o.Node || n.Removed || slices.Contains(setAside, n.ID) || v.isForeign(r):
		case r.Timeline > o.Timeline:
			return time.Time{}, false
		case v.Config.priority(n.ID) == 0:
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
