package routing

import (
	"fmt"
	"strings"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/config"
)

// Among the nodes that can give a correct answer, a read goes where it is expected to finish soonest. Two things
// delay it: the wait for a standby's replay, and the other requests on a node. The second is the number of requests
// there at this moment, times what each has lately cost (Standing.Friction). Every decision changes that number at
// once, so the reads do not all rush to the node that was better a moment ago.

const (
	// negligibleDelay is what a read accepts to spare the primary.
	negligibleDelay = 2 * time.Millisecond
	// shortPause is how long a read waits for a standby that is usually prompt, while the primary has room.
	shortPause = 10 * time.Millisecond
	// quietTime is how long the primary must have had no new commit before a standby that lags counts as prompt. In
	// shorter gaps, sessions would spend more on changing their nodes than they save the primary.
	quietTime = 50 * time.Millisecond
)

// queueDelay returns by how much the other requests on a node are expected to delay the read. A primary that is busy with
// writes may have no reads to show that, but it is late with its position.
func (r *readRouter) queueDelay(id cluster.NodeID) time.Duration {
	delay := r.Standings.Of(id).Friction * time.Duration(r.Load.On(id))
	if id == r.snap.Primary {
		return max(delay, r.Topology.Position(id).Load().Lateness)
	}
	return delay
}

// primaryCost returns how much time the read would lose on the primary, and make others lose there. A wait for replay
// delays nobody else, so a busy primary is worth a wait that is longer than its queue, above all for costly reads.
func (r *readRouter) primaryCost() time.Duration {
	if r.snap.Primary == cluster.NoNode {
		return 0
	}
	own := r.queueDelay(r.snap.Primary)
	if own < negligibleDelay {
		return 0
	}
	weight := 1.0
	if r.Cost > 0 && r.Standings.TypicalCost > 0 {
		weight = min(float64(r.Cost)/float64(r.Standings.TypicalCost), 100)
	}
	return time.Duration(float64(own) * (1 + weight*float64(r.Load.On(r.snap.Primary))))
}

// UsualLag returns how long a standby usually needs to replay a commit, or 0 if that is negligible.
func UsualLag(standby *cluster.Sample) time.Duration {
	if lag := max(standby.UsualLag, standby.Delay); lag >= negligibleDelay {
		return lag
	}
	return 0
}

// replayWait returns how long a new read is expected to wait for a standby's replay, or 0 if that is negligible.
func (r *readRouter) replayWait(standby *cluster.Sample) time.Duration {
	lag := UsualLag(standby)
	if lag == 0 || r.eventual() || r.Now.Sub(r.Topology.LastCommit()) > lag+quietTime {
		return 0
	}
	return lag
}

// longCatchupWait is the value of routing.catchup_wait above which reads wait although the primary has room. Users' files
// rely on it, so it must not follow a change of that key's default.
const longCatchupWait = 250 * time.Millisecond

// alwaysWaits reports whether routing.catchup_wait asks for waits that spare the primary.
func (r *readRouter) alwaysWaits() bool { return r.CatchupWait > longCatchupWait }

// pause returns how long the read waits for a standby that is expected to be prompt.
func (r *readRouter) pause() time.Duration {
	if r.alwaysWaits() {
		return r.CatchupWait
	}
	const polls = 3 // The read may need a position from the primary, however far away that is.
	poll := r.Topology.LastPrimarySample()
	return min(max(shortPause, r.primaryCost(), polls*(poll.RoundTrip+poll.Lateness)), r.CatchupWait)
}

// toleratedLag returns the lag from which a standby does worse than expected. A read in a transaction block would take all
// later ones along to the primary. If that is busy, the block therefore gives up only a standby that has stopped.
func (r *readRouter) toleratedLag(standby *cluster.Sample) time.Duration {
	expected := min(2*UsualLag(standby)+r.pause(), r.CatchupWait)
	awaitsPrimary := r.session.Freshness.Pending()
	if r.Block != NoBlock && (awaitsPrimary || standby.AdvancedSince(r.Now.Add(-expected))) && r.primaryCost() > 0 {
		return r.CatchupWait
	}
	return expected
}

// waitLimit returns how long in all the read should wait for a standby. It is 0 if the standby is too far behind, or
// if the primary is the better choice, in which case primaryIsSooner is set.
func (r *readRouter) waitLimit(id cluster.NodeID) (limit time.Duration, primaryIsSooner bool) {
	sample := r.Topology.Position(id).Load()
	limit, wait := r.toleratedLag(sample), r.replayWait(sample)
	switch {
	case sample.Epoch != r.snap.Epoch:
		return 0, false
	case r.hasTables(sample):
		return r.pause(), false
	case wait >= r.CatchupWait, !sample.NearlyCaughtUp(limit, r.mayBeFlushed(r.minLSN)):
		return 0, false
	case wait <= r.Waited, r.alwaysWaits(), !r.primaryMayStandIn(), wait < r.Cost/4:
		return limit, false
	case wait-r.Waited+r.queueDelay(id) >= r.primaryCost():
		return 0, true
	}
	return limit, false
}

