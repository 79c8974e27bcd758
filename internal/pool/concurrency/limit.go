// Package concurrency finds the number of concurrent transactions at which a PostgreSQL host performs
// best.
//
// With too many, the host loses time to contention: backends compete for processors, caches and locks,
// and each new backend has to set up its memory. With too few, the host is idle while responses are in
// transit. The optimum depends on processors, disks, the network and the workload, so a Limit finds it
// by experiment. A trial alternates short samples at the current limit with samples at half or twice
// that limit, and keeps the limit with the higher throughput. If transactions are not always queued,
// both limits have the same throughput, so the trial keeps the one with the lower latency.
package concurrency

import (
	"math"
	"time"
)

const (
	initialLimit = 8 // initialLimit is the limit before any trial.
	minLimit     = 4 // minLimit keeps a single slow transaction from having too much effect.

	// settleTime is the minimum wait after the limit changes, for earlier transactions to end and for
	// caches to adapt.
	settleTime = 10 * time.Millisecond
	sampleTime = 30 * time.Millisecond // sampleTime is the minimum duration of a sample.
	sampleSize = 20                    // sampleSize is the minimum number of transactions in a sample.

	// minGain is the smallest gain that changes the limit. Like the next three constants, it is a
	// difference of natural logarithms.
	minGain       = 0.03
	maxPairDiff   = 0.7  // maxPairDiff caps the result of one pair of samples, because other load also affects the host.
	workloadShift = 0.7  // workloadShift is the change in throughput that indicates a different workload.
	priorStdDev   = 0.35 // priorStdDev is the assumed standard deviation of pairs before any is measured.
	priorPairs    = 4    // priorPairs is the weight of priorStdDev, in pairs.
	maxPairs      = 24   // maxPairs is the number of sample pairs after which a trial is abandoned.

	// A trial costs more than its samples show, because backends that it has activated or left idle
	// need seconds to regain their speed. A round is one trial in each direction. After a round without
	// a gain, the backoff is at least backoffFactor times the duration of the round. It is also at
	// least minBackoff, doubled for each further such round up to maxBackoff.
	backoffFactor = 10
	minBackoff    = time.Second
	maxBackoff    = 16 * time.Second
)

// Limit is an adaptive limit on concurrent transactions. Its clock stops while no transaction is
// running.
type Limit struct {
	current      int // current is the limit outside trials; 0 means initialLimit.
	sample       sample
	trial        trial
	failedTrials int           // failedTrials counts the trials since the limit or the workload last changed.
	roundStart   time.Duration // roundStart is when the current round of two trials began.

	busyTime         time.Duration // busyTime is the Limit's clock.
	clockUpdatedAt   time.Duration // clockUpdatedAt is the caller's time when busyTime was last advanced.
	nextTrialAt      time.Duration // nextTrialAt is the earliest busyTime for the next trial.
	settleDuration   time.Duration // settleDuration is twice the average duration of a transaction.
	avgLogInterval   float64       // avgLogInterval is a moving average of sampleStats.logInterval.
	trialLogInterval float64       // trialLogInterval is avgLogInterval when the last failed trial ended.
}

// sample collects measurements for a short time under one limit.
type sample struct {
	began          time.Duration
	settled        bool
	ended          int
	inSystemSum    int // inSystemSum adds up the running and queued transactions each time one ends.
	endedWithQueue int // endedWithQueue counts the transactions that ended while others were queued.
}

// sampleStats is the result of a sample.
type sampleStats struct {
	logInterval    float64 // logInterval is the natural logarithm of the mean seconds between transaction ends.
	inSystem       float64 // inSystem is the mean number of running and queued transactions.
	queuedFraction float64 // queuedFraction is the fraction of transactions that ended while others were queued.
}

func (s *sample) stats(now time.Duration) sampleStats {
	n := float64(s.ended)
	return sampleStats{math.Log((now - s.began).Seconds() / n), float64(s.inSystemSum) / n, float64(s.endedWithQueue) / n}
}

// logLatency returns the logarithm of the mean transaction latency, including queue time, by Little's
// law.
func (s sampleStats) logLatency() float64 { return s.logInterval + math.Log(s.inSystem) }

// trialPhase says what the current sample measures.
type trialPhase int

const (
	noTrial           trialPhase = iota
	samplingCandidate            // The candidate is in effect.
	samplingBaseline             // The current limit is in effect again. This sample completes a pair.
)

// trial compares the current limit with a candidate.
type trial struct {
	phase     trialPhase
	limit     int  // limit is the candidate.
	saturated bool // saturated is set if transactions are almost always queued.
	// trialCost is the cost in the last sample under the candidate.
	trialCost    float64
	baselineCost float64 // baselineCost is the cost in the preceding sample under the current limit.

	pairs           int
	sum, sumSquares float64 // sum and sumSquares accumulate the candidate's extra cost in each pair.
}

