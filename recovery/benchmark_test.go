package recovery

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/config"

	"github.com/hashicorp/go-hclog"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// BenchmarkRebuild alternates between a manual pg_basebackup of a primary and RECOVER NODE 1 REBUILD.
func BenchmarkRebuild(b *testing.B) {
	b.Run("500MB", func(b *testing.B) { benchmarkRebuild(b, 470_000) })
	b.Run("1500MB", func(b *testing.B) { benchmarkRebuild(b, 1_410_000) })
}

// benchmarkRebuild runs the benchmark with the given number of rows, of about 1 kB each.
func benchmarkRebuild(b *testing.B, rows int) {
	db := pgtest.Cluster(b, 1)
	db.Exec(0, fmt.Sprintf("CREATE TABLE ballast AS SELECT g, repeat(md5(g::text), 30) FROM generate_series(1, %d) g", rows))
	db.AwaitCaughtUp(0, 1)
	db.Exec(0, "CHECKPOINT")
	topology := cluster.NewTopology(db.Nodes(), time.Now())
	next := topology.Current().Clone()
	next.Primary, next.Nodes[1].Status = 0, cluster.Down
	topology.Publish(next)
	open := func(id cluster.NodeID) (Instance, error) { return db.Instance(id), nil }
	e := New(Config{Monitor: db.Credentials(), Timeout: config.Defaults().Recovery.Timeout}, topology, open, &fakeMembership{topology: topology}, hclog.NewNullLogger())
	defer e.Close()
	var hand, verify, step, whole time.Duration
	for b.Loop() {
		c, v := byHand(b, db)
		s, w := byEngine(b, e)
		hand, verify, step, whole = hand+c, verify+v, step+s, whole+w
	}
	for unit, d := range map[string]time.Duration{"pg_basebackup-s": hand, "pg_verifybackup-s": verify, "base_backup-s": step, "RECOVER-s": whole} {
		b.ReportMetric(d.Seconds()/float64(b.N), unit)
	}
}

func byHand(b *testing.B, db *pgtest.TestCluster) (copying, verifying time.Duration) {
	b.Helper()
	dir := filepath.Join(db.Dir(), "by-hand")
	conninfo := db.Node(0).Conninfo(db.Credentials()).String()
	copying = timed(b, filepath.Join(db.BinDir(), "pg_basebackup"), "-d", conninfo, "-D", dir, "-X", "stream", "-c", "fast", "-P")
	verifying = timed(b, filepath.Join(db.BinDir(), "pg_verifybackup"), "-e", "-q", dir)
	if err := os.RemoveAll(dir); err != nil {
		b.Fatal(err)
	}
	return copying, verifying
}

func timed(b *testing.B, program string, args ...string) time.Duration {
	b.Helper()
	began := time.Now()
	if out, err := exec.CommandContext(b.Context(), program, args...).CombinedOutput(); err != nil {
		b.Fatalf("%v\n%s", err, out)
	}
	return time.Since(began)
}

// byEngine returns the duration of the base backup with its verification, and of the whole recovery.
func byEngine(b *testing.B, e *Engine) (step, whole time.Duration) {
	b.Helper()
	var began, ended time.Duration
	start := time.Now()
	err := e.RecoverWith(b.Context(), 1, DefaultOptions(Rebuild), func(p Progress) {
		switch {
		case p.Step == StepBackup && began == 0:
			began = time.Since(start)
		case p.Step == StepSwap && ended == 0:
			ended = time.Since(start)
		}
	})

	if err != nil {
		b.Fatal(fmt.Errorf("recover: %w", err))
	}
	return ended - began, time.Since(start)
}
