package positions

import (
	"sort"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
)

const (
	idlePollInterval = time.Second            // idlePollInterval applies while no session needs a position.
	minPollInterval  = time.Millisecond       // minPollInterval paces the polls for which no statement waits.
	slowPollInterval = 64 * time.Millisecond  // slowPollInterval applies to a standby that makes no progress.
	demandWindow     = 2 * time.Second        // demandWindow is how long standbys are polled fast after the last demand.
	pollRetryDelay   = 250 * time.Millisecond // pollRetryDelay is the wait after an error.

	// distantRoundTrip is the quickest poll of a primary that counts as cluster.Sample.Distant.
	distantRoundTrip = 500 * time.Microsecond
)

// pollDemand holds the times after which sessions need samples.
type pollDemand struct {
	latest   time.Time // latest covers all requests.
	urgent   time.Time // urgent covers the requests for which a statement waits.
	standbys time.Time // standbys covers the requests that concern the standbys too.
}

// pollSchedule decides when a node's position is polled next. It is a plain value.
type pollSchedule struct {
	last      time.Time // last is when the last poll began.
	lsn       cluster.LSN
	unchanged int // unchanged counts consecutive polls in which the node was behind and made no progress.
	failed    bool
}

// primaryDue returns when to poll the primary. That is at once if a statement waits for a newer sample
// than the last.
func (p pollSchedule) primaryDue(d pollDemand) time.Time {
	switch {
	case p.failed:
		return p.last.Add(pollRetryDelay)
	case !d.urgent.Before(p.last):
		return p.last
	case !d.latest.Before(p.last):
		return p.last.Add(minPollInterval)
	}
	return p.last.Add(idlePollInterval)
}

// standbyDue returns when to poll a standby. It is polled fast while it is behind target, the primary's
// newest sample, and a session has recently needed its position. The interval grows while the standby makes no progress.
func (p pollSchedule) standbyDue(target cluster.LSN, d pollDemand) time.Time {
	switch {
	case p.failed:
		return p.last.Add(pollRetryDelay)
	case p.lsn >= target || !d.standbys.Add(demandWindow).After(p.last):
		return p.last.Add(idlePollInterval)
	}
	return p.last.Add(min(minPollInterval<<min(p.unchanged/2, 16), slowPollInterval))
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

const (
	historySize = 16 << 10
	// historyGap is the minimum time between entries, so the history spans at least 16 s.
	historyGap = time.Millisecond
)

// lsnHistory remembers the primary's recent positions, to compute a standby's lag as a time.
type lsnHistory struct {
	samples []lsnSample // samples becomes a ring buffer once it has historySize entries.
	first   int         // first is the index of the oldest sample.
	newest  cluster.LSN
}

// lsnSample records when the primary was first seen at a position.
type lsnSample struct {
	at  time.Time
	lsn cluster.LSN
}

func (h *lsnHistory) sample(i int) *lsnSample { return &h.samples[(h.first+i)%len(h.samples)] }

// add records a sample of the primary. Samples must arrive in order.
func (h *lsnHistory) add(at time.Time, lsn cluster.LSN) {
	if len(h.samples) > 0 && lsn <= h.newest {
		return
	}
	h.newest = lsn
	if n := len(h.samples); n > 0 && at.Sub(h.sample(n-1).at) < historyGap {
		h.sample(n - 1).lsn = lsn
		return
	}
	if len(h.samples) < historySize {
		h.samples = append(h.samples, lsnSample{at, lsn})
		return
	}
	h.samples[h.first] = lsnSample{at, lsn}
	h.first = (h.first + 1) % historySize
}

// lag returns how long before at the primary is known to have passed lsn, or 0 if it has not. The
// result is too low if the history does not reach back far enough.
func (h *lsnHistory) lag(at time.Time, lsn cluster.LSN) time.Duration {
	i := sort.Search(len(h.samples), func(i int) bool { return h.sample(i).lsn > lsn })
	if i == len(h.samples) {
		return 0
	}
	return max(at.Sub(h.sample(i).at), 0)
}
