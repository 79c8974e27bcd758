package e2e

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// walFleet is a fleet whose members have synchronous WAL stores. All standbys are asynchronous.
type walFleet struct {
	*fleetRig
	random *rand.Rand
	acked  int
	ports  map[string]int // ports has each member's wal.listen port.
}

func startWALFleet(t *testing.T, standbys int, names ...string) *walFleet {
	return startWALFleetOn(t, pgtest.Cluster(t, standbys, pgtest.WithShape(pgtest.Managed())), names...)
}

func startWALFleetOn(t *testing.T, c *pgtest.TestCluster, names ...string) *walFleet {
	k := &walFleet{random: rand.New(rand.NewPCG(pgtest.Seed(t), 0)), ports: map[string]int{}}
	k.fleetRig = serveFleet(t, c, "local", func(name string) string {
		k.ports[name] = pgtest.FreePort(t)
		return fmt.Sprintf("wal: {dir: %s, listen: '127.0.0.1:%d', synchronous: true, keep_size: 256MB}\nfailover: {maximum_lag: 0}\n",
			filepath.Join(c.Dir(), "kept-"+name), k.ports[name])
	}, names...)
	return k
}

// primary returns the fleet's primary, or NoNode.
func (k *walFleet) primary() cluster.NodeID {
	if id := k.query("SELECT node_id FROM pool_nodes WHERE role = 'primary' AND status = 'up'"); len(id) == 1 {
		return cluster.NodeID(id[0] - '0')
	}
	return cluster.NoNode
}

// awaitPrimary waits until there is a primary. On a busy host a member may briefly report none.
func (k *walFleet) awaitPrimary() (id cluster.NodeID) {
	k.Helper()
	k.await("a primary", func() bool { id = k.primary(); return id != cluster.NoNode })
	return id
}

// awaitWALStores waits until commits wait for any two of the three WAL stores, and for no standby.
func (k *walFleet) awaitWALStores() {
	k.Helper()
	k.await("commits to wait for two of three WAL stores", func() bool {
		p := k.primary()
		if p == cluster.NoNode {
			return false
		}
		var names, following string
		err := k.all[k.names[0]].queryNode(p, `SELECT current_setting('synchronous_standby_names'),
			(SELECT string_agg(application_name, ' ' ORDER BY application_name) FROM pg_stat_replication
			WHERE sync_state = 'quorum' AND state = 'streaming')`, &names, &following)
		return err == nil && strings.HasPrefix(names, "ANY 2") && following == "pgherd_wal_"+strings.Join(k.names, " pgherd_wal_")
	})
	// Until the WAL stores have flushed the WAL of all earlier commits, the leader rightly refuses a failover.
	k.await("the leader to record that the WAL stores have every commit", func() bool {
		var state struct{ Record cluster.Record }
		data, err := os.ReadFile(filepath.Join(filepath.Dir(k.all[k.leader()].config), "state", "pgherd.state"))
		if err != nil || json.NewDecoder(bytes.NewReader(data)).Decode(&state) != nil {
			return false
		}
		set := state.Record.Synchronous
		return set.Acks == 2 && len(set.Members) == 0 && len(set.WALStores) == len(k.names)
	})
}

// startInserts inserts rows through a member until stop is called, and retries each row until it is
// acknowledged. It returns after the first few rows.
func (k *walFleet) startInserts(member string) (stop func()) {
	k.Helper()
	done, ended, written := make(chan struct{}), make(chan struct{}), atomic.Int64{}
	through := k.members[member]
	write := func() error {
		conn, err := through.connect(k.Context(), "bench", "")
		if err != nil {
			return err
		}
		defer conn.Close(context.Background())
		for {
			select {
			case <-done:
				return nil
			default:
			}
			if _, err := conn.Exec(context.Background(), "INSERT INTO acked VALUES ($1)", k.acked); err != nil {
				return err
			}
			k.acked++
			written.Add(1)
		}
	}
	go func() {
		defer close(ended)
		for write() != nil && k.Context().Err() == nil { // The faults cause errors such as 08007.
		}
	}()
	some := 1 + k.random.Int64N(100)
	pgtest.Await(k, 60*time.Second, "rows to be acknowledged", func() bool { return written.Load() >= some })
	return func() { close(done); <-ended }
}

