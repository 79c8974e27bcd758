package e2e

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/cluster/statedir"
	"github.com/pgherd/pgherd/internal/host"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// chaos injects random faults into the nodes and pgherd while clients write and read.
type chaos struct {
	*processRig
	kind          chaosKind
	clientCount   int // clientCount is at most busyClients.
	dsn           string
	alsoAllowed   []string // alsoAllowed adds to allowedSQLStates.
	random        *rand.Rand
	began         time.Time
	clients       []*chaosClient
	gate          sync.RWMutex              // gate is held shared by a client for a round, and exclusively by verify.
	acked         [busyClients]atomic.Int64 // acked has the last acknowledged value of each counter.
	shortSessions atomic.Int64              // shortSessions counts the short sessions that ended normally.

	commands sync.WaitGroup
	mu       sync.Mutex // mu guards the fields below.
	eventLog []string
	tally    map[string]int
	verified map[chaosRow]bool // verified has the acknowledged rows that were already found on the primary.
}

// fault is a failure or command that the test can inject.
type fault struct {
	name   string
	weight int
	cause  func(c *chaos, id cluster.NodeID)
}

var chaosFaults = [...]fault{
	{"kill -9 the primary", 3, func(c *chaos, _ cluster.NodeID) { c.crash(c.primary()) }},
	{"kill -9", 3, (*chaos).crash},
	{"stop", 2, (*chaos).stop},
	{"start", 3, (*chaos).start},
	{"freeze", 2, (*chaos).freeze},
	{"freeze one process", 2, (*chaos).freezeOne},
	{"wipe", 1, (*chaos).wipe},
	{"thaw", 3, func(c *chaos, id cluster.NodeID) { c.cluster.Thaw(id) }},
	{"terminate connections", 2, (*chaos).terminateConnections},
	{"power cut", 1, (*chaos).powerCut},
	{"PROMOTE", 3, func(c *chaos, id cluster.NodeID) { c.startCommand("PROMOTE NODE %d", id) }},
	{"RECOVER", 4, func(c *chaos, id cluster.NodeID) { c.startCommand("RECOVER NODE %d", id) }},
	{"RECOVER REBUILD", 1, func(c *chaos, id cluster.NodeID) { c.startCommand("RECOVER NODE %d REBUILD FORCE", id) }},
	{"RECOVER REWIND", 1, func(c *chaos, id cluster.NodeID) { c.startCommand("RECOVER NODE %d REWIND", id) }},
	{"KILL RECOVERY", 1, func(c *chaos, id cluster.NodeID) { c.startCommand("KILL RECOVERY %d", id) }},
	{"DETACH", 1, func(c *chaos, id cluster.NodeID) { c.startCommand("DETACH NODE %d", id) }},
	{"ATTACH", 2, func(c *chaos, id cluster.NodeID) { c.startCommand("ATTACH NODE %d", id) }},
	{"interrupt", 2, (*chaos).interrupt},
	{"RELOAD", 1, func(c *chaos, _ cluster.NodeID) { c.startCommand("RELOAD") }},
	{"RECONNECT", 1, func(c *chaos, _ cluster.NodeID) { c.startCommand("RECONNECT") }},
	{"PAUSE", 1, (*chaos).pause},
	{"freeze pgherd", 1, (*chaos).freezePgherd},
	{"restart pgherd", 1, (*chaos).restart},
	{"kill -9 pgherd", 2, (*chaos).killPgherd},
}

// TestChaos injects random faults into the nodes and pgherd, in each of chaosKinds. It checks that no session reads
// older data than it has seen or written, that RECOVER brings every node back, and that nothing is left behind. With
// synchronous replication, no acknowledged write may be lost or missed by a read.
//
// PGHERD_SEED varies the faults (see pgtest.Seed). PGHERD_CHAOS is the total duration, which is divided among all
// cluster shapes. Each subtest has its own seed.
func TestChaos(t *testing.T) {
	pgtest.Long(t)
	pgtest.Race(t)
	first, length, runs, maxFaults := pgtest.Seed(t), chaosDuration(t), len(chaosKinds), 3
	if length > 0 {
		runs, maxFaults = len(pgtest.Shapes()), 14
	}
	for i := range runs {
		seed, kind := strconv.FormatUint(first+uint64(i), 10), chaosKinds[i%len(chaosKinds)]
		t.Run(seed, func(t *testing.T) {
			t.Setenv("PGHERD_SEED", seed)
			runChaos(t, kind, length/time.Duration(runs), maxFaults)
		})
	}
}

// chaosDuration returns the value of PGHERD_CHAOS, or 0.
func chaosDuration(t *testing.T) time.Duration {
	length, err := time.ParseDuration(cmp.Or(os.Getenv("PGHERD_CHAOS"), "0"))
	if err != nil {
		t.Fatal(err)
	}
	return length
}

