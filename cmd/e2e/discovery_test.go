package e2e

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
	"github.com/pgherd/pgherd/internal/wire"
)

// fakeDNS resolves names to addresses 127.0.0.N. The lookup of a name without addresses fails.
type fakeDNS struct {
	names    sync.Map // names maps each name to its values of N.
	failures atomic.Int64
}

func (d *fakeDNS) set(name string, hosts ...byte) { d.names.Store(name, hosts) }

func (d *fakeDNS) LookupNetIP(_ context.Context, _, name string) (all []netip.Addr, err error) {
	value, _ := d.names.Load(name)
	hosts, _ := value.([]byte)
	for _, n := range hosts {
		all = append(all, netip.AddrFrom4([4]byte{127, 0, 0, n}))
	}
	if all == nil {
		d.failures.Add(1)
		return nil, errors.New("no such host")
	}
	return all, nil
}

// listenAt opens a port of 127.0.0.host.
func listenAt(t *testing.T, host byte, port int) net.Listener {
	t.Helper()
	return pgtest.Listen(t, fmt.Sprintf("127.0.0.%d:%d", host, port))
}

// exposeNode makes a node reachable at 127.0.0.host, because nodes from DNS all have the same port.
func exposeNode(t *testing.T, n cluster.Node, host byte, port int) {
	pgtest.Relay{Listener: listenAt(t, host, port), Dial: pgtest.DialTCP(n.Address())}.Start(t)
}

// serveText starts a pgherd whose configuration is text, followed by the keys that let bench log in.
func serveText(t *testing.T, on *pgtest.TestCluster, dns *fakeDNS, text string) *rig {
	t.Helper()
	r, dir := &rig{T: t, cluster: on, log: &logTail{}, resolver: dns}, t.TempDir()
	r.file = filepath.Join(dir, "pgherd.yaml")
	r.write(filepath.Join(dir, "users.txt"), `"bench" "bench"`+"\n")
	r.write(r.file, patientHealthCheck+text+`
failover: {by: others}
monitor: {user: bench, password: bench}
auth: {users_file: users.txt, scram_iterations: 1}
console: {admin_users: [bench]}
`)
	r.serve(r.file)
	return r
}

// awaitNodes waits until the cluster has exactly these nodes in service, each given as "host role".
func (r *rig) awaitNodes(want ...string) {
	r.Helper()
	pgtest.Await(r, 30*time.Second, fmt.Sprint("the nodes ", want), func() bool {
		var have []string
		for _, n := range r.app.Topology().Current().ConfiguredNodes() {
			if !n.Status.InService() {
				return false
			}
			have = append(have, n.Host+" "+n.Role.String())
		}
		slices.Sort(have)
		return slices.Equal(have, want)
	})
}

