package recovery

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/host"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// wantRecovery recovers a node. It asserts which procedure was used and that no directories are left
// over.
func (r *rig) wantRecovery(node, primary cluster.NodeID, by Procedure, wantSteps ...Step) {
	r.t.Helper()
	var steps []Step
	var messages []string
	err := r.engine.RecoverWith(r.t.Context(), node, DefaultOptions(Undecided), func(p Progress) {
		if len(steps) == 0 || steps[len(steps)-1] != p.Step {
			steps = append(steps, p.Step)
		}
		messages = append(messages, p.Message)
	})

	if err != nil {
		r.t.Fatalf("%v\n%s", err, strings.Join(messages, "\n"))
	}
	if got := r.lastJob().Procedure; got != by {
		r.t.Errorf("recovered by %v, want %v: %q", got, by, messages)
	}
	for _, s := range []Step{StepRewind, StepBackup} {
		if want := slices.Contains(wantSteps, s); slices.Contains(steps, s) != want {
			r.t.Errorf("steps %v, %v among them: want %v", steps, s, want)
		}
	}
	r.wantRecovered(node, primary)
	saved, _ := filepath.Glob(r.db.Node(node).DataDirectory + host.SavedWALSuffix + "*")
	dirs := []string{"node0", "node1"}
	if by != Follow && len(saved) > 0 { // All attempts share one directory.
		dirs = slices.Insert(dirs, int(node)+1, filepath.Base(saved[0]))
	}
	r.wantDirs(dirs...)
}

// wantExplanation asserts that Explain returns the procedure want, or an obstacle that contains refuse.
func (r *rig) wantExplanation(node cluster.NodeID, wanted, want Procedure, refuse string) {
	r.t.Helper()
	x, err := r.engine.Explain(r.t.Context(), node, DefaultOptions(wanted))
	refused := len(x.Obstacles) == 1 && strings.Contains(x.Obstacles[0].Problem, refuse)
	if err != nil || x.Procedure != want || refused != (refuse != "") || (len(x.Steps) > 0) != (refuse == "") {
		r.t.Errorf("explained as %+v, %v; want %v or %q", x, err, want, refuse)
	}
	if r.membership.begun != 0 {
		r.t.Error("the explanation has begun a recovery")
	}
}

func TestFollowStoppedStandby(t *testing.T) {
	t.Parallel()
	r := newRig(t, func(*Config) {})
	r.db.Stop(1)
	r.db.Exec(0, "CREATE TABLE missed AS SELECT 1")
	r.wantExplanation(1, Undecided, Follow, "")
	r.wantExplanation(1, Rewind, Undecided, "rewind cannot recover node 1: the node's WAL up to")
	r.wantExplanation(0, Undecided, Undecided, "is the primary")
	r.wantRecovery(1, 0, Follow)
	r.want(1, "SELECT count(*)::text FROM missed", "1")
}

// TestFollowWithAnOldPassword checks that a standby is recovered if the monitor's password was changed
// while it was down.
func TestFollowWithAnOldPassword(t *testing.T) {
	pgtest.Long(t)
	t.Parallel()
	r := newRig(t, func(*Config) {})
	r.db.Exec(1, "ALTER SYSTEM SET recovery_min_apply_delay = '8s'") // It starts before it replays the change.
	login, conn := r.db.Credentials(), r.db.Conn(0)
	password := func(p string) {
		if _, err := conn.Exec(t.Context(), "ALTER ROLE "+login.User+" PASSWORD '"+p+"'"); err != nil {
			t.Fatal(err)
		}
	}
	password("former")
	pgtest.Await(t, 10*time.Second, "the standby to replay the old password", func() (has bool) {
		err := conn.QueryRow(t.Context(), "SELECT bool_and(replay_lsn >= pg_current_wal_lsn()) FROM pg_stat_replication").Scan(&has)
		return err == nil && has
	})
	r.db.Stop(1)
	password(login.Password)
	r.wantRecovery(1, 0, Follow)
}

