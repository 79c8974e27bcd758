// Package sleep waits in a way that a context can interrupt.
package sleep

import (
	"context"
	"iter"
	"time"
)

// For waits for d or until ctx ends. It returns false if ctx has ended.
func For(ctx context.Context, d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}

// grid is the distance between the moments at which periodic work runs. To wake up costs an idle process more than such
// work does, so all of it shares these moments.
const grid = 100 * time.Millisecond

// Aligned shortens a pause in periodic work, so that it ends together with the others.
func Aligned(d time.Duration) time.Duration {
	if d < grid {
		return d
	}
	return d - time.Duration(time.Now().Add(d).UnixNano())%grid
}

// Period is For with an Aligned pause.
func Period(ctx context.Context, d time.Duration) bool { return For(ctx, Aligned(d)) }

// Every yields an Aligned tick in each period, until ctx ends.
func Every(ctx context.Context, period time.Duration) iter.Seq[time.Time] {
	return func(yield func(time.Time) bool) {
		ticker := time.NewTicker(Aligned(period))
		defer ticker.Stop()
		for {
			select {
			case <-ctx.Done():
				return
			case now := <-ticker.C:
				ticker.Reset(Aligned(period))
				if !yield(now) {
					return
				}
			}
		}
	}
}
