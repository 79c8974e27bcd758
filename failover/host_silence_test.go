package failover

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/sleep"
)

// TestHostSilence checks that only recent silence, with no answer since, replaces the wait for SSH.
func TestHostSilence(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var s hostSilence
		silent := func() error { return cluster.ErrHostUnreachable }
		expect := func(what string, want error) {
			t.Helper()
			slowHost := func(ctx context.Context) error { sleep.For(ctx, 3*time.Second); return nil }
			if err := s.reach(t.Context(), slowHost); err != want {
				t.Errorf("%s: %v, want %v", what, err, want)
			}
		}
		expect("no test", nil)
		s.run(silent)
		expect("recent silence", cluster.ErrHostUnreachable)
		time.Sleep(2 * silenceMaxAge)
		expect("old silence", nil)
		s.run(silent)
		s.run(func() error { return nil })
		expect("the host has answered since", nil)
		s.run(func() error { s.latest.Store(nil); return silent() })
		expect("the node has answered during the test", nil)
		go s.run(func() error { time.Sleep(time.Second); return silent() })
		synctest.Wait()
		expect("a running test", cluster.ErrHostUnreachable)
	})
}
