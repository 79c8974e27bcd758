package e2e

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// fleetRig runs the members of a fleet as separate processes in front of one cluster.
type fleetRig struct {
	*testing.T
	cluster *pgtest.TestCluster
	names   []string
	members map[string]*processRig // members has the members that are running.
	all     map[string]*processRig
	removed string // removed is the member that was removed and added again.
}

// subtest runs a step with a copy of the rig. Later steps do not learn of members that it starts or stops.
func (f *fleetRig) subtest(name string, step func(*fleetRig)) {
	pgtest.Step(f.T, name, func(t *testing.T) {
		own := *f
		own.T, own.members, own.all = t, map[string]*processRig{}, map[string]*processRig{}
		for name, p := range f.all {
			member := *p
			member.rig, own.all[name] = p.on(t), &member
			if f.members[name] != nil {
				own.members[name] = &member
			}
		}
		step(&own)
	})
}

func startFleet(t *testing.T, standbys int, access string, names ...string) *fleetRig {
	t.Helper()
	return serveFleet(t, pgtest.Cluster(t, standbys), access, func(string) string { return "" }, names...)
}

// serveFleet starts members in front of a cluster. extra is added to the configuration of each.
func serveFleet(t *testing.T, c *pgtest.TestCluster, access string, extra func(name string) string, names ...string) *fleetRig {
	t.Helper()
	return serveFleetWith(t, program(t), c, access, extra, names...)
}

// serveFleetWith is like serveFleet, with the given executable as pgherd.
func serveFleetWith(t *testing.T, program string, c *pgtest.TestCluster, access string, extra func(name string) string, names ...string) *fleetRig {
	t.Helper()
	f := &fleetRig{T: t, cluster: c, names: names, members: map[string]*processRig{}, all: map[string]*processRig{}}
	var addresses []string
	for _, name := range names {
		addresses = append(addresses, fmt.Sprintf("%s: '127.0.0.1:%d'", name, pgtest.FreePort(t)))
	}
	for _, name := range names {
		p := &processRig{rig: &rig{T: t, cluster: f.cluster, log: &logTail{}}, program: program}
		p.config = p.writeConfig(fmt.Sprintf("fleet: {name: %s, secret_file: fleet.key, members: {%s}}\n%s", name, strings.Join(addresses, ", "), extra(name)))
		text, err := os.ReadFile(p.config)
		p.must(err)
		p.write(p.config, strings.ReplaceAll(string(text), "access: local", "access: "+access))
		p.write(filepath.Join(filepath.Dir(p.config), "fleet.key"), "what these three share\n")
		f.all[name] = p
		if name != witnessName {
			f.launch(name)
			continue
		}
		f.runWitness()
	}
	f.await("all members to write", func() bool {
		for _, p := range f.members {
			if out, err := p.psql("bench", "CREATE TEMP TABLE x ()"); err != nil || strings.TrimSpace(out) != "CREATE TABLE" {
				return false
			}
		}
		return true
	})
	return f
}

func (f *fleetRig) launch(name string) {
	f.Helper()
	f.all[name].launch()
	f.members[name] = f.all[name]
}

func (f *fleetRig) await(what string, cond func() bool) {
	f.Helper()
	pgtest.Await(f, 30*time.Second, what, cond)
}

// query runs a console query on the first running member that answers, and returns "" if none does.
func (f *fleetRig) query(query string) string {
	for _, p := range f.members {
		if out, err := p.poll(query); err == nil { // The member may be frozen.
			return strings.TrimSpace(out)
		}
	}
	return ""
}

func (f *fleetRig) leader() string {
	f.Helper()
	var name string
	f.await("a leader", func() bool {
		name = f.query("SELECT name FROM pool_fleet WHERE role = 'leader' AND reachable")
		return f.members[name] != nil
	})
	return name
}

func (f *fleetRig) follower() string {
	f.Helper()
	lead := f.leader()
	for name := range f.members {
		if name != lead {
			return name
		}
	}
	f.Fatal("no follower is running")
	return ""
}

func (f *fleetRig) kill(name string) {
	f.Helper()
	f.members[name].signal(syscall.SIGKILL)
	delete(f.members, name)
}

