package server

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
	"github.com/pgherd/pgherd/server/catalog"
)

// TestAdvisoryLocksAreCounted checks that advisory locks are tracked in both protocols, without
// querying pg_locks when the results are conclusive. The server connection is released with the last
// lock.
func TestAdvisoryLocksAreCounted(t *testing.T) {
	t.Parallel()
	r := singleNodeRig(t, withPoolSize(1))
	r.cluster.Exec(0, "create function lock_it() returns void language sql as 'select pg_advisory_lock(9)'")
	r.cluster.Exec(0, "alter role bench set log_statement = 'all'")
	r.reconfigure(func(c *rigConfig) {
		c.Catalogs = catalog.Query{Credentials: r.cluster.Credentials(), Topology: r.topology}
	})
	r.awaitFirstCatalog()
	direct, err := r.cluster.Connect(t.Context(), 0, "postgres")
	if err != nil {
		t.Fatal(err)
	}
	defer direct.Close(t.Context())
	mustExec(t, direct, "set log_statement = 'none'")
	holder, other, asked := r.raw(), r.raw(), 0
	for _, send := range []func(sql string) []byte{mQuery, func(sql string) []byte { return concat(mUnnamed(sql), mSync()) }} {
		for _, step := range []struct {
			sql         string
			free, asked bool
		}{
			{"select pg_advisory_lock(1)", false, false},
			{"select pg_catalog.pg_try_advisory_lock(1, 2)", false, false},
			{"select pg_advisory_unlock(3)", false, false},
			{"select pg_advisory_unlock(1)", false, false},
			{"select pg_advisory_unlock(1, 2)", true, false},
			{"select pg_try_advisory_lock_shared(5)", false, false},
			{"select pg_advisory_unlock_all()", true, false},
			{"select lock_it()", false, true},
			{"select pg_advisory_unlock(9)", true, true},
			{"select pg_advisory_lock(1), 2", false, true},
			{"select pg_advisory_lock(1)", false, false},
			{"select pg_advisory_unlock(1)", false, true},
			{"select pg_advisory_unlock(1)", true, true},
		} {
			holder.send(send(step.sql))
			holder.until('Z')
			if step.asked {
				asked++
			}
			pgtest.Await(t, 5*time.Second, fmt.Sprintf("%s: free %t, asked %d times", step.sql, step.free, asked), func() bool {
				var held bool
				err := direct.QueryRow(t.Context(), "select exists (select from pg_locks where locktype = 'advisory')").Scan(&held)
				return err == nil && held != step.free && strings.Count(r.cluster.Instance(0).LogTail(10_000), "'advisory' AND pid") == asked
			})
			if step.free {
				other.do("select 'free'", "T D:free C:SELECT_1 Z:I")
			}
		}
	}
}
