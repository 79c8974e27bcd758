package failover

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/pgherd/pgherd/failover/decide"
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/node"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// TestNetworkCut checks a failover when the primary's network drops all packets, so that connections
// are neither refused nor closed. A standby is promoted. The old primary keeps taking writes on its
// side of the partition, and is not used when the network returns.
func TestNetworkCut(t *testing.T) {
	pgtest.SkipIfShort(t)
	wire, why := newCable(t)
	if wire == nil {
		pgtest.Unavailable(t, "it cannot create a network: %s", why)
	}
	r := newRig(t, 2, defaultProbeTimeout, func(c *decide.Config) { wire.routeNode(c, 0) })
	r.write(0, 1, 2)
	wire.set("down")
	began := time.Now()
	r.await("a new primary", func(s *cluster.Snapshot) bool { return s.WritableNode() > 0 })
	t.Logf("writes open after %v", time.Since(began))
	p := r.awaitPrimary()
	r.write(p)
	r.await("the other following", func(s *cluster.Snapshot) bool { return r.streaming(s, 3-p) })
	r.pg.Exec(0, "INSERT INTO t VALUES (66)") // This write is on the old primary's side of the partition.
	wire.set("up")
	r.await("node 0 refused", func(s *cluster.Snapshot) bool {
		return s.Nodes[0].Status == cluster.Down && strings.Contains(s.Nodes[0].Reason, "claims to be primary")
	})
	r.write(p)
	r.awaitFollower(p, 3-p)
	if s := r.topology.Current(); s.WritableNode() != p || s.Epoch != 2 || r.countRows(3-p) != 3 {
		t.Errorf("%d rows, %s", r.countRows(3-p), describeSnapshot(s))
	}
}

// cable is a virtual link between this host and a network namespace. The node runs on this host, and
// connections to the namespace's address are forwarded to it.
type cable struct {
	t         *testing.T
	namespace string // namespace is the name of the network namespace.
	inside    string // inside is the name of the interface in the namespace.
	address   string // address is the IP address of that interface.
}

// newCable needs the privilege to create network namespaces. If it fails, it returns nil and the
// reason.
func newCable(t *testing.T) (made *cable, why string) {
	number := os.Getpid() % 30_000
	c := &cable{t: t, namespace: fmt.Sprint("pgherd", number), inside: fmt.Sprint("pgi", number),
		address: fmt.Sprintf("10.213.%d.%d", number/125, number%125*2+1)}
	outside, here := fmt.Sprint("pgo", number), fmt.Sprintf("10.213.%d.%d", number/125, number%125*2)
	if os.Geteuid() != 0 {
		return nil, "not root"
	}
	if err := c.ip("netns", "add", c.namespace); err != nil {
		return nil, err.Error()
	}
	t.Cleanup(func() {
		if err := c.ip("netns", "del", c.namespace); err != nil { // This also deletes both interfaces.
			t.Error(err)
		}
	})
	for _, line := range []string{
		"link add " + outside + " type veth peer name " + c.inside + " netns " + c.namespace,
		"addr add " + here + "/31 dev " + outside, "link set " + outside + " up",
		"-n " + c.namespace + " addr add " + c.address + "/31 dev " + c.inside, "-n " + c.namespace + " link set " + c.inside + " up",
	} {
		if err := c.ip(strings.Fields(line)...); err != nil {
			return nil, err.Error()
		}
	}
	return c, ""
}

func (c *cable) ip(args ...string) error {
	out, err := exec.Command("ip", args...).CombinedOutput()
	if err != nil {
		return fmt.Errorf("ip %s: %w: %s", strings.Join(args, " "), err, strings.TrimSpace(string(out)))
	}
	return nil
}

// set plugs the cable in ("up") or pulls it out ("down").
func (c *cable) set(state string) {
	c.t.Helper()
	if err := c.ip("-n", c.namespace, "link", "set", c.inside, state); err != nil {
		c.t.Fatal(err)
	}
}

// routeNode makes pgherd and the standbys reach a node through the cable. pgherd gets no other access
// to the node.
func (c *cable) routeNode(config *decide.Config, id cluster.NodeID) {
	c.t.Helper()
	n := &config.Nodes[id]
	port := pgtest.Relay{Listener: c.listen(), Dial: pgtest.DialTCP(n.Address())}.Start(c.t)
	n.Access, n.Host, n.Port = cluster.AccessNone, c.address, port
	ctx := context.Background()
	for _, standby := range config.Nodes {
		if standby.ID == id {
			continue
		}
		conn, err := connect(ctx, standby, config.Monitor)
		if err == nil {
			err = alterSystem(ctx, conn, map[string]string{"primary_conninfo": n.PrimaryConninfo(standby, config.Monitor)})
			node.Close(conn)
		}
		if err != nil {
			c.t.Fatal(err)
		}
	}
}

// listen opens a port in the namespace.
func (c *cable) listen() net.Listener {
	c.t.Helper()
	var l net.Listener
	var err error
	var made sync.WaitGroup
	made.Go(func() {
		runtime.LockOSThread() // The thread is never unlocked, so it exits with the goroutine.
		if err = enterNamespace("/run/netns/" + c.namespace); err == nil {
			l, err = net.Listen("tcp", c.address+":0")
		}
	})
	made.Wait()
	if err != nil {
		c.t.Fatal(err)
	}
	return l
}

func enterNamespace(space string) error {
	f, err := os.Open(space)
	if err != nil {
		return err
	}
	defer f.Close()
	return unix.Setns(int(f.Fd()), unix.CLONE_NEWNET)
}
