package livesql

import (
	"sort"

	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
)

func windowFunctions() map[string]any {
	return map[string]any{
		"row_number() int8":           windowFunction(func(_ *partition, i int) any { return int64(i + 1) }),
		"rank() int8":                 windowFunction(func(p *partition, i int) any { return int64(p.peersStart(i) + 1) }),
		"dense_rank() int8":           windowFunction(func(p *partition, i int) any { return int64(p.peerGroup[i] + 1) }),
		"percent_rank() float8":       windowFunction(func(p *partition, i int) any { return float64(p.peersStart(i)) / float64(max(len(p.rows)-1, 1)) }),
		"cume_dist() float8":          windowFunction(func(p *partition, i int) any { return float64(p.peersEnd(i)) / float64(len(p.rows)) }),
		"ntile(int4) int4":            windowFunction(ntile),
		"lag(any, int4?, any?) same":  windowFunction(func(p *partition, i int) any { return p.offsetValue(i, -1) }),
		"lead(any, int4?, any?) same": windowFunction(func(p *partition, i int) any { return p.offsetValue(i, 1) }),
		"first_value(any) same":       windowFunction(func(p *partition, i int) any { return p.nth(i, 1) }),
		"last_value(any) same":        windowFunction(func(p *partition, i int) any { return p.nth(i, -1) }),
		"nth_value(any, int4) same": windowFunction(func(p *partition, i int) any {
			n, known := p.rows[i].args[1].(int64)
			if known && n < 1 {
				panic(wire.NewError(sqlstate.InvalidArgumentForNthValue, "argument of nth_value must be greater than zero"))
			}
			return p.nth(i, int(n))
		}),
	}
}

// peersStart returns the number of rows that precede the peer group of row i.
func (p *partition) peersStart(i int) int { return sort.SearchInts(p.peerGroup, p.peerGroup[i]) }

// peersEnd returns the number of rows up to and including the last peer of row i.
func (p *partition) peersEnd(i int) int { return sort.SearchInts(p.peerGroup, p.peerGroup[i]+1) }

// ntile divides the rows into buckets. If they do not divide evenly, the first buckets get one extra
// row.
func ntile(p *partition, i int) any {
	if p.rows[i].args[0] != p.rows[0].args[0] {
		panic(unsupported("an argument of ntile that varies"))
	}
	buckets, known := p.rows[i].args[0].(int64)
	if !known {
		return nil
	}
	if buckets < 1 {
		panic(wire.NewError(sqlstate.InvalidArgumentForNtile, "argument of ntile must be greater than zero"))
	}
	size, more := int64(len(p.rows))/buckets, int64(len(p.rows))%buckets
	if bucket := int64(i) / (size + 1); bucket < more {
		return bucket + 1
	}
	return (int64(i)-more)/size + 1
}

// offsetValue implements lag, with a sign of -1, and lead, with a sign of 1.
func (p *partition) offsetValue(i, sign int) any {
	args := p.rows[i].args
	n, known := int64(1), true
	if len(args) > 1 {
		n, known = args[1].(int64)
	}
	at := i + sign*int(n)
	switch {
	case !known:
		return nil
	case at >= 0 && at < len(p.rows):
		return p.rows[at].args[0]
	case len(args) > 2:
		return args[2]
	}
	return nil
}

// nth returns the argument of the nth row in the frame of row i. A negative n counts from the end of
// the frame.
func (p *partition) nth(i, n int) any {
	from, to := p.frame(i)
	step, at := 1, from
	if n < 0 {
		step, at, n = -1, to-1, -n
	}
	for ; at >= from && at < to && n > 0; at += step {
		if p.isExcluded(i, at) {
			continue
		}
		n--
		if n == 0 {
			return p.rows[at].args[0]
		}
	}
	return nil
}
