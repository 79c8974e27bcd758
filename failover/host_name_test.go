package failover

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/pgherd/pgherd/failover/decide"
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/dns"
)

// TestHostNameMoves checks that only a lookup that lacks a known address makes the monitor reconnect.
func TestHostNameMoves(t *testing.T) {
	t.Parallel()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	m := newMonitor(cluster.Node{Host: "db.example"}, newSharedConfig(decide.DefaultConfig()), nil, nil)
	m.dns = new(dns.Name)
	lookups := []struct {
		found []string
		err   error
		moves bool
	}{
		{found: []string{"127.0.0.1"}},
		{found: []string{"127.0.0.2", "127.0.0.1"}},
		{err: errors.New("server misbehaving")},
		{},
		{found: []string{"127.0.0.2"}, moves: true},
		{found: []string{"127.0.0.2"}},
	}
	next := 0
	m.dns.Resolve = func(context.Context, string) ([]string, error) {
		if got := m.wakeup.takeReconnect(); next > 0 && next <= len(lookups) && got != lookups[next-1].moves {
			t.Errorf("after lookup %d, the monitor reconnects: %v", next-1, got)
		}
		next++
		if next > len(lookups) {
			stop()
			return nil, context.Canceled
		}
		return lookups[next-1].found, lookups[next-1].err
	}
	m.watchHostName(ctx, time.Microsecond)
	if moves := m.dns.Moves(); moves != 1 {
		t.Errorf("%d moves, want 1", moves)
	}
}
