package recovery

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// TestFollowWithoutAFile checks that a node that has lost a table's file is rebuilt. Replay would
// recreate the file with only the blocks that the WAL touches. Tables and databases created after the
// node stopped do not count as missing.
func TestFollowWithoutAFile(t *testing.T) {
	t.Parallel()
	r := newRig(t, func(*Config) {})
	r.db.Exec(0, "CREATE TABLE holed AS SELECT g AS n FROM generate_series(1, 5000) g")
	r.db.Exec(0, "CHECKPOINT")
	r.db.AwaitCaughtUp(0, 1)
	r.db.Exec(1, "CHECKPOINT")
	path := r.queryText(1, "SELECT pg_relation_filepath('holed')")
	r.db.Stop(1)
	r.db.Exec(0, "CREATE TABLE made_since AS SELECT 1")
	r.db.Exec(0, "CREATE DATABASE made_since")
	r.db.Exec(0, "UPDATE holed SET n = -n WHERE n = 5000")
	r.wantExplanation(1, Undecided, Follow, "")
	if err := os.Remove(filepath.Join(r.db.Node(1).DataDirectory, path)); err != nil {
		t.Fatal(err)
	}
	r.wantExplanation(1, Follow, Undecided, "follow cannot recover node 1: 1 table or index files are missing on the node, such as "+path)
	r.wantRecovery(1, 0, Rebuild, StepBackup)
	r.want(1, "SELECT count(*)::text FROM holed", "5000")
}

// TestFollowWithAShortFile checks that a truncated file is detected, and that a file that has merely
// grown on the primary is not reported.
func TestFollowWithAShortFile(t *testing.T) {
	pgtest.Long(t)
	t.Parallel()
	r := newRig(t, func(*Config) {})
	// A vacuum would give the pages a later LSN, and the truncation could then not be proven.
	r.db.Exec(0, "CREATE TABLE cut WITH (autovacuum_enabled = off) AS SELECT g AS n FROM generate_series(1, 5000) g")
	r.db.Exec(0, "CREATE TABLE grows AS SELECT g AS n FROM generate_series(1, 5000) g")
	r.db.Exec(0, "CHECKPOINT")
	r.db.AwaitCaughtUp(0, 1)
	r.db.Exec(1, "CHECKPOINT")
	path := r.queryText(1, "SELECT pg_relation_filepath('cut')")
	r.db.Stop(1)
	for range 3 {
		r.db.Exec(0, "INSERT INTO grows SELECT n FROM grows")
		r.db.Exec(0, "CHECKPOINT")
		r.wantExplanation(1, Undecided, Follow, "")
	}
	for _, size := range []int64{3*blockSize + 100, 0} {
		if err := os.Truncate(filepath.Join(r.db.Node(1).DataDirectory, path), size); err != nil {
			t.Fatal(err)
		}
		r.wantExplanation(1, Follow, Undecided, "follow cannot recover node 1: 1 table or index files are truncated on the node, such as "+path)
	}
	r.wantRecovery(1, 0, Rebuild, StepBackup)
	r.db.AssertHealthy(0, 1)
}

// TestTruncatedFilesWithoutPrivilege checks that the search for truncated files is skipped without an
// error if the monitor's role may not read files.
func TestTruncatedFilesWithoutPrivilege(t *testing.T) {
	t.Parallel()
	r := newRig(t, func(*Config) {})
	r.db.Exec(0, "CREATE ROLE watcher LOGIN PASSWORD 'watcher' REPLICATION")
	conn := r.db.Conn(0)
	if _, err := conn.Exec(t.Context(), "SET ROLE watcher"); err != nil {
		t.Fatal(err)
	}
	short, err := queryTruncatedFiles(t.Context(), conn, []string{"PG_VERSION"}, map[string]int64{"PG_VERSION": 0}, 1<<60)
	if err != nil || short != nil {
		t.Errorf("got %v, %v, want nothing", short, err)
	}
}

func TestFirstMissingBlock(t *testing.T) {
	t.Parallel()
	sizes := map[string]int64{"a": 3*blockSize + 1, "b": relationSegmentSize, "b.1": relationSegmentSize, "b.2": blockSize, "c": relationSegmentSize}
	for path, want := range map[string]blockAddress{
		"a": {"a", 3 * blockSize}, "b": {"b.2", blockSize}, "c": {"c.1", 0}, "none": {"none", 0},
	} {
		if got := firstMissingBlock(path, sizes); got != want {
			t.Errorf("%s: %v, want %v", path, got, want)
		}
	}
}
