package config

import (
	"slices"
	"strings"
	"testing"
)

const followedKeys = "monitor: {user: pgherd}\nauth: {type: trust}\nfailover: {by: others}\n"

func TestDiscovery(t *testing.T) {
	t.Parallel()
	c := mustParse(t, followedKeys+"nodes: {dns: db.example.}\npeers: pgherd:9999\nclusters: {b: {nodes: {dns: b, port: 1}, monitor: {user: b}}}")
	if d := c.Discovery; len(c.Nodes) != 0 || *d != (Discovery{DNS: "db.example.", Port: 5432}) || d.ServerName() != "db.example" {
		t.Errorf("nodes: %+v, %+v", c.Nodes, d)
	}
	if d := c.ForCluster("b").Discovery; *d != (Discovery{DNS: "b", Port: 1}) {
		t.Errorf("clusters.b.nodes: %+v", d)
	}
	if !slices.Equal(c.Peers, []string{"pgherd:9999"}) {
		t.Errorf("peers: %q", c.Peers)
	}
}

func TestChangedDiscoveryNeedsRestart(t *testing.T) {
	t.Parallel()
	for _, forms := range [][2]string{{"{dns: a}", "{dns: b}"}, {"{dns: a}", "a"}, {"a", "{dns: a}"}} {
		a, b := mustParse(t, followedKeys+"nodes: "+forms[0]), mustParse(t, followedKeys+"nodes: "+forms[1])
		if keys := NeedRestart(Diff(a, b), a, b); !slices.Equal(keys, []string{"nodes"}) {
			t.Errorf("%q: a restart is needed for %q", forms, keys)
		}
		if effective := b.WithStartupValues(a); !SameNodes(effective, a) || len(effective.PendingRestart(b)) == 0 {
			t.Errorf("%q: %+v is in effect", forms, effective.Discovery)
		}
	}
}

func TestBadDiscoveryAndPeers(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"nodes: {port: 1}":                                         "expected a list of nodes",
		"nodes: {dns: a, prot: 1}":                                 `did you mean "nodes.port"`,
		"nodes: {dns: 10.0.0.1}":                                   "nodes.dns: expected a DNS name, found the address",
		"nodes: {dns: 'a:5432'}":                                   "nodes.dns: expected one DNS name without a port",
		"nodes: {dns: ''}":                                         "nodes.dns: expected one DNS name",
		"nodes: {dns: a, port: 0}":                                 "nodes.port: 0 is not between",
		"nodes: {dns: a, tls_server_name: b}":                      "requires tls.server.sslmode: verify-full",
		"nodes: {dns: a}\ntls: {server: {sslnegotiation: direct}}": "direct requires sslmode require",
		"nodes: a\nclusters: {b: {nodes: {dns: '*'}}}":             "clusters.b.nodes.dns: expected one DNS name",
		"nodes: a\npeers: [b]":                                     "peers[0]: expected the host:port",
		"nodes: a\npeers: [':9999']":                               "peers[0]: expected the host:port",
		"nodes: a\npeers: ['b:1', 'B:1']":                          "duplicates peers[0]",
		"nodes: a\npeers: ['b:1, c:1']":                            "quote each value separately",
		"nodes: a\npeers: [" + strings.Repeat("'b:1',", 33) + "]":  "too many peers",
	} {
		if _, err := parse("test.yaml", []byte(followedKeys+text), testEnvironment()); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", text, err, want)
		}
	}
	_, err := parse("test.yaml", []byte("nodes: {dns: a}\nmonitor: {user: a}\nauth: {type: trust}"), testEnvironment())
	if err == nil || !strings.HasPrefix(err.Error(), "test.yaml:1: nodes.dns: requires failover.by: others") {
		t.Errorf("without failover.by: %v", err)
	}
}