// cost returns the logarithm of the time per transaction, which the trial minimizes. If the host is
// saturated, it ignores queue time, which then depends more on the clients than on the host.
func (t *trial) cost(o sampleStats) float64 {
	if t.saturated {
		return o.logInterval
	}
	return o.logLatency()
}

// Max returns the number of transactions that may run concurrently now.
func (l *Limit) Max() int {
	switch {
	case l.trial.phase == samplingCandidate:
		return l.trial.limit
	case l.current == 0:
		return initialLimit
	}
	return l.current
}

// Began records that a transaction has begun while no other was running.
func (l *Limit) Began(now time.Duration) { l.clockUpdatedAt = now }

// Ended records that a transaction has ended. running and queued count the other transactions.
func (l *Limit) Ended(now time.Duration, running, queued int) {
	l.busyTime += now - l.clockUpdatedAt
	l.clockUpdatedAt = now
	s := &l.sample
	if !s.settled {
		if l.busyTime-s.began >= max(settleTime, min(l.settleDuration, 10*settleTime)) {
			l.sample = sample{began: l.busyTime, settled: true}
		}
		return
	}
	s.ended++
	s.inSystemSum += running + queued + 1
	if queued > 0 {
		s.endedWithQueue++
	}
	if l.busyTime-s.began >= sampleTime && s.ended >= sampleSize {
		l.finishSample(s.stats(l.busyTime))
	}
}

// finishSample evaluates a finished sample and starts the next one.
func (l *Limit) finishSample(o sampleStats) {
	limit := l.Max()
	l.settleDuration = time.Duration(2 * math.Exp(o.logInterval) * min(float64(limit), o.inSystem) * float64(time.Second))
	t := &l.trial
	cost := t.cost(o)
	switch t.phase {
	case samplingCandidate:
		t.trialCost = cost
		t.phase = samplingBaseline
	case samplingBaseline:
		l.updateAverage(o)
		l.recordPair(t.trialCost - (t.baselineCost+cost)/2)
		if t.phase != noTrial { // The pair has not decided the trial.
			t.baselineCost = cost
			t.phase = samplingCandidate
		}
	case noTrial:
		l.updateAverage(o)
		if math.Abs(l.avgLogInterval-l.trialLogInterval) > workloadShift {
			l.failedTrials, l.nextTrialAt = 0, 0
		}
		if l.busyTime >= l.nextTrialAt {
			l.startTrial(o)
		}
	}
	l.sample = sample{began: l.busyTime, settled: l.Max() == limit}
}

func (l *Limit) updateAverage(o sampleStats) {
	if l.avgLogInterval == 0 {
		l.avgLogInterval = o.logInterval
	}
	l.avgLogInterval += (o.logInterval - l.avgLogInterval) / 8
}

// startTrial starts a trial with twice or half the limit. If transactions are rarely queued, it tries
// half the observed concurrency instead. A candidate below minLimit counts as a failed trial.
func (l *Limit) startTrial(o sampleStats) {
	if l.failedTrials%2 == 0 {
		l.roundStart = l.busyTime
	}
	candidate := l.Max() * 2
	if o.queuedFraction < 1./8 {
		candidate = int(o.inSystem / 2)
	} else if l.failedTrials%2 == 1 {
		candidate = l.Max() / 2
	}
	if candidate < minLimit {
		l.abandonTrial()
		return
	}
	l.trial = trial{limit: candidate, phase: samplingCandidate, saturated: o.queuedFraction > 7./8}
	l.trial.baselineCost = l.trial.cost(o)
}

// recordPair records the candidate's extra cost in one pair of samples, and ends the trial once the
// result is significant. A lower limit needs less evidence than a higher one, because fewer backends
// stay faster than a short trial can show.
func (l *Limit) recordPair(diff float64) {
	t := &l.trial
	diff = max(-maxPairDiff, min(diff, maxPairDiff))
	t.pairs++
	t.sum += diff
	t.sumSquares += diff * diff
	n := float64(t.pairs)
	mean := t.sum / n
	stdErr := math.Sqrt((t.sumSquares - n*mean*mean + priorPairs*priorStdDev*priorStdDev) / (n - 1 + priorPairs) / n)
	switch {
	case mean+2*stdErr < -minGain, t.limit < l.Max() && t.pairs >= priorPairs && mean+stdErr < 0:
		l.current, l.failedTrials, l.nextTrialAt, l.trial = t.limit, 0, 0, trial{}
	case mean-stdErr > -minGain || t.pairs == maxPairs:
		l.abandonTrial()
	}
}

// abandonTrial ends a trial that showed no gain. After a failed trial in each direction it backs off,
// for longer each time.
func (l *Limit) abandonTrial() {
	l.trial = trial{}
	l.failedTrials++
	if l.failedTrials%2 == 0 {
		l.nextTrialAt = l.busyTime + max(backoffFactor*(l.busyTime-l.roundStart), min(minBackoff<<min(l.failedTrials/2-1, 10), maxBackoff))
	}
	l.trialLogInterval = l.avgLogInterval
}
