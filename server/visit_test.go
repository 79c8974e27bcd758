package server

import (
	"errors"
	"testing"

	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/crash"
	"github.com/pgherd/pgherd/internal/reactor"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
	"github.com/pgherd/pgherd/server/internal/loops"
)

// TestClientsAreVisitedInChunks checks that the event loop can do other work while many sessions are
// visited.
func TestClientsAreVisitedInChunks(t *testing.T) {
	t.Parallel()
	const clients = 2*loops.ChunkSize + 10
	r := newRig(t, func(s *rigConfig) { s.Auth, s.Pool.MaxClients = config.AuthTrust, clients })
	for range clients {
		r.raw()
	}
	seen, between := 0, 0
	err := r.server.eachSession(t.Context(), func(c *session) {
		seen++
		if seen == 1 {
			c.worker.loop.Post(func() { between = seen })
		}
	})
	if err != nil || seen != clients || between == 0 || between > loops.ChunkSize {
		t.Errorf("%v; %d of %d clients were seen, %d before the loop did something else", err, seen, clients, between)
	}
	if all, err := r.server.Clients(t.Context()); err != nil || len(all) != clients {
		t.Errorf("%d of %d clients are reported: %v", len(all), clients, err)
	}
	if n, err := r.server.Kill(t.Context(), "bench"); err != nil || n != clients {
		t.Errorf("%d of %d clients were killed: %v", n, clients, err)
	}
	await(t, func() bool { return r.server.clients.Load() == 0 })
}

// TestPanicWhileListingClients checks that a session that cannot be described fails only the listing.
func TestPanicWhileListingClients(t *testing.T) {
	t.Parallel()
	pgtest.ExpectPanicIn(t, "server.(*session).report")
	r := newRig(t, func(s *rigConfig) { s.Auth = config.AuthTrust })
	r.raw()
	var conn *reactor.Conn
	swapConn := func() {
		if err := r.server.eachSession(t.Context(), func(c *session) { c.conn, conn = conn, c.conn }); err != nil {
			t.Fatal(err)
		}
	}
	swapConn()
	_, err := r.server.Clients(t.Context())
	swapConn()
	if !errors.Is(err, crash.ErrPanic) {
		t.Errorf("with a damaged session: %v", err)
	}
	if all, err := r.server.Clients(t.Context()); err != nil || len(all) != 1 {
		t.Errorf("afterward, %d clients are reported: %v", len(all), err)
	}
}
