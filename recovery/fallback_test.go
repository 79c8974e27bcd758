package recovery

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// TestFollowFallsBackToRebuild checks that a node whose server exits during its recovery is rebuilt,
// although the diagnosis has found nothing wrong. It also checks that nothing is rebuilt if the limit
// forbids it, or if the server fails for a reason that a rebuild would not remove.
func TestFollowFallsBackToRebuild(t *testing.T) {
	pgtest.Long(t)
	t.Parallel()
	r := newRig(t, func(*Config) {})
	r.db.Stop(1)
	wantFailedFollow := func(opts Options) {
		t.Helper()
		err := r.engine.RecoverWith(t.Context(), 1, opts, nil)
		if failed, ok := errors.AsType[*StepError](err); !ok || failed.Procedure != Follow || failed.Step != StepStart {
			t.Fatalf("got %v, want a follow that fails to start the server", err)
		}
	}
	for name, line := range map[string]string{"pg_hba.conf": "nonsense\n", "postgresql.conf": "shared_preload_libraries = 'missing'\n"} {
		path := r.db.ConfigFile(1, name)
		before, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		appendTo(t, path, line)
		wantFailedFollow(DefaultOptions(Undecided))
		write(t, path, string(before))
	}
	write(t, filepath.Join(r.db.Node(1).DataDirectory, "pg_logical", "replorigin_checkpoint"), "damaged")
	limited := DefaultOptions(Undecided)
	limited.Limit = Rewind
	wantFailedFollow(limited)
	r.wantRecovery(1, 0, Rebuild, StepBackup)
}

// TestRewindFallsBackToRebuild checks that a node is rebuilt if its server does not start after the rewind.
func TestRewindFallsBackToRebuild(t *testing.T) {
	t.Parallel()
	r := newRewindRig(t)
	r.diverge(r.db.Stop)
	r.useInstance(hookedInstance{r.db.Instance(0), sync.OnceFunc(func() {
		write(t, filepath.Join(r.db.Node(0).DataDirectory, "pg_logical", "replorigin_checkpoint"), "damaged")
	})})
	r.wantRecovery(0, 1, Rebuild, StepRewind, StepBackup)
}

// TestDivergedStandbyWithNewTimeline checks that a standby which has replayed past the switch point is
// rewound, although it has since received a segment of the new timeline.
func TestDivergedStandbyWithNewTimeline(t *testing.T) {
	pgtest.Long(t)
	t.Parallel()
	r := newRigOf(t, 2, func(*Config) {}, pgtest.WithSetting("wal_log_hints", "on"), pgtest.WithSetting("wal_keep_size", "128MB"))
	r.db.AwaitCaughtUp(0, 1)
	r.db.Exec(1, "SELECT pg_promote()")
	r.db.Exec(0, "CREATE TABLE lost AS SELECT 1")
	r.db.AwaitCaughtUp(0, 2)
	r.db.Stop(2)
	r.db.Stop(0)
	segment := r.queryText(1, "SELECT pg_walfile_name(pg_current_wal_lsn())")
	for _, name := range []string{r.db.Shape.Timeline(1).HistoryFile(), segment} {
		data, err := os.ReadFile(filepath.Join(r.db.Node(1).DataDirectory, "pg_wal", name))
		if err == nil {
			err = r.db.Instance(2).Host().WriteFile(filepath.Join(r.db.Node(2).DataDirectory, "pg_wal", name), data, 0o600)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	r.setPrimary(1)
	r.recoverWith(2, 1, DefaultOptions(Undecided), "will be rewound to node 1")
	r.want(2, "SELECT (to_regclass('lost') IS NULL)::text", "true")
}

// TestOwnRestoreCommandSurvivesTheArchive checks that a node gets back the restore_command that it had in
// postgresql.auto.conf, after a recovery has replaced it to read recovery.archive_dir.
func TestOwnRestoreCommandSurvivesTheArchive(t *testing.T) {
	pgtest.Long(t)
	t.Parallel()
	const own = "test -e 'own archive'/%f # never"
	r := newRig(t, func(c *Config) { c.ArchiveDir = "/nonexistent" })
	r.db.Exec(1, "ALTER SYSTEM SET restore_command = '"+strings.ReplaceAll(own, "'", "''")+"'")
	r.db.Stop(1)
	for range 2 { // An earlier recovery may have been interrupted.
		if err := r.db.Instance(1).ReplaceRestoreCommand(t.Context(), restoreCommand("/nonexistent")); err != nil {
			t.Fatal(err)
		}
	}
	r.wantRecovery(1, 0, Follow)
	if got, err := r.db.Instance(1).RestoreCommand(t.Context()); err != nil || got != own {
		t.Errorf("restore_command is %q, %v", got, err)
	}
}