// TestRecoverDuringAFailover checks that a recovery that is requested during a failover waits for the
// new primary.
func TestRecoverDuringAFailover(t *testing.T) {
	pgtest.Long(t)
	t.Parallel()
	r := newRig(t, func(*Config) {})
	r.db.Stop(1)
	r.setPrimary(cluster.NoNode)
	err := r.engine.RecoverWith(t.Context(), 1, DefaultOptions(Undecided), func(p Progress) {
		if p.Message == "waiting for a primary" {
			r.setPrimary(0)
		}
	})

	if err != nil {
		t.Fatal(err)
	}
	r.wantRecovered(1, 0)
}

// TestFollowFreshCopy checks that a manual base backup that has not been started yet is used and not
// copied again.
func TestFollowFreshCopy(t *testing.T) {
	pgtest.Long(t)
	t.Parallel()
	r := newRig(t, func(*Config) {}, pgtest.WithShape(pgtest.Shape{Name: "plain"}))
	r.db.Stop(1)
	i, dir := r.db.Instance(1), r.db.Node(1).DataDirectory
	if err := i.Host().RemoveAll(dir); err != nil {
		t.Fatal(err)
	}
	if err := i.BaseBackup(t.Context(), host.BaseBackup{Source: r.db.Node(0), Credentials: r.db.Credentials(), Target: dir}); err != nil {
		t.Fatal(err)
	}
	if err := i.Configure(map[string]string{"port": strconv.Itoa(r.db.Node(1).Port)}); err != nil {
		t.Fatal(err)
	}
	r.wantRecovery(1, 0, Follow)
}

// TestFollowAcrossAFailover checks that a node that was down during a failover, and has no WAL beyond
// the switch point, follows the new primary.
func TestFollowAcrossAFailover(t *testing.T) {
	pgtest.Long(t)
	t.Parallel()
	r := newRig(t, func(*Config) {})
	r.db.Exec(0, "CREATE TABLE before AS SELECT 1")
	r.db.AwaitCaughtUp(0, 1)
	r.db.Kill(0) // The crashed primary's WAL ends where the new timeline begins.
	r.db.Exec(1, "SELECT pg_promote()")
	r.db.Exec(1, "CREATE TABLE beyond AS SELECT 1")
	r.setPrimary(1)
	r.wantRecovery(0, 1, Follow)
	r.want(0, "SELECT count(*)::text FROM before, beyond", "1")
	r.want(0, "SELECT count(*)::text FROM pg_replication_slots", "0")
}

// TestFollowRunningStandby checks that a running standby without an upstream node is shut down cleanly
// and then diagnosed again.
func TestFollowRunningStandby(t *testing.T) {
	pgtest.Long(t)
	t.Parallel()
	r := newRig(t, func(*Config) {})
	r.db.Exec(1, "ALTER SYSTEM SET primary_conninfo = ''")
	r.db.Reload(1)
	r.db.Exec(0, "CREATE TABLE missed AS SELECT 1")
	r.wantRecovery(1, 0, Follow)
}

// diverge promotes node 1, commits rows on node 0 that node 1 never receives, and then calls end for
// node 0.
func (r *rig) diverge(end func(cluster.NodeID)) {
	r.t.Helper()
	r.db.Exec(0, "CREATE TABLE pair AS SELECT g FROM generate_series(1, 1000) g")
	r.db.Exec(0, "SELECT pg_create_physical_replication_slot('of_the_primary', true)")
	r.db.AwaitCaughtUp(0, 1)
	r.db.Exec(1, "SELECT pg_promote()")
	r.db.Exec(0, "CREATE TABLE lost AS SELECT 1")
	r.db.Exec(0, "DELETE FROM pair WHERE g > 10")
	end(0)
	r.db.Exec(1, "UPDATE pair SET g = -g")
	r.setPrimary(1)
}

func (r *rig) wantRewound() {
	r.t.Helper()
	if lost := r.engine.Jobs()[0].Lost; !strings.Contains(lost, fmt.Sprintf("on timeline %d, with 2 committed transactions (", r.db.Shape.Timeline(0))) {
		r.t.Errorf("lost: %q, want the 2 transactions", lost)
	}
	if saved, err := r.db.Instance(0).SavedWAL(); err != nil || len(saved) != 1 {
		r.t.Errorf("the saved WAL is in %q: %v", saved, err)
	}
	r.want(0, "SELECT (to_regclass('lost') IS NULL)::text", "true")
	r.want(0, "SELECT count(*) || ' ' || sum(g) FROM pair", "1000 -500500")
	r.want(0, "SELECT count(*)::text FROM pg_replication_slots", "0")
	r.want(0, "SHOW work_mem", "7MB")
}

