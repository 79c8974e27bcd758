package routing

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
)

// Load counts the requests of this process that run on each node or queue for it. It is safe for concurrent use, and
// nil means that there are none.
type Load [cluster.MaxNodes]atomic.Int32

// On returns the number of requests on a node.
func (l *Load) On(id cluster.NodeID) int {
	if l == nil {
		return 0
	}
	return int(l[id].Load())
}

// pgherd does not know how many processors and disks a node has. It compares the time of each read with the shortest
// of its statement, and divides the excess among the requests that were there before it. A node with room for all of
// them has no friction, however many they are.

// minCrowd is how many other requests a node's reads must meet on average before their delay counts as load.
const minCrowd = 1.5

// delays holds what one period shows of a node's friction.
type delays struct {
	excess    []time.Duration
	shortest  []time.Duration // shortest has the shortest times of the same statements.
	alone     []time.Duration // alone has the excess of the reads that met at most one other request.
	others    int             // others is the sum of Timing.Others.
	statement Statement       // statement is one of those that have run.
}

func (d *delays) add(t *Timing, s *statementTimes) {
	if t.Outcome == Answered && s.shortest > 0 {
		d.excess, d.shortest = append(d.excess, max(0, t.Queued+t.Took-s.shortest)), append(d.shortest, s.shortest)
		d.others += t.Others
		if t.Others <= 1 {
			d.alone = append(d.alone, max(0, t.Took-s.shortest))
		}
		if s.shortest < maxUnfinished {
			d.statement = s.key
		}
	}
}

func (d *delays) crowd() float64 { return float64(d.others) / float64(max(1, len(d.excess))) }

// typical returns a mean in which the largest tenth counts only as much as the next value. Those are reports, waits
// for locks, and executions with expensive parameters.
func typical(times []time.Duration) (mean time.Duration) {
	slices.Sort(times)
	for _, t := range times {
		mean += min(t, times[(len(times)-1)*9/10]) / time.Duration(len(times))
	}
	return mean
}

// frictionMeter holds the moving averages of Standing.Friction and Standings.TypicalCost.
type frictionMeter struct {
	byNode [cluster.MaxNodes]time.Duration
	cost   time.Duration
	// spread is the excess that reads have without load, because their time depends on their parameters.
	spread  time.Duration
	trialAt time.Time
}

// observe applies a period in which reads have run.
func (m *frictionMeter) observe(results []periodResult) {
	var shortest, spreads []time.Duration
	for i := range results {
		d := &results[i].delays
		shortest = append(shortest, d.shortest...)
		if len(d.alone) >= manyTimes {
			spreads = append(spreads, typical(d.alone))
		}
	}
	m.spread -= m.spread / 64
	if len(spreads) > 0 {
		m.spread += (slices.Min(spreads) - m.spread) / 2
	}
	if len(shortest) > 0 {
		m.cost = typical(shortest)
	}
	for i := range results {
		m.measure(cluster.NodeID(i), &results[i].delays)
	}
}

// step applies a period and completes the standings. The averages stand still while no read runs.
func (m *frictionMeter) step(results []periodResult, p Period, next *Standings) {
	if p.Reads > 0 {
		m.observe(results)
	}
	next.TypicalCost, next.Tolerance = m.cost, max((m.cost+m.spread)/2, negligibleDelay)
	for i := range next.Nodes {
		d, n := &results[i].delays, &next.Nodes[i]
		n.Friction, n.Delay = m.byNode[i], time.Duration(float64(m.byNode[i])*d.crowd())
		if !isJudged(p.Snapshot, cluster.NodeID(i)) {
			continue
		}
		next.Congested = next.Congested || n.Friction > 0
		// If a standby has been crowded for as long as pgherd remembers, only the primary can show the shortest time.
		if d.crowd() > 2*fewRunning && p.Now.Sub(m.trialAt) >= trialRepeat && takesReads(p.Snapshot, p.Snapshot.Primary) {
			m.trialAt = p.Now
			next.offer(p.Snapshot.Primary, []Statement{d.statement})
		}
	}
}

// measure lets the friction rise quickly and fall slowly. It falls on a node without reads too, which then gets some.
func (m *frictionMeter) measure(id cluster.NodeID, d *delays) {
	var seen time.Duration
	if len(d.excess) >= fewTimes && d.crowd() >= minCrowd {
		seen = time.Duration(float64(max(0, typical(d.excess)-m.spread)) / d.crowd())
	}
	if mean := &m.byNode[id]; seen > *mean {
		*mean += (seen - *mean) / 2
	} else {
		*mean = (*mean - (*mean-seen)/5).Truncate(time.Microsecond)
	}
}
