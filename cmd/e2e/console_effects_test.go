package e2e

import (
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// TestConsoleDoesNotPretend checks statements that could seem to have an effect which they lack.
func TestConsoleDoesNotPretend(t *testing.T) {
	t.Parallel()
	r := startRig(t, 1, "", pgtest.WithShape(pgtest.Managed())) // The test needs positions below 0/F0000000.
	r.awaitStreaming()
	says := func(sql, text string) bool {
		out, _ := r.psql("pgpool", sql)
		return strings.Contains(out, text)
	}
	r.mustPSQL("pgpool", "SET failover.auto = off; SET default_pool_size = 7")
	if !says("CHECK", "run RESET failover.auto") {
		t.Error("CHECK does not list a changed key")
	}
	if !says("RESET ALL", "has not reset") {
		t.Error("RESET ALL does not say that it leaves the keys")
	}
	_, err := r.open("pgpool", "options='-c default_transaction_read_only=on'").Exec(t.Context(), "DETACH NODE 1")
	if err == nil || !strings.Contains(err.Error(), "25006") {
		t.Errorf("a command on a read-only connection: %v", err)
	}
	r.mustPSQL("pgpool", "RESET failover.auto")
	r.expect("pgpool", "SHOW failover.auto", "true\n")
	r.expect("pgpool", "SHOW pool.size", "7\n")
	r.mustPSQL("pgpool", "RESET default_pool_size")
	if says("CHECK", "run RESET") {
		t.Error("CHECK lists a key that has been reset")
	}

	if !says("RECOVER NODE 1", "needs no recovery") {
		t.Error("a healthy standby was recovered")
	}
	r.expect("pgpool", "SELECT count(*) FROM pool_recovery", "0\n")

	for name, isCommand := range map[string]bool{"RECOVER NODE 1": true, "show pool_nodes": true, "CHECK": true,
		"check": false, "report reader": false} {
		login := r.open("pgpool", "").Config()
		login.User = name
		c, err := pgx.ConnectConfig(t.Context(), login)
		if err == nil {
			_ = c.Close(t.Context())
		}
		if refused := err != nil && strings.Contains(err.Error(), "is a console command"); refused != isCommand {
			t.Errorf("login as %q: %v", name, err)
		}
	}

	r.mustPSQL("bench", "SELECT 1 + 5 AS signed")
	r.mustPSQL("bench", "SELECT 1 + -5 AS signed")
	r.expect("pgpool", "SELECT calls FROM pool_statements WHERE query LIKE '%signed'", "2\n")

	// As text, the nodes' positions would sort before 0/F.
	r.expect("pgpool", `SELECT max(lsn) > '0/F', min(greatest(lsn, '0/F')) <> '0/F', min(lsn) LIKE '0/%',
		min(lsn || '') < '0/F', to_json(min(lsn))::text LIKE '"0/%' FROM pool_replication`, "t|t|t|t|t\n")
	r.expect("pgpool", `SELECT node_id FROM (SELECT node_id, lsn FROM pool_replication WHERE node_id = 0
		UNION SELECT 9, '0/F') AS both_rows ORDER BY lsn DESC`, "0\n9\n")
}
