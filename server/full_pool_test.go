package server

import (
	"fmt"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/config"
)

// TestReadLeavesFullPool checks that a session's read runs on the other standby if its own has no free
// connection, also if it has already joined the queue.
func TestReadLeavesFullPool(t *testing.T) {
	t.Parallel()
	r := newRig(t, withStandbys(2), func(s *rigConfig) {
		s.Auth, s.Routing.CatchupWait, s.pools.Size = config.AuthTrust, testTimeout, 1
	})
	reader := r.connect()
	r.awaitReadOn(reader, "/*pgherd: node=1*/ select", 1)
	occupy := func(node int) *pgx.Conn {
		c := r.connect(fmt.Sprintf("options='-c pgherd.route=node=%d'", node))
		r.awaitReadOn(c, "select", node)
		r.exec(c, "begin isolation level repeatable read read only")
		r.exec(c, "select 1")
		return c
	}
	wantRead := func(node cluster.NodeID, read func()) {
		t.Helper()
		before := r.server.Selects(node)
		read()
		if r.server.Selects(node) == before {
			t.Fatalf("node %d did not serve the read", node)
		}
	}
	first := occupy(1)
	wantRead(2, func() { r.exec(reader, "select 1") })

	occupy(2)
	wantRead(1, func() {
		done := make(chan struct{})
		go func() {
			defer close(done)
			execOrError(t, reader, "select 1")
		}()
		r.awaitExchange(func(u *exchange) bool { return u.leasing.inQueue && u.leasing.route.Node == 2 })
		r.exec(first, "commit")
		<-done
	})
}
