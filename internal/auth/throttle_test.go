package auth

import (
	"fmt"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
)

func TestThrottle(t *testing.T) {
	t.Parallel()
	var th throttle
	now := time.Now()
	guesser := source{"10.0.0.1", "ann"}
	var waits []time.Duration
	for { // All guesses arrive at once, as on parallel connections.
		wait, ok := th.schedule(guesser, now)
		if !ok {
			break
		}
		waits = append(waits, wait)
	}
	const want = "[0s 0s 0s 0s 0s 100ms 300ms 700ms 1.5s 2.5s 3.5s 4.5s 5.5s 6.5s 7.5s 8.5s 9.5s]"
	if got := fmt.Sprint(waits); got != want {
		t.Errorf("the responses are delayed by %s, want %s", got, want)
	}
	for i := range 3 * maxTracked {
		th.schedule(source{"10.0.0.1", fmt.Sprint(i)}, now)
	}
	if len(th.sources) > maxTracked {
		t.Errorf("%d sources are tracked", len(th.sources))
	}
	for _, other := range []source{{"10.0.0.2", "ann"}, {"10.0.0.1", "bob"}} {
		if wait, ok := th.schedule(other, now); wait != 0 || !ok {
			t.Errorf("%v waits %v", other, wait)
		}
	}
	if wait, _ := th.schedule(guesser, now.Add(time.Hour)); wait != 0 || th.sources[guesser].count != 1 {
		t.Errorf("an hour later the source waits %v with %+v", wait, th.sources[guesser])
	}
}

// TestRightPasswordNeverWaits checks that a successful login is answered at once, however many failures of the
// same user at the same address are waiting.
func TestRightPasswordNeverWaits(t *testing.T) {
	t.Parallel()
	a, peer := New(Policy{}, nil, hclog.NewNullLogger()), PeerAt("10.0.0.1:4000")
	var slept time.Duration
	sleep := func(d time.Duration) error { slept += d; return nil }
	for a.throttleLogin(sleep, peer, "ann", true) == nil {
	}
	if slept == 0 {
		t.Error("no failure was delayed")
	}
	slept = 0
	if err := a.throttleLogin(sleep, peer, "ann", false); err != nil || slept > 0 {
		t.Errorf("the right password waits %v and gets %v", slept, err)
	}
	a.failures.schedule(source{"10.0.0.1", "bob"}, time.Now())
	a.failures.forget(time.Now().Add(2 * forgetAfter))
	if len(a.failures.sources) > 0 {
		t.Errorf("old failures are kept: %v", a.failures.sources)
	}
}