func newRewindRig(t *testing.T) *rig {
	t.Helper()
	r := newRig(t, func(*Config) {}, pgtest.WithSetting("wal_log_hints", "on"), pgtest.WithSetting("wal_keep_size", "256MB"),
		pgtest.WithSetting("autovacuum", "off")) // An automatic ANALYZE would count as a lost transaction.
	appendTo(t, r.db.ConfigFile(0, "postgresql.conf"), "work_mem = '7MB'\n")
	return r
}

// TestRewindCrashedPrimary checks that the old primary's unarchived WAL is archived before the rewind
// discards it, up to the first file for which archive_command fails.
func TestRewindCrashedPrimary(t *testing.T) {
	t.Parallel()
	r := newRewindRig(t)
	archive := filepath.Join(r.db.Dir(), "archive.log")
	write(t, archive, "")
	if err := os.Chmod(archive, 0o666); err != nil {
		t.Fatal(err)
	}
	const orphan = "000000010000000000000000" // Only its status file is left.
	first := r.queryText(0, "SELECT pg_walfile_name(pg_current_wal_insert_lsn())")
	failing, later := first+".00000028.backup", first+".00000060.backup"
	appendTo(t, r.db.ConfigFile(0, "postgresql.conf"),
		"archive_mode = on\narchive_command = 'test %f != "+failing+" && echo %p %% >> "+archive+"'\n")
	r.diverge(r.db.Kill)
	wal := filepath.Join(r.db.Node(0).DataDirectory, "pg_wal")
	for _, name := range []string{failing, later, "archive_status/" + orphan + ".ready", "archive_status/" + first + ".ready",
		"archive_status/" + failing + ".ready", "archive_status/" + later + ".ready"} {
		write(t, filepath.Join(wal, name), "")
	}
	explained, err := r.engine.Explain(t.Context(), 0, DefaultOptions(Rewind))
	if err != nil {
		t.Fatal(err)
	}
	var messages []string
	if err := r.engine.RecoverWith(t.Context(), 0, DefaultOptions(Undecided), func(p Progress) { messages = append(messages, p.Message) }); err != nil {
		t.Fatal(err)
	}
	r.wantRecovered(0, 1)
	r.wantRewound()
	if lost := r.engine.Jobs()[0].Lost; explained.Loss != lost {
		t.Errorf("explained the loss as %q, and it was %q", explained.Loss, lost)
	}
	if got, err := os.ReadFile(archive); err != nil || string(got) != "pg_wal/"+first+" %\n" {
		t.Errorf("archived %q, %v", got, err)
	}
	all := strings.Join(messages, "\n")
	if !strings.Contains(all, "archived "+first) || !strings.Contains(all, "could not archive the node's "+
		"WAL: node 0: could not archive "+failing) {
		t.Errorf("progress messages: %q", messages)
	}
}

// TestRewindRunningPrimary checks the rewind of a running former primary. Its postgresql.auto.conf is
// read-only, as when another tool manages the configuration.
func TestRewindRunningPrimary(t *testing.T) {
	pgtest.Long(t)
	t.Parallel()
	r := newRewindRig(t)
	for id := range cluster.NodeID(2) {
		if err := os.Chmod(filepath.Join(r.db.Node(id).DataDirectory, "postgresql.auto.conf"), 0o400); err != nil {
			t.Fatal(err)
		}
	}
	r.diverge(func(cluster.NodeID) {})
	r.wantRecovery(0, 1, Rewind, StepRewind)
	r.wantRewound()
}

