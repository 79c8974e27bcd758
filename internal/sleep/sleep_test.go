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
