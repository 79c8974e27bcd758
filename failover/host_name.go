package failover

import (
	"context"
	"net/netip"
	"time"

	"github.com/pgherd/pgherd/internal/sleep"
)

// resolveInterval is how often a node's host name is looked up, and the limit for each lookup.
const resolveInterval = 2 * time.Second

// watchHostName looks up the node's host name regularly until ctx ends. When the name has lost an
// address, the monitor reconnects. Its next report has a new value of Moves, which retires the other
// connections to the node.
func (m *monitor) watchHostName(ctx context.Context, interval time.Duration) {
	if _, err := netip.ParseAddr(m.node.Host); err == nil || m.node.UsesUnixSocket() {
		return
	}
	for seen := m.dns.moves.Load(); sleep.For(ctx, interval); {
		limited, cancel := context.WithTimeout(ctx, resolveInterval)
		_, _ = m.dns.refresh(limited, m.node.Host) // A failed lookup says nothing about the node.
		cancel()
		if moves := m.dns.moves.Load(); moves != seen {
			seen = moves
			m.wakeup.signal(true)
		}
	}
}