// TestFleetStoresWAL checks that no acknowledged write is lost when the primary, its disk and a fleet
// member fail while the standbys lack the WAL. It also checks that replication clients can stream from
// the members. PGHERD_CHAOS is how long each part is repeated with new random choices; by default each
// runs once.
func TestFleetStoresWAL(t *testing.T) {
	pgtest.Long(t)
	t.Parallel()
	length, _ := time.ParseDuration(os.Getenv("PGHERD_CHAOS"))
	k := startWALFleet(t, 2, "a", "b", "c")
	k.awaitHealthy()
	k.awaitWALStores()
	k.members[k.leader()].awaitFailoverPossible()
	k.subtest("loses nothing", func() {
		k.cluster.Exec(k.awaitPrimary(), "CREATE TABLE acked (n int)")
		rounds := k.repeat(length, func(number int) {
			member := k.names[k.random.IntN(3)]
			k.round(number, member, k.without(member)[k.random.IntN(2)])
		})
		k.Logf("%d rounds, %d rows were acknowledged", rounds, k.acked)
	})
	k.subtest("streams to clients", func() { k.testStreaming(length) })
}

// subtest runs do as a subtest.
func (k *walFleet) subtest(name string, do func()) {
	parent := k.T
	pgtest.Step(parent, name, func(t *testing.T) {
		k.T = t
		defer func() { k.T = parent }()
		do()
	})
}

// repeat calls round at least once, and then until length has elapsed or the test has failed.
func (k *walFleet) repeat(length time.Duration, round func(number int)) (rounds int) {
	for end := time.Now().Add(length); rounds == 0 || time.Now().Before(end) && !k.Failed(); rounds++ {
		round(rounds)
	}
	return rounds
}

// round kills the primary and a member and deletes the primary's data, while a client writes through
// another member. It then verifies the rows and repairs the fleet.
func (k *walFleet) round(number int, member, through string) {
	k.Helper()
	old := k.awaitPrimary()
	var release []func()
	for _, n := range k.cluster.Nodes() {
		if n.ID != old {
			release = append(release, k.members[through].freezeWALReceiver(n.ID))
		}
	}
	bulk := k.random.IntN(100_000)
	k.cluster.Exec(old, fmt.Sprintf("DROP TABLE IF EXISTS bulk; CREATE TABLE bulk AS SELECT g, repeat(md5(g::text), 10) FROM generate_series(1, %d) g", bulk))
	stop := k.startInserts(through)
	order, pause := k.random.IntN(3), time.Duration(k.random.IntN(3000))*time.Millisecond
	k.Logf("round %d: node %d dies with %d rows in bulk, member %s, writes go through %s; order %d, %v apart", number, old, bulk, member, through, order, pause)
	if order == 0 {
		k.kill(member)
		time.Sleep(pause) // The fleet may or may not notice in this time.
	}
	k.cluster.Kill(old)
	k.members[through].must(os.RemoveAll(k.cluster.Node(old).DataDirectory))
	if order == 1 {
		k.kill(member)
	}
	for _, f := range release {
		f()
	}
	if order == 2 {
		time.Sleep(pause / 10)
		k.kill(member)
	}
	var next cluster.NodeID
	pgtest.Await(k, 60*time.Second, "another primary", func() bool { next = k.primary(); return next != cluster.NoNode && next != old })
	stop()
	k.verifyRows(number, next)
	if k.members[member] == nil {
		k.launch(member)
	}
	k.recover(old, through)
}

// recover recovers a node and waits until the fleet is healthy.
func (k *walFleet) recover(id cluster.NodeID, through string) {
	k.Helper()
	// The other standbys may still be being repointed.
	pgtest.Await(k, 60*time.Second, "the node to be recovered", func() bool {
		_, err := k.members[through].psql("pgpool", fmt.Sprintf("RECOVER NODE %d", id))
		return err == nil
	})
	k.awaitHealthy()
	k.awaitWALStores()
}

// verifyRows asserts that the new primary has every acknowledged row and that the failover is reported
// as lossless.
func (k *walFleet) verifyRows(number int, next cluster.NodeID) {
	k.Helper()
	var rows int
	if err := k.all[k.names[0]].queryNode(next, fmt.Sprint("SELECT count(DISTINCT n) FROM acked WHERE n < ", k.acked), &rows); err != nil {
		k.Fatal(err)
	}
	if rows != k.acked {
		k.Errorf("round %d: found %d of %d acknowledged rows", number, rows, k.acked)
	}
	if out := k.query("SELECT lossless FROM pool_failover WHERE kind = 'failover' AND state = 'done' ORDER BY epoch DESC LIMIT 1"); out != "t" {
		k.Errorf("round %d: lossless is %q", number, out)
	}
}

// TestWitnessStoresWAL checks that a failover is lossless when the witness and one other member are the
// only WAL stores left.
func TestWitnessStoresWAL(t *testing.T) {
	t.Parallel()
	k := startWALFleet(t, 1, "a", "b", witnessName)
	k.awaitHealthy()
	k.awaitWALStores()
	k.cluster.Exec(k.awaitPrimary(), "CREATE TABLE acked (n int)")
	k.round(0, "a", "b")
}
