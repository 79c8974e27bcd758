package failover

import (
	"strings"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
	"github.com/pgherd/pgherd/sql"
)

// TestMonitoringIsNotLogged checks that a server with log_statement = all logs only the first health
// check and position query of a connection.
func TestMonitoringIsNotLogged(t *testing.T) {
	t.Parallel()
	r := newRig(t, 0)
	r.stop()
	r.pg.Exec(0, "ALTER SYSTEM SET log_statement = 'all'")
	r.pg.Reload(0)
	direct := r.pg.Conn(0)
	pgtest.Await(t, 10*time.Second, "the setting", func() (all bool) {
		err := direct.QueryRow(t.Context(), "SELECT current_setting('log_statement') = 'all'").Scan(&all)
		return err == nil && all
	})
	r.start()
	conn := r.pg.Conn(0)
	pgtest.Await(t, 20*time.Second, "queries on both connections", func() bool {
		busy := 0
		err := conn.QueryRow(t.Context(), `SELECT count(*) FROM pg_stat_activity
			WHERE application_name = 'pgherd' AND query_start > backend_start + interval '1 second'`).Scan(&busy)
		return err == nil && busy >= 2
	})
	log := r.pg.Instance(0).LogTail(10000)
	for what, query := range map[string]string{"health check": sql.Probe, "position": sql.Position} {
		first, _, _ := strings.Cut(query, "\n")
		if n := strings.Count(log, first); n > 1 {
			t.Errorf("the log has the %s query %d times", what, n)
		}
	}
	if !strings.Contains(log, "backend_start") {
		t.Error("the log has no statements of other sessions")
	}
}
