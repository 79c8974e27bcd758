//go:build patroni

package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// patroniCluster is etcd and three nodes that Patroni manages, all on 127.0.0.1.
type patroniCluster struct {
	*testing.T
	dir, bin    string
	owner       *syscall.Credential // owner is nil unless the test runs as root.
	port, api   [3]int
	synchronous bool // synchronous is Patroni's synchronous_mode.
}

// With primary_start_timeout 0, a crash causes a failover instead of a restart.
const patroniConfig = `scope: test
name: n%[1]d
restapi: {listen: "127.0.0.1:%[2]d", connect_address: "127.0.0.1:%[2]d"}
etcd3: {hosts: "127.0.0.1:%[3]d"}
bootstrap:
  dcs:
    {ttl: 30, loop_wait: 1, retry_timeout: 10, primary_start_timeout: 0, synchronous_mode: %[7]v,
     maximum_lag_on_failover: 1000000000,
     postgresql: {use_pg_rewind: true, parameters: {shared_buffers: 32MB, wal_keep_size: 512MB, unix_socket_directories: "%[5]s"}}}
  initdb: [no-sync, {auth: trust}]
postgresql:
  listen: "127.0.0.1:%[4]d"
  connect_address: "127.0.0.1:%[4]d"
  data_dir: %[5]s/n%[1]d
  bin_dir: %[6]s
  pgpass: %[5]s/pgpass%[1]d
  parameters: {test.node: %[1]d}
  basebackup: [no-sync, {checkpoint: fast}]
  authentication: {superuser: {username: bench, password: bench}, replication: {username: replicator, password: replicator}}
`

func startPatroni(t *testing.T, synchronous bool) *patroniCluster {
	c := &patroniCluster{T: t, synchronous: synchronous, bin: os.Getenv("PGHERD_TEST_BIN")}
	if all, _ := filepath.Glob("/usr/lib/postgresql/*/bin"); c.bin == "" && len(all) > 0 {
		c.bin = all[len(all)-1]
	}
	var err error
	c.dir, err = os.MkdirTemp("", "patroni")
	c.check(err)
	t.Cleanup(func() { c.check(os.RemoveAll(c.dir)) })
	if os.Getuid() == 0 {
		u, err := user.Lookup("postgres")
		c.check(err)
		uid, _ := strconv.Atoi(u.Uid)
		gid, _ := strconv.Atoi(u.Gid)
		c.owner = &syscall.Credential{Uid: uint32(uid), Gid: uint32(gid)}
		c.check(os.Chown(c.dir, uid, gid))
	}
	etcd := pgtest.FreePort(t)
	clients, peers := fmt.Sprintf("http://127.0.0.1:%d", etcd), fmt.Sprintf("http://127.0.0.1:%d", pgtest.FreePort(t))
	c.start("etcd", "etcd", "--data-dir", "etcd", "--listen-client-urls", clients, "--advertise-client-urls", clients,
		"--listen-peer-urls", peers, "--initial-advertise-peer-urls", peers, "--initial-cluster", "default="+peers)
	c.awaitHTTP(clients + "/health")
	for i := range c.port {
		c.port[i], c.api[i] = pgtest.FreePort(t), pgtest.FreePort(t)
		file := c.file(fmt.Sprintf("n%d.yml", i), fmt.Sprintf(patroniConfig, i, c.api[i], etcd, c.port[i], c.dir, c.bin, synchronous))
		c.start(fmt.Sprintf("patroni%d", i), "patroni", file)
	}
	return c
}

func (c *patroniCluster) check(err error) {
	c.Helper()
	if err != nil {
		c.Fatal(err)
	}
}

func (c *patroniCluster) file(name, text string) string {
	path := filepath.Join(c.dir, name)
	c.check(os.WriteFile(path, []byte(text), 0o644))
	return path
}

// start runs a program until the test ends. Patroni stops its server when it is terminated.
func (c *patroniCluster) start(name, program string, args ...string) {
	output, err := os.Create(filepath.Join(c.dir, name+".log"))
	c.check(err)
	cmd := exec.Command(program, args...)
	cmd.Dir, cmd.Stdout, cmd.Stderr, cmd.SysProcAttr = c.dir, output, output, &syscall.SysProcAttr{Credential: c.owner}
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "HOME=" + c.dir}
	c.check(cmd.Start())
	c.Cleanup(func() {
		_ = cmd.Process.Signal(syscall.SIGTERM)
		_ = cmd.Wait() // The exit status after a signal says nothing.
		_ = output.Close()
		if text, _ := os.ReadFile(output.Name()); c.Failed() {
			c.Logf("the end of the log of %s:\n%s", name, text[max(0, len(text)-2000):])
		}
	})
}

func (c *patroniCluster) run(program string, args ...string) {
	if out, err := exec.Command(program, args...).CombinedOutput(); err != nil {
		c.Fatalf("%s: %v\n%s", program, err, out)
	}
}

// getJSON reports whether a GET request has succeeded and its body was decoded into result.
func getJSON(url string, result any) bool {
	client := http.Client{Timeout: 5 * time.Second, Transport: &http.Transport{DisableKeepAlives: true}}
	response, err := client.Get(url)
	if err != nil {
		return false
	}
	defer response.Body.Close()
	return response.StatusCode == http.StatusOK && json.NewDecoder(response.Body).Decode(result) == nil
}

