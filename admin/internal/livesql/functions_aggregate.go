package livesql

import (
	"cmp"
	"math"
	"slices"

	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
)

func aggregateFunctions() map[string]any {
	return map[string]any{
		"count(any?) int8": counting,
		"sum(int4) int8":   folding(sum), "sum(int8) numeric": folding(sum), "sum(REAL) same": folding(sum), "sum(interval) same": folding(sum),
		"avg(INTEGER) numeric": averaging, "avg(REAL) same": averaging, "avg(interval) same": averaging,
		"min(ORDERED) same":         folding(func(a, b any) any { return extreme([]any{b, a}, -1) }),
		"max(ORDERED) same":         folding(func(a, b any) any { return extreme([]any{b, a}, 1) }),
		"bool_and every(bool) bool": folding(func(a, b any) any { return a == true && b == true }),
		"bool_or(bool) bool":        folding(func(a, b any) any { return a == true || b == true }),

		"stddev stddev_samp(float8) same":   varianceAggregate(1, squareRoot),
		"stddev stddev_samp(EXACT) numeric": varianceAggregate(1, squareRoot),
		"variance var_samp(float8) same":    varianceAggregate(1, identity),
		"variance var_samp(EXACT) numeric":  varianceAggregate(1, identity),
		"stddev_pop(float8) same":           varianceAggregate(0, squareRoot),
		"stddev_pop(EXACT) numeric":         varianceAggregate(0, squareRoot),
		"var_pop(float8) same":              varianceAggregate(0, identity),
		"var_pop(EXACT) numeric":            varianceAggregate(0, identity),

		"array_agg(any) array":                   collecting(false, firstOfEach),
		"string_agg(text, text) text":            collecting(true, stringAgg),
		"JSON_agg(encoded) JSON":                 collecting(false, func(rows [][]any) any { return jsonArray(firstOfEach(rows).([]any)...) }),
		"JSON_object_agg(encoded, encoded) JSON": collecting(false, jsonObjectAgg),

		// These aggregates take WITHIN GROUP. The sort expression is their first argument.
		"percentile_cont(float8, float8) float8": percentile(percentileCont), "percentile_cont(interval, float8) interval": percentile(percentileCont),
		"percentile_disc(ORDERED, float8) same": percentile(percentileDisc), "mode(ORDERED) same": collecting(true, mostFrequent),
	}
}

func counting() accumulator {
	n := int64(0)
	return accumulator{add: func(args []any) {
		if len(args) == 0 || args[0] != nil {
			n++
		}
	}, value: func() any { return n }}
}

// folding returns an aggregate that reduces its input with combine. It ignores NULLs.
func folding(combine func(a, b any) any) func() accumulator {
	return func() accumulator {
		var total any
		return accumulator{add: func(args []any) {
			switch {
			case total == nil:
				total = args[0]
			case args[0] != nil:
				total = combine(total, args[0])
			}
		}, value: func() any { return total }}
	}
}

func sum(a, b any) any {
	if i, ok := a.(interval); ok {
		return i.plus(b.(interval))
	}
	return plus(a, b)
}

// averaging implements avg with a sum and a count.
func averaging() accumulator {
	total, n := folding(sum)(), counting()
	return accumulator{add: func(args []any) { total.add(args); n.add(args) }, value: func() any {
		switch sum := total.value().(type) {
		case nil:
			return nil
		case interval:
			return sum.dividedBy(asFloat(n.value()))
		case float64:
			return cmp.Or(sum, 0) / asFloat(n.value()) // PostgreSQL starts with a positive zero.
		default:
			return asDecimal(sum).dividedBy(asDecimal(n.value()))
		}
	}}
}

// collecting returns an aggregate that stores all input rows and passes them to finish. If strict is
// true, it ignores rows whose first argument is NULL.
func collecting(strict bool, finish func(rows [][]any) any) func() accumulator {
	return func() accumulator {
		var rows [][]any
		size := 0
		return accumulator{collects: true, add: func(args []any) {
			if strict && args[0] == nil {
				return
			}
			rows = append(rows, args)
			for _, v := range args {
				text, _ := plain(v).(string)
				size += len(text)
			}
			if size > maxValue || len(rows) > maxRows {
				panic(tooLong())
			}
		}, value: func() any {
			if len(rows) == 0 {
				return nil
			}
			return finish(rows)
		}}
	}
}

