package server

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
	"github.com/pgherd/pgherd/server/catalog"
)

// knownDifferences lists the scripts of PostgreSQL's regression suite whose output depends on one backend or
// one server. Each is compared only up to the first line that contains the text.
var knownDifferences = map[string]string{
	// These views show what other sessions have prepared on the backend, and the slot of the test's standby.
	"prepare.sql": "FROM pg_prepared_statements", "sysviews.sql": "from pg_prepared_statements",
	"ddl.sql": "FROM pg_replication_slots", "permissions.sql": "FROM pg_replication_slots",
	// These scripts expect a backend without a library, without a temporary schema, with an outdated plan, and
	// with the counters of the session's own scans.
	"guc.sql": "SET plpgsql.extra_foo_warnings", "temp.sql": "PREPARE TRANSACTION 'twophase_search'",
	"plpgsql_cache.sql": "alter table c_mutable add column f1 float8", "stats.sql": "SELECT st.seq_scan >= pr.seq_scan",
	// These print rows in no particular order, an LSN, and what VACUUM could remove while a standby reads.
	"largeobject.sql": "SELECT pageno, data FROM pg_largeobject", "slot.sql": "SELECT :'wal_lsn' = :'end_lsn'",
	"pg_freespacemap.sql": "DELETE FROM freespace_tab",
}

// varyingOutput matches the port in the name of a socket, and the line at which psql has received a message.
// For a notice during COPY, that line depends on timing.
var varyingOutput = regexp.MustCompile(`\.s\.PGSQL\.\d+|(?m)^psql:.*?:\d+:`)

// TestScriptsLookTheSame checks that psql prints the same output directly and through pgherd with two
// nodes. It runs the scripts in testdata and those in $PGHERD_CORPUS (see scripts/corpus.sh).
func TestScriptsLookTheSame(t *testing.T) {
	t.Parallel()
	files, _ := filepath.Glob("testdata/scripts/*.sql")
	more, _ := filepath.Glob(filepath.Join(os.Getenv("PGHERD_CORPUS"), "*.sql"))
	settings := []pgtest.Option{pgtest.WithShape(pgtest.Managed()), pgtest.WithSetting("max_prepared_transactions", "5")}
	direct := pgtest.Cluster(t, 0, settings...)
	r := newRigOn(t, pgtest.Cluster(t, 1, settings...), withPoolSize(20))
	r.reconfigure(func(c *rigConfig) {
		c.Catalogs = catalog.Query{Credentials: r.cluster.Credentials(), Topology: r.topology, Unlogged: true}
	})
	for _, file := range append(files, more...) {
		want, got := runScript(t, file, direct.Node(0).Conninfo(direct.Credentials()).String()), runScript(t, file, r.dsn())
		_, name, _ := strings.Cut(filepath.Base(file), "-") // Strip the numeric prefix.
		for i := range max(len(want), len(got)) {
			if i >= len(want) || i >= len(got) || want[i] != got[i] {
				t.Errorf("%s, from line %d on\ngot  %q\nwant %q", file, i+1, fiveOf(got, i), fiveOf(want, i))
				break
			}
			if from, known := knownDifferences[name]; known && strings.Contains(want[i], from) {
				break
			}
		}
		if name == "temp.sql" { // A prepared transaction would keep VACUUM from removing rows in later scripts.
			_, _ = r.cluster.Conn(0).Exec(t.Context(), "ROLLBACK PREPARED 'twophase_search'") // It may not exist.
		}
	}
	t.Logf("%d scripts", len(files)+len(more))
}

func fiveOf(lines []string, from int) []string {
	return lines[min(from, len(lines)):min(from+5, len(lines))]
}

// runScript runs a script with psql and returns the lines of its output.
func runScript(t *testing.T, file, dsn string) []string {
	cmd := exec.CommandContext(t.Context(), "psql", dsn, "-X", "-a", "-q", "-f", file)
	out, _ := cmd.CombinedOutput() // The scripts contain deliberate errors.
	return strings.Split(varyingOutput.ReplaceAllString(string(out), ""), "\n")
}
