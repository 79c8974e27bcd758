package server

import (
	"net"
	"net/netip"
	"strings"
	"testing"

	"github.com/pires/go-proxyproto"

	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/wire"
)

// TestProxyProtocol checks that a client behind a proxy is known by its own address and that none of
// its bytes are lost. Untrusted proxies and connections without a valid header get an error.
func TestProxyProtocol(t *testing.T) {
	t.Parallel()
	r := newRig(t, func(c *rigConfig) {
		c.Auth, c.Proxies, c.Pool.AddHost = config.AuthTrust, []netip.Prefix{netip.MustParsePrefix("127.0.0.1/32")}, true
	})
	proxied := &rig{T: t, addr: r.server.Addresses()[3]}
	startup := wire.AppendStartup(nil, "user", "bench", "database", "bench", "application_name", "shop")
	from, to := &net.TCPAddr{IP: net.ParseIP("203.0.113.7"), Port: 4711}, &net.TCPAddr{IP: net.ParseIP("203.0.113.1"), Port: 5432}
	header := func(version byte, from, to net.Addr) string {
		b, err := proxyproto.HeaderProxyFromAddrs(version, from, to).Format()
		if err != nil {
			t.Fatal(err)
		}
		return string(b)
	}
	six := &net.TCPAddr{IP: net.ParseIP("2001:db8::7"), Port: 4711}
	local, err := (&proxyproto.Header{Version: 2, Command: proxyproto.LOCAL}).Format()
	if err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct{ header, address string }{
		"version 1": {header(1, from, to), "203.0.113.7:4711"},
		"version 2": {header(2, from, to), "203.0.113.7:4711"},
		"IPv6":      {header(2, six, six), "[2001:db8::7]:4711"},
		"unknown":   {"PROXY UNKNOWN\r\n", "127.0.0.1:"},
		"local":     {string(local), "127.0.0.1:"},
		"none":      {"", "E:08P01 closed"},
		"no end":    {"PROXY " + strings.Repeat("x", 200), "E:08P01 closed"},
		"nonsense":  {"PROXY TCP4 a b c d\r\n", "E:08P01 closed"},
		"too long":  {"\r\n\r\n\x00\r\nQUIT\n" + "\x21\x11\xff\xff", "E:08P01 closed"},
	} {
		client := proxied.dialRaw()
		client.send(append([]byte(c.header), startup...))
		if !strings.HasPrefix(c.address, "E") {
			client.until('Z')
			client.send(mQuery("show application_name"))
			c.address = "D:shop - " + c.address
		}
		if got := client.until('Z'); !strings.Contains(got, c.address) {
			t.Errorf("%s: %s, want %s", name, got, c.address)
		}
	}
	other := *r.server.config()
	other.Proxies = []netip.Prefix{netip.MustParsePrefix("203.0.113.0/24")}
	r.server.Configure(other)
	client := proxied.dialRaw()
	client.send([]byte(header(2, from, to)))
	client.want(1, "E:28000 closed")
}

// TestFirstReadShowsWritesOfOthers checks that an application that opens a connection for each request
// reads its earlier writes.
func TestFirstReadShowsWritesOfOthers(t *testing.T) {
	t.Parallel()
	r := newRig(t, withStandbys(1))
	mustExec(t, r.connect(), "create table t (n int)")
	r.cluster.AwaitCaughtUp(0, 1)
	r.cluster.PauseReplay(1)
	defer r.cluster.ResumeReplay(1)
	for n := range 3 {
		mustExec(t, r.connect(), "insert into t values ($1)", n)
		if got := query[int](t, r.connect(), "select count(*)::int from t"); got != n+1 {
			t.Errorf("%d rows are read after %d were written", got, n+1)
		}
	}
}
