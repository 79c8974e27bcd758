package failover

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/pgherd/pgherd/failover/decide"
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// TestHoldFromEarlierBoot checks the stored format, and that a primary counts as held after its host has booted.
func TestHoldFromEarlierBoot(t *testing.T) {
	t.Parallel()
	f := SelfFence{StateDir: "testdata"}
	f.load()
	want := hold{"10.0.0.10:5432", "postgresql@15-main.service", "an earlier boot", 3, false}
	if f.hold != want || !f.own.Held {
		t.Errorf("read %+v, held %v", f.hold, f.own.Held)
	}
}

// TestHoldOutlivesMember checks that a member that exits releases only a server that is known to be the primary.
func TestHoldOutlivesMember(t *testing.T) {
	t.Parallel()
	r := newRig(t, 0)
	for _, c := range []struct{ confirmed, held, hostStops, kept bool }{
		{confirmed: true}, {kept: true}, {confirmed: true, held: true, kept: true}, {confirmed: true, hostStops: true, kept: true},
	} {
		f := SelfFence{Engine: r.engine, StateDir: t.TempDir(), HostStops: func() bool { return c.hostStops },
			own: decide.OwnPrimary{Confirmed: c.confirmed}, hold: hold{Address: "a:1", Held: c.held}}
		f.save()
		f.leave()
		if kept := readHold(f.StateDir) != (hold{}); kept != c.kept {
			t.Errorf("%+v: kept is %v", c, kept)
		}
	}
}

// TestSelfFenceStopsAndIsUndone checks that a member without proof stops its real primary cleanly, and that the leader
// starts it again although auto_recover is off.
func TestSelfFenceStopsAndIsUndone(t *testing.T) {
	t.Parallel()
	r := newRigOn(t, pgtest.Cluster(t, 1, pgtest.WithShape(pgtest.Managed())),
		func(c *decide.Config) { c.SelfFence = true })
	leased, now := false, time.Now().Add(-time.Minute)
	f := SelfFence{Engine: r.engine, StateDir: t.TempDir(), Leased: func() bool { return leased },
		Record: func() cluster.Record {
			return cluster.Record{Epoch: 1, SystemIdentifier: r.topology.Current().SystemID}
		}}
	step := func() hold {
		if now = now.Add(time.Second); now.After(time.Now()) {
			now = time.Now()
		}
		f.step(t.Context(), now)
		return readHold(f.StateDir)
	}
	if _, err := r.pg.Conn(0).Exec(t.Context(), "CREATE UNLOGGED TABLE carts AS SELECT 1"); err != nil {
		t.Fatal(err)
	}
	started := r.topology.Current().Nodes[0].Started
	r.pg.Kill(1)
	pgtest.Await(t, time.Minute, "the stop", func() bool { return step().Held })
	r.await("the start", func(s *cluster.Snapshot) bool {
		return s.WritableNode() == 0 && s.Nodes[0].Started.Differs(started)
	})
	step() // The member has no proof yet, but must leave the new server alone.
	if tag, err := r.pg.Conn(0).Exec(t.Context(), "SELECT * FROM carts"); err != nil || tag.RowsAffected() != 1 {
		t.Errorf("the unlogged table has %d rows: %v", tag.RowsAffected(), err)
	}
	leased = true
	if h := step(); h.Held || h.Address != r.pg.Node(0).Address() {
		t.Errorf("the file has %+v", h)
	}
}

// TestNewLeaderKeepsItsMonitors checks that the health checks need no new login when Run is called again.
func TestNewLeaderKeepsItsMonitors(t *testing.T) {
	t.Parallel()
	r := newRig(t, 0)
	defer r.engine.KeepWatching()()
	backend := r.engine.monitor(0).localPID.Load()
	r.stop()
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	running.Go(func() { _ = r.engine.Run(ctx) })
	pgtest.Await(t, time.Minute, "the second run", func() (done bool) {
		_ = r.engine.inspect(ctx, func(s *decide.State) { done = s.StartupDone() })
		return done
	})
	if now := r.engine.monitor(0).localPID.Load(); now != backend || now == 0 {
		t.Errorf("the monitor's backend was %d, and is %d", backend, now)
	}
}
