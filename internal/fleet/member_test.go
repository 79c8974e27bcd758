package fleet

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"net"
	"path/filepath"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/cluster/statedir"
)

// inVirtualTime runs a test in parallel with the others, and with a clock that advances only while all of its
// goroutines wait. The load of the host therefore cannot affect it.
func inVirtualTime(t *testing.T, test func(*testing.T)) {
	t.Parallel()
	synctest.Test(t, test)
}

// testFleet is a fleet in one process and in virtual time. Its fake engine makes node 0 the primary, unless the record
// names another node.
type testFleet struct {
	t       *testing.T
	network *memoryNetwork
	members map[string]string
	dir     string
	nodes   []cluster.Node
	up      map[string]*testMember
	witness string        // witness is the name of the witness, if there is one.
	vip     *fakeVIP      // vip is nil if the fleet has no virtual IP.
	lease   time.Duration // lease is the configured lease of members that are started later; 0 means 1 s.
	hold    atomic.Bool   // hold makes the engine publish snapshots that hold writes.

	listen    string        // listen is Config.Listen.
	host      string        // host is appended to the members' names in the network.
	failovers chan struct{} // failovers has one slot, and asks the leader's engine for a failover.
}

type testMember struct {
	*Member
	topology *cluster.Topology
	stop     context.CancelFunc
	done     chan struct{}
	quiesced chan struct{} // quiesced is closed when no session uses the old primary.

	missedNews atomic.Int32 // missedNews counts the calls of Deps.MissedNews.
	publishing sync.Mutex   // publishing keeps an older record from being published after a newer one.
}

// newPair returns a fleet of two members that both accept writes for node 0.
func newPair(t *testing.T) *testFleet {
	r := newTestFleet(t, "a", "b")
	r.start("a")
	r.start("b")
	r.waitUntil("all write", r.allWrite(0))
	return r
}

func newTestFleet(t *testing.T, names ...string) *testFleet {
	r := &testFleet{t: t, network: newMemoryNetwork(1), failovers: make(chan struct{}, 1),
		members: map[string]string{}, dir: t.TempDir(), up: map[string]*testMember{},
		nodes: []cluster.Node{{ID: 0, Host: "10.0.0.1", Port: 1}, {ID: 1, Host: "10.0.0.2", Port: 1}}}
	for _, name := range names {
		r.members[name] = freeAddress()
	}
	t.Cleanup(func() {
		r.network.mendAll()
		var all sync.WaitGroup
		for name := range r.up {
			all.Go(func() { r.up[name].shutdown() })
		}
		all.Wait()
		r.network.closeAll("")
		time.Sleep(2 * time.Hour) // Raft does not wait for its goroutines, and time stops when the test ends.
	})
	return r
}

var lastPort atomic.Int32

// freeAddress returns an address that no test has used.
func freeAddress() string { return net.JoinHostPort("127.0.0.1", strconv.Itoa(int(lastPort.Add(1)))) }

func (r *testFleet) start(name string) *testMember { return r.startWith(name, Open) }

func (r *testFleet) startWith(name string, open func(Config, Deps) (*Member, error)) *testMember {
	r.t.Helper()
	store, err := statedir.OpenStore(filepath.Join(r.dir, name))
	if err != nil {
		r.t.Fatal(err)
	}
	var address Address
	if r.vip != nil {
		address = memberVIP{r.vip, name}
	}
	log := hclog.NewNullLogger()
	if testing.Verbose() {
		log = hclog.New(&hclog.LoggerOptions{Name: name, Level: hclog.Info, TimeFormat: "05.000"})
	}
	u := &testMember{topology: cluster.NewTopology(r.nodes, time.Now()), done: make(chan struct{}), quiesced: make(chan struct{})}
	u.Member, err = open(Config{network: memoryHost{r.network, name + r.host}, Name: name, Members: r.members, Listen: r.listen,
		Secret: "the secret of a test", Dir: filepath.Join(r.dir, name, "fleet"),
		Lease: cmp.Or(r.lease, time.Second), Witness: name == r.witness},
		Deps{Topology: u.topology, Store: store, Log: log, Address: address, Events: cluster.NewSharedEvents(10, cluster.Source{Member: name, StartedAt: time.Now().UnixNano()}),
			Nodes:         func() []cluster.Node { return r.nodes },
			Info:          func() Info { return Info{PID: 1, Version: "test"} },
			QuiesceNode:   func(ctx context.Context, _ cluster.NodeID) error { return await(ctx, u.quiesced) },
			Lead:          func(ctx context.Context) { r.runEngine(ctx, u) },
			Follow:        func(ctx context.Context) { <-ctx.Done() },
			LeaderCommand: u.handleCommand,
			MemberCommand: u.handleCommand,
			MissedNews:    func() { u.missedNews.Add(1) },
			Observations:  func() []Observation { return nil }, ReportObservations: func(string, time.Time, []Observation) {},
		})
	if err != nil {
		r.t.Fatal(err)
	}
	var ctx context.Context
	ctx, u.stop = context.WithCancel(context.Background())
	go func() {
		defer close(u.done)
		if err := u.Run(ctx); err != nil {
			r.t.Errorf("%s: %v", name, err)
		}
	}()
	r.up[name] = u
	return u
}

