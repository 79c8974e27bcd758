package recovery

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// makeTablespaceDir creates a directory for a tablespace next to the data directories.
func (r *rig) makeTablespaceDir(name string) string {
	r.t.Helper()
	dir := filepath.Join(r.db.Dir(), name)
	if err := r.db.Instance(0).Host().MkdirAll(dir, 0o700); err != nil {
		r.t.Fatal(err)
	}
	return dir
}

// createTablespace creates a tablespace on a node, and a table of the same name in it.
func (r *rig) createTablespace(on cluster.NodeID, name, dir string) {
	r.t.Helper()
	r.db.Exec(on, fmt.Sprintf("CREATE TABLESPACE %s LOCATION '%s'", name, dir))
	r.db.Exec(on, fmt.Sprintf("CREATE TABLE %s TABLESPACE %[1]s AS SELECT g, md5(g::text) FROM generate_series(1, 5000) g", name))
}

// mapTablespace gives a node a tablespace_mapping.
func (r *rig) mapTablespace(node cluster.NodeID, from, to string) {
	r.engine.cfg.TablespaceMapping = func(id cluster.NodeID) map[string]string {
		if id != node {
			return nil
		}
		return map[string]string{from: to}
	}
}

func (r *rig) wantLocation(node cluster.NodeID, tablespace, want string) {
	r.t.Helper()
	r.want(node, "SELECT pg_tablespace_location(oid) FROM pg_tablespace WHERE spcname = '"+tablespace+"'", want)
}

// newTablespaceRig creates a tablespace that node 1, which is stopped, does not have yet. Both nodes
// are on one host, so node 1 needs a mapping. It returns the tablespace's directory on node 0 and the
// one meant for node 1.
func newTablespaceRig(t *testing.T, opts ...pgtest.Option) (r *rig, sourceDir, nodeDir string) {
	t.Helper()
	r = newRig(t, func(*Config) {}, append(opts, pgtest.WithSetting("allow_in_place_tablespaces", "on"))...)
	r.db.Stop(1)
	sourceDir, nodeDir = r.makeTablespaceDir("ts0"), filepath.Join(r.db.Dir(), "ts1")
	r.createTablespace(0, "fast", sourceDir)
	r.createTablespace(0, "inplace", "")
	return r, sourceDir, nodeDir
}

func TestRebuildTablespaces(t *testing.T) {
	t.Parallel()
	r, sourceDir, nodeDir := newTablespaceRig(t)
	r.wantExplanation(1, Rebuild, Undecided, "tablespace fast: "+sourceDir+" of node 1 contains files and may be in use by node 0")
	r.mapTablespace(1, sourceDir, nodeDir)
	x, err := r.engine.Explain(t.Context(), 1, DefaultOptions(Rebuild))
	if err != nil || !strings.Contains(x.Reason, "tablespace fast will be placed in "+nodeDir) {
		t.Errorf("explained as %+v, %v", x, err)
	}
	r.rebuiltWithTablespaces(nodeDir)
	r.wantDirs("node0", "node1", "ts0", "ts1")

	// The next rebuild uses the node's current directory without a mapping.
	r.engine.cfg.TablespaceMapping = nil
	r.db.Exec(0, "UPDATE fast SET g = -g")
	r.engine.cfg.KeepOld = true
	r.setPrimary(0)
	r.rebuiltWithTablespaces(nodeDir)
	r.wantDirs("node0", "node1", "node1.old-1", "ts0", "ts1", "ts1.old-1")
	links, err := tablespaceLinks(t.Context(), r.db.Instance(1).Host(), r.db.Node(1).DataDirectory+".old-1")
	if got := slices.Collect(maps.Values(links)); err != nil || !slices.Equal(got, []string{nodeDir + ".old-1"}) {
		t.Errorf("the former directory has its tablespaces at %v, %v", got, err)
	}
}

func (r *rig) rebuiltWithTablespaces(nodeDir string) {
	r.t.Helper()
	if err := r.engine.RecoverWith(r.t.Context(), 1, DefaultOptions(Rebuild), nil); err != nil {
		r.t.Fatal(err)
	}
	r.db.AssertHealthy(0, 1)
	r.wantLocation(1, "fast", nodeDir)
}

