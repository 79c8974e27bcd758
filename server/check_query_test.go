package server

import (
	"testing"

	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/pool"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// TestCheckQuery checks that server_check_query runs on the node, and that a server connection is
// discarded if the query fails or leaves a transaction open.
func TestCheckQuery(t *testing.T) {
	t.Parallel()
	on := pgtest.Cluster(t, 0)
	for query, same := range map[string]bool{"select 1, 'of any size'": true, ";": true, "set timezone to 'Europe/Lisbon'": true, "begin": false, "select 1/0": false} {
		r := newRigOn(t, on, func(s *rigConfig) {
			s.Auth = config.AuthTrust
			s.pools.Limits = func(pool.Key) pool.Limits { return pool.Limits{Size: 1, CheckQuery: query} }
		})
		c := r.raw()
		pids := map[string]bool{}
		for range 3 {
			c.send(mQuery("select pg_backend_pid() + 0"))
			pids[c.replies(1)] = true
		}
		if want := map[bool]int{true: 1, false: 3}[same]; len(pids) != want {
			t.Errorf("%s: %d server connections, want %d", query, len(pids), want)
		}
	}
}