func await(ctx context.Context, c <-chan struct{}) error {
	select {
	case <-c:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (r *testFleet) runEngine(ctx context.Context, u *testMember) {
	if u.Load().Epoch == 0 && u.Save(cluster.Record{Epoch: 1, Primary: 0, SystemIdentifier: "7"}) != nil {
		return
	}
	r.publishRecord(u)
	for await(ctx, r.failovers) == nil {
		r.failOver(ctx, u)
	}
}

// publishRecord publishes a snapshot with the epoch and primary of a member's record.
func (r *testFleet) publishRecord(u *testMember) {
	u.publishing.Lock()
	defer u.publishing.Unlock()
	record := u.Load()
	next := &cluster.Snapshot{Epoch: record.Epoch, Primary: record.Primary}
	if r.hold.Load() {
		next.Hold = cluster.HoldWrites
	}
	for _, n := range r.nodes {
		state := cluster.NodeState{Node: n, Status: cluster.Up, Role: cluster.Standby, Upstream: cluster.NoNode}
		if n.ID == record.Primary {
			state.Role = cluster.Primary
		}
		next.Nodes = append(next.Nodes, state)
	}
	u.topology.Publish(next)
}

func (u *testMember) handleCommand(ctx context.Context, command json.RawMessage, progress func(string)) (any, error) {
	var text string
	if err := json.Unmarshal(command, &text); err != nil {
		return nil, err
	}
	switch text {
	case "fail":
		return nil, &Error{"it failed", "55000", "Try something else."}
	case "wait":
		progress("waits")
		<-ctx.Done()
		return nil, context.Cause(ctx)
	}
	return u.Name + " did " + text, nil
}

func (u *testMember) shutdown() {
	u.stop()
	<-u.done
}

// waitUntil waits until cond is true, and fails the test after a minute.
func (r *testFleet) waitUntil(what string, cond func() bool) {
	r.t.Helper()
	for deadline := time.Now().Add(time.Minute); !cond(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(deadline) {
			r.t.Fatalf("gave up waiting until %s", what)
		}
	}
}

// leader waits for a leader and returns it.
func (r *testFleet) leader() (lead *testMember) {
	r.t.Helper()
	r.waitUntil("a member leads", func() bool { lead = r.leaderOrNil(); return lead != nil })
	return lead
}

// save commits a record, through the next leader if the current one is deposed in the meantime. It
// returns the leader that has committed or rejected the record.
func (r *testFleet) save(record cluster.Record) (lead *testMember, err error) {
	r.t.Helper()
	r.waitUntil("a leader has handled the record", func() bool {
		lead = r.leader()
		err = lead.Save(record)
		return !errors.Is(err, errLeadershipLost) && !errors.Is(err, raft.ErrLeadershipLost) && !errors.Is(err, raft.ErrNotLeader)
	})
	return lead, err
}

func (r *testFleet) leaderOrNil() *testMember {
	for _, u := range r.up {
		if u.isActiveLeader() {
			return u
		}
	}
	return nil
}

func (r *testFleet) follower() *testMember {
	lead := r.leader()
	for _, u := range r.up {
		if u != lead {
			return u
		}
	}
	return nil
}

func (r *testFleet) allWrite(to cluster.NodeID) func() bool {
	return func() bool {
		for _, u := range r.up {
			if u.topology.Current().WritableNode() != to {
				return false
			}
		}
		return true
	}
}

// TestFleetOfThree checks that a new fleet adopts the record of the member that has one, that it
// survives the loss of one of three members, and that members keep their state files up to date.
func TestFleetOfThree(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		r := newTestFleet(t, "a", "b", "c")
		store, err := statedir.OpenStore(filepath.Join(r.dir, "b"))
		if err != nil {
			t.Fatal(err)
		}
		existing := cluster.Record{Epoch: 4, Primary: 1, SystemIdentifier: "7", Detached: []cluster.NodeID{0}}
		if err := store.Save(existing); err != nil {
			t.Fatal(err)
		}
		r.start("a")
		r.start("c")
		r.waitUntil("a and c reach each other", func() bool {
			return len(r.up["a"].fetchIntroductions(t.Context(), r.members)) == 1 && len(r.up["c"].fetchIntroductions(t.Context(), r.members)) == 1
		})
		if w := r.up["a"].topology.Current().WritableNode(); w != cluster.NoNode || r.up["a"].Size() > 0 {
			t.Errorf("node %d accepts writes before the fleet is formed, with %d members", w, r.up["a"].Size())
		}
		r.start("b")
		r.waitUntil("all write to node 1", r.allWrite(1))
		for name, u := range r.up {
			r.waitUntil(name+" has the record of b", func() bool { got := u.Load(); return got.Epoch == 4 && len(got.Detached) == 1 })
		}
		r.waitUntil("the state file of c has the record", func() bool {
			s, err := statedir.OpenStore(filepath.Join(r.dir, "c"))
			return err == nil && s.Load().Epoch == 4
		})

		first := r.leader()
		first.shutdown()
		delete(r.up, first.Name)
		r.waitUntil("another member leads", func() bool { return r.leaderOrNil() != nil })
		r.waitUntil("the others write", r.allWrite(1))
		if _, err := r.save(cluster.Record{Epoch: 3}); !errors.Is(err, cluster.ErrStaleEpoch) {
			t.Errorf("an older epoch: %v", err)
		}
		if err := first.Save(existing); err == nil {
			t.Error("a stopped member saved a record")
		}

		// The old leader restarts and learns what it has missed.
		next, err := r.save(cluster.Record{Epoch: 5, Primary: 0})
		if err != nil {
			t.Fatal(err)
		}
		r.publishRecord(next)
		close(r.follower().quiesced)
		r.start(first.Name)
		r.waitUntil("all write to node 0", r.allWrite(0))
	})
}