// runChaos runs rounds of up to maxFaults faults for the given duration, and at least one round.
func runChaos(t *testing.T, kind chaosKind, length time.Duration, maxFaults int) {
	c := newChaosOf(t, kind)
	c.launch()
	c.heal()
	c.createTables()
	stop := c.startClients()
	defer stop()
	for end, first := time.Now().Add(length), true; (first || time.Now().Before(end)) && !t.Failed(); first = false {
		if length > 0 && c.random.IntN(3) == 0 {
			c.injectHistoryFault(c.random.IntN(len(historyFaults)))
		} else {
			c.injectFaults(3 + c.random.IntN(maxFaults-2))
		}
		c.heal()
		c.awaitRounds()
		c.verify()
	}
	stop()
	c.verify()
	c.wantNoLeaks()
	t.Logf("%s, %+v: %v; %d short sessions", c.cluster.Shape.Name, c.kind, c.tally, c.shortSessions.Load())
}

func newChaosOf(t *testing.T, kind chaosKind, opts ...pgtest.Option) *chaos {
	return newChaosOn(newProcess(t, 2, realHealthCheck+kind.extra(), append(kind.settings(), opts...)...), kind)
}

func newChaosOn(p *processRig, kind chaosKind) *chaos {
	t := p.T
	seed := pgtest.Seed(t)
	port := pgtest.FreePort(t)
	p.change("127.0.0.1:0", fmt.Sprintf("127.0.0.1:%d", port))
	c := &chaos{processRig: p, kind: kind, clientCount: busyClients, random: rand.New(rand.NewPCG(seed, 0)), began: time.Now(), tally: map[string]int{}, verified: map[chaosRow]bool{}}
	c.host, c.port = "127.0.0.1", fmt.Sprint(port)
	c.dsn = c.rig.dsn("bench", "connect_timeout=20")
	t.Cleanup(func() {
		c.commands.Wait()
		if t.Failed() {
			t.Log(strings.Join(c.eventLog, "\n"))
		}
	})
	return c
}

// chaosKind holds the options of the configuration that change what pgherd promises.
type chaosKind struct{ asynchronous, autoRecover bool }

var chaosKinds = []chaosKind{{}, {asynchronous: true}, {autoRecover: true}, {asynchronous: true, autoRecover: true}}

func (k chaosKind) settings() []pgtest.Option {
	if k.asynchronous {
		return nil
	}
	return []pgtest.Option{pgtest.WithSetting("synchronous_standby_names", "ANY 1 (*)")}
}

func (k chaosKind) extra() (text string) {
	if k.autoRecover {
		text += "failover: {auto_recover: rebuild}\n"
	}
	return text
}

func (c *chaos) logEvent(format string, args ...any) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.eventLog = append(c.eventLog, time.Now().Format("15:04:05.000 ")+fmt.Sprintf(format, args...))
}

func (c *chaos) count(what string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.tally[what]++
}

// injectFaults injects n random faults, some with a pause between them.
func (c *chaos) injectFaults(n int) {
	for range n {
		x, id := c.chooseFault(), cluster.NodeID(c.random.IntN(len(c.cluster.Nodes())))
		c.logEvent("%s, node %d", x.name, id)
		c.count(x.name)
		x.cause(c, id)
		if c.random.IntN(3) > 0 {
			time.Sleep(time.Duration(c.random.IntN(1500)) * time.Millisecond) // Vary the time between faults.
		}
	}
}

func (c *chaos) chooseFault() fault {
	sum := 0
	for _, x := range chaosFaults {
		sum += x.weight
	}
	n := c.random.IntN(sum)
	for _, x := range chaosFaults {
		if n -= x.weight; n < 0 {
			return x
		}
	}
	return chaosFaults[0]
}

// primary returns the primary that the state file records.
func (c *chaos) primary() cluster.NodeID {
	store, err := statedir.OpenStore(c.state)
	if err != nil {
		return 0
	}
	return max(store.Load().Primary, 0)
}

func (c *chaos) crash(id cluster.NodeID) { c.cluster.Crash(id) }

func (c *chaos) stop(id cluster.NodeID) {
	ctx, cancel := context.WithTimeout(context.Background(), 3*time.Second)
	defer cancel()
	_ = c.cluster.Instance(id).Stop(ctx, host.Fast) // The server may be frozen or already stopped.
}

// start starts a node's server regardless of its role, as a service manager would.
func (c *chaos) start(id cluster.NodeID) {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	if running, err := c.cluster.Instance(id).Running(); err != nil || running {
		return
	}
	if err := c.cluster.Instance(id).Start(ctx); err != nil { // A recovery of the node may be in progress.
		c.logEvent("start of node %d: %v", id, err)
	}
}

func (c *chaos) freeze(id cluster.NodeID) { c.cluster.Freeze(id) }

// freezeOne freezes a random process of a node, such as its WAL receiver.
func (c *chaos) freezeOne(id cluster.NodeID) {
	if pids := c.cluster.Processes(id); len(pids) > 0 {
		_ = syscall.Kill(pids[c.random.IntN(len(pids))], syscall.SIGSTOP) // The process may have exited.
	}
}

