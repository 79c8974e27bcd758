package positions

import (
	"slices"
	"sort"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
)

const (
	historySize = 4 << 10
	// historyPrecision is by what part of its age an old entry of the history may be off.
	historyPrecision = 32
)

// lsnHistory remembers the primary's positions in one epoch, to compute a standby's lag as a time. The polls have
// gaps, and a standby may be behind the first of them, so there is a lower and an upper bound.
type lsnHistory struct {
	samples []lsnSample // samples has the oldest first, and gets sparser with age.
	newest  cluster.LSN
}

// lsnSample records the first and the last poll that found the primary at a position.
type lsnSample struct {
	from, until time.Time
	lsn         cluster.LSN
}

// add records a sample of the primary. Samples must arrive in order.
func (h *lsnHistory) add(at time.Time, lsn cluster.LSN) {
	if n := len(h.samples); n > 0 && lsn <= h.newest {
		h.samples[n-1].until = at
		return
	}
	if len(h.samples) == historySize {
		h.thin(at)
	}
	h.samples, h.newest = append(h.samples, lsnSample{at, at, lsn}), lsn
}

// thin removes the samples whose neighbors are close to each other for their age. That only loosens both bounds.
func (h *lsnHistory) thin(now time.Time) {
	kept, last := h.samples[:1], len(h.samples)-1
	for i := 1; i < last; i++ {
		if next := h.samples[i+1].from; next.Sub(kept[len(kept)-1].until) > now.Sub(next)/historyPrecision {
			kept = append(kept, h.samples[i])
		}
	}
	h.samples = append(kept, h.samples[last])
}

// lag returns how long before at the primary is known to have passed lsn, or 0 if it has not. completeAt is the last
// time at which it is known not to have passed it, or zero.
func (h *lsnHistory) lag(at time.Time, lsn cluster.LSN) (atLeast time.Duration, completeAt time.Time) {
	i := sort.Search(len(h.samples), func(i int) bool { return h.samples[i].lsn > lsn })
	if i > 0 {
		completeAt = h.samples[i-1].until
	}
	if i < len(h.samples) {
		atLeast = max(at.Sub(h.samples[i].from), 0)
	}
	return atLeast, completeAt
}

// lagMeter measures cluster.Sample.UsualLag. It follows a new position of the primary with polls of the standby, at
// doubling intervals. The median of a few such measurements ignores a single pause. It is a plain value.
type lagMeter struct {
	mark     cluster.Mark
	missed   time.Duration // missed is the mark's age at the last poll that did not find it.
	finished bool
	recent   [5]time.Duration
}

// follow begins a measurement, unless it has got this mark before.
func (m *lagMeter) follow(mark cluster.Mark) {
	if mark == m.mark {
		return
	}
	if m.missed > 0 && !m.finished {
		m.finish(m.missed)
	}
	m.mark, m.missed, m.finished = mark, 0, false
}

// due returns when the measurement needs the next poll.
func (m *lagMeter) due() (at time.Time, needed bool) {
	at = m.mark.Began
	if m.missed > 0 {
		at = at.Add(max(2*m.missed, minPollInterval))
	}
	return at, m.mark.LSN != 0 && !m.finished
}

// observe applies a poll of the standby.
func (m *lagMeter) observe(began time.Time, replayed cluster.LSN) {
	switch age := began.Sub(m.mark.Began); {
	case m.finished, m.mark.LSN == 0, age <= 0:
	case replayed >= m.mark.LSN:
		m.finish((m.missed + min(age, 2*m.missed)) / 2) // A poll that came late says nothing about the standby.
	case age >= cluster.LagInterval/2:
		m.finish(age)
	default:
		m.missed = age
	}
}

func (m *lagMeter) finish(lag time.Duration) {
	copy(m.recent[1:], m.recent[:])
	m.recent[0], m.finished = lag, true
}

func (m *lagMeter) usual() time.Duration {
	sorted := m.recent
	slices.Sort(sorted[:])
	return sorted[len(sorted)/2]
}
