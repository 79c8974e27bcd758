package member

import (
	"context"
	"testing"
	"time"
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

// TestRoleHooksAfterTakeover checks that a leader's new process runs the follower hook only if it is not elected.
func TestRoleHooksAfterTakeover(t *testing.T) {
	t.Parallel()
	for elected, patience := range map[bool]time.Duration{true: time.Hour, false: time.Millisecond} {
		ctx, stop := context.WithCancel(t.Context())
		var roles []bool
		r := roleHooks{changes: make(chan bool, 1), command: func(leads bool) (name, command string) {
			roles = append(roles, leads)
			stop()
			return "", ""
		}}
		if r.inherit(true, patience); elected {
			r.setLeader(true)
		}
		if r.loop(ctx); roles[0] != elected {
			t.Errorf("elected: %v; the hooks ran for %v", elected, roles)
		}
	}
}