// rowWriter inserts rows continuously through a member.
type rowWriter struct {
	member string
	stop   context.CancelFunc
	done   chan struct{}

	mu      sync.Mutex // mu guards the fields below.
	rows    int
	last    time.Time
	longest time.Duration // longest is the longest time without a successful insert.
	errors  []string
	lost    error // lost is the error that closed the connection.
}

func (f *fleetRig) startWriter(member string) *rowWriter {
	f.Helper()
	conn, err := f.members[member].connect(f.Context(), "bench", "")
	if err != nil {
		f.Fatal(err)
	}
	w := &rowWriter{member: member, done: make(chan struct{}), last: time.Now()}
	var ctx context.Context
	ctx, w.stop = context.WithCancel(context.Background())
	go func() {
		defer close(w.done)
		defer conn.Close(context.Background())
		for ctx.Err() == nil && w.record(conn, w.insertRow(conn)) {
			time.Sleep(10 * time.Millisecond) // The writer measures pauses and need not generate load.
		}
	}()
	f.Cleanup(w.end)
	return w
}

func (w *rowWriter) insertRow(conn *pgx.Conn) error {
	_, err := conn.Exec(context.Background(), "INSERT INTO written VALUES ($1)", w.member)
	return err
}

// record records the result of an insert and reports whether the connection is still open.
func (w *rowWriter) record(conn *pgx.Conn, err error) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	now := time.Now()
	w.longest = max(w.longest, now.Sub(w.last))
	switch {
	case err == nil:
		w.rows, w.last = w.rows+1, now
	case conn.IsClosed():
		w.lost = err
	default:
		w.errors = append(w.errors, err.Error())
	}
	return !conn.IsClosed()
}

func (w *rowWriter) end() {
	w.stop()
	<-w.done
}

// writeDuring calls do while clients write through the surviving members. It returns the longest pause
// in any client's writes and the errors that the clients received.
func (f *fleetRig) writeDuring(what string, survivors []string, do func()) (pause time.Duration, errs []string) {
	f.Helper()
	var all []*rowWriter
	for _, name := range survivors {
		all = append(all, f.startWriter(name), f.startWriter(name))
	}
	more := func(rows int, since time.Time) func() bool {
		return func() bool {
			return !slices.ContainsFunc(all, func(w *rowWriter) bool {
				w.mu.Lock()
				defer w.mu.Unlock()
				return w.lost == nil && (w.rows < rows || w.last.Before(since))
			})
		}
	}
	f.await("rows", more(20, time.Time{}))
	for _, w := range all {
		w.mu.Lock()
		w.longest = 0
		w.mu.Unlock()
	}
	do()
	lead := f.leader()
	f.await("rows again", more(40, time.Now().Add(300*time.Millisecond)))
	for _, w := range all {
		w.end()
		pause, errs = max(pause, w.longest), append(errs, w.errors...)
		if w.lost != nil {
			f.Errorf("%s: a client of %s was disconnected: %v", what, w.member, w.lost)
		}
	}
	f.Logf("%s: errors %q; %s leads", what, errs, lead)
	return pause, errs
}

func (f *fleetRig) without(name string) (others []string) {
	return slices.DeleteFunc(slices.Clone(f.names), func(n string) bool { return n == name })
}