// TestRewindWithoutChecksums checks that a node without data checksums is rebuilt if the source has
// them. A rewind would copy a control file that claims checksums for all pages.
func TestRewindWithoutChecksums(t *testing.T) {
	pgtest.Long(t)
	t.Parallel()
	r := newRewindRig(t)
	r.db.Stop(0)
	disable := host.Command{Path: filepath.Join(r.db.BinDir(), "pg_checksums"), Args: []string{"--disable", "-D", r.db.Node(0).DataDirectory}}
	if _, err := r.db.Instance(0).Host().Run(t.Context(), disable); err != nil {
		t.Fatal(err)
	}
	r.db.Start(0)
	r.diverge(r.db.Stop)
	r.wantRecovery(0, 1, Rebuild, StepBackup)
}

// TestRewindThatWouldFail checks that a rewind that is known to fail is not attempted, and that
// unreadable files on the source are reported before anything is changed.
func TestRewindThatWouldFail(t *testing.T) {
	pgtest.Long(t)
	t.Parallel()
	r := newRig(t, func(*Config) {}, pgtest.WithSetting("wal_log_hints", "on"), pgtest.WithSetting("unix_socket_directories", "."))
	r.diverge(r.db.Stop)
	foreign := filepath.Join(r.db.Node(1).DataDirectory, "postgresql.conf.bak")
	write(t, foreign, "")
	if err := os.Chmod(foreign, 0); err != nil {
		t.Fatal(err)
	}
	r.wantExplanation(0, Undecided, Undecided, "cannot read postgresql.conf.bak")
	if err := os.Remove(foreign); err != nil {
		t.Fatal(err)
	}
	r.wantRecovery(0, 1, Rebuild, StepBackup)
}

// TestRewindThatFails checks that a failed rewind falls back to a rebuild, unless the rewind was
// requested. In that case it leaves a marker that identifies the directory as unusable.
func TestRewindThatFails(t *testing.T) {
	pgtest.Long(t)
	t.Parallel()
	r := newRewindRig(t)
	r.diverge(r.db.Stop)
	dir := r.db.Node(0).DataDirectory
	broken := filepath.Join(dir, "base", "pipe") // pg_rewind cannot read this directory.
	if err := os.Mkdir(broken, 0o000); err != nil {
		t.Fatal(err)
	}
	err := r.engine.RecoverWith(t.Context(), 0, DefaultOptions(Rewind), nil)
	var failed *StepError
	if !errors.As(err, &failed) || failed.Step != StepRewind || !strings.Contains(failed.NodeState, "its data directory is unusable") {
		t.Fatalf("got %v, want a StepError of the rewind", err)
	}
	if _, err := os.Stat(rewindMarker(dir)); err != nil {
		t.Error(err)
	}
	if err := r.engine.RecoverWith(t.Context(), 0, DefaultOptions(Follow), nil); err == nil || !strings.Contains(err.Error(), "a rewind of the data directory was interrupted") {
		t.Errorf("follow was accepted for an unusable directory: %v", err)
	}
	if err := os.Remove(rewindMarker(dir)); err != nil {
		t.Fatal(err)
	}
	r.wantRecovery(0, 1, Rebuild, StepRewind, StepBackup)
	r.want(0, "SELECT (to_regclass('lost') IS NULL)::text", "true")
}

// TestRewindByDefault checks the rewind of an old primary with PostgreSQL's defaults, whose crash
// recovery would remove the WAL from before the divergence. The certificates that pg_rewind needs to
// log in are readable only by pgherd.
func TestRewindByDefault(t *testing.T) {
	pgtest.Long(t)
	t.Parallel()
	a := pgtest.NewAuthority(t)
	r := newRig(t, func(*Config) {}, pgtest.WithTLS(a, "127.0.0.1", "localhost"), pgtest.WithSetting("wal_keep_size", "0"))
	next := r.topology.Current().Clone()
	for id := range next.Nodes {
		next.Nodes[id].Host = "localhost" // Before PostgreSQL 15, libpq ignores IP addresses in certificates.
		next.Nodes[id].SSL = cluster.SSL{Mode: "verify-full", RootCert: a.CAFile()}
	}
	r.topology.Publish(next)
	r.divergeWithoutRetention()
	r.db.Kill(0)
	r.setPrimary(1)
	r.wantRecovery(0, 1, Rewind, StepRewind)
	r.want(0, "SELECT (to_regclass('lost') IS NULL)::text", "true")
}

