package e2e

import (
	"strings"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// TestOlderColumns checks that the pgbouncer database has the legacy columns that exporters for old
// PgBouncer versions expect, and that the pgpool database has only the current columns.
func TestOlderColumns(t *testing.T) {
	t.Parallel()
	r := startRig(t, 0, "databases: {postgres: {}}\n")
	r.awaitPrimary(-1)
	r.mustPSQL("postgres", "SELECT 1")
	for _, c := range []struct{ database, command, last string }{
		{"pgbouncer", "SHOW STATS", "total_requests"}, {"pgpool", "SHOW STATS", "avg_bind_count"},
		{"pgbouncer", "SHOW DATABASES", "reserve_pool"}, {"pgpool", "SHOW DATABASES", "disabled"},
	} {
		head, _, _ := strings.Cut(r.psqlCommands(c.database, c.command), "\n")
		columns := strings.Split(head, "|")
		if got := strings.TrimSpace(columns[len(columns)-1]); got != c.last {
			t.Errorf("%s in %s ends with %s, want %s", c.command, c.database, got, c.last)
		}
	}
	// The session of an earlier psql counts until pgherd has noticed its end.
	pgtest.Await(t, 10*time.Second, "SHOW POOLS to show the console with one client", func() bool {
		return strings.Contains(r.psqlCommands("pgbouncer", "SHOW POOLS"), "\n pgbouncer | pgbouncer |         1 |")
	})
}

// TestStrictCompatibility checks the answers that current exporters need.
func TestStrictCompatibility(t *testing.T) {
	t.Parallel()
	r := startRig(t, 0, "")
	r.mustPSQL("pgpool", "SET console.strict_compatibility = true")
	for command, last := range map[string]string{"SHOW STATS": "avg_bind_count", "SHOW DATABASES": "disabled"} {
		if head, _, _ := strings.Cut(r.psqlCommands("pgbouncer", command), "\n"); !strings.HasSuffix(strings.TrimSpace(head), last) {
			t.Errorf("%s has the columns %s", command, head)
		}
	}
	if got := r.mustPSQL("bench", "SHOW POOL_VERSION"); got != "4.7.0 (pgherd "+version+")\n" {
		t.Errorf("SHOW POOL_VERSION is %s", got)
	}
}
