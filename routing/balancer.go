package routing

import (
	"math"
	"slices"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
)

// The rule for a standby's share has two parts:
//
//   - A standby that is slower or busier than another one loses part of its weight, as in MaxScale's adaptive routing and
//     Envoy's weighted least request. That moves sessions only among the standbys.
//   - A standby whose reads are far worse than another node's sheds half of its sessions each second, until that ends or it has
//     none. One that was merely overloaded thus keeps what it can serve. An avoided standby gets a trial read now and then, and
//     after a good one its sessions return gradually, as in Envoy's outlier detection and slow start.

// BalancePeriod is how often Balancer.Step must be called.
const BalancePeriod = 500 * time.Millisecond

const (
	stepInterval  = time.Second // stepInterval is the time between two changes of a standby's share.
	roundInterval = time.Second // roundInterval is how often sessions reconsider their nodes.
	returnStep    = 1.0 / 8     // returnStep is the part of its sessions that a standby regains in a step.

	// A trial is due after readsPerTrial other reads, so that trials stay out of the 99th percentile, or else after
	// maxTrialInterval. It is offered every trialRepeat. If no read answers it within trialTimeout, the statements that
	// suffered no longer run, and the standby returns.
	readsPerTrial                               = 500
	maxTrialInterval, trialRepeat, trialTimeout = 12 * time.Second, 3 * time.Second, 8 * time.Second
	maxTrialStatements                          = 16

	// A standby's handicap grows while it costs twice as much as another, and shrinks below 1.3 times as much. The gap keeps
	// the shares steady. Both limits are logarithms.
	highCost, lowCost = 1, 0.4
	maxHandicap       = 8
	// fewRunning is how many running reads make no difference.
	fewRunning = 4
)

// Period is what pgherd has seen of the nodes' reads since the last Step.
type Period struct {
	Now      time.Time
	Snapshot *cluster.Snapshot
	Timings  []Timing // Timings is a random sample of each node's reads, and has all that are running.
	Reads    int      // Reads counts all reads that have ended.
}

// Balancer computes the Standings from what it is told of the reads. The zero value is ready to use.
type Balancer struct {
	times    timeTable
	friction frictionMeter
	standbys []standbyRecord // standbys is indexed by node.
	round    uint8
	roundAt  time.Time
}

// standbyRecord is what a Balancer remembers of one standby.
type standbyRecord struct {
	Standing
	started cluster.ServerStart

	worse, doubtful evidence
	changedAt       time.Time // changedAt is when Shed last changed, or the last trial failed.
	readsSince      int       // readsSince counts the reads of all nodes since then, while the standby is avoided.
	// trialDueAt and offeredAt are the times of the first and the last offer of the current trial.
	trialDueAt, offeredAt time.Time

	pace, running float64 // These are moving averages of comparison.pace and of the running reads.
	weighedAt     time.Time
}

// Step applies one period and returns the new standings. It performs no I/O.
func (b *Balancer) Step(p Period) *Standings {
	snap := p.Snapshot
	for len(b.standbys) < len(snap.Nodes) {
		b.standbys = append(b.standbys, standbyRecord{})
	}
	results := b.compare(p)
	next := &Standings{Nodes: make([]Standing, len(snap.Nodes)), Costs: b.times.costs()}
	for i := range snap.Nodes {
		n, r := &snap.Nodes[i], &b.standbys[i]
		if !isJudged(snap, n.ID) || n.Started.Differs(r.started) {
			*r = standbyRecord{}
			continue
		}
		r.started = n.Started
		r.weigh(&results[i], b.loadOf(n.ID, snap), p.Now)
		if r.Avoided() {
			next.offer(n.ID, r.awaitTrial(&results[i], p))
		} else if doubted := r.judge(&results[i], p.Now); takesReads(snap, snap.Primary) {
			next.offer(snap.Primary, doubted)
		}
		next.Nodes[i] = r.Standing
	}
	b.friction.step(results, p, next)
	if p.Now.Sub(b.roundAt) >= roundInterval {
		b.round, b.roundAt = b.round+1, p.Now
	}
	next.Round = b.round
	return next
}

func isJudged(snap *cluster.Snapshot, id cluster.NodeID) bool {
	return id != snap.Primary && takesReads(snap, id)
}

// periodResult sums up the comparisons of one standby's reads in one period.
type periodResult struct {
	worse, doubtful votes
	trouble         Trouble // trouble describes one of the worse reads.
	// passed and failed count the reads that qualify as trials.
	passed, failed int
	paces          []float64
	running        int
	delays         delays
}

// compare returns the results by node.
func (b *Balancer) compare(p Period) []periodResult {
	results, now := make([]periodResult, len(b.standbys)), cluster.MomentOf(p.Now)
	reads := make([]Timing, 0, len(p.Timings))
	for _, t := range p.Timings {
		if t.Outcome == Unfinished {
			results[t.Node].running++
		}
		if t.Outcome != Unfinished || (t.Took >= BalancePeriod && t.Took < maxUnfinished) {
			reads = append(reads, t)
		}
	}
	if b.times == nil {
		b.times = timeTable{}
	}
	for i, s := range b.times.record(reads, now) {
		results[reads[i].Node].delays.add(&reads[i], s)
		if t := &reads[i]; isJudged(p.Snapshot, t.Node) {
			c := s.compare(t, p.Snapshot, now)
			results[t.Node].add(t, s.key, c)
			if r := &b.standbys[t.Node]; r.Avoided() && covers(r.worse.statements, t.Statement) {
				results[t.Node].addTrial(t, c)
			}
		}
	}
	return results
}

