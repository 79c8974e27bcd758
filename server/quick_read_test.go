package server

import (
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/routing"
)

// TestQuickReads checks that a frequent read runs on the primary only while that is nearly idle, and only if
// the read takes no longer than a proof that the standby is fresh.
func TestQuickReads(t *testing.T) {
	t.Parallel()
	r := newRig(t, withStandbys(1), func(s *rigConfig) {
		s.Auth, s.Shared, s.Routing.CatchupWait = config.AuthTrust, true, testTimeout
	})
	const read = "select count(*) from generate_series(1, 20000)" // It takes more than a millisecond.
	c := r.connect("pgherd.consistency=global")
	isQuick := func() bool {
		count := func() (n uint64) {
			for _, route := range r.server.Routes() {
				if route.Reason == routing.QuickRead {
					n += route.Count
				}
			}
			return n
		}
		before := count()
		r.exec(c, read)
		return count() > before
	}
	for range 110 {
		if isQuick() {
			t.Fatal("a read that takes longer than a poll ran on the primary")
		}
	}

	r.detour.Store(int64(time.Hour)) // The way to a distant standby explains the time.
	await(t, isQuick)
	r.detour.Store(0)

	r.roundTrip.Store(int64(time.Hour))
	await(t, isQuick)
	await(t, func() bool {
		return strings.Contains(explainRoute(t, c, read, pgx.QueryExecModeSimpleProtocol), routing.QuickRead.String())
	})
	r.exec(c, "set pgherd.route = standby")
	if isQuick() {
		t.Error("a session that asks for a standby read on the primary")
	}
	r.exec(c, "reset pgherd.route")

	holder := r.cluster.Conn(0)
	mustExec(t, holder, "select pg_advisory_lock(1)")
	var blocked sync.WaitGroup
	for range maxIdleLoad {
		other := r.connect()
		blocked.Go(func() { execOrError(t, other, "select pg_advisory_xact_lock(1)") })
	}
	await(t, func() bool {
		return query[int](t, holder, "select count(*) from pg_locks where locktype = 'advisory' and not granted") == maxIdleLoad
	})
	if isQuick() {
		t.Error("a read ran on a busy primary")
	}
	mustExec(t, holder, "select pg_advisory_unlock(1)")
	blocked.Wait()
	await(t, isQuick)
}