// wipe deletes the data directory of a node that is out of service.
func (c *chaos) wipe(id cluster.NodeID) {
	lines := c.nodes()
	if len(lines) <= int(id) || lines[id][1] != "down" || id == c.primary() {
		return
	}
	c.cluster.Crash(id)
	_ = os.RemoveAll(c.cluster.Node(id).DataDirectory) // A recovery may be writing to it.
}

// terminateConnections terminates every connection to a node, including those of its standbys.
func (c *chaos) terminateConnections(id cluster.NodeID) {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	conn, err := c.cluster.Connect(ctx, id, "postgres")
	if err != nil {
		return
	}
	defer conn.Close(ctx)
	_, _ = conn.Exec(ctx, "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE pid <> pg_backend_pid() AND backend_type IN ('client backend', 'walsender')")
}

func (c *chaos) freezePgherd(cluster.NodeID) {
	_ = c.cmd.Process.Signal(syscall.SIGSTOP)
	time.Sleep(time.Duration(c.random.IntN(5000)) * time.Millisecond)
	_ = c.cmd.Process.Signal(syscall.SIGCONT)
}

func (c *chaos) restart(cluster.NodeID) {
	for _, timeout := range []time.Duration{10 * time.Second, time.Minute} {
		_ = c.cmd.Process.Signal(syscall.SIGTERM)
		select {
		case <-c.ended:
			c.launch()
			return
		case <-time.After(timeout):
		}
	}
	c.Fatal("pgherd did not exit")
}

func (c *chaos) killPgherd(cluster.NodeID) {
	_ = c.cmd.Process.Kill()
	<-c.ended
	c.launch()
}

// powerCut kills pgherd and all nodes at once, then restarts pgherd and most of the nodes.
func (c *chaos) powerCut(cluster.NodeID) {
	_ = c.cmd.Process.Kill()
	for _, n := range c.cluster.Nodes() {
		c.cluster.Crash(n.ID)
	}
	<-c.ended
	for _, i := range c.random.Perm(len(c.cluster.Nodes())) {
		if c.random.IntN(4) > 0 {
			c.start(cluster.NodeID(i))
		}
	}
	c.launch()
}

// interrupt makes psql send a cancel request while a command is running.
func (c *chaos) interrupt(id cluster.NodeID) {
	commands := []string{"PROMOTE NODE %d", "RECOVER NODE %d", "RECOVER NODE %d REBUILD FORCE", "DETACH NODE %d GRACEFULLY"}
	command := fmt.Sprintf(commands[c.random.IntN(len(commands))], id)
	cmd := c.console(context.Background(), command)
	if err := cmd.Start(); err != nil {
		c.Fatal(err)
	}
	time.Sleep(time.Duration(c.random.IntN(1500)) * time.Millisecond)
	_ = cmd.Process.Signal(os.Interrupt)
	c.commands.Go(func() { c.logEvent("%s, interrupted: %v", command, cmd.Wait()) })
}

// pause runs PAUSE in the background, and repeats RESUME until PAUSE has returned.
func (c *chaos) pause(cluster.NodeID) {
	c.commands.Go(func() {
		ended := make(chan struct{})
		go func() {
			defer close(ended)
			_, _ = c.runCommand("PAUSE") // The result is in the event log.
		}()
		for {
			_, _ = c.runCommand("RESUME")
			select {
			case <-ended:
				return
			case <-time.After(time.Second):
			}
		}
	})
}

// longestCommand is the timeout of a console command, with a margin for a busy host.
const longestCommand = 150 * time.Second

// startCommand runs a console command in the background.
func (c *chaos) startCommand(command string, args ...any) {
	c.commands.Go(func() { _, _ = c.runCommand(fmt.Sprintf(command, args...)) }) // The result is in the event log.
}

func (c *chaos) console(ctx context.Context, command string) *exec.Cmd {
	return exec.CommandContext(ctx, "psql", "-X", "-At", "-v", "VERBOSITY=verbose", c.rig.dsn("pgpool", ""), "-c", command)
}

// runCommand runs a console command and fails the test if it hangs or returns an internal error. Unless
// the command is a SELECT, its output is added to the event log.
func (c *chaos) runCommand(command string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), longestCommand)
	defer cancel()
	began := time.Now()
	out, err := c.console(ctx, command).CombinedOutput()
	if ctx.Err() != nil {
		c.Errorf("%s is stuck: %s", command, out)
	}
	if strings.Contains(string(out), "XX000") {
		c.Errorf("%s: %s", command, out)
	}
	if !strings.HasPrefix(command, "SELECT") {
		c.logEvent("%s ended after %s: %v: %s", command, time.Since(began).Round(time.Millisecond), err, strings.TrimSpace(string(out)))
	}
	return string(out), err
}
