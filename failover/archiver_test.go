package failover

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/pgherd/pgherd/failover/decide"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// TestArchiverBacklog checks that writes wait for the archiver neither in a restart nor in a switchover, and that
// the archive gets every segment. Each archive_command waits until the test permits its file.
func TestArchiverBacklog(t *testing.T) {
	t.Parallel()
	settings := map[string]string{"archive_mode": "on", "wal_keep_size": "256MB",
		"archive_command": "until [ -e ../permit-%f -o -e ../permit-all -o ! -e PG_VERSION ]; do sleep 0.05; done; touch ../archived-%f"}
	r := newRigOn(t, pgtest.Cluster(t, 1, pgtest.WithShape(pgtest.Shape{Name: "slow archive", Settings: settings})))
	permit := func(names ...string) {
		for _, name := range names {
			if err := os.WriteFile(filepath.Join(r.pg.Dir(), "permit-"+name), nil, 0o644); err != nil {
				t.Error(err)
			}
		}
	}
	defer permit("all")
	waiting := func() []string {
		names, _ := filepath.Glob(filepath.Join(r.pg.Node(0).DataDirectory, "pg_wal", "archive_status", "*.ready"))
		for i, path := range names {
			names[i] = strings.TrimSuffix(filepath.Base(path), ".ready")
		}
		return names
	}
	for range 4 {
		r.pg.Exec(0, "SELECT txid_current()")
		r.pg.Exec(0, "SELECT pg_switch_wal()")
	}
	r.pg.AwaitCaughtUp(0, 1)

	paused, cancel := context.WithTimeout(t.Context(), 2*time.Second)
	defer cancel()
	if err := r.pg.Instance(0).PauseArchiver(paused); !errors.Is(err, context.DeadlineExceeded) {
		t.Fatalf("PauseArchiver did not wait for the running command: %v", err)
	}
	permit(waiting()[0])
	if err := r.engine.Restart(t.Context(), 0, nil); err != nil || strings.Contains(r.pg.Instance(0).LogTail(100), "immediate shutdown") {
		t.Fatalf("the restart was not clean: %v", err)
	}
	r.await("all nodes up", r.allUp)
	r.pg.Exec(0, "SELECT txid_current()")
	r.pg.AwaitCaughtUp(0, 1)

	var backlog, last []string
	err := r.engine.Promote(t.Context(), 1, decide.Switchover, func(text string) {
		switch {
		case strings.Contains(text, "waiting for the archiver") && backlog == nil:
			if r.topology.Current().WritableNode() != 0 {
				t.Error("writes wait for the backlog")
			}
			backlog = waiting()
			permit(backlog...)
		case strings.Contains(text, "is the primary"):
			last = waiting()
			permit("all")
		}
	})
	if err != nil || len(backlog) < 3 || len(last) == 0 {
		t.Fatalf("switchover: %v; files before it: %q, at the promotion: %q", err, backlog, last)
	}
	r.await("all nodes up", r.allUp)
	for _, name := range append(backlog, last...) {
		if _, err := os.Stat(filepath.Join(r.pg.Dir(), "archived-"+name)); err != nil {
			t.Error(err)
		}
	}
}
