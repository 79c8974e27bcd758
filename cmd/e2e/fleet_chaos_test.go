package e2e

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/host"
	"github.com/pgherd/pgherd/internal/testsupport/history"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// fleetChaos injects faults into members, nodes and the network while clients write and read through
// all members.
type fleetChaos struct {
	*fleetRig
	lan     *lan
	files   *fleetConfigs
	random  *rand.Rand
	writers []*fleetClient
	gate    sync.RWMutex // gate is held shared by a client for a statement, and exclusively by verify.
	began   time.Time
	fronts  map[string]*rig // fronts has the address of each member.
	group   sync.WaitGroup  // group tracks the commands that run in the background.
	wiped   bool            // wiped is set if a member has lost its state since the fleet was last healthy.

	onlyWriter atomic.Pointer[string] // onlyWriter names the member whose clients write, or is nil if all do.
	reads      atomic.Int64

	mu       sync.Mutex // mu guards the fields below.
	ops      []history.Op
	sessions int // sessions counts the sessions so far.
	tally    map[string]int
	eventLog []string
}

// fleetFaults lists the faults to inject. Each receives two members and a node to act on.
var fleetFaults = [...]struct {
	name   string
	weight int
	cause  func(c *fleetChaos, member, other string, node cluster.NodeID)
}{
	{"kill -9 a member", 3, func(c *fleetChaos, m, _ string, _ cluster.NodeID) { c.stopMember(m, syscall.SIGKILL) }},
	{"stop a member", 2, func(c *fleetChaos, m, _ string, _ cluster.NodeID) { c.stopMember(m, syscall.SIGTERM) }},
	{"start a member", 4, func(c *fleetChaos, m, _ string, _ cluster.NodeID) { c.startMember(m) }},
	{"kill -9 all members", 1, func(c *fleetChaos, _, _ string, _ cluster.NodeID) {
		for _, m := range c.names {
			c.stopMember(m, syscall.SIGKILL)
		}
		for _, i := range c.random.Perm(len(c.names)) {
			c.startMember(c.names[i])
		}
	}},
	{"wipe a member", 2, func(c *fleetChaos, m, _ string, _ cluster.NodeID) { c.wipe(m) }},
	{"change a member's file", 2, func(c *fleetChaos, m, _ string, _ cluster.NodeID) { c.changeLease(m) }},
	{"take over a member", 2, func(c *fleetChaos, m, _ string, _ cluster.NodeID) { c.takeOver(m) }},
	{"freeze a member", 2, func(c *fleetChaos, m, _ string, _ cluster.NodeID) { c.signal(m, syscall.SIGSTOP) }},
	{"thaw a member", 2, func(c *fleetChaos, m, _ string, _ cluster.NodeID) { c.signal(m, syscall.SIGCONT) }},
	{"cut a member off", 3, func(c *fleetChaos, m, _ string, _ cluster.NodeID) { c.lan.cut(m, c.without(m)...) }},
	{"partition two members", 2, func(c *fleetChaos, m, o string, _ cluster.NodeID) { c.lan.cut(m, o) }},
	{"drop a member's packets to another", 2, func(c *fleetChaos, m, o string, _ cluster.NodeID) { c.lan.mute(m, o) }},
	{"cut a member off a node", 3, func(c *fleetChaos, m, _ string, n cluster.NodeID) { c.lan.cut(m, fmt.Sprint(n)) }},
	{"cut a member off all nodes", 1, func(c *fleetChaos, m, _ string, _ cluster.NodeID) { c.lan.cut(m, "0", "1", "2") }},
	{"heal the network", 4, func(c *fleetChaos, _, _ string, _ cluster.NodeID) { c.lan.heal() }},
	{"kill -9 the primary", 2, func(c *fleetChaos, _, _ string, _ cluster.NodeID) { c.cluster.Crash(c.primary()) }},
	{"kill -9 a node", 1, func(c *fleetChaos, _, _ string, n cluster.NodeID) { c.cluster.Crash(n) }},
	{"start a node", 3, func(c *fleetChaos, _, _ string, n cluster.NodeID) { c.startNode(n) }},
	{"freeze a node", 1, func(c *fleetChaos, _, _ string, n cluster.NodeID) { c.cluster.Freeze(n) }},
	{"thaw a node", 2, func(c *fleetChaos, _, _ string, n cluster.NodeID) { c.cluster.Thaw(n) }},
	{"PROMOTE", 2, func(c *fleetChaos, m, _ string, n cluster.NodeID) {
		c.startCommand(m, fmt.Sprintf("PROMOTE NODE %d", n))
	}},
	{"remove a node", 2, func(c *fleetChaos, m, _ string, n cluster.NodeID) { c.setNodeList(m, (n+1)%3, (n+2)%3) }},
	{"list all nodes", 2, func(c *fleetChaos, m, _ string, _ cluster.NodeID) { c.setNodeList(m, 2, 0, 1) }},
}

