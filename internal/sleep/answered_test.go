package sleep

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

// TestWhileAnswered checks that answers extend nested limits, and that silence ends them on time.
func TestWhileAnswered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		outer, cancel := WhileAnswered(t.Context(), 2*time.Second)
		defer cancel()
		inner, cancel := WhileAnswered(outer, time.Minute)
		defer cancel()
		began := time.Now()
		for range 10 {
			For(inner, time.Second)
			NoteAnswer(inner)
		}
		if <-inner.Done(); time.Since(began) != 12*time.Second || inner.Err() != context.DeadlineExceeded {
			t.Errorf("ended after %v with %v", time.Since(began), inner.Err())
		}
	})
}
