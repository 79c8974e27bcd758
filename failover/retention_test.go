package failover

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/pgherd/pgherd/failover/decide"
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// rigWithAbsentStandby has three nodes, of which node 2 is stopped.
func rigWithAbsentStandby(t *testing.T, options ...pgtest.Option) *rig {
	r := newRigOn(t, pgtest.Cluster(t, 2, append(options, pgtest.WithShape(pgtest.Managed()), pgtest.WithSetting("wal_keep_size", "0"))...))
	r.write(0, 1, 2)
	r.pg.Stop(2)
	return r
}

func (r *rig) awaitRetention(exists bool, nodes ...cluster.NodeID) {
	r.t.Helper()
	for _, id := range nodes {
		r.awaitTrue(id, "SELECT EXISTS (SELECT FROM pg_replication_slots WHERE slot_name = $1 AND xmin IS NULL) = $2", cluster.RetentionSlot, exists)
	}
}

// recycleWAL makes nodes 0 and 1 remove their present WAL, unless a slot retains it.
func (r *rig) recycleWAL(primary cluster.NodeID) {
	r.pg.Exec(primary, "SELECT pg_switch_wal()")
	r.pg.Exec(primary, "CHECKPOINT")
	r.write(primary, 1-primary)
	r.pg.Exec(1-primary, "CHECKPOINT")
}

func (r *rig) warningsOfPromotion(id cluster.NodeID) string {
	plan, err := r.engine.Explain(r.t.Context(), id, decide.Switchover)
	if err != nil {
		r.t.Fatal(err)
	}
	return strings.Join(plan.Warnings, "\n")
}

// TestAbsentStandbyCatchesUp lets a standby miss a switchover, a restart of pgherd and a failover back.
func TestAbsentStandbyCatchesUp(t *testing.T) {
	t.Parallel()
	r := rigWithAbsentStandby(t)
	r.awaitRetention(true, 0, 1)
	r.recycleWAL(0)
	if warnings := r.warningsOfPromotion(1); warnings != "" {
		t.Errorf("unexpected warnings: %s", warnings)
	}
	if err := r.engine.Promote(t.Context(), 1, decide.Switchover, nil); err != nil {
		t.Fatal(err)
	}
	r.stop()
	r.start()
	r.await("two nodes", func(s *cluster.Snapshot) bool { return s.WritableNode() == 1 && s.Nodes[0].Status == cluster.Up })
	r.recycleWAL(1)
	r.pg.Kill(1)
	r.await("the failover", func(s *cluster.Snapshot) bool { return s.WritableNode() == 0 })
	r.pg.Exec(0, "CHECKPOINT")
	r.pg.Start(2)
	r.write(0, 2)
	r.awaitIdle()
	if err := r.engine.Change(t.Context(), []cluster.NodeID{1}, nil); err != nil {
		t.Fatal(err)
	}
	r.awaitRetention(false, 0, 2)
}

// TestRetentionIsLimited checks the limit without max_slot_wal_keep_size, and the warnings of a promotion.
func TestRetentionIsLimited(t *testing.T) {
	t.Parallel()
	r := rigWithAbsentStandby(t, pgtest.WithSetting("max_wal_size", "32MB"))
	r.awaitRetention(true, 0, 1)
	for range 3 {
		r.recycleWAL(0)
	}
	r.awaitRetention(false, 0, 1)
	backup := exec.Command(r.pg.BinDir()+"/pg_basebackup", "-d", r.pg.Node(0).Conninfo(r.pg.Credentials()).String(),
		"-D", "-", "-Ft", "-X", "none", "-c", "fast", "-r", "32k")
	if err := backup.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() { _, _ = backup.Process.Kill(), backup.Wait() }()
	for _, want := range []string{"node 2 will need a rebuild", "the running base backup of node 0"} {
		r.await(want, func(*cluster.Snapshot) bool { return strings.Contains(r.warningsOfPromotion(1), want) })
	}
}

// TestRetentionEnds checks each way in which the slots go away.
func TestRetentionEnds(t *testing.T) {
	pgtest.Long(t)
	t.Parallel()
	for name, end := range map[string]func(r *rig){
		"the standby returns":   func(r *rig) { r.pg.Start(2) },
		"its slot is dropped":   func(r *rig) { r.pg.Exec(0, "SELECT pg_drop_replication_slot('pgherd_2')") },
		"the key is turned off": func(r *rig) { r.configure(func(c *decide.Config) { c.RetainWAL = false }) },
		"the holder is removed": func(r *rig) { _ = r.engine.Change(r.t.Context(), []cluster.NodeID{1}, nil) },
	} {
		t.Run(name, func(t *testing.T) {
			r := rigWithAbsentStandby(t)
			r.awaitRetention(true, 0, 1)
			end(r)
			r.awaitRetention(false, 0, 1)
		})
	}
}

func TestLackOfSlotsOnlyWarns(t *testing.T) {
	pgtest.Long(t)
	t.Parallel()
	r := rigWithAbsentStandby(t, pgtest.WithSetting("max_replication_slots", "2"))
	r.await("the warning", func(*cluster.Snapshot) bool { return r.hasEvent("raise max_replication_slots") })
	if err := r.engine.Promote(t.Context(), 1, decide.Switchover, nil); err != nil {
		t.Fatal(err)
	}
	r.awaitTrue(1, "SELECT array_agg(slot_name::text) = '{pgherd_0}' FROM pg_replication_slots")
}
