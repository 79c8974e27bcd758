package auth

import (
	"context"
	"maps"
	"sync"
	"time"

	"github.com/pgherd/pgherd/internal/auth/users"
)

const (
	freeFailures = 5                      // This many failed logins are answered at once.
	firstDelay   = 100 * time.Millisecond // The delay doubles with each further failure.
	maxDelay     = time.Second
	maxQueue     = 10 * time.Second // A failure that would wait longer gets another error, after maxDelay.
	forgetAfter  = 10 * time.Minute
	maxTracked   = 10000
)

// source is an address and a user name that logins have failed for.
type source struct{ host, user string }

type failures struct {
	count int
	next  time.Time // next is the earliest time of the next answer.
}

// throttle spaces out the answers to repeated failures, which slows down clients that retry in a loop. A correct
// password never waits, because many clients share an address, and some keep trying an old password.
type throttle struct {
	mu      sync.Mutex
	sources map[source]failures
}

// schedule records a failure and returns how long its answer must wait. If too many answers are
// waiting already, ok is false and the failure is not recorded.
func (t *throttle) schedule(s source, now time.Time) (wait time.Duration, ok bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	f, tracked := t.sources[s]
	if !tracked || now.Sub(f.next) > forgetAfter {
		f = failures{}
		t.evictIfFull(now)
	}
	wait = max(f.next.Sub(now), 0)
	if wait > maxQueue {
		return maxDelay, false
	}
	f.count++
	f.next = now.Add(wait + delayAfter(f.count))
	t.sources[s] = f
	return wait, true
}

func delayAfter(count int) time.Duration {
	if count < freeFailures {
		return 0
	}
	return min(firstDelay<<min(count-freeFailures, 10), maxDelay)
}

// evictIfFull bounds the table. The sources with the fewest failures are evicted first, so that logins
// with invented names do not push out a source that is being throttled.
func (t *throttle) evictIfFull(now time.Time) {
	if t.sources == nil {
		t.sources = map[source]failures{}
	}
	if len(t.sources) < maxTracked {
		return
	}
	for least := 1; len(t.sources) > maxTracked/2; least *= 2 {
		maps.DeleteFunc(t.sources, func(_ source, f failures) bool { return f.count <= least || now.Sub(f.next) > forgetAfter })
	}
}

func (t *throttle) reset(s source) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.sources, s)
}

// forget removes the sources whose failures no longer count.
func (t *throttle) forget(now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	maps.DeleteFunc(t.sources, func(_ source, f failures) bool { return now.Sub(f.next) > forgetAfter })
	if len(t.sources) == 0 {
		t.sources = nil // A map never shrinks.
	}
}

// throttleLogin waits until a failed login may be answered. A successful login ends the delays.
func (a *Authenticator) throttleLogin(sleep func(time.Duration) error, peer Peer, user string, failed bool) error {
	s := source{peer.host(), users.SanitizeName(user)}
	if !failed {
		a.failures.reset(s)
		return nil
	}
	wait, ok := a.failures.schedule(s, time.Now())
	if wait > 0 {
		if err := sleep(wait); err != nil {
			return err
		}
	}
	if !ok {
		return errThrottled(user)
	}
	return nil
}

// Throttle is for a port that checks passwords against a list of its own. It records whether the
// password was wrong, and if so waits until the client may be answered. An error replaces the usual refusal.
func (a *Authenticator) Throttle(ctx context.Context, peer Peer, user string, failed bool) error {
	return a.throttleLogin(blocking{ctx}.Sleep, peer, user, failed)
}

// blocking implements Await and Sleep for a login that has its own goroutine.
type blocking struct{ ctx context.Context }

func (blocking) Await(f func()) { f() }

func (b blocking) Sleep(d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-b.ctx.Done():
		return b.ctx.Err()
	}
}
