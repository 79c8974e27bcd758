package sleep

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

func TestWhileAdvancing(t *testing.T) {
	t.Parallel()
	const limit = 10 * time.Second
	for name, test := range map[string]struct {
		sample func(time.Duration) string
		want   time.Duration
	}{
		"stands still":      {func(time.Duration) string { return "a" }, limit},
		"sometimes fails":   {func(d time.Duration) string { return []string{"a", ""}[d/(2*time.Second)%2] }, limit},
		"stalls in an hour": {func(d time.Duration) string { return min(d, time.Hour).String() }, time.Hour + limit},
	} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			sample := func(context.Context) string { return test.sample(time.Since(began)) }
			ctx, stop := WhileAdvancing(t.Context(), limit, sample)
			defer stop()
			derived, cancel := context.WithCancel(ctx)
			defer cancel()
			<-derived.Done()
			if time.Since(began) != test.want || !errors.Is(derived.Err(), context.DeadlineExceeded) {
				t.Errorf("%s: %v after %v, want a timeout after %v", name, derived.Err(), time.Since(began), test.want)
			}
		})
	}
}
