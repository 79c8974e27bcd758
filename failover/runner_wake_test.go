package failover

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pgherd/pgherd/failover/decide"
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/report"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// TestStandbyIsWokenAfterRestart restarts the primary outside pgherd. The standby would sleep for an hour.
func TestStandbyIsWokenAfterRestart(t *testing.T) {
	t.Parallel()
	pg := pgtest.Cluster(t, 1, pgtest.WithShape(pgtest.Managed()), pgtest.WithSetting("wal_retrieve_retry_interval", "1h"))
	r := newRigOn(t, pg, func(c *decide.Config) { c.Synchronous, c.Auto = 1, false })
	r.await("a synchronous standby", func(s *cluster.Snapshot) bool { return s.Nodes[1].SyncState == "quorum" })
	pg.Stop(0)
	pg.Start(0)
	pg.Exec(0, "SET synchronous_commit = local; CREATE TABLE after_restart ()")
	pg.AwaitCaughtUp(0, 1)
}

// TestPendingEditsAreFound checks what keeps pgherd from waking a standby, and that other spellings of the current
// values do not.
func TestPendingEditsAreFound(t *testing.T) {
	t.Parallel()
	for _, layout := range []pgtest.Layout{pgtest.Inside, pgtest.Outside} {
		pg := pgtest.Cluster(t, 1, pgtest.WithShape(pgtest.Shape{Name: "edited", Layout: layout}))
		r, conf := newRigOn(t, pg).engine.runner, pg.ConfigFile(1, "postgresql.conf")
		pg.Exec(0, "CREATE ROLE watcher IN ROLE pg_monitor; GRANT SELECT ON pg_file_settings TO watcher; "+
			"GRANT EXECUTE ON FUNCTION pg_show_all_file_settings, pg_stat_file(text, boolean) TO watcher")
		pg.AwaitCaughtUp(0, 1)
		original, err := os.ReadFile(conf)
		must := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		must(err)
		expect := func(what, want string) {
			t.Helper()
			conn := pg.Conn(1)
			_, err := conn.Exec(t.Context(), "SET ROLE watcher")
			must(err)
			if got, err := r.pendingEdit(t.Context(), conn, 1); got != want || err != nil {
				t.Errorf("%q: got %q, %v; want %q", what, got, err, want)
			}
		}
		const aliases = "wal_compression = yes\nlog_min_messages = debug\narchive_command = 'true'\nlog_timezone = 'europe/berlin'\n"
		must(os.WriteFile(conf, append(original, aliases...), 0o600))
		pg.Reload(1)
		expect(aliases, "")
		must(os.WriteFile(conf, append(original, "wal_compression = no\n"...), 0o600))
		pg.Reload(1)
		expect("another spelling of off", "")
		must(os.WriteFile(conf, append(original, "wal_compression = on\n"...), 0o600))
		expect("an edit of the same line", "wal_compression")

		const applied = "work_mem = 8192\nlog_file_mode = 0640\nsynchronous_commit = true\ndatestyle = iso\nrandom_page_cost = 1.10\napp.color = Red\n"
		must(os.WriteFile(conf, append(original, applied...), 0o600))
		pg.Reload(1)
		for lines, want := range map[string]string{
			applied:                                      "",
			applied + "shared_buffers = 20MB\n":          "",
			applied + "work_mem = 9MB\n":                 "work_mem",
			applied + "app.color = blue\n":               "app.color",
			strings.Replace(applied, "work_mem", "#", 1): "work_mem",
		} {
			must(os.WriteFile(conf, append(original, lines...), 0o600))
			expect(lines, want)
		}
		hba := pg.ConfigFile(1, "pg_hba.conf")
		must(os.Chtimes(hba, time.Time{}, time.Now().Add(-time.Hour))) // A copy may keep the time of its original.
		expect("a new pg_hba.conf", hba)
	}
}

// TestExamineHistory checks that a history with descending positions is accepted, and that a damaged one is reported.
func TestExamineHistory(t *testing.T) {
	t.Parallel()
	r := newRigOn(t, pgtest.Cluster(t, 1, pgtest.WithShape(pgtest.Old())))
	file := r.pg.Shape.Timeline(0).HistoryFile()
	isReported := func() bool {
		return slices.ContainsFunc(r.engine.Examine(t.Context()), func(f report.Finding) bool { return strings.Contains(f.Hint, file) })
	}
	if isReported() {
		t.Error("a valid history is reported")
	}
	if err := os.WriteFile(filepath.Join(r.pg.Node(0).DataDirectory, "pg_wal", file), []byte("damaged"), 0o600); err != nil {
		t.Fatal(err)
	}
	if !isReported() {
		t.Error("a damaged history is not reported")
	}
}