// TestMemberCatchesUpFromSnapshot checks that a member gets the latest record when it returns after the
// others have compacted their Raft logs.
func TestMemberCatchesUpFromSnapshot(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		r := newTestFleet(t, "a", "b", "c")
		for name := range r.members {
			r.start(name)
		}
		r.waitUntil("all write", r.allWrite(0))
		stopped := r.follower()
		stopped.shutdown()
		delete(r.up, stopped.Name)
		last := cluster.Epoch(200)
		for epoch := cluster.Epoch(2); epoch <= last; epoch++ {
			if _, err := r.save(cluster.Record{Epoch: epoch, Primary: 0, SystemIdentifier: "7"}); err != nil {
				t.Fatal(err)
			}
		}
		for _, u := range r.up {
			r.waitUntil(u.Name+" has applied the latest record", func() bool { return u.Load().Epoch == last })
			if err := u.raft().Snapshot().Error(); err != nil {
				t.Fatal(err)
			}
			if first, err := u.raft().store.FirstIndex(); err != nil || first < 100 {
				t.Fatalf("the Raft log of %s starts at %d, %v", u.Name, first, err)
			}
		}
		restarted := r.start(stopped.Name)
		r.waitUntil("the member has the latest record", func() bool { return restarted.Load().Epoch == last })
		r.waitUntil("all write again", r.allWrite(0))
	})
}

// TestIsolatedLeaderStopsWriting checks that a leader without a majority accepts no writes after its
// lease has expired, and cannot save a record.
func TestIsolatedLeaderStopsWriting(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		r := newTestFleet(t, "a", "b", "c")
		for name := range r.members {
			r.start(name)
		}
		r.waitUntil("all write", r.allWrite(0))
		lead := r.leader()
		for _, u := range r.up {
			if u != lead {
				u.raft().port.Close() // The member stops receiving here, and is shut down below.
				close(u.quiesced)
			}
		}
		for _, u := range r.up {
			if u != lead {
				u.shutdown()
			}
		}
		r.waitUntil("the leader stops accepting writes", func() bool { return lead.topology.Current().WritableNode() == cluster.NoNode })
		if !lead.Guard(time.Now()) {
			t.Error("the lease has expired, but the guard does not stop the loop")
		}
		if err := lead.Save(cluster.Record{Epoch: 9}); err == nil {
			t.Error("one of three members committed a record alone")
		}
	})
}