// overflows reports whether the standbys are so busy that the primary would answer clearly sooner. A change of node
// costs the session a poll, so it takes more to leave a standby than to stay on the primary.
func (r *readRouter) overflows() bool {
	if r.Standings == nil || !r.Standings.Congested || !r.hasFreeChoice() {
		return false
	}
	bar := r.queueDelay(r.snap.Primary)
	if isOnStandby := r.session.Freshness.LastReadOnStandby(); isOnStandby {
		bar = 2*bar + r.Standings.Tolerance
	}
	if r.Block != NoBlock { // The block's later reads would follow this one.
		bar = max(bar, r.primaryCost())
	}
	if r.alwaysWaits() { // Whoever accepts such a wait for replay accepts it in a queue too.
		bar += longCatchupWait
	}
	bar, found := max(bar, r.Standings.Tolerance), false
	for i := range r.snap.Nodes {
		id := r.snap.Nodes[i].ID
		if r.verdict(id) != Eligible || (!r.eventual() && r.Topology.Position(id).Load().Lag > cutOffAfter) {
			continue
		}
		found = true
		if r.queueDelay(id) <= bar {
			return false
		}
	}
	return found
}

// staysOnPrimary reports whether a session that must see all writes remains on a primary that has room, because the
// standbys lag under steady writes. One may have caught up just now, but the next commit would send the session back,
// and each change of node costs a poll.
func (r *readRouter) staysOnPrimary() (stays bool) {
	if s := r.session; s.Freshness.LastReadOnStandby() || !s.Consistency.SpansSessions() || !r.hasFreeChoice() {
		return false
	}
	for i := range r.snap.Nodes {
		if id := r.snap.Nodes[i].ID; r.verdict(id) == Eligible {
			limit, primaryIsSooner := r.waitLimit(id)
			stays = stays || primaryIsSooner
			if limit > 0 {
				return false
			}
		}
	}
	return stays && r.primaryCost() == 0
}

// hasFreeChoice reports whether nothing but the expected time speaks for a standby.
func (r *readRouter) hasFreeChoice() bool {
	return r.BetweenTransactions && r.reason == Balanced && r.Full.Empty() && r.primaryMayStandIn()
}

// preferPrimary routes a read to the primary although a standby could serve it.
func (r *readRouter) preferPrimary(why Reason) Route {
	if !r.eventual() {
		r.session.Freshness.NoteSkippedWait()
	}
	return Route{Node: r.snap.Primary, Reason: why}
}

// RefreshInterval returns how often a read needs the positions of standbys that lag, while so many reads wait. Polls
// thus stay fewer than reads. A lone read needs none, because it carries a proof once its wait is over.
func (r Route) RefreshInterval(waiting int) time.Duration {
	const longest, readsPerRefresh, mostPerLag = 50 * time.Millisecond, 4, 8
	shortest := max(r.Lag/mostPerLag, time.Millisecond)
	switch {
	case !r.WorthWaiting:
		return longest
	case r.ReadyIn == 0:
		return min(shortest, longest)
	}
	return min(max(r.Lag*readsPerRefresh/time.Duration(max(1, waiting)), shortest), longest)
}

// StandsIn reports whether the primary serves a read in place of a standby.
func (r Route) StandsIn() bool {
	switch r.Reason {
	case TokenPending, Behind, Delayed, NoStandby, StandbysAvoided, Cancelable, ConcurrentDDL, SoonerThanReplay,
		StandbysBusy:
		return r.Role == cluster.Primary
	}
	return false
}

// Explain says how a node's load or lag affects the reads, or returns "" if neither does.
func (s *Standings) Explain(id cluster.NodeID, t *cluster.Topology, catchupWait time.Duration, now time.Time) string {
	r := readRouter{Input: &Input{Topology: t, Now: now, CatchupWait: catchupWait}, snap: t.Current(),
		session: &Session{Consistency: config.ConsistencyGlobal}}
	sample := t.Position(id).Load()
	var parts []string
	if delay := s.Of(id).Delay; delay >= max(s.Tolerance, negligibleDelay) {
		parts = append(parts, fmt.Sprintf("it is busy, which delays a read by %v", delay.Round(time.Millisecond)))
	}
	lag := r.replayWait(sample)
	if !sample.AwaitsFlush && sample.Lag > cutOffAfter {
		lag = sample.Lag
	}
	behind := fmt.Sprintf("it is %v behind, so fresh reads ", lag.Round(time.Millisecond))
	switch {
	case !isJudged(r.snap, id):
	case lag == 0 && parts != nil && r.primaryMayStandIn():
		parts = append(parts, "the primary takes the reads that it can answer sooner")
	case lag == 0:
	case lag >= catchupWait:
		parts = append(parts, behind+"go elsewhere instead of waiting longer than routing.catchup_wait")
	case r.alwaysWaits(), !r.primaryMayStandIn():
		parts = append(parts, behind+"wait for it")
	default:
		parts = append(parts, behind+"wait for it only while the primary is busy")
	}
	return strings.Join(parts, "; ")
}
