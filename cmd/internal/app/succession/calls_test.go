package succession

import (
	"context"
	"errors"
	"testing"

	"github.com/pgherd/pgherd/internal/config"
)

// TestCalls checks that a call returns the old process's error, is canceled there when its context ends,
// and does nothing when that process has exited.
func TestCalls(t *testing.T) {
	t.Parallel()
	p := &Predecessor{state: &takeoverState{Obeys: true, PID: 7}, outbox: make(chan message, 2), exited: make(chan struct{})}
	go func() { p.calls.finish(takeoverReply{Number: (<-p.outbox).Call.Number, Error: "refused"}) }()
	if _, err := p.call(t.Context(), takeoverCall{Do: "kill"}); err == nil || err.Error() != "old process 7: refused" {
		t.Errorf("a failed call: %v", err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	go func() {
		<-p.outbox
		cancel()
	}()
	if _, err := p.call(ctx, takeoverCall{Do: "settle"}); !errors.Is(err, context.Canceled) {
		t.Errorf("a canceled call: %v", err)
	}
	if c := (<-p.outbox).Call; c.Do != callCancel || c.Number != 2 {
		t.Errorf("the old process received %+v", c)
	}
	go func() {
		p.calls.finish(takeoverReply{Number: (<-p.outbox).Call.Number, Error: "event loop has stopped"})
	}()
	if _, err := p.call(t.Context(), takeoverCall{Do: "kill"}); err != nil {
		t.Errorf("a call just before the exit: %v", err)
	}
	close(p.exited)
	if _, err := p.call(t.Context(), takeoverCall{Do: "kill"}); err != nil || len(p.outbox) > 0 {
		t.Errorf("a call after the exit: %v, %d messages", err, len(p.outbox))
	}
}

// TestReleasedCalls checks that every call of an earlier version is known.
func TestReleasedCalls(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"pause", "resume", "reconnect", "settle", "renewed", "suspend", "kill", "kill client", "clients",
		"servers", "rules", "cancel statement", "running statements", "end transactions", "leave node"} {
		if commands[name].run == nil {
			t.Errorf("the call %q is not declared", name)
		}
	}
}

// TestOldProcessWithoutCalls checks that only the commands that promise a result for all clients fail when the old
// process does not support calls.
func TestOldProcessWithoutCalls(t *testing.T) {
	t.Parallel()
	s := NewSessions(Process{Cluster: config.DefaultCluster}, &Predecessor{state: &takeoverState{PID: 7}, exited: make(chan struct{})}, nil)
	for name, fails := range map[string]bool{callKill: true, callAwaitReleased: true, callSetRules: true, callClients: false, callPause: false} {
		if _, err := s.forward(t.Context(), takeoverCall{Do: name}); (err != nil) != fails {
			t.Errorf("%s: %v", name, err)
		}
	}
}
