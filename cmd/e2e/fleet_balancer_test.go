package e2e

import (
	"net"
	"os/exec"
	"regexp"
	"strings"
	"syscall"

	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// balancer returns a rig whose connections reach the members in turn, through HAProxy.
func (f *fleetRig) balancer() *rig {
	var addresses []string
	for _, name := range f.names {
		addresses = append(addresses, net.JoinHostPort(f.all[name].host, f.all[name].port))
	}
	r := &rig{T: f.T, cluster: f.cluster, log: &logTail{}}
	r.host, r.port, _ = net.SplitHostPort(pgtest.HAProxy(f, "tcp", addresses...))
	return r
}

// testDrivers runs the scripts with which package server tests psycopg2, psycopg 3 and psql.
func (f *fleetRig) testDrivers() {
	const scripts = "../../server/testdata/clients/"
	dsn := f.balancer().dsn("bench", "sslmode=require")
	for _, c := range []struct {
		cmd *exec.Cmd
		end string
	}{
		{exec.Command(pgtest.Python(f, "psycopg2"), scripts+"psycopg2_client.py", dsn), "ok\n"},
		{exec.Command(pgtest.Python(f, "psycopg"), scripts+"psycopg_client.py", dsn), "ok\n"},
		{exec.Command("psql", dsn, "-XAtq", "-v", "ON_ERROR_STOP=1", "-f", scripts+"psql.sql"), "y|integer\n"},
	} {
		if out, err := c.cmd.CombinedOutput(); err != nil || !strings.HasSuffix(string(out), c.end) {
			f.Errorf("%s: %v\n%s", c.cmd, err, out)
		}
	}
}

// testPageBehindBalancer uses the page while each request reaches another member.
func (f *fleetRig) testPageBehindBalancer() {
	var addresses []string
	for _, p := range f.members {
		addresses = append(addresses, regexp.MustCompile(`for HTTP: address=(\S+)`).FindStringSubmatch(p.log.String())[1])
	}
	f.members["b"].mustPSQL("pgpool", "DISABLE as_ann")
	r := *f.members["a"].rig
	r.T = f.T
	b := httpRig{rig: &r, address: pgtest.HAProxy(f, "http", addresses...)}.browse()
	b.logIn("bench", "bench")
	b.awaitText(".account", "bench on member")
	b.click(".verdict", "is disabled", "Enable database")
	b.confirm("Enable database")
	f.expect("b", "SELECT disabled FROM databases WHERE name = 'as_ann'", "0")
	b.click(".account", "", "Log out")
	b.awaitText(".verdict", "Log in to see")
}

// testConsole checks that member a's console covers member b, which it leaves stopped.
func (f *fleetRig) testConsole(a, b *processRig) {
	innocent, stuck := a.client(), b.open("bench", "application_name=stuck")
	const where = " WHERE application_name = 'stuck'"
	id := strings.TrimSpace(b.mustPSQL("pgpool", "SELECT id FROM clients"+where))
	f.expect("a", "SELECT count(*) FROM clients"+where, "0")
	f.expect("a", "SELECT count(DISTINCT id / 1000000000) > 1 FROM pool_fleet_clients", "t")
	for view, local := range map[string]string{"clients": "clients", "sessions": "pool_sessions"} {
		f.expect("a", "SELECT * FROM pool_fleet_"+view+where, b.mustPSQL("pgpool", "SELECT 'b', *, '' FROM "+local+where))
	}
	f.expect("a", "KILL CLIENT "+id, "KILL_CLIENT")
	if stuck.Ping(f.Context()) == nil || innocent.Ping(f.Context()) != nil {
		f.Error("KILL CLIENT has not ended the right client")
	}

	f.expect("b", "PAUSE", "PAUSE affects only member b; add ON ALL MEMBERS")
	f.expect("a", "CHECK", "paused, so their transactions wait (on member b)|RESUME ON MEMBER b")
	f.expect("a", "SELECT verdict, severity FROM pool_health WHERE command LIKE 'RESUME%'", "degraded|warning")
	f.expect("a", "RESUME ON MEMBER b", "RESUME")
	f.expect("a", "SELECT count(*) FROM pool_health WHERE command LIKE 'RESUME%'", "0")
	f.expect("a", "SET pool.query_wait_timeout = 77s ON ALL MEMBERS", "SET")
	f.expect("b", "SHOW pool.query_wait_timeout", "1m17s")

	b.signal(syscall.SIGKILL)
	f.expect("a", "SELECT DISTINCT member, error FROM pool_fleet_pools ORDER BY 1",
		"a|\nb|the member does not answer\nc|\n")
}
