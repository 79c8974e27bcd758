package failover

import (
	"context"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/pgherd/pgherd/failover/decide"
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/cluster/statedir"
	"github.com/pgherd/pgherd/internal/node"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// TestFormerPrimaryLosesItsSlots checks that pgherd drops the standbys' slots on a former primary that
// returns as a standby. Nothing advances these slots, so they would fill its disk. Slots of other
// consumers remain.
func TestFormerPrimaryLosesItsSlots(t *testing.T) {
	t.Parallel()
	r := newRig(t, 1)
	r.stop()
	for _, name := range []string{"pgherd_0", "pgherd_1", "external"} {
		r.pg.Exec(1, "SELECT pg_create_physical_replication_slot($1, true)", name)
	}
	r.start()
	r.await("all nodes up", r.allUp)
	pgtest.Await(t, 10*time.Second, "the slots to go", func() bool { return slices.Equal(r.slots(1), []string{"external"}) })
	if got := r.slots(0); !slices.Equal(got, []string{"pgherd_1"}) {
		t.Errorf("the primary has the slots %v", got)
	}
	// A switchover does this for slots that nodes have used.
	r.engine.runner.dropFormerSlots(t.Context(), 1, []string{"external"})
	if got := r.slots(1); len(got) > 0 {
		t.Errorf("the former primary has the slots %v", got)
	}
}

// TestStandbyKeepsItsSlot checks that a standby that is repointed to the same primary after an aborted
// failover keeps using its slot. With a new slot, the old one would retain WAL forever.
func TestStandbyKeepsItsSlot(t *testing.T) {
	t.Parallel()
	r := newRig(t, 1)
	r.stop()
	r.pg.Exec(0, "SELECT pg_create_physical_replication_slot('mine', true)")
	r.pg.Exec(1, "ALTER SYSTEM SET primary_slot_name = 'mine'")
	r.stopReceiver(1)
	before := r.slots(0)
	store, err := statedir.OpenStore(r.dir)
	if err != nil {
		t.Fatal(err)
	}
	record := store.Load()
	record.NeedsRepoint = []cluster.NodeID{1}
	if err := store.Save(record); err != nil {
		t.Fatal(err)
	}
	r.start()
	r.await("node 1 to follow", func(s *cluster.Snapshot) bool { return r.streaming(s, 1) })
	if got := r.slots(0); !slices.Equal(got, before) {
		t.Errorf("the primary has the slots %v, and had %v", got, before)
	}
	if !r.slotActive(0, "mine") {
		t.Error("the standby's own slot is not used")
	}
	if err := r.engine.runner.repoint(t.Context(), decide.Action{Kind: decide.Repoint, Node: 1, To: 0}); err != nil {
		t.Error(err)
	}
	if got := r.slots(0); !slices.Equal(got, before) {
		t.Errorf("after repointing to the same primary, the slots are %v", got)
	}
}

// TestDroppedSlotIsRecreated checks that pgherd creates a new slot for a standby whose slot was dropped
// while it was down, so that the standby needs no rebuild.
func TestDroppedSlotIsRecreated(t *testing.T) {
	t.Parallel()
	r := newRig(t, 1)
	r.pg.Exec(0, "SELECT pg_create_physical_replication_slot('mine', true)")
	r.pg.Exec(1, "ALTER SYSTEM SET primary_slot_name = 'mine'")
	r.pg.Reload(1)
	pgtest.Await(t, 10*time.Second, "the slot to be used", func() bool { return r.slotActive(0, "mine") })
	r.await("node 1 to stream through the slot", func(s *cluster.Snapshot) bool { return r.streaming(s, 1) })
	r.pg.Stop(1)
	r.await("node 1 to be down", func(s *cluster.Snapshot) bool { return s.Nodes[1].Status == cluster.Down })
	pgtest.Await(t, 10*time.Second, "the slot to become inactive", func() bool { return !r.slotActive(0, "mine") })
	r.pg.Exec(0, "SELECT pg_drop_replication_slot('mine')")
	r.pg.Start(1)
	r.await("node 1 to follow", func(s *cluster.Snapshot) bool { return r.streaming(s, 1) })
	if !r.slotActive(0, "pgherd_1") {
		t.Errorf("the standby does not use slot pgherd_1: the primary has %v", r.slots(0))
	}
}

// TestUpstreamStandbyDropsUnusedSlot checks that a cascading standby's slot is dropped from its
// upstream standby once it streams from the primary.
func TestUpstreamStandbyDropsUnusedSlot(t *testing.T) {
	pgtest.Long(t)
	t.Parallel()
	r := newRig(t, 2)
	r.stop()
	r.pg.Exec(1, "SELECT pg_create_physical_replication_slot('pgherd_2', true)")
	r.pg.Exec(1, "SELECT pg_create_physical_replication_slot('external', true)")
	r.pg.Cascade(2, 1)
	r.pg.Exec(2, "ALTER SYSTEM SET primary_slot_name = 'pgherd_2'")
	r.pg.Reload(2)
	pgtest.Await(t, 10*time.Second, "the slot to be used", func() bool { return r.slotActive(1, "pgherd_2") })
	r.start()
	r.await("node 2 to follow node 1", func(s *cluster.Snapshot) bool { return s.Nodes[2].Upstream == 1 })
	r.pg.Cascade(2, 0)
	pgtest.Await(t, 10*time.Second, "the slot to go", func() bool { return slices.Equal(r.slots(1), []string{"external"}) })
}

// slotActive reports whether a slot on node id is in use.
func (r *rig) slotActive(id cluster.NodeID, slot string) (active bool) {
	conn := r.pg.Conn(id)
	defer node.Close(conn) // A caller that polls would otherwise reach max_connections.
	err := conn.QueryRow(r.t.Context(), "SELECT active FROM pg_replication_slots WHERE slot_name = $1", slot).Scan(&active)
	return err == nil && active
}

func (r *rig) slots(id cluster.NodeID) []string {
	r.t.Helper()
	conn := r.pg.Conn(id)
	defer node.Close(conn) // A caller that polls would otherwise reach max_connections.
	rows, err := conn.Query(r.t.Context(), "SELECT slot_name::text FROM pg_replication_slots ORDER BY 1")
	if err != nil {
		r.t.Fatal(err)
	}
	list, err := pgx.CollectRows(rows, pgx.RowTo[string])
	if err != nil {
		r.t.Fatal(err)
	}
	return list
}

// TestSlotsAfterSwitchover checks that an external consumer's physical slot is created on the new
// primary. Logical slots that will be lost are reported beforehand, and are dropped on the former
// primary so that they retain no WAL.
func TestSlotsAfterSwitchover(t *testing.T) {
	t.Parallel()
	r := newRig(t, 1)
	for id := range cluster.NodeID(2) {
		r.pg.Exec(id, "ALTER SYSTEM SET wal_level = logical")
		if err := r.engine.Restart(t.Context(), id, nil); err != nil {
			t.Fatal(err)
		}
	}
	r.await("all nodes up", r.allUp)
	r.pg.Exec(0, "SELECT pg_create_logical_replication_slot('changes', 'test_decoding')")
	r.pg.Exec(0, "SELECT pg_create_physical_replication_slot('archive', true)")
	r.startReceivewal(0, "archive")
	r.await("the logical slot in the plan", func(*cluster.Snapshot) bool {
		x, err := r.engine.Explain(t.Context(), 1, decide.Switchover)
		return err == nil && strings.Contains(strings.Join(x.Steps, "\n"), "abandon the logical slots changes of node 0, which node 1 lacks")
	})
	var progress string
	if err := r.engine.Promote(t.Context(), 1, decide.Switchover, func(text string) { progress += text + "\n" }); err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(progress, "warning: node 1 lacks the logical slots changes of node 0") {
		t.Errorf("PROMOTE said\n%s", progress)
	}
	pgtest.Await(t, 10*time.Second, "the archive's slot", func() bool { return slices.Equal(r.slots(1), []string{"archive", "pgherd_0"}) })
	if got := r.slots(0); !slices.Equal(got, []string{"archive"}) {
		t.Errorf("the former primary has the slots %v", got)
	}
}

// startReceivewal runs pg_receivewal on a slot of a node until the test ends.
func (r *rig) startReceivewal(id cluster.NodeID, slot string) {
	r.t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	info := r.pg.Node(id).Conninfo(r.pg.Credentials()).String()
	cmd := exec.CommandContext(ctx, filepath.Join(r.pg.BinDir(), "pg_receivewal"), "-D", r.t.TempDir(), "-S", slot, "-d", info)
	if err := cmd.Start(); err != nil {
		r.t.Fatal(err)
	}
	r.t.Cleanup(func() { cancel(); _ = cmd.Wait() })
	pgtest.Await(r.t, 10*time.Second, "pg_receivewal", func() bool { return r.slotActive(id, slot) })
}

// TestRewindSlotIsLimited checks that the slot for the rewind of an old primary stays while it retains little WAL,
// and that it is dropped when it exceeds max_wal_size.
func TestRewindSlotIsLimited(t *testing.T) {
	t.Parallel()
	r := newRig(t, 0)
	r.stop() // The engine would drop the slot, because no node needs it.
	defer r.engine.runner.closeConns()
	conn := r.pg.Conn(0)
	survivesCheck := func() (exists bool) {
		if _, err := r.engine.runner.run(t.Context(), decide.Action{Kind: decide.ReleaseRewindSlot, Node: 0}); err != nil {
			t.Fatal(err)
		}
		if err := conn.QueryRow(t.Context(), "SELECT count(*) > 0 FROM pg_replication_slots").Scan(&exists); err != nil {
			t.Fatal(err)
		}
		return exists
	}
	r.pg.Exec(0, "ALTER SYSTEM SET max_wal_size = '32MB'")
	r.pg.Reload(0)
	r.pg.Exec(0, "SELECT pg_create_physical_replication_slot($1, true)", cluster.RewindSlot)
	r.write(0)
	if !survivesCheck() {
		t.Fatal("the slot was dropped although it retains little WAL")
	}
	pgtest.Await(t, time.Minute, "the slot to be dropped", func() bool {
		var retained int64
		err := conn.QueryRow(t.Context(), `SELECT pg_switch_wal() - restart_lsn FROM pg_replication_slots, pg_logical_emit_message(false, '', '')`).Scan(&retained)
		if err != nil || retained > 128<<20 {
			t.Fatalf("the slot retains %d bytes: %v", retained, err)
		}
		return !survivesCheck()
	})
}

// TestShutdownRetainsLastWAL checks that a primary which archives keeps its last segment for a standby without a
// slot. The standby would otherwise race with the shutdown checkpoint, and the switchover would fail if it lost.
func TestShutdownRetainsLastWAL(t *testing.T) {
	t.Parallel()
	settings := map[string]string{"wal_keep_size": "0", "archive_mode": "on", "archive_command": "true"}
	r := newRigOn(t, pgtest.Cluster(t, 1, pgtest.WithShape(pgtest.Shape{Name: "archiving", Settings: settings})))
	r.write(0, 1)
	retains := func(conn *pgx.Conn) (yes bool) {
		const query = "SELECT EXISTS (SELECT FROM pg_replication_slots WHERE slot_name = $1 AND restart_lsn IS NOT NULL)"
		if err := conn.QueryRow(t.Context(), query, cluster.RewindSlot).Scan(&yes); err != nil {
			t.Error(err)
		}
		return yes
	}
	primary, retained := r.pg.Conn(0), false
	look := func() { retained = retains(primary) }
	r.beforeStop.Store(&look)
	if err := r.engine.Promote(t.Context(), 1, decide.Switchover, nil); err != nil || !retained {
		t.Fatalf("the switchover returned %v; a slot retained the WAL: %v", err, retained)
	}
	standby := r.pg.Conn(0)
	pgtest.Await(t, time.Minute, "the slot to be dropped", func() bool { return !retains(standby) })
}
