package recovery

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/pgherd/pgherd/internal/auth/hba"
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/report"
)

func addressList(list string) (all []netip.Addr) {
	for _, word := range strings.Fields(list) {
		all = append(all, netip.MustParseAddr(word))
	}
	return all
}

func wantReachObstacle(t *testing.T, what string, obstacles []report.Finding, want string) {
	t.Helper()
	if got := fmt.Sprint(obstacles); (want == "") != (len(obstacles) == 0) || !strings.Contains(got, want) {
		t.Errorf("%s: got %s, want %q", what, got, want)
	}
}

func TestListenObstacles(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ listens, own, port, want string }{
		"stock configuration":         {"127.0.0.1 ::1", "10.0.0.3", "5432", "add 10.0.0.3 to listen_addresses"},
		"stock, addresses unknown":    {"127.0.0.1", "", "5432", "listen_addresses"},
		"no TCP":                      {"", "10.0.0.3", "5432", "listen_addresses"},
		"the primary's address":       {"10.0.0.1", "10.0.0.3", "5432", "listen_addresses"},
		"another interface":           {"10.9.0.3", "10.0.0.3 10.9.0.3", "5432", "listen_addresses"},
		"only IPv6":                   {"::", "10.0.0.3", "5432", "listen_addresses"},
		"wildcard":                    {"0.0.0.0 ::", "10.0.0.3", "5432", ""},
		"own address":                 {"127.0.0.1 10.0.0.3", "10.0.0.3", "5432", ""},
		"second cluster on the host":  {"0.0.0.0", "10.0.0.3", "5433", "would listen on port 5433"},
		"translated address and port": {"172.17.0.2", "172.17.0.2", "5433", ""},
	} {
		f := listenFacts{node: cluster.Node{Host: "10.0.0.3", Port: 5432}, expected: addressList("10.0.0.3"),
			listens: addressList(c.listens), own: addressList(c.own), port: c.port}
		wantReachObstacle(t, name, f.obstacles(), c.want)
	}
}

func TestLoginObstacles(t *testing.T) {
	t.Parallel()
	const monitor = "host postgres pgherd 10.0.0.0/24 scram-sha-256\n"
	app := []account{{User: "app", Database: "shop", Roles: []string{"app", "clients"}}}
	for name, c := range map[string]struct {
		text   string
		change func(*loginFacts)
		want   string
	}{
		"stock file":          {text: "local all all peer\nhost all all 127.0.0.1/32 ident\n", want: "'host postgres pgherd 10.0.0.5/32 scram-sha-256'"},
		"everybody":           {text: "host all all 10.0.0.0/8 md5\n"},
		"only the monitor":    {text: monitor, want: "'host shop app 10.0.0.5/32 scram-sha-256'"},
		"nobody connected":    {text: monitor, change: func(f *loginFacts) { f.inUse, f.possible = nil, app }, want: "admits no role but"},
		"by role":             {text: monitor + "host all +clients samenet pam pamservice=x\n"},
		"by another role":     {text: monitor + "host all +staff all md5\n", want: "user app"},
		"by host name":        {text: "host all all .example.com md5\n"},
		"rejected":            {text: "host shop all all reject\nhost all all all md5\n", want: "rejects the login in line 1"},
		"no password":         {text: "host all all all md5\n", change: func(f *loginFacts) { f.hasPassword = false }, want: "monitor.password is not set"},
		"TLS is off":          {text: "hostssl all all all md5\n", want: "has no matching line"},
		"TLS is on":           {text: "hostssl all all all md5\n", change: func(f *loginFacts) { f.ssl = true }},
		"TLS is required":     {text: "host all all all md5\n", change: func(f *loginFacts) { f.node.SSL.Mode = "require" }, want: "has ssl = off"},
		"only one of a fleet": {text: "host all all 10.0.0.5/32 md5\n", change: func(f *loginFacts) { f.sources = addressList("10.0.0.5 10.0.0.6") }, want: "from 10.0.0.6"},
	} {
		rules, err := hba.LoadOfNode("pg_hba.conf", func(string) ([]byte, error) { return []byte(c.text), nil })
		if err != nil {
			t.Fatal(err)
		}
		f := loginFacts{node: cluster.Node{Host: "10.0.0.3"}, rules: rules, sources: addressList("10.0.0.5"),
			monitor: account{User: "pgherd", Database: "postgres"}, hasPassword: true, inUse: app}
		if c.change != nil {
			c.change(&f)
		}
		wantReachObstacle(t, name, f.obstacles(), c.want)
	}
}
