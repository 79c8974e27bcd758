package recovery

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/host"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

func TestReasonToWait(t *testing.T) {
	t.Parallel()
	stuck := func(f *Facts, e *Evidence) {
		f.Target.Running, f.Node.PGUp, f.Node.Stuck, e.WaitsForWAL = true, true, true, true
	}
	missing := func(f *Facts, e *Evidence) { f.Target.Directory, f.Target.WAL = DirMissing, nil }
	primary := func(f *Facts, e *Evidence) { f.Target.WAL.WasStandby, e.Start.Standby = false, false }
	for name, c := range map[string]struct {
		change func(*Facts, *Evidence)
		want   string
	}{
		"a stopped standby":        {func(*Facts, *Evidence) {}, ""},
		"disabled":                 {func(_ *Facts, e *Evidence) { e.Start.Disabled = true }, "start.conf"},
		"with a target":            {func(_ *Facts, e *Evidence) { e.RecoveryTarget = "x" }, "recovery target"},
		"with recovery.signal":     {func(_ *Facts, e *Evidence) { e.Start.Restoring = true }, "recovery.signal"},
		"being written":            {func(_ *Facts, e *Evidence) { e.WrittenFile = "base/1" }, "is writing base/1"},
		"without a control file":   {func(f *Facts, _ *Evidence) { f.Target.Directory = DirDamaged }, "control file"},
		"without a table":          {func(f *Facts, _ *Evidence) { f.Target.MissingFiles = []string{"base/1"} }, "part of base/1"},
		"restored by a tool":       {func(f *Facts, _ *Evidence) { f.Target.Incomplete = reasonRestored }, "restored from a backup"},
		"half rewound":             {func(f *Facts, _ *Evidence) { f.Target.Directory, f.Target.Incomplete = DirDamaged, reasonRewinding }, ""},
		"a stuck standby":          {stuck, ""},
		"not stuck":                {func(f *Facts, e *Evidence) { stuck(f, e); f.Node.Stuck = false }, "not known to be stuck"},
		"in its restore_command":   {func(f *Facts, e *Evidence) { stuck(f, e); e.WaitsForWAL = false }, "still replaying"},
		"between two segments":     {func(f *Facts, e *Evidence) { stuck(f, e); f.Target.OwnArchive = true }, "from its archive"},
		"far behind its archive":   {func(f *Facts, e *Evidence) { stuck(f, e); f.Target.OwnArchive, f.PrimaryServer.Position = true, 0x900 }, ""},
		"in crash recovery":        {func(f *Facts, _ *Evidence) { f.Target.Running = true }, "still replaying"},
		"never consistent":         {func(f *Facts, e *Evidence) { f.Target.Running, e.WaitsForWAL = true, true }, ""},
		"a running former primary": {func(f *Facts, e *Evidence) { primary(f, e); f.Target.Running = true }, ""},
		"a damaged former primary": {func(f *Facts, e *Evidence) { primary(f, e); f.Target.MissingFiles = []string{"base/1"} }, ""},
		"without its tablespace":   {func(f *Facts, e *Evidence) { primary(f, e); e.AbsentVolume = "/ssd" }, "/ssd is missing"},
		"a new node":               {missing, ""},
		"a volume that is gone":    {func(f *Facts, e *Evidence) { missing(f, e); e.HadData = true }, "missing or empty"},
		"an interrupted copy":      {func(f *Facts, e *Evidence) { missing(f, e); e.HadData, e.CopyBegun = true, true }, ""},
	} {
		f, e := brokenStandby(), Evidence{Start: host.StartMode{Standby: true}}
		f.PrimaryServer.Timeline, f.PrimaryServer.Position = 1, 0x510
		f.Target.WAL = &WALState{Timeline: 1, End: 0x500, SegmentSize: 0x100, WasStandby: true}
		c.change(&f, &e)
		if got := reasonToWait(f, e); (got == "") != (c.want == "") || !strings.Contains(got, c.want) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func (r *rig) recoverAutomatically(node cluster.NodeID, limit Procedure) error {
	return r.engine.RecoverWith(r.t.Context(), node, newAutoScheduler().options(node, limit), nil)
}

// TestAutomaticRecoveryDoesNoHarm checks that an automatic recovery keeps a recovery target, that a failed one
// leaves no slot, and that a rebuild keeps no directory without commits of its own.
func TestAutomaticRecoveryDoesNoHarm(t *testing.T) {
	pgtest.Variant(t) // See TestAutomaticRebuildKeepsOwnCommits.
	t.Parallel()
	r := newRig(t, func(*Config) {})
	r.db.Stop(1)
	r.dropSlots()
	path := r.db.ConfigFile(1, "postgresql.conf")
	before, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	appendTo(t, path, "recovery_target_name = 'before'\n")
	if err := r.recoverAutomatically(1, Rebuild); !strings.Contains(reasonUnrecovered(err), "recovery_target_name = 'before'") {
		t.Errorf("with a recovery target: %v", err)
	}
	write(t, path, string(before)+"shared_preload_libraries = 'missing'\n")
	if err := r.recoverAutomatically(1, Follow); !errors.As(err, new(*StepError)) {
		t.Errorf("with a missing library: %v", err)
	}
	r.want(0, "SELECT count(*)::text FROM pg_replication_slots", "0")
	write(t, path, string(before))
	r.db.RemoveWAL(0, r.db.Position(0))
	if err := r.recoverAutomatically(1, Rebuild); err != nil || r.lastJob().Procedure != Rebuild {
		t.Fatalf("without the WAL: %v by %v", err, r.lastJob().Procedure)
	}
	if kept, err := r.db.Instance(1).OldDirectories(); err != nil || len(kept) > 0 {
		t.Errorf("kept %v (%v)", kept, err)
	}
}

// TestAutomaticRebuildKeepsOwnCommits checks that the directory of a primary with unreplicated commits is kept.
func TestAutomaticRebuildKeepsOwnCommits(t *testing.T) {
	t.Parallel()
	r := newRewindRig(t)
	r.diverge(r.db.Stop)
	p := jobPlan{node: r.db.Node(0), primary: r.db.Node(1), source: r.db.Node(1),
		facts: r.engine.factsFromTopology(0, newAutoScheduler().options(0, Rebuild))}
	if err := r.engine.gatherFacts(t.Context(), &p); err != nil {
		t.Fatal(err)
	}
	if !newJobRunner(r.engine, nil, p).keepsOldDirectory() {
		t.Error("the directory would be removed")
	}
}

// TestStartingStandby checks that a standby that accepts no connections counts as stuck only while it waits for
// WAL, and not while its restore_command runs.
func TestStartingStandby(t *testing.T) {
	t.Parallel()
	r := newRig(t, func(*Config) {})
	i, slow := r.db.Instance(1), filepath.Join(r.db.Dir(), "slow.log")
	r.db.Stop(1)
	write(t, slow, "")
	err := i.Configure(map[string]string{"hot_standby": "off", "primary_conninfo": "",
		"restore_command": "case %f in *.history) ;; *) while test -s " + slow + "; do sleep 0.1; done; esac; false"})
	if err != nil {
		t.Fatal(err)
	}
	r.db.Start(1)
	waits := func() bool {
		waits, err := i.StartupWaitsForWAL(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		return waits
	}
	pgtest.Await(t, time.Minute, "the standby to wait for WAL", waits)
	write(t, slow, "x")
	pgtest.Await(t, time.Minute, "the standby to run restore_command", func() bool { return !waits() })
	write(t, slow, "")
}

// TestRewindReadsOwnArchive checks that a rewind that lacks WAL leaves the directory usable, and succeeds
// with the node's own restore_command.
func TestRewindReadsOwnArchive(t *testing.T) {
	pgtest.Long(t)
	t.Parallel()
	r := newRewindRig(t)
	r.divergeWithoutRetention()
	needed := r.queryText(1, "SELECT '00000001' || substr(pg_walfile_name(pg_current_wal_lsn()), 9)")
	r.db.Stop(0)
	r.setPrimary(1)
	dir := r.db.Node(0).DataDirectory
	aside := filepath.Join(r.db.Dir(), needed+".log")
	if _, err := r.db.Instance(0).Host().Run(t.Context(), host.Command{Path: "mv", Args: []string{filepath.Join(dir, "pg_wal", needed), aside}}); err != nil {
		t.Fatal(err)
	}
	if err := r.engine.RecoverWith(t.Context(), 0, DefaultOptions(Rewind), nil); !errors.Is(err, host.ErrCannotRewind) || !strings.Contains(err.Error(), "wal_keep_size") {
		t.Fatalf("without the WAL: %v", err)
	}
	appendTo(t, r.db.ConfigFile(0, "postgresql.conf"), "restore_command = 'cp "+r.db.Dir()+"/%f.log %p'\n")
	r.wantRecovery(0, 1, Rewind, StepRewind)
}
