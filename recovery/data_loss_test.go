package recovery

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/host"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// TestDataLossObstacles checks that automatic recovery discards only WAL that was abandoned in a
// failover by pgherd.
func TestDataLossObstacles(t *testing.T) {
	t.Parallel()
	at := time.Unix(1000, 0)
	for name, c := range map[string]struct {
		change func(*Facts)
		want   string
	}{
		"the old primary of a failover":   {func(*Facts) {}, ""},
		"in a record of an older release": {func(f *Facts) { f.Switches[0].Timeline = 0 }, ""},
		"a standby that is only behind":   {func(f *Facts) { f.Switches, f.Target.WAL.End, f.Target.WAL.WasStandby = nil, 400, true }, ""},
		"by command":                      {func(f *Facts) { f.Switches, f.Options.Limit = nil, Undecided }, ""},
		"a lost state file":               {func(f *Facts) { f.Switches = nil }, "not abandoned in a failover by pgherd"},
		"an external promotion":           {func(f *Facts) { f.Switches[0].Cause.Kind = "outside" }, "not abandoned in a failover by pgherd"},
		"it has been written to since":    {func(f *Facts) { f.Target.LastCommit = at.Add(time.Minute) }, "after the failover"},
		"a rewind was interrupted":        {func(f *Facts) { f.Switches, f.Target.Incomplete = nil, reasonRewinding }, ""},
		"it has been detached since":      {func(f *Facts) { f.Node.Detached = true }, "is detached"},
		"failover has been paused since":  {func(f *Facts) { f.Paused = true }, "failover is paused"},
		"an older disk":                   {func(f *Facts) { f.Target.Forked = true }, "on the same timeline"},
		"it has a timeline of its own": {func(f *Facts) {
			f.Target.WAL.Timeline, f.Target.WAL.History = 3, []cluster.Ancestor{{Timeline: 1, Switch: 500}}
		}, "not abandoned in a failover by pgherd"},
	} {
		f := brokenStandby()
		f.Options.Limit = Rebuild
		f.PrimaryServer.Timeline, f.PrimaryServer.Position, f.PrimaryServer.History = 2, 900, []cluster.Ancestor{{Timeline: 1, Switch: 500}}
		f.Target.WAL, f.Target.LastCommit = &WALState{Timeline: 1, End: 600, SegmentSize: 16 << 20}, at
		f.Switches = []cluster.Switch{{LSN: 500, Timeline: 1, Cause: cluster.Cause{Kind: "failover", At: at}}}
		c.change(&f)
		if _, found := Plan(f); c.want == "" && len(found) > 0 || c.want != "" && (len(found) != 1 || !strings.Contains(found[0].Problem, c.want)) {
			t.Errorf("%s: got %v, want %q", name, found, c.want)
		}
	}
}

// TestLateCommitsAreSetAside checks that commits after a lossless failover lead to a rebuild that keeps
// the old directory, and never to a rewind.
func TestLateCommitsAreSetAside(t *testing.T) {
	t.Parallel()
	at := time.Unix(1000, 0)
	for _, c := range []struct {
		limit    Procedure
		lossless bool
		after    time.Duration
		want     Procedure
	}{
		{Rebuild, true, 0, Rewind}, {Rebuild, true, time.Minute, Rebuild},
		{Rebuild, false, time.Minute, Undecided}, {Rewind, true, time.Minute, Undecided},
	} {
		f := brokenStandby()
		f.Options = newAutoScheduler().options(f.Node.ID, c.limit)
		f.PrimaryServer.Timeline, f.PrimaryServer.Position, f.PrimaryServer.History = 2, 900, []cluster.Ancestor{{Timeline: 1, Switch: 500}}
		f.Target.WAL, f.Target.LastCommit = &WALState{Timeline: 1, End: 600, SegmentSize: 16 << 20, HintsLogged: true}, at.Add(c.after)
		f.Switches = []cluster.Switch{{LSN: 500, Timeline: 1, Lossless: c.lossless, Cause: cluster.Cause{Kind: "failover", At: at}}}
		if got, found := Plan(f); got != c.want {
			t.Errorf("%+v: got %v, %v", c, got, found)
		}
	}
}

// TestRecoverKeepsWALDiskAndDelay checks that a recovered standby keeps its separate WAL disk, even if
// the pg_wal link was lost. It also keeps recovery_min_apply_delay, although the delay prevents it from
// catching up.
func TestRecoverKeepsWALDiskAndDelay(t *testing.T) {
	pgtest.Long(t)
	t.Parallel()
	r := newRig(t, func(*Config) {})
	r.db.Exec(1, "ALTER SYSTEM SET recovery_min_apply_delay = '1h'")
	r.db.Stop(1)
	m, dir := r.db.Instance(1).Host(), r.db.Node(1).DataDirectory
	link, disk := filepath.Join(dir, "pg_wal"), dir+"-wal"
	if _, err := m.Run(t.Context(), host.Command{Path: "sh", Args: []string{"-c", `mv "$1" "$2" && ln -s "$2" "$1"`, "sh", link, disk}}); err != nil {
		t.Fatal(err)
	}
	r.engine.tryRefreshProfile(t.Context(), r.db.Node(1))
	if err := m.RemoveAll(dir); err != nil {
		t.Fatal(err)
	}
	if err := r.engine.RecoverWith(t.Context(), 1, DefaultOptions(Undecided), nil); err != nil {
		t.Fatal(err)
	}
	if to, err := os.Readlink(link); err != nil || to != disk {
		t.Errorf("pg_wal points to %q, want %q: %v", to, disk, err)
	}

	r.db.Exec(0, "CREATE TABLE late ()")
	pgtest.Await(t, 30*time.Second, "the delay", func() bool {
		return r.queryText(1, "SELECT count(*)::text FROM pg_stat_activity WHERE wait_event = 'RecoveryApplyDelay'") == "1"
	})
	r.db.Stop(1)
	r.setPrimary(0)
	if err := r.engine.RecoverWith(t.Context(), 1, DefaultOptions(Undecided), nil); err != nil {
		t.Fatal(err)
	}
	r.want(1, "SHOW recovery_min_apply_delay", "1h")
}