// TestFleetSurvives checks that a fleet of three keeps serving when a follower dies, when the leader
// dies, and when the leader and the primary die together.
func TestFleetSurvives(t *testing.T) {
	pgtest.Timed(t)
	t.Parallel()
	f := startFleet(t, 1, "local", "a", "b", "c")
	f.cluster.Exec(0, "CREATE TABLE written (member text)")
	f.awaitHealthy()
	f.testCommandForwarding()
	f.awaitHealthy()
	f.testMembershipChange()
	f.awaitHealthy()
	f.testLeaderRestart()
	f.awaitHealthy()

	target := f.follower()
	pause, errs := f.writeDuring("without a follower", f.without(target), func() { f.kill(target) })
	pgtest.Measured(t, "a follower died", pause, time.Second)
	if len(errs) > 0 {
		t.Errorf("a follower died: clients got the errors %q", errs)
	}
	f.all[target].awaitExit()
	f.launch(target)
	f.awaitHealthy()

	target = f.leader()
	pause, errs = f.writeDuring("without the leader", f.without(target), func() { f.kill(target) })
	pgtest.Measured(t, "the leader died", pause, 2*time.Second)
	if len(errs) > 0 {
		t.Errorf("the leader died: clients got the errors %q", errs)
	}
	f.all[target].awaitExit()
	f.launch(target)
	f.awaitHealthy()

	target = f.leader()
	pause, _ = f.writeDuring("without leader and primary", f.without(target), func() {
		f.kill(target)
		f.cluster.Kill(1)
	})
	pgtest.Measured(t, "leader and primary died", pause, 15*time.Second)
	if out := f.query("SELECT count(*) FROM pool_nodes WHERE role = 'primary' AND node_id = 0"); out != "1" {
		t.Errorf("%s new primaries", out)
	}
	f.testAllMembersKilled()
}

// testAllMembersKilled checks that the fleet accepts writes again after all its members are killed and
// restarted in reverse order.
func (f *fleetRig) testAllMembersKilled() {
	f.Helper()
	for _, name := range f.names {
		if f.members[name] != nil {
			f.kill(name)
		}
	}
	for i, name := range slices.Backward(f.names) {
		<-f.all[name].ended
		f.launch(name)
		if i == len(f.names)-1 {
			f.expect(name, "CHECK", "fleet|failed|the fleet has no leader, so writes are blocked")
		}
	}
	f.await("all members to write", func() bool {
		return !slices.ContainsFunc(f.names, func(name string) bool {
			_, err := f.members[name].psql("bench", "INSERT INTO written VALUES ('again')")
			return err != nil
		})
	})
}

// awaitHealthy waits until all members are reachable and up to date, and all nodes are in service.
func (f *fleetRig) awaitHealthy() {
	f.Helper()
	f.await("all members and nodes", func() bool {
		return f.query("SELECT count(*) FROM pool_fleet WHERE reachable AND behind = 0") == fmt.Sprint(len(f.names)) &&
			f.query("SELECT count(*) FROM pool_nodes WHERE status = 'up' AND (role = 'primary' OR replication_state = 'streaming')") == fmt.Sprint(len(f.cluster.Nodes()))
	})
}

// testCommandForwarding checks that a follower forwards cluster commands to the leader and returns the
// leader's response.
func (f *fleetRig) testCommandForwarding() {
	f.Helper()
	p := f.members[f.follower()]
	for _, c := range []struct{ command, want string }{
		{"DETACH NODE 1", "DETACH NODE"},
		{"PROMOTE NODE 1", "ERROR:  55000: cannot promote node 1"},
		{"ATTACH NODE 1", "ATTACH NODE"},
		{"PROMOTE NODE 1", "NOTICE:  00000: node 1 is the primary in epoch 2"},
		{"SELECT to_node FROM pool_failover", "1"},
		{"RECONNECT ON ALL MEMBERS", "RECONNECT"},
		{"RESUME ON ALL MEMBERS", "ERROR:  55000: on a, b and c: nothing is paused"},
	} {
		if out, _ := p.psql("pgpool", c.command); !strings.Contains(out, c.want) {
			f.Errorf("%s: the output lacks %q:\n%s", c.command, c.want, out)
		}
	}
}

// testLeaderRestart checks that a leader hands over the leadership before a clean shutdown, as in an
// upgrade.
func (f *fleetRig) testLeaderRestart() {
	f.Helper()
	target := f.leader()
	pause, errs := f.writeDuring("while the leader is restarted", f.without(target), func() {
		f.members[target].signal(syscall.SIGTERM)
		<-f.members[target].ended
		f.launch(target)
	})
	pgtest.Measured(f, "a member was updated", pause, time.Second)
	if len(errs) > 0 {
		f.Errorf("a member was updated: clients got the errors %q", errs)
	}
	f.await("all members to show the REMOVE MEMBER event", func() bool {
		for _, p := range f.members {
			if out, _ := p.psql("pgpool", "SELECT count(*) FROM pool_events WHERE event LIKE '%: REMOVE MEMBER "+f.removed+"'"); strings.TrimSpace(out) != "1" {
				return false
			}
		}
		return true
	})
}

