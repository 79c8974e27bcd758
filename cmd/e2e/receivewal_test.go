package e2e

import (
	"context"
	"io"
	"maps"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/pgherd/pgherd/cmd/internal/app/wiring"
	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
	"github.com/pgherd/pgherd/recovery/walstore"
)

// TestReceivewal checks that the command finds the primary, creates its replication slot and stops at
// --endpos.
func TestReceivewal(t *testing.T) {
	t.Parallel()
	r := &rig{T: t, cluster: pgtest.Cluster(t, 1), log: &logTail{}}
	file, dir := r.writeConfig(""), filepath.Join(t.TempDir(), "wal")
	cfg, err := config.Load(file)
	if err != nil {
		t.Fatal(err)
	}
	r.cluster.Exec(1, "SELECT pg_promote()") // Node 0 remains a primary on the older timeline.
	up, err := walstore.FindPrimary(t.Context(), wiring.Nodes(cfg), wiring.Monitor(cfg), "x")
	if err != nil || !strings.HasPrefix(up.Name, "node 1 ") {
		t.Fatalf("receives from %q, %v", up.Name, err)
	}
	r.cluster.Exec(1, "CREATE TABLE t AS SELECT 1")
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	end := r.cluster.Position(1)
	err = runProgram(ctx, "receivewal", []string{"--config", file, "--dir", dir, "--slot", "kept", "--endpos", end.String()}, io.Discard)
	if err != nil || ctx.Err() != nil {
		t.Fatal(err, ctx.Err())
	}
	if _, err := os.Stat(filepath.Join(dir, r.cluster.Shape.Timeline(1).HistoryFile())); err != nil {
		t.Error(err)
	}
	var slots int
	err = r.cluster.Conn(1).QueryRow(ctx, "SELECT count(*) FROM pg_replication_slots WHERE slot_name = 'kept' AND restart_lsn IS NOT NULL").Scan(&slots)
	if err != nil || slots != 1 {
		t.Errorf("%d slots, %v", slots, err)
	}
}

// TestReceivewalFromAnother checks that a receiver that streams from another receiver gets the same
// files, including all remaining WAL when the first one is stopped.
func TestReceivewalFromAnother(t *testing.T) {
	t.Parallel()
	r := &rig{T: t, cluster: pgtest.Cluster(t, 0), log: &logTail{}}
	file, near, far := r.writeConfig(""), filepath.Join(r.cluster.Dir(), "near"), filepath.Join(r.cluster.Dir(), "far")
	address := net.JoinHostPort("127.0.0.1", strconv.Itoa(pgtest.FreePort(t)))
	begin := func(args ...string) (end func()) {
		ctx, stop := context.WithCancel(t.Context())
		ended := make(chan error, 1)
		go func() { ended <- runProgram(ctx, "receivewal", append(args, "--config", file), io.Discard) }()
		return func() {
			stop()
			if err := <-ended; err != nil {
				t.Errorf("%q: %v", args, err)
			}
		}
	}
	endNear := begin("--dir", near, "--listen", address)
	endFar := begin("--dir", far, "--from", address, "--slot", "far", "--synchronous")
	files := func(dir string) (all map[string]string) {
		all = map[string]string{}
		names, err := filepath.Glob(filepath.Join(dir, "0*"))
		r.must(err)
		for _, name := range names {
			b, err := os.ReadFile(name)
			r.must(err)
			all[filepath.Base(name)] = string(b)
		}
		return all
	}
	received := func(segments int) func() bool {
		has := func(dir string) bool { // It opens no file, because a receiver renames a complete segment.
			names, err := filepath.Glob(filepath.Join(dir, "0*"))
			return err == nil && len(names) == segments
		}
		return func() bool { return has(near) && has(far) }
	}
	pgtest.Await(t, 20*time.Second, "both to receive", received(1))
	r.cluster.Exec(0, "CREATE TABLE t AS SELECT g FROM generate_series(1, 1000) g")
	r.cluster.Exec(0, "SELECT pg_switch_wal()")
	r.cluster.Exec(0, "CREATE TABLE u ()")
	pgtest.Await(t, 20*time.Second, "the second segment", received(2))
	r.cluster.Stop(0)
	endNear()
	endFar()
	if !maps.Equal(files(near), files(far)) {
		t.Error("the files differ")
	}
}
