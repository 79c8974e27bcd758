package server

import (
	"context"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// TestPythonClients checks that typical uses of psycopg2 and psycopg 3 work with a small pool, in
// session and transaction mode.
func TestPythonClients(t *testing.T) {
	t.Parallel()
	for name, mode := range map[string]config.PoolMode{"session": config.PoolSession, "transaction": config.PoolTransaction} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, func(s *rigConfig) { s.Pool.Mode, s.pools.Size, s.loops = mode, 3, 2 })
			for _, script := range []string{"psycopg2_client.py", "psycopg_client.py"} {
				ctx, stop := context.WithTimeout(t.Context(), 4*time.Minute)
				defer stop()
				out, err := exec.CommandContext(ctx, pgtest.Python(t, strings.TrimSuffix(script, "_client.py")), "testdata/clients/"+script, r.dsn()).CombinedOutput()
				if err != nil || strings.TrimSpace(string(out)) != "ok" {
					t.Errorf("%s: %v\n%s", script, err, out)
				}
			}
		})
	}
}

// TestPsqlScript checks that a psql script works that uses COPY, savepoints, prepared statements and
// meta-commands.
func TestPsqlScript(t *testing.T) {
	t.Parallel()
	r := newRig(t, withPoolSize(2))
	cmd := exec.Command("psql", r.dsn(), "-X", "-At", "-q", "-v", "ON_ERROR_STOP=1", "-f", "testdata/clients/psql.sql")
	out, err := cmd.CombinedOutput()
	const want = "3\n2\n1|one\n2|two\nb\nyes\n42\n10\n11\n12\nx|text\ny|integer\n"
	if err != nil || string(out) != want {
		t.Errorf("psql: %v\ngot  %q\nwant %q", err, out, want)
	}
}