// TestCancelledCopyOfTablespaces checks that a canceled base backup leaves the tablespaces unchanged.
func TestCancelledCopyOfTablespaces(t *testing.T) {
	pgtest.Long(t)
	t.Parallel()
	r, sourceDir, nodeDir := newTablespaceRig(t)
	r.mapTablespace(1, sourceDir, nodeDir)
	r.engine.cfg.MaxRate = "32k"
	err := r.interruptRebuild(t.Context(), func() { r.setPrimary(cluster.NoNode) })
	if !errors.Is(err, ErrPrimaryChanged) {
		t.Errorf("got %v, want %v", err, ErrPrimaryChanged)
	}
	r.wantDirs("node0", "node1", "ts0")
}

// TestCrashInTheSwapOfTablespaces checks that, after a crash at any point of the swap, the next
// recovery pairs the tablespaces with the data directory that is in place.
func TestCrashInTheSwapOfTablespaces(t *testing.T) {
	pgtest.Long(t)
	t.Parallel()
	r, sourceDir, nodeDir := newTablespaceRig(t)
	r.mapTablespace(1, sourceDir, nodeDir)
	r.rebuiltWithTablespaces(nodeDir)
	for _, c := range []struct {
		renames int
		by      Procedure
		dirs    []string
	}{
		{0, Follow, []string{"node0", "node1", "ts0", "ts1"}},
		{1, Follow, []string{"node0", "node1", "ts0", "ts1"}},
		{2, Follow, []string{"node0", "node1", "node1.old-1", "ts0", "ts1", "ts1.old-1"}},
	} {
		t.Run(fmt.Sprintf("renames %d", c.renames), func(t *testing.T) {
			r := r.forSubtest(t)
			r.db.Exec(0, "UPDATE fast SET g = g + 1")
			r.db.Stop(1)
			r.recoverAfterSwapCrash(c.renames, c.by)
			r.wantLocation(1, "fast", nodeDir)
			r.wantDirs(c.dirs...)
		})
	}
}

// TestRewindTablespaces checks a rewind with a tablespace that both nodes have and one that only the
// rewound node has.
func TestRewindTablespaces(t *testing.T) {
	pgtest.Long(t)
	t.Parallel()
	r, sourceDir, nodeDir := newTablespaceRig(t, pgtest.WithSetting("wal_log_hints", "on"), pgtest.WithSetting("wal_keep_size", "256MB"))
	r.mapTablespace(1, sourceDir, nodeDir)
	r.rebuiltWithTablespaces(nodeDir)
	r.db.Exec(1, "SELECT pg_promote()")
	r.db.Exec(0, "UPDATE fast SET g = 0")
	r.createTablespace(0, "lost", r.makeTablespaceDir("ts-lost"))
	r.db.Stop(0)
	r.db.Exec(1, "UPDATE fast SET g = g + 7")
	r.setPrimary(1)
	lost := filepath.Join(r.db.Dir(), "ts-lost")
	r.recoverWith(0, 1, DefaultOptions(Undecided), "will be rewound to node 1", "can be removed: "+lost)
	r.db.AssertHealthy(1, 0)
	r.wantLocation(0, "fast", sourceDir)
	if _, err := os.Stat(rewindMarker(r.db.Node(0).DataDirectory)); err == nil {
		t.Error("the rewind's marker is still there")
	}
}

// TestUndoDirSwaps checks that an unfinished swap is undone from any point, and that undoing it twice
// is harmless.
func TestUndoDirSwaps(t *testing.T) {
	t.Parallel()
	m := localHost(t)
	for done := range 3 {
		dir := filepath.Join(t.TempDir(), "ts")
		mv := dirSwap{New: dir + ".new-1", Path: dir}
		write(t, filepath.Join(mv.New, "new"), "")
		write(t, filepath.Join(dir, "old"), "")
		if err := mv.chooseOldName(m); err != nil || mv.Old != dir+".old-1" {
			t.Fatalf("set aside as %q, %v", mv.Old, err)
		}
		for _, rename := range [][2]string{{mv.Path, mv.Old}, {mv.New, mv.Path}}[:done] {
			if err := m.Rename(rename[0], rename[1]); err != nil {
				t.Fatal(err)
			}
		}
		for range 2 {
			if err := undoDirSwaps(m, []dirSwap{mv}); err != nil {
				t.Fatal(err)
			}
			if got := append(entries(t, mv.New), entries(t, dir)...); !slices.Equal(got, []string{"new", "old"}) {
				t.Errorf("after %d renames: %v", done, got)
			}
		}
	}
}