func (c *patroniCluster) awaitHTTP(url string) {
	pgtest.Await(c, time.Minute, url, func() bool { return getJSON(url, new(any)) })
}

// awaitHealthy waits until both standbys stream and Patroni knows that one is synchronous. It returns
// the primary and that standby, or any standby without synchronous_mode.
func (c *patroniCluster) awaitHealthy() (primary, synchronous int) {
	pgtest.Await(c, 2*time.Minute, "a healthy Patroni cluster", func() bool {
		time.Sleep(200 * time.Millisecond) // Requests are expensive for Patroni.
		primary, synchronous = -1, -1
		standby := map[bool]string{true: "sync", false: "replica"}[c.synchronous]
		for i, port := range c.api {
			var status struct{ Replication []struct{ State string } }
			if getJSON(fmt.Sprintf("http://127.0.0.1:%d/primary", port), &status) && len(status.Replication) == 2 &&
				status.Replication[0].State == "streaming" && status.Replication[1].State == "streaming" {
				primary = i
			} else if getJSON(fmt.Sprintf("http://127.0.0.1:%d/%s", port, standby), new(any)) {
				synchronous = i
			}
		}
		return primary >= 0 && synchronous >= 0
	})
	return primary, synchronous
}

func (c *patroniCluster) switchover(from, to int) {
	c.run("patronictl", "-c", filepath.Join(c.dir, "n0.yml"), "switchover", "--force",
		"--master", fmt.Sprintf("n%d", from), "--candidate", fmt.Sprintf("n%d", to))
}

// kill sends SIGKILL to a node's postmaster.
func (c *patroniCluster) kill(node, _ int) {
	text, err := os.ReadFile(filepath.Join(c.dir, fmt.Sprintf("n%d", node), "postmaster.pid"))
	c.check(err)
	pid, err := strconv.Atoi(strings.Fields(string(text))[0])
	c.check(err)
	c.check(syscall.Kill(pid, syscall.SIGKILL))
}

func connectPort(ctx context.Context, port int) (*pgx.Conn, error) {
	return pgx.Connect(ctx, fmt.Sprintf("host=127.0.0.1 port=%d user=bench password=bench dbname=postgres sslmode=disable "+
		"default_query_exec_mode=simple_protocol", port))
}

// startPgherd returns the port of a new pgherd instance whose monitor has only pg_monitor.
func (c *patroniCluster) startPgherd() int {
	r := &rig{T: c.T, log: &logTail{}}
	r.serve(c.file("pgherd.yaml", fmt.Sprintf(`listen: ["127.0.0.1:0"]
nodes: [{host: 127.0.0.1, port: %d}, {host: 127.0.0.1, port: %d}, {host: 127.0.0.1, port: %d}]
failover: {by: others}
monitor: {user: watcher}
auth: {type: trust}
pool: {size: 10}
`, c.port[0], c.port[1], c.port[2])))
	r.awaitPrimary(-1)
	port, _ := strconv.Atoi(r.port)
	return port
}

// startHAProxy puts a PgBouncer in front of each node, and HAProxy in front of those. It returns the
// ports for writes and for reads.
func (c *patroniCluster) startHAProxy() (write, read int) {
	write, read = pgtest.FreePort(c), pgtest.FreePort(c)
	users, servers := c.file("users.txt", `"bench" "bench"`+"\n"), ""
	for i, node := range c.port {
		port, name := pgtest.FreePort(c), fmt.Sprintf("pgbouncer%d", i)
		c.start(name, "/usr/sbin/pgbouncer", c.file(name+".ini", fmt.Sprintf("[databases]\n* = host=127.0.0.1 port=%d\n[pgbouncer]\n"+
			"listen_addr = 127.0.0.1\nlisten_port = %d\nunix_socket_dir =\nauth_type = trust\nauth_file = %s\npool_mode = transaction\n"+
			"server_login_retry = 1\n", node, port, users)))
		servers += fmt.Sprintf("  server n%d 127.0.0.1:%d check port %d\n", i, port, c.api[i])
	}
	const listener = "listen %s\n  bind 127.0.0.1:%d\n  option httpchk GET /%[1]s\n%[3]s"
	c.start("haproxy", "/usr/sbin/haproxy", "-db", "-f", c.file("haproxy.cfg", "global\n  maxconn 100\ndefaults\n  mode tcp\n"+
		"  timeout connect 4s\n  timeout client 30m\n  timeout server 30m\n"+
		"  default-server inter 1s fall 2 rise 1 on-marked-down shutdown-sessions\n"+
		fmt.Sprintf(listener, "primary", write, servers)+fmt.Sprintf(listener, "replica", read, servers)))
	inRole := 0
	pgtest.Await(c, time.Minute, "HAProxy to find the primary", func() bool { // It begins with all servers up.
		var recovering bool
		conn, err := connectPort(c.Context(), write)
		if err == nil {
			err = conn.QueryRow(c.Context(), "SELECT pg_is_in_recovery()").Scan(&recovering)
			_ = conn.Close(c.Context())
		}
		inRole++
		if err != nil || recovering {
			inRole = 0
		}
		return inRole > 2*len(c.port)
	})
	return write, read
}