// testMembershipChange checks that REMOVE MEMBER and ADD MEMBER of the leader cause no errors for
// clients that write through the other members.
func (f *fleetRig) testMembershipChange() {
	f.Helper()
	target := f.leader()
	f.removed = target
	address := f.query("SELECT address FROM pool_fleet WHERE name = '" + target + "'")
	pause, errs := f.writeDuring("while the leader is removed and added", f.without(target), func() {
		for _, command := range []string{"REMOVE MEMBER " + target, "ADD MEMBER " + target + " '" + address + "'"} {
			if out, err := f.members[f.without(target)[0]].psql("pgpool", command); err != nil {
				f.Errorf("%s: %s", command, out)
			}
		}
	})
	pgtest.Measured(f, "a change of members", pause, time.Second)
	if len(errs) > 0 {
		f.Errorf("a change of members: clients got the errors %q", errs)
	}
}

// TestFleetFrozen checks that a member that was frozen during a switchover sends nothing to the old
// primary, which is still running and would accept an explicit read-write transaction.
func TestFleetFrozen(t *testing.T) {
	pgtest.Race(t)
	t.Parallel()
	f := startFleet(t, 1, "none", "a", "b", "c")
	f.cluster.Exec(0, "CREATE TABLE written (member text)")
	f.awaitHealthy()
	name := f.follower()
	frozen := f.members[name]
	conn, err := frozen.connect(t.Context(), "bench", "")
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close(t.Context())
	block, err := frozen.connect(t.Context(), "bench", "")
	if err != nil {
		t.Fatal(err)
	}
	defer block.Close(t.Context())
	for _, c := range []struct {
		conn *pgx.Conn
		sql  string
	}{{block, "BEGIN"}, {block, "INSERT INTO written VALUES ('in a transaction')"}, {conn, "INSERT INTO written VALUES ('before')"}} {
		if _, err := c.conn.Exec(t.Context(), c.sql); err != nil {
			t.Fatal(err)
		}
	}
	// A write to a new table pins its session until the catalog has been read, and a pinned session ends with its node.
	frozen.awaitAnswer("SELECT count(*) FROM pool_sessions WHERE node_id IS NOT NULL", "1")

	frozen.signal(syscall.SIGSTOP)
	delete(f.members, name)
	answers := make(chan error, 2)
	go func() {
		_, err := conn.Exec(context.Background(), "INSERT INTO written VALUES ('while frozen')")
		answers <- err
	}()
	committed := make(chan error, 1)
	go func() {
		_, err := block.Exec(context.Background(), "COMMIT")
		committed <- err
	}()
	// The leader depends on a single follower now, and a change of leader interrupts the command.
	var out string
	f.await("a switchover", func() bool {
		out = f.query("PROMOTE NODE 1")
		return f.query("SELECT node_id FROM pool_nodes WHERE role = 'primary' AND status = 'up'") == "1"
	})
	frozen.signal(syscall.SIGCONT)
	if err := <-answers; err != nil {
		t.Errorf("a statement that came while the member was frozen: %v", err)
	}
	if err := <-committed; err == nil {
		t.Error("a transaction committed on the old primary")
	}
	if got := f.writtenRows(1); !slices.Equal(got, []string{"before", "while frozen"}) {
		t.Errorf("the new primary has %q\n%s", got, out)
	}
	if got := f.writtenRows(0); !slices.Equal(got, []string{"before"}) {
		t.Errorf("the old primary has %q", got)
	}
}

// writtenRows returns the rows of the table written on a node.
func (f *fleetRig) writtenRows(id cluster.NodeID) []string {
	f.Helper()
	rows, err := f.cluster.Conn(id).Query(f.Context(), "SELECT member FROM written ORDER BY member")
	if err != nil {
		f.Fatal(err)
	}
	all, err := pgx.CollectRows(rows, pgx.RowTo[string])
	if err != nil {
		f.Fatal(err)
	}
	return all
}