// TestNodesFromDNS follows a cluster whose addresses come and go, with verify-full and a client that
// stays connected.
func TestNodesFromDNS(t *testing.T) {
	t.Parallel()
	authority, dns, port := pgtest.NewAuthority(t), &fakeDNS{}, pgtest.FreePort(t)
	c := pgtest.Cluster(t, 1, pgtest.WithTLS(authority, "db-rw"), pgtest.WithShape(pgtest.Managed()))
	for host, id := range map[byte]cluster.NodeID{10: 0, 11: 1, 12: 1} {
		exposeNode(t, c.Node(id), host, port)
	}
	source := fmt.Sprintf("{dns: db, port: %d, tls_server_name: db-rw}", port)
	r := serveText(t, c, dns, fmt.Sprintf(`listen: ["127.0.0.1:0"]
nodes: %s
tls: {server: {sslmode: verify-full, ca_file: %q}}
routing: {database_redirect_preference_list: "bench:standby"}
cache: {size: 1MB}
clusters: {other: {nodes: %[1]s, monitor: {user: bench, password: bench}}}
databases: {second: {cluster: other, dbname: bench}}`, source, authority.CAFile()))

	pgtest.Await(t, 10*time.Second, "a failed lookup", func() bool { return dns.failures.Load() > 0 })
	if out := r.mustPSQL("pgpool", "SHOW POOL_NODES"); out != "" {
		t.Errorf("nodes before the first lookup: %s", out)
	}
	if out, _ := r.psql("pgpool", "CHECK"); !strings.Contains(out, "primary") {
		t.Errorf("CHECK without nodes: %s", out)
	}
	for path, want := range map[string]int{"/healthz": http.StatusOK, "/metrics": http.StatusOK, "/cluster": http.StatusOK,
		"/readyz": http.StatusServiceUnavailable, "/primary": http.StatusNotFound} {
		response := httptest.NewRecorder()
		r.app.HTTPHandler().ServeHTTP(response, httptest.NewRequest("GET", path, nil))
		if response.Code != want {
			t.Errorf("%s without nodes: %d %s", path, response.Code, response.Body)
		}
	}
	dns.set("db", 10, 11)
	r.awaitNodes("127.0.0.10 primary", "127.0.0.11 standby")
	client := r.client()
	run := func(statement string) {
		t.Helper()
		if _, err := client.Exec(t.Context(), statement); err != nil {
			t.Fatalf("%s: %v", statement, err)
		}
	}
	run("CREATE TABLE discovered (n int)")
	r.mustPSQL("second", "INSERT INTO discovered VALUES (1)")
	pgtest.Await(t, 30*time.Second, "the cache's stream of WAL", func() bool {
		out := r.mustPSQL("pgpool", "SELECT 'active: ' || count(*) FROM pool_cache_stats WHERE active")
		return strings.Contains(out, "active: 1")
	})

	// Each of the two clusters has finished one round with a failed lookup when a third one fails.
	dns.set("db")
	failures := dns.failures.Load()
	pgtest.Await(t, 30*time.Second, "failed lookups", func() bool { return dns.failures.Load() >= failures+3 })
	r.mustPSQL("pgpool", "RELOAD")
	r.awaitNodes("127.0.0.10 primary", "127.0.0.11 standby")

	// The primary vanishes from DNS but still works, and the standby gets another address.
	dns.set("db", 12)
	r.awaitNodes("127.0.0.10 primary", "127.0.0.12 standby")
	standby := r.app.Topology().Current().NodeAt(fmt.Sprint("127.0.0.12:", port))
	pgtest.Await(t, 30*time.Second, "a read on the new node", func() bool {
		run("SELECT count(*), now() FROM discovered")
		return r.app.Selects(standby) > 0
	})

	c.Stop(0)
	c.Exec(1, "SELECT pg_promote(wait_seconds => 600)")
	r.awaitNodes("127.0.0.12 primary")
	run("INSERT INTO discovered VALUES (2)")
}

// TestPeersForwardCancels runs two instances under one name, with a third peer that only counts the
// requests that it gets.
func TestPeersForwardCancels(t *testing.T) {
	t.Parallel()
	c, dns, port := pgtest.Cluster(t, 0), &fakeDNS{}, pgtest.FreePort(t)
	var received atomic.Int64
	pgtest.Serve(t, listenAt(t, 3, port), func(conn net.Conn) {
		if _, err := conn.Read(make([]byte, 100)); err == nil {
			received.Add(1)
		}
	})
	dns.set("peers", 1, 2, 3, 4) // Nothing listens at the last address.
	var instances []*rig
	for host := range 2 {
		instances = append(instances, serveText(t, c, dns, fmt.Sprintf("listen: [\"127.0.0.%d:%d\"]\npeers: peers:%[2]d\nnodes: %q", 1+host, port, c.Node(0).Address())))
	}
	instances[0].awaitPrimary(cluster.NoNode)
	client, sent := instances[0].client(), int64(0)
	cancelAtOther := func(secret []byte) {
		conn, err := net.Dial("tcp", instances[1].app.Addresses()[0])
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		sent++
		_, _ = conn.Write(wire.AppendCancel(nil, client.PgConn().PID(), secret))
		if answer, err := io.ReadAll(conn); len(answer) > 0 || err != nil {
			t.Errorf("a cancel request is answered with %q, %v", answer, err)
		}
	}
	ended := make(chan error, 1)
	go func() {
		_, err := client.Exec(t.Context(), "SELECT pg_sleep(3600)", pgx.QueryExecModeSimpleProtocol)
		ended <- err
	}()
	wrong := slices.Clone(client.PgConn().SecretKey())
	wrong[0]++
	pgtest.Await(t, 30*time.Second, "forwarded requests", func() bool {
		cancelAtOther(wrong)
		return received.Load() >= 3
	})
	if len(ended) > 0 {
		t.Fatalf("a wrong key ended the statement: %v", <-ended)
	}
	pgtest.Await(t, 30*time.Second, "the statement to be canceled", func() bool {
		cancelAtOther(client.PgConn().SecretKey())
		return len(ended) > 0
	})
	if e, ok := errors.AsType[*pgconn.PgError](<-ended); !ok || e.Code != "57014" {
		t.Errorf("the statement ended with %v", e)
	}
	if received.Load() > sent {
		t.Errorf("a peer got %d copies of %d requests", received.Load(), sent)
	}
}
