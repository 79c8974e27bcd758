package failover

import (
	"context"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/pgherd/pgherd/failover/decide"
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/host"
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

// otherHost is an instance whose commands do not see the sockets of this process.
type otherHost struct{ Instance }

func (o otherHost) Host() host.Host { return withoutSockets{o.Instance.Host()} }

type withoutSockets struct{ host.Host }

func (w withoutSockets) Run(ctx context.Context, c host.Command) ([]byte, error) {
	if i := slices.Index(c.Args, "/proc/net/unix"); i >= 0 {
		c.Args[i] = "/dev/null"
	}
	return w.Host.Run(ctx, c)
}

// TestCloneLeavesPrimaryAlone gives a member the file of the primary's host, and no proof.
func TestCloneLeavesPrimaryAlone(t *testing.T) {
	t.Parallel()
	r := newRig(t, 1, func(c *decide.Config) { c.SelfFence = true })
	r.pg.Kill(1)
	r.await("the loss of the standby", func(s *cluster.Snapshot) bool { return !s.Nodes[1].PGUp })
	defer r.engine.KeepWatching()()
	r.stop()
	r.engine.runner.instances = func(id cluster.NodeID) (Instance, error) { return otherHost{r.pg.Instance(id)}, nil }
	f := SelfFence{Engine: r.engine, StateDir: t.TempDir(), Leased: func() bool { return false }, hold: hold{Address: r.pg.Node(0).Address()},
		Record: func() cluster.Record {
			return cluster.Record{Epoch: 1, SystemIdentifier: r.topology.Current().SystemID}
		}}
	for ago := time.Minute; ago > 0; ago -= time.Second {
		f.step(t.Context(), time.Now().Add(-ago))
	}
	r.write(0)
	if h := readHold(f.StateDir); h != (hold{}) {
		t.Errorf("the clone still guards %+v", h)
	}
}
