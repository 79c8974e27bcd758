package member

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pgherd/pgherd/internal/sleep"
)

// TestInsist checks how long a host's shutdown waits for the leader.
func TestInsist(t *testing.T) {
	t.Parallel()
	const s, never = time.Second, time.Hour
	for name, test := range map[string]struct {
		takes      time.Duration    // takes is the duration of each request.
		failsUntil time.Duration    // Requests that begin earlier fail.
		noLease    [2]time.Duration // noLease is the period without a lease.
		succeeds   bool
		within     time.Duration
	}{
		"slow switchover":       {takes: 90 * s, succeeds: true, within: 90 * s},
		"slow first failure":    {takes: 40 * s, failsUntil: s, succeeds: true, within: 81 * s},
		"busy leader":           {failsUntil: 15 * s, succeeds: true, within: 16 * s},
		"election":              {failsUntil: 4 * s, noLease: [2]time.Duration{0, 4 * s}, succeeds: true, within: 5 * s},
		"lasting failure":       {failsUntil: never, within: 21 * s},
		"other hosts are off":   {failsUntil: never, noLease: [2]time.Duration{0, never}, within: 10 * s},
		"cut off while waiting": {takes: never, noLease: [2]time.Duration{30 * s, never}, within: 40 * s},
	} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			leased := func() bool { return time.Since(began) < test.noLease[0] || time.Since(began) >= test.noLease[1] }
			err := insist(t.Context(), leased, func(ctx context.Context) error {
				if fails := time.Since(began) < test.failsUntil; !sleep.For(ctx, test.takes) || fails {
					return errors.New("no switchover")
				}
				return nil
			})
			if (err == nil) != test.succeeds || time.Since(began) > test.within {
				t.Errorf("%s: got %v after %v", name, err, time.Since(began))
			}
		})
	}
}
