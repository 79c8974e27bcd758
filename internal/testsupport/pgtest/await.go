package pgtest

import (
	"testing"
	"time"
)

// timeoutFactor multiplies every timeout, to allow for a busy host.
const timeoutFactor = 4

// Await polls cond until it is true. timeout is the time that this may take on an idle host; the test
// fails after timeoutFactor times as long. what completes the message "still waiting for ...".
func Await(t testing.TB, timeout time.Duration, what string, cond func() bool) {
	t.Helper()
	if !eventually(timeout, cond) {
		defer ExplainFailure(t)
		t.Fatalf("after %v still waiting for %s", timeoutFactor*timeout, what)
	}
}

// eventually polls cond with backoff and reports whether it became true within timeoutFactor times
// timeout.
func eventually(timeout time.Duration, cond func() bool) bool {
	deadline := time.Now().Add(timeoutFactor * timeout)
	for pause := time.Millisecond; ; pause = min(2*pause, 50*time.Millisecond) {
		began := time.Now()
		if cond() {
			return true
		}
		if time.Now().After(deadline) {
			return false
		}
		time.Sleep(max(pause, min(3*time.Since(began), 200*time.Millisecond))) // A condition that runs psql is expensive.
	}
}
