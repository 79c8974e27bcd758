package member

import (
	"context"
	"testing"
)

// TestRoleHooks checks that a hook runs once for each change of role, and that the follower hook runs
// at startup and shutdown.
func TestRoleHooks(t *testing.T) {
	t.Parallel()
	ran := make(chan string, 10)
	r := roleHooks{changes: make(chan bool, 1), command: func(leads bool) (name, command string) {
		return "", map[bool]string{true: "leads", false: "follows"}[leads]
	}, run: func(_ context.Context, _, command string) { ran <- command }}
	ctx, stop := context.WithCancel(t.Context())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		r.loop(ctx)
	}()
	want := func(what string) {
		t.Helper()
		if got := <-ran; got != what {
			t.Errorf("ran hook %q, want %q", got, what)
		}
	}
	want("follows")
	r.setLeader(true)
	want("leads")
	r.setLeader(true)
	r.setLeader(false)
	want("follows")
	r.setLeader(true)
	want("leads")
	stop()
	<-ended
	want("follows")
	if len(ran) > 0 {
		t.Errorf("ran an extra hook %q", <-ran)
	}
}