func (r *periodResult) add(t *Timing, key Statement, c comparison) {
	if c.hasPace {
		r.paces = append(r.paces, c.pace)
	}
	switch {
	case c.better != nil:
		r.worse.addBad(t, key)
		r.trouble = Trouble{Fails: t.Outcome == Failed, Took: t.Took, Other: c.better.node, OtherTook: c.better.median}
	case c.doubtful:
		r.doubtful.addBad(t, key)
	case t.Outcome == Answered:
		// A few times elsewhere may all be of cheap executions, so most of the statement's reads must then be worse.
		scant := c.best != nil && len(c.best.times) < manyTimes
		r.worse.addGood(t, key, scant)
		r.doubtful.addGood(t, key, true)
	}
}

func (r *periodResult) addTrial(t *Timing, c comparison) {
	switch {
	case c.best != nil && farSlower(t.cost(), c.best.median) && t.cost() > c.best.ceiling, c.best == nil && c.doubtful:
		r.failed++
	case t.Outcome != Unfinished:
		r.passed++
	}
}

// judge changes how many sessions a standby sheds. It returns the statements that the primary should run for comparison.
func (r *standbyRecord) judge(result *periodResult, now time.Time) []Statement {
	r.worse.add(&result.worse, r.Shed > 0, now)
	r.doubtful.add(&result.doubtful, false, now)
	if len(result.worse.bad) > 0 {
		r.Trouble = result.trouble
	}
	switch {
	case now.Sub(r.changedAt) < stepInterval:
	case r.worse.convinces():
		r.Shed, r.changedAt = (1+r.Shed)/2, now
		if r.Shed > 1-returnStep { // An overloaded standby may be able to serve just the share with which it returns.
			r.avoid(now)
		}
	case r.Shed > 0 && now.Sub(r.worse.grewAt) > 2*stepInterval:
		r.Shed, r.changedAt = max(0, r.Shed-returnStep), now
	}
	if r.doubtful.convinces() && now.Sub(r.doubtful.grewAt) <= maxUnfinished {
		return r.doubtful.statements
	}
	return nil
}

func (r *standbyRecord) avoid(now time.Time) {
	r.Shed, r.changedAt, r.readsSince, r.trialDueAt, r.offeredAt = 1, now, 0, time.Time{}, time.Time{}
}

// awaitTrial is judge for an avoided standby. It returns the statements of which the standby should run one.
func (r *standbyRecord) awaitTrial(result *periodResult, p Period) []Statement {
	r.readsSince += p.Reads
	waited, offered := p.Now.Sub(r.changedAt), !r.trialDueAt.IsZero()
	due := waited >= maxTrialInterval || (r.readsSince >= readsPerTrial && waited >= stepInterval)
	switch {
	case result.failed > 0 && result.failed*goodPerBad > result.passed:
		r.avoid(p.Now)
	case offered && (result.passed > 0 || p.Now.Sub(r.trialDueAt) >= trialTimeout):
		r.Shed, r.changedAt, r.doubtful = 1-returnStep, p.Now, evidence{}
		r.worse.putOnProbation(p.Now)
	case due && p.Now.Sub(r.offeredAt) >= trialRepeat:
		r.offeredAt = p.Now
		if !offered {
			r.trialDueAt = p.Now
		}
		return r.worse.statements
	}
	return nil
}

// loadOf returns the logarithm of a standby's running reads over those of the least busy one, for equal weights.
func (b *Balancer) loadOf(id cluster.NodeID, snap *cluster.Snapshot) float64 {
	own := b.standbys[id].running
	least := own
	for i := range snap.Nodes {
		if other := &snap.Nodes[i]; isJudged(snap, other.ID) && b.standbys[i].Shed == 0 {
			least = min(least, b.standbys[i].running*snap.Nodes[id].Weight/other.Weight)
		}
	}
	return math.Log2((own + fewRunning) / (least + fewRunning))
}

// weigh changes the standby's handicap.
func (r *standbyRecord) weigh(result *periodResult, load float64, now time.Time) {
	const periods = 8 // The moving averages cover about so many.
	pace := 0.0
	if len(result.paces) >= fewTimes {
		slices.Sort(result.paces)
		pace = min(max(result.paces[len(result.paces)/2], -2*highCost), 2*highCost)
	}
	r.pace += (pace - r.pace) / periods
	r.running += (float64(result.running) - r.running) / periods
	switch cost := r.pace + load; {
	case now.Sub(r.weighedAt) < stepInterval:
	case cost > highCost:
		r.Handicap, r.weighedAt = min(r.Handicap+1, maxHandicap), now
	case cost < lowCost:
		r.Handicap, r.weighedAt = max(r.Handicap-1, 0), now
	}
}