// divergeWithoutRetention promotes node 1, and makes node 0 write several more segments with no slot to
// retain its WAL.
func (r *rig) divergeWithoutRetention() {
	r.t.Helper()
	r.db.AwaitCaughtUp(0, 1)
	r.db.Exec(1, "SELECT pg_promote()")
	r.db.Exec(0, "CREATE TABLE lost AS SELECT 1")
	r.dropSlots()
	for range 3 {
		r.db.Exec(0, "SELECT pg_logical_emit_message(false, '', 'x'), pg_switch_wal()")
	}
}

// copyWALToArchive copies the segments and history files of a running node to recovery.archive_dir. It leaves out
// the server's temporary files, which may vanish meanwhile.
func (r *rig) copyWALToArchive(id cluster.NodeID) {
	r.t.Helper()
	args := []string{"-c", `mkdir "$2" && cp "$1"/pg_wal/0* "$2"`, "sh", r.db.Node(id).DataDirectory, r.engine.cfg.ArchiveDir}
	if _, err := r.db.Instance(id).Host().Run(r.t.Context(), host.Command{Path: "sh", Args: args}); err != nil {
		r.t.Fatal(err)
	}
}

// TestRewoundNodeReadsTheArchive checks that a rewound node gets WAL from the archive if the new primary
// has removed the beginning of its timeline.
func TestRewoundNodeReadsTheArchive(t *testing.T) {
	pgtest.Long(t)
	t.Parallel()
	r := newRig(t, func(*Config) {}, pgtest.WithSetting("wal_log_hints", "on"), pgtest.WithSetting("wal_keep_size", "128MB"))
	r.engine.cfg.ArchiveDir = filepath.Join(r.db.Dir(), "archive")
	r.divergeWithoutRetention()
	r.db.Kill(0)
	r.db.Exec(1, "SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots")
	for range 2 {
		r.db.Exec(1, "SELECT pg_logical_emit_message(false, '', 'x'), pg_switch_wal()")
	}
	r.copyWALToArchive(1)
	current := r.queryText(1, "SELECT pg_walfile_name(pg_current_wal_insert_lsn())")
	if err := os.RemoveAll(filepath.Join(r.engine.cfg.ArchiveDir, current)); err != nil { // An archive has only complete segments.
		t.Fatal(err)
	}
	r.db.Exec(1, "ALTER SYSTEM SET wal_keep_size = 0")
	r.db.Reload(1)
	pgtest.Await(t, time.Minute, "the removal of the WAL", func() bool {
		r.db.Exec(1, "CHECKPOINT")
		return r.queryText(1, "SELECT min(name) FROM pg_ls_waldir() WHERE length(name) = 24") >= current
	})
	r.setPrimary(1)
	r.recoverWith(0, 1, DefaultOptions(Rewind), "will be rewound to node 1")
	r.want(0, "SELECT (to_regclass('lost') IS NULL)::text", "true")
}

// TestRewindByTheArchive checks that a rewind reads WAL from the archive if the old primary has removed
// the WAL from before the divergence.
func TestRewindByTheArchive(t *testing.T) {
	t.Parallel()
	r := newRig(t, func(*Config) {}, pgtest.WithSetting("wal_log_hints", "on"), pgtest.WithSetting("wal_keep_size", "0"))
	m, walDir := r.db.Instance(0).Host(), filepath.Join(r.db.Node(0).DataDirectory, "pg_wal")
	r.engine.cfg.ArchiveDir = filepath.Join(r.db.Dir(), "the archive")
	first := r.queryText(0, "SELECT pg_walfile_name(pg_current_wal_insert_lsn())")
	r.divergeWithoutRetention()
	r.copyWALToArchive(0)
	r.db.Exec(0, "CHECKPOINT")
	if there, err := m.Exists(filepath.Join(walDir, first)); err != nil || there {
		t.Fatalf("the WAL from before the divergence still exists: %v, %v", there, err)
	}
	r.db.Stop(0)
	r.setPrimary(1)
	r.recoverWith(0, 1, DefaultOptions(Rewind), "will be rewound to node 1")
	r.want(0, "SELECT (to_regclass('lost') IS NULL)::text", "true")
	r.want(0, "SHOW restore_command", "")
}
