package sql_test

import (
	"testing"

	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
	"github.com/pgherd/pgherd/sql"
)

// TestNodeSettingsReportUnflushedCommits checks which values of synchronous_commit rule out the proof that a
// failover has lost nothing.
func TestNodeSettingsReportUnflushedCommits(t *testing.T) {
	t.Parallel()
	conn := pgtest.Cluster(t, 0).Conn(0)
	for value, want := range map[string]bool{"off": true, "local": true, "remote_write": true, "on": false, "remote_apply": false} {
		if _, err := conn.Exec(t.Context(), "SET synchronous_commit = "+sql.Literal(value)); err != nil {
			t.Fatal(err)
		}
		var got bool
		err := conn.QueryRow(t.Context(), sql.NodeSettings([]string{"max_connections"})).Scan(nil, &got, nil, nil, nil, nil, nil, nil, nil)
		if err != nil || got != want {
			t.Errorf("%s: got %v, %v; want %v", value, got, err, want)
		}
	}
}
