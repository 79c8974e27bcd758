package sleep

import (
	"context"
	"time"
)

// A fixed timeout for a step with many round trips either fails on a distant or busy peer, or waits too long for a
// dead one. The contexts in this file limit each round trip instead. Packages node and host report the answers.

type answerKey struct{}

// OnAnswer returns a context for which NoteAnswer calls f, and the functions of its parents. f must not block.
func OnAnswer(parent context.Context, f func()) context.Context {
	return context.WithValue(parent, answerKey{}, func() {
		f()
		NoteAnswer(parent)
	})
}

// NoteAnswer reports that a peer has answered a request that was made with ctx.
func NoteAnswer(ctx context.Context) {
	if f, ok := ctx.Value(answerKey{}).(func()); ok {
		f()
	}
}

// WhileAnswered is like context.WithTimeout, but the limit starts again with every answer. A loop that polls
// therefore needs a limit of its own.
func WhileAnswered(parent context.Context, limit time.Duration) (context.Context, context.CancelFunc) {
	ctx, timer, cancel := newExpiring(parent, limit)
	return OnAnswer(ctx, func() { timer.Reset(limit) }), cancel
}