// TestQuiesce checks that Quiesce returns only after the other members have reported that no write is
// in progress.
func TestQuiesce(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		r := newTestFleet(t, "a", "b")
		r.lease = 4 * time.Second // Quiesce also returns when the other member's lease has expired.
		r.start("a")
		r.start("b")
		r.waitUntil("all write", r.allWrite(0))
		r.hold.Store(true)
		lead := r.leader()
		r.publishRecord(lead)
		short, cancel := context.WithTimeout(t.Context(), 1500*time.Millisecond)
		defer cancel()
		if err := lead.Quiesce(short); err == nil {
			t.Fatal("a session of the other member still writes")
		}
		for _, u := range r.up {
			r.waitUntil(u.Name+" holds writes", func() bool { return u.topology.Published().Hold == cluster.HoldWrites })
			if u.topology.Current().WritableNode() != cluster.NoNode {
				t.Errorf("%s does not hold writes", u.Name)
			}
			close(u.quiesced)
		}
		if err := r.leader().Quiesce(t.Context()); err != nil {
			t.Error(err)
		}
	})
}

// TestLateHeartbeat checks that a late heartbeat from an abandoned connection does not restore an old
// snapshot.
func TestLateHeartbeat(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		r := newPair(t)
		lead, other := r.leader(), r.follower()
		old := lead.leadership.Load().nextHeartbeat(lead.leadership.Load().peers[other.Name], heartbeatReply{At: other.now()})
		next := lead.topology.Published().Clone()
		next.Primary = cluster.NoNode
		lead.topology.Publish(next)
		r.waitUntil("no member accepts writes", r.allWrite(cluster.NoNode))
		other.handleHeartbeat(old)
		if w := other.topology.Current().WritableNode(); w != cluster.NoNode {
			t.Errorf("node %d accepts writes again", w)
		}
	})
}

// TestCallLeader checks that a command reaches the leader from every member, and that its result, error
// and progress messages come back.
func TestCallLeader(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		r := newPair(t)
		for _, u := range r.up {
			result, err := u.CallLeader(t.Context(), "work", nil)
			if want := `"` + r.leader().Name + ` did work"`; err != nil || string(result) != want {
				t.Errorf("%s: %s, %v; want %s", u.Name, result, err, want)
			}
			_, err = u.CallLeader(t.Context(), "fail", nil)
			if e, ok := errors.AsType[*Error](err); !ok || e.Message != "it failed" || e.SQLState() != "55000" || e.Hint() == "" {
				t.Errorf("%s: %#v", u.Name, err)
			}
			ctx, cancel := context.WithCancel(t.Context())
			_, err = u.CallLeader(ctx, "wait", func(text string) {
				if text == "waits" {
					cancel()
				}
			})
			cancel()
			if !errors.Is(err, context.Canceled) {
				t.Errorf("%s: canceled: %v", u.Name, err)
			}
		}
		if s := r.follower().Statuses(); len(s) != 2 || !s[0].Reachable || !s[1].Reachable || s[0].Version != "test" {
			t.Errorf("%+v", s)
		}
	})
}

// TestWrongSecretIsRejected checks that a process with a different secret cannot connect.
func TestWrongSecretIsRejected(t *testing.T) {
	ours, err := newTLSConfig("one secret")
	if err != nil {
		t.Fatal(err)
	}
	theirs, err := newTLSConfig("another secret")
	if err != nil {
		t.Fatal(err)
	}
	p, err := openPort(tcpNetwork{}, "127.0.0.1:0", "x", ours, hclog.NewNullLogger())
	if err != nil {
		t.Fatal(err)
	}
	var serving sync.WaitGroup
	defer serving.Wait()
	defer p.Close()
	serving.Go(func() {
		p.run(t.Context(), func(_ context.Context, _ connKind, c net.Conn) {
			t.Error("a peer with the wrong secret was accepted")
			c.Close()
		})
	})
	stranger := &port{network: tcpNetwork{}, tls: theirs, log: hclog.NewNullLogger()}
	if _, err := stranger.dial(t.Context(), p.listener.Addr().String(), forHeartbeats); !errors.Is(err, errWrongSecret) {
		t.Errorf("got %v", err)
	}
	trusting := theirs.Clone()
	trusting.VerifyConnection = nil
	conn, err := (&port{network: tcpNetwork{}, tls: trusting}).dial(t.Context(), p.listener.Addr().String(), forHeartbeats)
	if err != nil {
		return
	}
	defer conn.Close()
	if n, err := conn.Read(make([]byte, 1)); err == nil {
		t.Errorf("a peer with the wrong secret received %d bytes", n)
	}
}
