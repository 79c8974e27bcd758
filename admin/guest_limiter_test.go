package admin

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pgherd/pgherd/internal/wire"
)

// TestGuestLimiter checks that queries of unprivileged users run one at a time, and that none takes
// longer than the timeout.
func TestGuestLimiter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newGuestLimiter()
		running, maxRunning := 0, 0
		run := n.limit(func(ctx context.Context, _ func(string)) ([][]any, error) {
			running++
			maxRunning = max(maxRunning, running)
			defer func() { running-- }()
			select {
			case <-time.After(3 * time.Second):
				return [][]any{{1}}, nil
			case <-ctx.Done():
				return nil, ctx.Err()
			}
		})
		errs := make(chan error, 3)
		began := time.Now()
		for range 3 { // The first query finishes, the second is canceled, and the third times out in the queue.
			go func() {
				_, err := run(t.Context(), nil)
				errs <- err
			}()
		}
		var timedOut int
		for range 3 {
			if e, ok := errors.AsType[*wire.Error](<-errs); ok && e.Code == "57014" {
				timedOut++
			}
		}
		if took := time.Since(began); timedOut != 2 || maxRunning != 1 || took != guestQueryTimeout {
			t.Errorf("%d timed out, %d ran at once, after %v", timedOut, maxRunning, took)
		}
		if _, err := run(t.Context(), nil); err != nil {
			t.Error("the limiter is still blocked:", err)
		}
	})
}

// TestOnlyGuestSelectsAreLimited checks that the limiter applies to an unprivileged user's SELECT, but
// not to SHOW or to stats users.
func TestOnlyGuestSelectsAreLimited(t *testing.T) {
	c := testConsole(&fakeEngines{})
	c.guestLimiter <- struct{}{}
	if _, err := serve(t, c).connect(t, "stats", nil).Exec(t.Context(), "SELECT * FROM pg_class"); err != nil {
		t.Error(err)
	}
	if _, err := serve(t, c).connect(t, "reader", nil).Exec(t.Context(), "SHOW POOL_NODES"); err != nil {
		t.Error(err)
	}
	short, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	if _, err := serve(t, c).connect(t, "reader", nil).Exec(short, "SELECT * FROM pg_class"); err == nil {
		t.Error("an unprivileged user bypassed the limiter")
	}
}