// TestFleetChaos injects random faults into members, nodes and the network. It checks that no write
// acknowledged through any member is lost, and that no read through any member misses one.
// PGHERD_CHAOS is the duration; by default the test runs one round.
func TestFleetChaos(t *testing.T) {
	pgtest.Long(t)
	pgtest.Race(t)
	length := max(chaosDuration(t), time.Second)
	f, l := startOnLAN(t, 2, []string{"a", "b", "c"}, clientTLS(t), pgtest.WithSetting("synchronous_standby_names", "ANY 1 (*)"))
	c := newFleetChaos(f)
	c.lan, c.files = l, f.files()
	c.heal()
	stop := c.startClients()
	defer stop()
	faults, ops := 0, 0
	for end := time.Now().Add(length); time.Now().Before(end) && !t.Failed(); {
		for range 2 + c.random.IntN(7) {
			c.injectFault()
			faults++
		}
		c.heal()
		ops += c.verify()
		c.mu.Lock()
		t.Logf("%d faults, %d operations: %v", faults, ops, c.tally)
		c.mu.Unlock()
	}
}

// newFleetChaos creates the clients' tables. The members must keep their addresses when they are restarted.
func newFleetChaos(f *fleetRig) *fleetChaos {
	f.cluster.Exec(0, "CREATE TABLE counter AS SELECT i AS id, 0::bigint AS n FROM generate_series(0, 8) i; CREATE TABLE acked (id int, n bigint)")
	c := &fleetChaos{fleetRig: f, random: rand.New(rand.NewPCG(pgtest.Seed(f), 0)), began: time.Now(), tally: map[string]int{}, fronts: map[string]*rig{}}
	for name, p := range f.all {
		c.fronts[name] = &rig{host: p.host, port: p.port}
	}
	f.Cleanup(func() {
		if f.Failed() {
			f.Log(strings.Join(c.eventLog[max(0, len(c.eventLog)-150):], "\n"))
		}
	})
	return c
}

func (c *fleetChaos) logEvent(format string, args ...any) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.eventLog = append(c.eventLog, time.Now().Format("15:04:05.000 ")+fmt.Sprintf(format, args...))
}

func (c *fleetChaos) count(what string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.tally[what]++
}

func (c *fleetChaos) injectFault() {
	sum := 0
	for _, x := range fleetFaults {
		sum += x.weight
	}
	n, i := c.random.IntN(sum), c.random.IntN(len(c.names))
	member, other, node := c.names[i], c.names[(i+1)%len(c.names)], cluster.NodeID(c.random.IntN(len(c.cluster.Nodes())))
	for _, x := range fleetFaults {
		if n -= x.weight; n < 0 {
			c.logEvent("%s: %s, %s, node %d", x.name, member, other, node)
			c.count(x.name)
			x.cause(c, member, other, node)
			break
		}
	}
	if c.random.IntN(4) > 0 {
		time.Sleep(time.Duration(c.random.IntN(2500)) * time.Millisecond) // Vary the time between faults.
	}
}

func (c *fleetChaos) stopMember(name string, s syscall.Signal) {
	p := c.members[name]
	if p == nil {
		return
	}
	_ = p.cmd.Process.Signal(s)
	_ = p.cmd.Process.Signal(syscall.SIGCONT) // The process may be frozen.
	select {
	case <-p.ended:
	case <-time.After(20 * time.Second):
		_ = p.cmd.Process.Kill()
		<-p.ended
	}
	delete(c.members, name)
}

func (c *fleetChaos) startMember(name string) {
	if c.members[name] == nil {
		c.launch(name)
		c.all[name].host, c.all[name].port = c.at(name).host, c.at(name).port
	}
}

// wipe restarts a member without its state_dir. A majority keeps its state.
func (c *fleetChaos) wipe(name string) {
	if !c.wiped {
		c.wiped = true
		c.stopMember(name, syscall.SIGKILL)
		c.all[name].must(os.RemoveAll(c.all[name].state))
		c.startMember(name)
	}
}

var leaseKey = regexp.MustCompile(`fleet: \{(lease: \w+, )?`)

// changeLease restarts a member with a random fleet.lease.
func (c *fleetChaos) changeLease(name string) {
	c.stopMember(name, syscall.SIGTERM)
	c.files.text[name] = leaseKey.ReplaceAllString(c.files.text[name], fmt.Sprintf("fleet: {lease: %ds, ", 2+3*c.random.IntN(2)))
	c.files.writeNodes(name, 0, 1, 2)
	c.startMember(name)
}

// takeOver replaces a member's process with pgherd serve --takeover.
func (c *fleetChaos) takeOver(name string) {
	c.signal(name, syscall.SIGCONT)
	c.all[name].flags = []string{"--takeover"}
	c.lan.launch(c.fleetRig, name)
}

func (c *fleetChaos) signal(name string, s syscall.Signal) {
	if p := c.members[name]; p != nil {
		_ = p.cmd.Process.Signal(s)
	}
}

func (c *fleetChaos) startNode(id cluster.NodeID) {
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	i := c.cluster.Instance(id)
	if running, err := i.Running(); err != nil || running {
		return
	}
	if err := i.Start(ctx); err != nil {
		c.logEvent("start of node %d: %v", id, err)
	}
}

