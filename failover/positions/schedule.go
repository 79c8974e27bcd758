package positions

import (
	"cmp"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
)

const (
	idlePollInterval = time.Second            // idlePollInterval applies while no session needs a position.
	minPollInterval  = time.Millisecond       // minPollInterval paces the polls for which no statement waits.
	slowPollInterval = 64 * time.Millisecond  // slowPollInterval applies to a standby that makes no progress.
	demandWindow     = 500 * time.Millisecond // demandWindow is how long standbys are polled fast after the last demand.
	busyPollInterval = 4 * time.Millisecond   // busyPollInterval is the most that pollDemand.spacing returns.
	pollRetryDelay   = 250 * time.Millisecond // pollRetryDelay is the wait after an error.
	// stoppingPollInterval is the longest that a poller prolongs the primary's smart shutdown.
	stoppingPollInterval = 50 * time.Millisecond

	// distantRoundTrip is the quickest poll of a primary that counts as cluster.Sample.Distant.
	distantRoundTrip = 500 * time.Microsecond
)

// pollDemand holds the times after which sessions need samples.
type pollDemand struct {
	latest   time.Time // latest covers all requests.
	urgent   time.Time // urgent covers the requests for which a statement waits.
	standbys time.Time // standbys covers the requests that concern the standbys too.
	refresh  time.Time // refresh covers the requests for a single poll of the standbys.
	// maxInterval is 0 unless a limit on staleness needs more than a poll in idlePollInterval.
	maxInterval time.Duration
	usualLag    time.Duration // usualLag is that of the standby.
	lateness    time.Duration // lateness is the node's cluster.Sample.Lateness.
}

// spacing returns how far apart the polls of a busy node begin, so that more reads share each of them. Those reads
// would wait about as long for the node anyway.
func (d pollDemand) spacing() time.Duration {
	if d.lateness < minPollInterval {
		return 0
	}
	return min(d.lateness, busyPollInterval)
}

func (d pollDemand) idleInterval() time.Duration {
	return min(cmp.Or(d.maxInterval, idlePollInterval), idlePollInterval)
}

// pollSchedule decides when a node's position is polled next. It is a plain value.
type pollSchedule struct {
	last      time.Time // last is when the last poll began.
	lsn       cluster.LSN
	unchanged int // unchanged counts consecutive polls in which the node was behind and made no progress.
	failed    bool
}

// primaryDue returns when to poll the primary. That is at once if a statement waits for a newer sample
// than the last, and the primary is not busy.
func (p pollSchedule) primaryDue(d pollDemand) time.Time {
	switch {
	case p.failed:
		return p.last.Add(pollRetryDelay)
	case !d.urgent.Before(p.last):
		return p.last.Add(d.spacing())
	case !d.latest.Before(p.last):
		return p.last.Add(max(minPollInterval, d.spacing()))
	}
	return p.last.Add(d.idleInterval())
}

// standbyDue returns when to poll a standby. It is polled fast while it is behind target, the primary's
// newest sample, and a session has recently needed its position. The interval grows while the standby makes no progress.
func (p pollSchedule) standbyDue(target cluster.LSN, d pollDemand) time.Time {
	switch {
	case p.failed:
		return p.last.Add(pollRetryDelay)
	case p.lsn >= target:
	case d.standbys.Add(demandWindow).After(p.last):
		const pollsPerLag = 12 // More would hardly shorten a wait.
		return p.last.Add(min(max(minPollInterval<<min(p.unchanged/2, 16), d.usualLag/pollsPerLag, d.spacing()), slowPollInterval))
	case d.refresh.After(p.last):
		return p.last.Add(minPollInterval)
	}
	return p.last.Add(d.idleInterval())
}

// afterPoll returns the schedule after a poll that started at began and found lsn. target is the
// primary's newest position at that time.
func (p pollSchedule) afterPoll(began time.Time, lsn, target cluster.LSN) pollSchedule {
	next := pollSchedule{last: began, lsn: lsn}
	if lsn < target && lsn == p.lsn {
		next.unchanged = p.unchanged + 1
	}
	return next
}

// roundTrips estimates a node's round-trip time from the durations of its polls.
type roundTrips struct {
	// usual rises slowly, because a single slow poll says more about the scheduler than about the network. quickest
	// rises so slowly that a busy host does not look like a distant one.
	usual, quickest time.Duration
}

func (r roundTrips) after(took time.Duration) roundTrips {
	if r.usual == 0 {
		return roundTrips{took, took}
	}
	return roundTrips{min(took, r.usual+r.usual/8), min(took, r.quickest+r.quickest/256)}
}

// afterFailure returns the schedule after a failed poll.
func (p pollSchedule) afterFailure(began time.Time) pollSchedule {
	return pollSchedule{last: began, lsn: p.lsn, failed: true}
}
