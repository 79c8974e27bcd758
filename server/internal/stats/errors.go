package stats

import (
	"context"
	"maps"
	"slices"

	"github.com/pgherd/pgherd/internal/report"
)

// maxTrackedCodes limits the distinct SQLSTATEs counted on one event loop, because functions can raise
// arbitrary codes.
const maxTrackedCodes = 500

// errorCounts counts the errors sent to the clients of one event loop, by SQLSTATE. Only that loop may
// access it.
type errorCounts map[string]uint64

func (c errorCounts) add(code string) {
	if _, known := c[code]; !known && len(c) >= maxTrackedCodes {
		code = code[:min(2, len(code))] + "000" // Count the error under its SQLSTATE class.
	}
	c[code]++
}

// ErrorCounts returns the number of errors sent to clients since startup, by SQLSTATE.
func (coll *Collector) ErrorCounts(ctx context.Context) ([]report.ErrorCount, error) {
	total := map[string]uint64{}
	err := coll.readLoops(ctx, func(w *Loop) {
		for code, n := range w.errorCounts {
			total[code] += n
		}
	})
	if err != nil {
		return nil, err // An event loop may still be adding to total.
	}
	var all []report.ErrorCount
	for _, code := range slices.Sorted(maps.Keys(total)) {
		all = append(all, report.ErrorCount{Code: code, Count: total[code]})
	}
	return all, nil
}

// CountError counts an error that is sent to a client.
func (l *Loop) CountError(code string) { l.errorCounts.add(code) }