// at returns a member's address, which other goroutines may use while the member is restarted.
func (c *fleetChaos) at(member string) *rig { return c.fronts[member] }

// startCommand runs a console command on a member in the background.
func (c *fleetChaos) startCommand(member, command string) {
	if c.members[member] == nil {
		return
	}
	c.group.Go(func() {
		out, _ := c.at(member).psql("pgpool", command) // The output only goes to the event log.
		c.logEvent("%s on %s: %s", command, member, strings.TrimSpace(out))
	})
}

// setNodeList writes nodes to every member's file and runs RELOAD ON ALL MEMBERS on member.
func (c *fleetChaos) setNodeList(member string, nodes ...cluster.NodeID) {
	for _, name := range c.names {
		c.files.writeNodes(name, nodes...)
	}
	c.startCommand(member, "RELOAD ON ALL MEMBERS")
}

// nodes returns the number, status, role and replication state of each node, as one member sees them.
// The number is that of the test cluster, because pgherd may renumber a node that is removed and added
// again.
func (c *fleetChaos) nodes() (lines [][]string) {
	for line := range strings.Lines(c.query("SELECT port, status, role, replication_state FROM pool_nodes ORDER BY 1")) {
		f := strings.Split(strings.TrimSpace(line), "|")
		if i := slices.IndexFunc(c.cluster.Nodes(), func(n cluster.Node) bool { return fmt.Sprint(n.Port) == f[0] }); i >= 0 && len(f) == 4 {
			f[0] = fmt.Sprint(i)
			lines = append(lines, f)
		}
	}
	return lines
}

// primary returns the node that a member reports as the primary, or node 0 if there is none.
func (c *fleetChaos) primary() cluster.NodeID {
	for _, n := range c.nodes() {
		if n[2] == "primary" {
			return cluster.NodeID(n[0][0] - '0')
		}
	}
	return 0
}

// heal repairs the fleet as an operator would, and returns when all members and nodes are in service.
func (c *fleetChaos) heal() {
	c.Helper()
	c.logEvent("healing")
	c.lan.heal()
	for _, n := range c.cluster.Nodes() {
		c.cluster.Thaw(n.ID)
		c.startNode(n.ID)
	}
	for _, name := range c.names {
		c.signal(name, syscall.SIGCONT)
		c.startMember(name)
	}
	c.group.Wait()
	began := time.Now()
	for !c.healthy() {
		if time.Since(began) > 3*time.Minute {
			c.Fatalf("the fleet is still unhealthy: %v\n%s", c.nodes(), c.query("CHECK"))
		}
		if len(c.nodes()) < len(c.cluster.Nodes()) { // A node is removed, or a member has not reloaded yet.
			c.setNodeList(c.names[0], 0, 1, 2)
			c.group.Wait()
		}
		time.Sleep(200 * time.Millisecond)
		if lines := c.nodes(); time.Since(began) > 4*time.Second && slices.ContainsFunc(lines, func(n []string) bool { return n[1] == "up" && n[2] == "primary" }) {
			for _, n := range lines {
				if n[1] == "down" {
					c.rebuild(cluster.NodeID(n[0][0]-'0'), c.primary())
				}
			}
		}
	}
	c.wiped = false
	c.logEvent("healed after %v", time.Since(began).Round(time.Millisecond))
}

func (c *fleetChaos) healthy() bool {
	for _, p := range c.members {
		out, err := p.psql("pgpool", "SELECT count(*) FROM pool_nodes WHERE status = 'up' AND (role = 'primary' OR replication_state = 'streaming')")
		if err != nil || strings.TrimSpace(out) != fmt.Sprint(len(c.cluster.Nodes())) {
			return false
		}
		if out, err = p.psql("bench", "CREATE TEMP TABLE x ()"); err != nil || strings.TrimSpace(out) != "CREATE TABLE" {
			return false
		}
	}
	return true
}

// rebuild rebuilds a node as a standby, which pgherd cannot do because it has no access to the node's
// host.
func (c *fleetChaos) rebuild(id, from cluster.NodeID) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	i, source, login := c.cluster.Instance(id), c.cluster.Node(from), c.cluster.Credentials()
	err := i.Stop(ctx, host.Immediate)
	if err == nil {
		err = i.Host().RemoveAll(i.DataDirectory())
	}
	if err == nil {
		err = i.BaseBackup(ctx, host.BaseBackup{Source: source, Credentials: login, Target: i.DataDirectory()})
	}
	if err == nil {
		err = i.Configure(map[string]string{"port": fmt.Sprint(c.cluster.Node(id).Port)})
	}
	if err == nil {
		source.Host = c.lan.host(from)
		err = i.ConfigureStandby(source.PrimaryConninfo(c.cluster.Node(id), login), "")
	}
	if err == nil {
		err = i.Start(ctx)
	}
	c.logEvent("made node %d a standby of node %d again: %v", id, from, err)
}
