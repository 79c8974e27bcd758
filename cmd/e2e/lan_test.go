package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// lan simulates a network of hosts. Each fleet member has its own network namespace. The members have realHealthCheck,
// because the network can cut them off from the nodes. The nodes and
// clients are in the test's namespace, where each node has its own address.
type lan struct {
	t          *testing.T
	bridge     string
	net        string // net is the first three octets of the network's addresses.
	namespaces map[string]string
	hosts      map[string]string // hosts maps member names, node numbers and lanClients to addresses.
	muted      map[[2]string]bool
}

const unusedMAC = "02:00:00:00:00:99" // unusedMAC belongs to no interface on the network.

const lanClients = "clients" // lanClients names the address from which the test's own connections come.

// newLAN creates the network. If it lacks the privilege to create network namespaces, it returns nil
// and the reason.
func newLAN(t *testing.T, members []string, nodes int) (l *lan, why string) {
	number := os.Getpid() % 30_000
	l = &lan{t: t, bridge: fmt.Sprint("pgb", number), net: fmt.Sprintf("10.214.%d", number%250),
		namespaces: map[string]string{}, hosts: map[string]string{}, muted: map[[2]string]bool{}}
	if os.Geteuid() != 0 {
		return nil, "not root"
	}
	if err := ip("link add " + l.bridge + " type bridge"); err != nil {
		return nil, err.Error()
	}
	t.Cleanup(func() { l.must("link del " + l.bridge) })
	l.hosts[lanClients] = l.net + ".1"
	l.must("addr add " + l.hosts[lanClients] + "/24 dev " + l.bridge)
	for id := range nodes {
		l.hosts[fmt.Sprint(id)] = fmt.Sprintf("%s.%d", l.net, 101+id)
		l.must("addr add " + l.hosts[fmt.Sprint(id)] + "/24 dev " + l.bridge)
	}
	l.must("link set " + l.bridge + " up")
	for i, name := range members {
		space, plug := fmt.Sprintf("pgherd%d%s", number, name), fmt.Sprintf("pgv%d%s", number, name)
		l.namespaces[name], l.hosts[name] = space, fmt.Sprintf("%s.%d", l.net, 10+i)
		if err := ip("netns add " + space); err != nil {
			return nil, err.Error()
		}
		t.Cleanup(func() { l.must("netns del " + space) })
		if err := ip("-n " + space + " link set lo up"); err != nil { // This fails in a chroot.
			return nil, err.Error()
		}
		l.must("link add " + plug + " type veth peer name lan netns " + space)
		t.Cleanup(func() { l.must("link del " + plug) }) // A namespace lingers for as long as its sockets do.
		l.must("link set " + plug + " master " + l.bridge + " up")
		l.must("-n " + space + " addr add " + l.hosts[name] + "/24 dev lan")
		l.must("-n " + space + " link set lan up")
	}
	return l, ""
}

func ip(words string) error {
	out, err := exec.Command("ip", strings.Fields(words)...).CombinedOutput()
	if err != nil {
		return fmt.Errorf("ip %s: %w: %s", words, err, strings.TrimSpace(string(out)))
	}
	return nil
}

func (l *lan) must(words string) {
	l.t.Helper()
	if err := ip(words); err != nil {
		l.t.Error(err)
	}
}

// mute drops all packets from a member to another member or to a node.
func (l *lan) mute(from, to string) {
	l.t.Helper()
	if from != to && !l.muted[[2]string{from, to}] {
		l.muted[[2]string{from, to}] = true
		l.must("-n " + l.namespaces[from] + " neigh replace " + l.hosts[to] + " lladdr " + unusedMAC + " dev lan nud permanent")
	}
}

// heal undoes all calls of mute and cut.
func (l *lan) heal() {
	l.t.Helper()
	for pair := range l.muted {
		l.must("-n " + l.namespaces[pair[0]] + " neigh del " + l.hosts[pair[1]] + " dev lan")
	}
	clear(l.muted)
}

// cut disconnects a member from other members or nodes, in both directions.
func (l *lan) cut(name string, from ...string) {
	l.t.Helper()
	for _, other := range from {
		l.mute(name, other)
		if l.namespaces[other] != "" {
			l.mute(other, name)
		}
	}
}

// startOnLAN is like startFleet, but gives each member its own network namespace.
func startOnLAN(t *testing.T, standbys int, names []string, extra string, opts ...pgtest.Option) (*fleetRig, *lan) {
	t.Helper()
	pgtest.SkipIfShort(t)
	l, why := newLAN(t, names, standbys+1)
	if l == nil {
		pgtest.Unavailable(t, "it cannot create a network: %s", why)
	}
	opts = append(opts, pgtest.WithShape(pgtest.Managed()), pgtest.WithSetting("listen_addresses", "*"),
		pgtest.WithFile("pg_hba.conf", "local all all trust\nhost all all all scram-sha-256\nhost replication all all scram-sha-256\n"))
	f := &fleetRig{T: t, cluster: pgtest.Cluster(t, standbys, opts...), names: names, members: map[string]*processRig{}, all: map[string]*processRig{}}
	var addresses []string
	for _, name := range names {
		addresses = append(addresses, fmt.Sprintf("%s: '%s:9998'", name, l.hosts[name]))
	}
	for _, name := range names {
		p := &processRig{rig: &rig{T: t, cluster: f.cluster, log: &logTail{}}}
		p.config = p.writeConfig(fmt.Sprintf("fleet: {name: %s, secret_file: fleet.key, members: {%s}}\n%s", name, strings.Join(addresses, ", "), realHealthCheck+strings.ReplaceAll(extra, "{member}", name)))
		p.change(`"127.0.0.1:0"`, `"127.0.0.1:0", "`+l.hosts[name]+`:9999"`)
		text, err := os.ReadFile(p.config)
		p.must(err)
		for _, n := range f.cluster.Nodes() {
			text = regexp.MustCompile(`host: \S+, port: `+fmt.Sprint(n.Port)).ReplaceAll(text, fmt.Appendf(nil, "host: %s, port: %d", l.host(n.ID), n.Port))
		}
		p.write(p.config, strings.ReplaceAll(string(text), "access: local", "access: none"))
		p.write(filepath.Join(filepath.Dir(p.config), "fleet.key"), "what all of these share\n")
		p.program = filepath.Join(filepath.Dir(p.config), "pgherd")
		p.must(os.WriteFile(p.program, []byte("#!/bin/sh\nexec ip netns exec "+l.namespaces[name]+" "+program(t)+" \"$@\"\n"), 0o755))
		f.all[name] = p
		l.launch(f, name)
	}
	f.awaitWriting()
	return f, l
}

func (l *lan) host(id cluster.NodeID) string { return l.hosts[fmt.Sprint(id)] }

func (l *lan) launch(f *fleetRig, name string) {
	f.Helper()
	f.launch(name)
	f.all[name].host, f.all[name].port = l.hosts[name], "9999"
}

// awaitWriting waits until every running member accepts writes.
func (f *fleetRig) awaitWriting() {
	f.Helper()
	pgtest.Await(f, 60*time.Second, "all members to write", func() bool {
		for _, p := range f.members {
			if out, err := p.psql("bench", "CREATE TEMP TABLE x ()"); err != nil || strings.TrimSpace(out) != "CREATE TABLE" {
				return false
			}
		}
		return true
	})
}
