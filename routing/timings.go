package routing

import (
	"math"
	"slices"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
)

// A response time says nothing by itself, because one standby may run reports and another lookups. This file compares
// each read with the reads of the same statement on other nodes.

// Statement identifies the reads that are comparable. An empty ID stands for the user's statements that have run only once.
type Statement struct{ Database, User, ID string }

// Outcome says how a read has ended.
type Outcome uint8

const (
	Answered   Outcome = iota
	Failed             // by a timeout, a cancel request, or an error that may belong to the node
	Unfinished         // still running at the end of the period
)

// Timing is how long a node has taken for one read, without the time in pgherd's queues.
type Timing struct {
	Statement Statement
	Node      cluster.NodeID
	Session   uint64
	Took      time.Duration
	Outcome   Outcome
	Queued    time.Duration // Queued is how long the read has waited for a connection to the node before that.
	Others    int           // Others is how many requests were on the node when the read was routed there.
}

const (
	// A read is far slower than another if it takes slowFactor times as long, plus slowMargin. The margin covers a wait for
	// replay, a new backend and the scheduler.
	slowFactor, slowMargin = 3, 20 * time.Millisecond
	// failureTime is the time that a failed read counts as.
	failureTime = 24 * time.Hour

	// A node's last keptTimes reads of a statement are kept for keptFor. It takes fewTimes of them for a comparison, and
	// manyTimes to show how widely they spread.
	fewTimes, manyTimes, keptTimes = 3, 20, 64
	keptFor                        = 30 * time.Second
	maxStatements                  = 4096
	// maxUnfinished is the age from which a running read is ignored, so that a long one does not count again and again.
	maxUnfinished = 2 * time.Second
)

func farSlower(took, than time.Duration) bool { return took > slowFactor*than+slowMargin }

func (t *Timing) cost() time.Duration {
	if t.Outcome == Failed {
		return failureTime
	}
	return t.Took
}

// nodeTimes holds the recent times of one statement on one node.
type nodeTimes struct {
	node  cluster.NodeID
	times []datedTime // times has the oldest first, and is never empty.
	// ceiling is nearly the longest of the times. A comparison with it is fair to a statement whose cost depends on its parameters.
	median, ceiling time.Duration
}

type datedTime struct {
	at   cluster.Moment
	took time.Duration
}

func (n *nodeTimes) age(now cluster.Moment) time.Duration {
	return time.Duration(now - n.times[len(n.times)-1].at)
}

func (n *nodeTimes) summarize(now cluster.Moment) {
	recent := slices.IndexFunc(n.times, func(t datedTime) bool { return time.Duration(now-t.at) <= keptFor })
	n.times = slices.Delete(n.times, 0, max(recent, len(n.times)-keptTimes))
	sorted := make([]time.Duration, 0, keptTimes)
	for _, t := range n.times {
		sorted = append(sorted, t.took)
	}
	slices.Sort(sorted)
	n.median, n.ceiling = sorted[len(sorted)/2], sorted[len(sorted)-1-len(sorted)/keptTimes]
}

// statementTimes holds the recent times of one statement.
type statementTimes struct {
	key    Statement
	nodes  []nodeTimes
	seenAt cluster.Moment
	usual  time.Duration // usual slowly follows the lowest ceiling. It is 0 until there is one.
	// shortest is about the time on a node without load, or 0. It rises slowly, as the data grows.
	shortest time.Duration
	// compared is set once two nodes have run the statement.
	compared bool
}

func (s *statementTimes) on(node cluster.NodeID) *nodeTimes {
	for i := range s.nodes {
		if s.nodes[i].node == node {
			return &s.nodes[i]
		}
	}
	return nil
}

// suffices reports whether a node has run the statement often enough for a comparison.
func (s *statementTimes) suffices(n *nodeTimes) bool {
	return len(n.times) >= manyTimes || (len(n.times) >= fewTimes && s.key.ID != "")
}

func (s *statementTimes) add(t *Timing, now cluster.Moment) {
	if t.Outcome == Answered && (s.shortest == 0 || t.Took < s.shortest) {
		s.shortest = max(t.Took, 10*time.Microsecond)
	}
	switch n := s.on(t.Node); {
	case t.Outcome == Unfinished && (n == nil || t.Took <= n.ceiling): // Its time so far would flatter the node.
	case n == nil:
		s.nodes = append(s.nodes, nodeTimes{node: t.Node, times: []datedTime{{now, t.cost()}}, ceiling: t.cost()})
	default:
		n.times = append(n.times, datedTime{now, t.cost()})
	}
}

