package server

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// TestRandomInterleavingsInFleet is TestRandomInterleavings through three members with TLS, behind HAProxy. The rig's
// own server gets no clients.
func TestRandomInterleavingsInFleet(t *testing.T) {
	pgtest.Long(t)
	t.Parallel()
	schema, err := os.ReadFile("testdata/interleaved.sql")
	if err != nil {
		t.Fatal(err)
	}
	r := schemaRig(t, string(schema), withStandbys(1), withPoolSize(3))
	r.cluster.Exec(0, "create database twin")
	members := startMembers(t, r.cluster)
	var consoles []*pgx.Conn
	for _, r.addr = range members {
		consoles = append(consoles, r.connect("dbname=pgpool sslmode=require"))
	}
	r.addr = encryptTo(t, pgtest.HAProxy(t, "tcp", members...))
	w := &twinWorld{rig: r, standby: r.cluster.Conn(1), serializable: r.cluster.Conn(0)}
	setUp := newClientPairOn(r, r.cluster.Node(0), "bench", "twin", nil)
	setUp.direct.send(mQuery(string(schema)))
	setUp.direct.until('Z')

	duration, _ := time.ParseDuration(os.Getenv("PGHERD_TWIN"))
	first, end := pgtest.Seed(t), time.Now().Add(duration)
	for seed := first; seed < first+twinRounds || time.Now().Before(end); seed++ {
		mustExec(t, consoles[0], "RECONNECT ON ALL MEMBERS")
		pgtest.Step(t, fmt.Sprint("seed ", seed), func(t *testing.T) { w.play(t, seed) })
	}
	for i, c := range consoles {
		if query[int](t, c, "SELECT select_cnt::int FROM pool_nodes WHERE node_id = 1") == 0 {
			t.Errorf("member %d has sent no read to the standby", i)
		}
	}
}

// startMembers builds pgherd, and returns the addresses of a fleet of three that serves a primary and a standby.
func startMembers(t *testing.T, c *pgtest.TestCluster) (addresses []string) {
	dir, certificate := t.TempDir(), pgtest.NewAuthority(t).Issue("pgherd", "127.0.0.1")
	write := func(name, text string) string {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return filepath.Join(dir, name)
	}
	build := exec.Command("go", "build", "-buildvcs=false", "-ldflags=-s", "-o", dir, "../cmd/pgherd")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("could not build pgherd: %v\n%s", err, out)
	}
	write("users.txt", `"bench" "bench"`)
	write("fleet.key", "what these three share")
	free := func() string { return fmt.Sprint("127.0.0.1:", pgtest.FreePort(t)) }
	shared := fmt.Sprintf(`nodes: [{host: 127.0.0.1, port: %d, weight: 0}, {host: 127.0.0.1, port: %d}]
monitor: {user: bench, password: bench, database: postgres}
auth: {type: trust, users_file: users.txt}
console: {admin_users: [bench]}
pool: {size: 4}
routing: {catchup_wait: 20ms}
tls: {client: {sslmode: require, cert_file: %q, key_file: %q}}
fleet: {name: NAME, secret_file: fleet.key, members: {a: %q, b: %q, c: %q}}
state_dir: %s/NAME
`, c.Node(0).Port, c.Node(1).Port, certificate.Cert, certificate.Key, free(), free(), free(), dir)
	for _, name := range []string{"a", "b", "c"} {
		address := free()
		config := write(name+".yaml", strings.ReplaceAll(shared, "NAME", name)+fmt.Sprintf("listen: [%q]", address))
		var log strings.Builder
		cmd := exec.CommandContext(t.Context(), filepath.Join(dir, "pgherd"), "serve", "--config", config)
		cmd.Stderr = &log
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() {
			if _ = cmd.Wait(); t.Failed() { // It has been killed.
				t.Log(log.String())
			}
		})
		addresses = append(addresses, address)
	}
	for _, address := range addresses {
		pgtest.Await(t, 15*time.Second, "the member at "+address, func() bool {
			conn, err := pgx.Connect(t.Context(), "postgres://bench@"+address+"/bench")
			return err == nil && conn.Close(t.Context()) == nil
		})
	}
	return addresses
}

// encryptTo returns an address whose connections go on to target with TLS, which a rawClient does not speak.
func encryptTo(t *testing.T, target string) string {
	return fmt.Sprint("127.0.0.1:", pgtest.Relay{Dial: func() (net.Conn, error) { return pgtest.DialTLS(target) }}.Start(t))
}