func firstOfEach(rows [][]any) any {
	return mapSlice(rows, func(row []any) any { return row[0] })
}

// stringAgg implements string_agg. Each row holds a value and the separator that precedes it; the first
// row's separator is unused.
func stringAgg(rows [][]any) any {
	parts := []any{rows[0][0]}
	for _, row := range rows[1:] {
		parts = append(parts, row[1], row[0])
	}
	return joinNonNull("", parts)
}

func jsonObjectAgg(rows [][]any) any {
	var parts []any
	for _, row := range rows {
		parts = append(parts, jsonMember(row[0], row[1]))
	}
	return "{ " + joinNonNull(", ", parts) + " }"
}

func identity(x number) number { return x }

func squareRoot(x number) number {
	if d, ok := x.(decimal); ok {
		return d.root(d.scale)
	}
	return math.Sqrt(asFloat(x))
}

func exactVariance(rows [][]any, correction int) decimal {
	zero, n := asDecimal(int64(0)), int64(len(rows))
	total, squares := zero, zero
	for _, row := range rows {
		x := asDecimal(row[0])
		total, squares = total.plus(x), squares.plus(x.times(x))
	}
	spread := squares.times(asDecimal(n)).minus(total.times(total))
	if spread.value.Sign() == 0 {
		return zero
	}
	return spread.dividedBy(asDecimal(n * (n - int64(correction))))
}

// varianceAggregate returns an aggregate that computes the variance and applies finish to it.
// correction is subtracted from the row count: 1 for a sample, and 0 for a population.
func varianceAggregate(correction int, finish func(number) number) func() accumulator {
	return collecting(true, func(rows [][]any) any {
		if len(rows) <= correction {
			return nil
		}
		if _, isDouble := rows[0][0].(float64); !isDouble {
			return finish(exactVariance(rows, correction))
		}
		mean, squares := 0.0, 0.0
		for i, row := range rows { // This is Welford's method.
			off := asFloat(row[0]) - mean
			mean += off / float64(i+1)
			squares += off * (asFloat(row[0]) - mean)
		}
		return finish(squares / float64(len(rows)-correction))
	})
}

// percentile returns an aggregate that calls pick with the sorted rows and the fraction in the second
// argument. A fraction of 0 means the first value, and 1 the last.
func percentile(pick func(rows [][]any, fraction float64) any) func() accumulator {
	return collecting(false, func(rows [][]any) any {
		fraction, known := rows[0][1].(float64)
		rows = slices.DeleteFunc(slices.Clone(rows), func(row []any) bool { return row[0] == nil })
		switch {
		case !known:
			return nil
		case math.IsNaN(fraction) || fraction < 0 || fraction > 1:
			panic(wire.NewError(sqlstate.NumericValueOutOfRange, "percentile value %v is not between 0 and 1", fraction))
		case len(rows) == 0:
			return nil
		}
		return pick(rows, fraction)
	})
}

// percentileCont implements percentile_cont, which interpolates between adjacent values.
func percentileCont(rows [][]any, fraction float64) any {
	whole, part := math.Modf(fraction * float64(len(rows)-1))
	low, high := rows[int(whole)][0], rows[min(int(whole)+1, len(rows)-1)][0]
	if part == 0 {
		return low
	}
	if i, ok := low.(interval); ok {
		return i.plus(high.(interval).minus(i).times(part))
	}
	return asFloat(low) + (asFloat(high)-asFloat(low))*part
}

// percentileDisc implements percentile_disc.
func percentileDisc(rows [][]any, fraction float64) any {
	return rows[max(int(math.Ceil(fraction*float64(len(rows)))), 1)-1][0]
}

// mostFrequent implements mode. The rows are sorted, so equal values are adjacent.
func mostFrequent(rows [][]any) any {
	best, most, n := any(nil), 0, 0
	for i, row := range rows {
		n++
		if i > 0 && compare(row[0], rows[i-1][0]) != 0 {
			n = 1
		}
		if n > most {
			best, most = rows[i+1-n][0], n
		}
	}
	return best
}
