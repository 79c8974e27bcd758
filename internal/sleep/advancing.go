package sleep

import (
	"context"
	"time"
)

// samplesPerLimit is how often WhileAdvancing looks for progress within its limit.
const samplesPerLimit = 5

// WhileAdvancing is like context.WithTimeout, but the limit starts again whenever the result of sample changes.
// sample returns "" if it cannot tell, which is not progress. Quick work ends before its first call. stop waits
// for the last call.
func WhileAdvancing(parent context.Context, limit time.Duration, sample func(context.Context) string) (
	_ context.Context, stop func()) {
	ctx, timer, cancel := newExpiring(parent, limit)
	sampled := make(chan struct{})
	go func() {
		defer close(sampled)
		for last := ""; For(ctx, limit/samplesPerLimit); {
			if now := sample(ctx); now != "" && now != last {
				if last != "" {
					timer.Reset(limit)
				}
				last = now
			}
		}
	}()
	return ctx, func() {
		cancel()
		<-sampled
	}
}

// expiring reports the cause DeadlineExceeded as its error, because callers take Canceled for a user's request.
// It has a channel of its own, so that derived contexts inherit that error.
type expiring struct {
	context.Context
	done chan struct{}
}

// newExpiring returns a context that ends when the timer fires.
func newExpiring(parent context.Context, limit time.Duration) (context.Context, *time.Timer, context.CancelFunc) {
	inner, cancel := context.WithCancelCause(parent)
	timer := time.AfterFunc(limit, func() { cancel(context.DeadlineExceeded) })
	ctx := &expiring{inner, make(chan struct{})}
	context.AfterFunc(inner, func() {
		timer.Stop()
		close(ctx.done)
	})
	return ctx, timer, func() { cancel(nil) }
}

func (e *expiring) Done() <-chan struct{} { return e.done }

func (e *expiring) Err() error {
	err := e.Context.Err()
	if err != nil && context.Cause(e.Context) == context.DeadlineExceeded {
		return context.DeadlineExceeded
	}
	return err
}