func (s *statementTimes) summarize(now cluster.Moment) {
	s.nodes = slices.DeleteFunc(s.nodes, func(n nodeTimes) bool { return n.age(now) > keptFor })
	lowest, known := failureTime, 0
	for i := range s.nodes {
		n := &s.nodes[i]
		n.summarize(now)
		if s.suffices(n) {
			lowest, known = min(lowest, n.ceiling), known+1
		}
	}
	s.shortest += s.shortest / 128
	s.compared = s.compared || known > 1
	switch {
	case known == 0:
	case s.usual == 0 || s.usual == failureTime:
		s.usual = lowest
	default:
		s.usual = min(max(lowest, s.usual-s.usual/10), s.usual+s.usual/10)
	}
}

// timeTable holds the recent times of all statements.
type timeTable map[Statement]*statementTimes

// record adds a period's reads, and returns the entry of each.
func (t timeTable) record(reads []Timing, now cluster.Moment) []*statementTimes {
	entries := make([]*statementTimes, len(reads))
	for i := range reads {
		entries[i] = t.entryOf(reads[i].Statement, now)
		entries[i].seenAt = now
		entries[i].add(&reads[i], now)
	}
	crowded := len(t) >= maxStatements
	for key, s := range t {
		switch unused := time.Duration(now - s.seenAt); {
		case unused == 0:
			s.summarize(now)
		case unused > 10*keptFor, crowded && (s.usual == 0 || unused > keptFor):
			delete(t, key)
		}
	}
	return entries
}

// costs returns Standings.Costs.
func (t timeTable) costs() map[string]time.Duration {
	costs := map[string]time.Duration{}
	for key, s := range t {
		if key.ID != "" && s.shortest > 0 {
			costs[key.ID] = max(costs[key.ID], s.shortest)
		}
	}
	return costs
}

func (t timeTable) entryOf(key Statement, now cluster.Moment) *statementTimes {
	if s := t[key]; s != nil {
		return s
	}
	if len(t) < maxStatements {
		t[key] = &statementTimes{key: key, seenAt: now}
	}
	key.ID = ""
	if t[key] == nil {
		t[key] = &statementTimes{key: key}
	}
	return t[key]
}

// comparison is what the other nodes' times say about one read of a standby.
type comparison struct {
	// best is the quickest other node, or nil. Its times may be from before whatever has delayed the read.
	best *nodeTimes
	// better is a node that was far quicker while the read ran, or nil.
	better *nodeTimes
	// doubtful is set if the read seems slow, and only the primary can show whether that is the standby's fault.
	doubtful bool
	// pace is the logarithm of the read's time over that of the quickest other standby, if hasPace is set.
	pace    float64
	hasPace bool
}

func (s *statementTimes) compare(t *Timing, snap *cluster.Snapshot, now cluster.Moment) (c comparison) {
	quickest := failureTime
	for i := range s.nodes {
		n := &s.nodes[i]
		if n.node == t.Node || !s.suffices(n) || !takesReads(snap, n.node) {
			continue
		}
		if c.best == nil || n.ceiling < c.best.ceiling {
			c.best = n
		}
		if n.age(now) > t.Took+BalancePeriod {
			continue
		}
		cost := t.cost()
		if n.node == snap.Primary { // A standby that is only crowded keeps its sessions; see readRouter.overflows.
			cost /= time.Duration(1 + t.Others)
		}
		if farSlower(cost, n.ceiling) {
			c.better = n
		}
		if n.node != snap.Primary {
			quickest = min(quickest, n.median)
		}
	}
	if quickest < failureTime && t.Outcome == Answered {
		const negligible = time.Millisecond
		c.pace, c.hasPace = math.Log2(float64(t.Took+negligible)/float64(quickest+negligible)), true
	}
	c.doubtful = c.better == nil && s.seemsSlow(t, snap.Primary)
	return c
}

// seemsSlow reports whether a read was far slower than its statement used to be. A frequent statement that only one standby
// has ever run seems slow too, unless it is quick, or so long that the primary should be spared it.
func (s *statementTimes) seemsSlow(t *Timing, primary cluster.NodeID) bool {
	if n := s.on(primary); n != nil {
		return farSlower(t.cost(), n.ceiling)
	}
	if own := s.on(t.Node); !s.compared && own != nil && len(own.times) >= manyTimes && own.median < maxUnfinished {
		if farSlower(min(own.median, t.cost()), slowMargin) {
			return true
		}
	}
	return s.usual != 0 && farSlower(t.cost(), s.usual)
}

// takesReads reports whether a node could take over reads from a standby.
func takesReads(snap *cluster.Snapshot, id cluster.NodeID) bool {
	return id != cluster.NoNode && snap.At(id).Weight > 0 && (id == snap.WritableNode() || snap.At(id).IsStandbyInUse())
}
