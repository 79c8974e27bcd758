package sleep

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestEveryKeepsItsPeriod(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 2900*time.Millisecond)
		defer cancel()
		began := time.Now()
		var ticks []time.Duration
		for now := range Every(ctx, time.Second) {
			ticks = append(ticks, now.Sub(began))
			time.Sleep(300 * time.Millisecond)
		}
		if want := []time.Duration{time.Second, 2 * time.Second}; !slices.Equal(ticks, want) {
			t.Errorf("the ticks came after %v, want %v", ticks, want)
		}
	})
}

func TestPausesEndTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(30 * time.Millisecond)
		for asked, want := range map[time.Duration]time.Duration{20: 20, 100: 70, 125: 70, 500: 470, 570: 570} {
			if got := Aligned(asked * time.Millisecond); got != want*time.Millisecond {
				t.Errorf("a pause of %d ms takes %v, want %d ms", asked, got, want)
			}
		}
	})
}
