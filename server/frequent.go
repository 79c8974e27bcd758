package server

import (
	"hash/maphash"
	"strings"
	"time"

	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/sqlparse"
)

// Without pool.reuse_simple_queries a Query has a template (template.go) only if its client can't
// tell, and it comes so often that the server gains by it:
//
//   - It has one sensible plan, whatever the values: it finds a row by its key, or inserts VALUES.
//   - A read can be sent again as it stands if the server objects to the template.
//   - A write can't, so there must be nothing to object to: it returns no columns that might have
//     changed, and its values are numbers, whose types don't follow from the table. It is in a
//     transaction block, for outside of one Execute is answered before the commit, a Query behind it.
//   - Nobody keeps the texts of statements for the values in them.

// unnoticed reports whether all of that holds which the facts of a Query can tell.
func (u encoder) unnoticed(f *sqlparse.Facts) bool {
	s := u.session
	switch {
	case len(f.Lookup) == 0 && !f.Values:
		return false
	case f.Kind == sqlparse.Select && (f.Traits.Has(sqlparse.Writes) || !u.rescue().repeatable()):
		return false
	case f.Kind != sqlparse.Select && s.tx.status != wire.TxActive:
		return false
	}
	c := s.catalogUser().catalog()
	return !c.MayKeepText(f) && (f.Values || c.FindsRow(f))
}

// unfit reports whether a server objects to a template that nobody has asked for, and the Query can
// be sent as it stands. Then it succeeds, or the error is PostgreSQL's own about the client's text.
func (u rescue) unfit(e *wire.Error) bool {
	counted := u.pipeline.first().tally
	objects := strings.HasPrefix(e.Code, "22") || strings.HasPrefix(e.Code, "42") || e.Code == "0A000" // a value, a name or type, the columns
	if counted == nil || !objects {
		return false
	}
	counted.bar(u.session.now())
	return u.repeatable()
}

const (
	// frequentFrom is how often in a second a template has to come. Each server prepares it anew
	// every second, and plans the first five uses.
	frequentFrom = 100
	// barredFor is how long one is left alone that a server has objected to, which has cost the connection.
	barredFor = time.Minute
	// tallySlots is how many are counted at a time.
	tallySlots = 1024
)

// tallies counts how often templates come on one loop. Each has one slot, which it takes from
// another unless that is frequent or barred.
type tallies struct {
	seed  maphash.Seed
	slots []tally
}

type tally struct {
	hash   uint64
	from   time.Duration // the second begins in which it is counted; in the future while it is barred
	count  int32
	before int32 // in the second before
}

func newTallies() tallies { return tallies{maphash.MakeSeed(), make([]tally, tallySlots)} }

// frequent counts a template. It returns the tally of one that is frequent, else nil.
func (all tallies) frequent(body []byte, now time.Duration) *tally {
	hash := maphash.Bytes(all.seed, body)
	t := &all.slots[hash%uint64(len(all.slots))]
	t.age(now)
	switch {
	case now < t.from, t.hash != hash && t.frequent():
		return nil
	case t.hash != hash:
		*t = tally{hash: hash, from: now}
	}
	if t.count++; !t.frequent() {
		return nil
	}
	return t
}

func (t *tally) age(now time.Duration) {
	switch passed := now - t.from; {
	case passed >= 2*time.Second:
		t.from, t.count, t.before = now, 0, 0
	case passed >= time.Second:
		t.from, t.count, t.before = t.from+time.Second, 0, t.count
	}
}

func (t *tally) frequent() bool { return max(t.count, t.before) >= frequentFrom }

func (t *tally) bar(now time.Duration) { t.from, t.count, t.before = now+barredFor, 0, 0 }
