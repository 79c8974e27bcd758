package recovery

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/host"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// mountPointHost is a host on which some directories are mount points. It simulates a crash of pgherd
// after renamesLeft renames, or never if that is negative.
type mountPointHost struct {
	host.Host
	points      []string
	renamesLeft int
}

func (m *mountPointHost) Run(ctx context.Context, c host.Command) ([]byte, error) {
	if c.Path == "mountpoint" && slices.Contains(m.points, c.Args[1]) {
		return nil, nil
	}
	return m.Host.Run(ctx, c)
}

func (m *mountPointHost) Rename(from, to string) error {
	if m.renamesLeft == 0 {
		runtime.Goexit()
	}
	m.renamesLeft--
	if slices.Contains(m.points, from) || slices.Contains(m.points, to) {
		return unix.EBUSY
	}
	return m.Host.Rename(from, to)
}

// TestCrashInTheSwapOfContents checks a crash at every rename of an in-place swap. The next recovery
// must find either the complete old data directory with its tablespace, or the complete new one.
func TestCrashInTheSwapOfContents(t *testing.T) {
	pgtest.Long(t)
	t.Parallel()
	for after := 0; ; after++ {
		parent := t.TempDir()
		dir, ts := filepath.Join(parent, "n1"), filepath.Join(parent, "ts")
		m := &mountPointHost{localHost(t), []string{dir, ts}, -1}
		fill := func(dir, ts, text string) {
			for _, name := range []string{"PG_VERSION", "base/1", "global/pg_control", "postgresql.conf"} {
				write(t, filepath.Join(dir, name), text)
			}
			write(t, ts+"/PG_15/1", text)
		}
		fill(dir, ts, "old")
		write(t, dir+"/lost+found/x", "")
		w := newWorkdir(m, host.SwapPrefix(dir, host.NeedsInPlaceSwap(t.Context(), m, dir)), time.Unix(1000, 0))
		w.tablespaces = planDirSwaps([]TablespaceDir{{Tablespace: Tablespace{OID: 1}, Path: ts, InPlace: true}}, w.path)
		if err := errors.Join(w.createMarker(), w.beginSwap(nil)); err != nil {
			t.Fatal(err)
		}
		fill(w.path, w.tablespaces[0].New, "new")
		m.renamesLeft = after
		done := swapContents(t, m, w, dir)
		m.renamesLeft = -1
		back, err := undoInterruptedSwaps(t.Context(), m, dir)
		if err != nil {
			t.Fatalf("after %d renames: %v", after, err)
		}
		if _, err := removeUnfinishedCopies(m, dir); err != nil {
			t.Fatal(err)
		}
		checkContents(t, after, done, back, dir, ts)
		if done {
			return
		}
	}
}

// swapContents runs the swap and reports whether it finished.
func swapContents(t *testing.T, m *mountPointHost, w workdir, dir string) (done bool) {
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		_, err := host.Open(m, cluster.Node{DataDirectory: dir}, "").Swap(w.path, func() error { return w.tablespaces[0].apply(m) })
		if done = err == nil; !done {
			t.Errorf("the swap failed: %v", err)
		}
	}()
	<-ended
	return done
}

func checkContents(t *testing.T, after int, done bool, back, dir, ts string) {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(dir, "PG_VERSION"))
	if err != nil {
		t.Fatalf("after %d renames: %v", after, err)
	}
	for _, path := range []string{dir + "/base/1", dir + "/global/pg_control", dir + "/postgresql.conf", ts + "/PG_15/1"} {
		if got, err := os.ReadFile(path); string(got) != string(text) {
			t.Errorf("after %d renames: %s is %q, %v, and PG_VERSION %s", after, path, got, err, text)
		}
	}
	if done && string(text) != "new" {
		t.Errorf("the swap finished, but the data directory is the %s one", text)
	}
	want := []string{"PG_VERSION", "base", "global", "lost+found", "postgresql.conf"}
	got := slices.DeleteFunc(entries(t, dir), func(name string) bool { return name == "pgsql_tmp_pgherd.old-1" && string(text) == "new" })
	if !slices.Equal(got, want) {
		t.Errorf("after %d renames there are %v (restored %q)", after, got, back)
	}
}

// TestRebuildMountPoint checks the rebuild of a node whose pg_wal and tablespace are mount points.
func TestRebuildMountPoint(t *testing.T) {
	t.Parallel()
	r, sourceDir, nodeDir := newTablespaceRig(t)
	r.mapTablespace(1, sourceDir, nodeDir)
	r.makeTablespaceDir("ts1")
	dir := r.db.Node(1).DataDirectory
	m := &mountPointHost{r.db.Instance(1).Host(), []string{dir + "/pg_wal", nodeDir}, -1}
	r.engine.instances = func(cluster.NodeID) (Instance, error) { return host.Open(m, r.db.Node(1), r.db.BinDir()), nil }
	r.rebuiltWithTablespaces(nodeDir)
	r.engine.cfg.KeepOld = true
	r.setPrimary(0)
	r.rebuiltWithTablespaces(nodeDir)
	r.wantDirs("node0", "node1", "ts0", "ts1")
	const kept = "pgsql_tmp_pgherd.old-1"
	for _, place := range []string{dir, dir + "/pg_wal", nodeDir} {
		if !slices.Contains(entries(t, place), kept) {
			t.Errorf("nothing is kept in %s: %v", place, entries(t, place))
		}
	}
}
