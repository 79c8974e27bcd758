package routing

import "github.com/pgherd/pgherd/sqlparse"

const (
	// minTallied is how many reads a ReadTally needs for a result. It halves its counts at maxTallied, so
	// that it follows the recent reads.
	minTallied, maxTallied = 20, 2000
	maxKinds               = 8
)

// ReadTally counts how many of a database's recent reads the primary had to serve, and why.
type ReadTally struct {
	reads, kept int
	kinds       [maxKinds]keptRead // kinds has the most frequent of the kept reads.
}

type keptRead struct {
	facts  *sqlparse.Facts
	reason Reason
	count  int
}

// Add counts a read. It does not count as kept if the configuration or the client has chosen the primary, or if
// there is no standby.
func (t *ReadTally) Add(f *sqlparse.Facts, why Reason, onPrimary bool) {
	t.reads++
	if t.reads > maxTallied {
		t.reads, t.kept = t.reads/2, t.kept/2
		for i := range t.kinds {
			t.kinds[i].count /= 2
		}
	}
	if !onPrimary || !why.keepsFromStandbys() {
		return
	}
	t.kept++
	rarest := &t.kinds[0]
	for i := range t.kinds {
		k := &t.kinds[i]
		if k.facts != nil && k.reason == why && k.facts.ID() == f.ID() {
			k.count++
			return
		}
		if k.count < rarest.count {
			rarest = k
		}
	}
	*rarest = keptRead{f, why, 1}
}

func (r Reason) keepsFromStandbys() bool {
	switch r {
	case TokenPending, Behind, Cancelable, InBlock, Pinned:
		return true
	}
	return r <= Incomplete
}

// MostKept returns the most frequent kept read and the share of all kept ones, if most reads are kept. f is nil otherwise.
func (t *ReadTally) MostKept() (f *sqlparse.Facts, why Reason, percent int) {
	if t.reads < minTallied || 2*t.kept <= t.reads {
		return nil, 0, 0
	}
	top := t.kinds[0]
	for _, k := range t.kinds {
		if k.count > top.count {
			top = k
		}
	}
	return top.facts, top.reason, 100 * t.kept / t.reads
}
