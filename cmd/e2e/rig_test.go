package e2e

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/pgherd/pgherd/cmd/internal/app"
	"github.com/pgherd/pgherd/cmd/internal/app/logging"
	"github.com/pgherd/pgherd/cmd/internal/discovery"
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// rig runs pgherd in the test process, in front of a real cluster, with the configuration that the
// README shows.
type rig struct {
	*testing.T
	cluster *pgtest.TestCluster
	app     *app.App
	host    string
	port    string
	state   string // state is the path of state_dir.
	file    string // file is the path of the configuration file. Only some tests set it.
	log     *logTail

	resolver discovery.Resolver // resolver replaces the system's DNS resolver. Only some tests set it.
}

// startRig serves in front of a primary and standbys. extra is added to the
// configuration.
func startRig(t *testing.T, standbys int, extra string, opts ...pgtest.Option) *rig {
	t.Helper()
	r := &rig{T: t, cluster: pgtest.Cluster(t, standbys, opts...), log: &logTail{}}
	r.serve(r.writeConfig(extra))
	r.awaitPrimary(cluster.NoNode)
	return r
}

// patientHealthCheck is the default of the rigs. With pgherd's own timeout, a health check that takes a second on a busy
// host takes a node out of service. A node that is stopped or killed is noticed at once with any timeout.
const patientHealthCheck = "health_check: {timeout: 1m}\n"

// realHealthCheck keeps pgherd's own timeout, for a test in which a node hangs, is cut off or is far away, or that
// measures a failover.
const realHealthCheck = "health_check: {}\n"

// writeConfig writes a configuration file that ends with extra, and returns its path. The file has patientHealthCheck
// unless extra has a section health_check.
func (r *rig) writeConfig(extra string) string { return r.writeConfigIn(r.TempDir(), extra) }

func (r *rig) writeConfigIn(dir, extra string) string {
	var nodes strings.Builder
	for i, n := range r.cluster.Nodes() {
		weight := ""
		if i == 1 {
			weight = ", weight: 2"
		}
		fmt.Fprintf(&nodes, "  - {host: %s, port: %d, data_directory: %s, access: local%s}\n", n.Host, n.Port, n.DataDirectory, weight)
	}
	healthCheck := patientHealthCheck
	if strings.Contains(extra, "health_check") {
		healthCheck = ""
	}
	r.state = filepath.Join(dir, "state")
	text := `listen: ["127.0.0.1:0"]
nodes:
` + nodes.String() + `monitor: {user: bench, password: bench, database: postgres}
auth: {type: scram-sha-256, users_file: users.txt, scram_iterations: 1}
pool: {mode: transaction, size: 20, max_clients: 5000}
state_dir: ` + r.state + `
console: {database: pgpool, admin_users: [bench]}
` + healthCheck + extra
	r.write(filepath.Join(dir, "users.txt"), `"bench" "bench"`+"\n")
	path := filepath.Join(dir, "pgherd.yaml")
	r.write(path, text)
	return path
}

func (r *rig) write(path, text string) {
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		r.Fatal(err)
	}
}

// build creates the app from the configuration file at path.
func (r *rig) build(path string) {
	cfg, err := config.Load(path)
	if err != nil {
		r.Fatal(err)
	}
	r.app, err = app.New(cfg, app.Options{File: path, Version: version, Resolver: r.resolver, Log: logging.New(config.Log{Level: config.LogInfo}, r.log)})
	if err != nil {
		r.Fatal(err)
	}
}

func (r *rig) serve(path string) {
	r.build(path)
	r.host, r.port, _ = net.SplitHostPort(r.app.Addresses()[0])
	ctx, stop := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- r.app.Run(ctx) }()
	r.Cleanup(func() {
		stop()
		if err := <-done; err != nil {
			r.Error(err)
		}
		if r.Failed() {
			r.Log(r.log.String())
		}
	})
	pgtest.OnFailure(r, r.describeSessions)
}

// awaitPrimary waits until there is a primary other than not.
func (r *rig) awaitPrimary(not cluster.NodeID) cluster.NodeID {
	r.Helper()
	pgtest.Await(r, 20*time.Second, "a primary", func() bool {
		p := r.app.Topology().Current().WritableNode()
		return p != cluster.NoNode && p != not
	})
	return r.app.Topology().Current().Primary
}

// awaitStreaming waits until every node is up and the standbys stream.
func (r *rig) awaitStreaming() {
	r.Helper()
	const query = "SELECT status, role, replication_state FROM pool_nodes"
	ready := regexp.MustCompile(`^(up\|(primary\|.*|standby\|streaming)\n)+$`)
	pgtest.Await(r, 30*time.Second, "all nodes to be up and to stream", func() bool {
		out, _ := r.poll(query)
		return ready.MatchString(out)
	})
}

func (r *rig) dsn(database, options string) string {
	return fmt.Sprintf("host=%s port=%s user=bench password=bench dbname=%s %s", r.host, r.port, database, options)
}

func (r *rig) connect(ctx context.Context, database, options string) (*pgx.Conn, error) {
	return pgx.Connect(ctx, r.dsn(database, options))
}

// psql runs one command in psql, as a user would, and returns what it printed.
func (r *rig) psql(database, command string) (string, error) {
	cmd := exec.Command("psql", "-X", "-At", "-v", "VERBOSITY=verbose", r.dsn(database, "connect_timeout=20"), "-c", command)
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// poll returns the result of a console command as psql -At prints it. It is for loops, in which starting psql would take
// most of the processor time.
func (r *rig) poll(query string) (string, error) {
	ctx := context.WithoutCancel(r.Context()) // Cleanup functions poll too.
	conn, err := r.connect(ctx, "pgpool", "connect_timeout=20")
	if err != nil {
		return "", err
	}
	defer conn.Close(ctx)
	results, err := conn.PgConn().Exec(ctx, query).ReadAll()
	var out strings.Builder
	for _, result := range results {
		if tag := result.CommandTag; len(result.Rows) == 0 && !tag.Select() && tag.String() != "SHOW" {
			fmt.Fprintln(&out, tag)
		}
		for _, row := range result.Rows {
			fmt.Fprintf(&out, "%s\n", bytes.Join(row, []byte("|")))
		}
	}
	return out.String(), err
}

// printedByPSQL returns what psql prints for one command with several results. Before version 15, that is only the last.
func printedByPSQL(t testing.TB, results ...string) string {
	if pgtest.Major(t) < 15 {
		return results[len(results)-1]
	}
	return strings.Join(results, "")
}

func (r *rig) mustPSQL(database, command string) string {
	r.Helper()
	out, err := r.psql(database, command)
	if err != nil {
		r.Fatalf("psql %s -c %q: %v\n%s", database, command, err, out)
	}
	return out
}

// node returns the columns of a node's row in SHOW POOL_NODES.
func (r *rig) node(id cluster.NodeID) []string {
	r.Helper()
	lines := strings.Split(strings.TrimSpace(r.mustPSQL("pgpool", "SHOW POOL_NODES")), "\n")
	return strings.Split(lines[id], "|")
}

// logTail collects log output, which tests search and print when they fail.
type logTail struct {
	mu   sync.Mutex // mu guards text.
	text strings.Builder
}

var _ io.Writer = (*logTail)(nil)

func (l *logTail) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(b)
}

func (l *logTail) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}

// client returns a connection through pgherd that is closed when the test ends.
func (r *rig) client() *pgx.Conn {
	r.Helper()
	return r.open("bench", "")
}

// open is like client, for any database and with further connection options.
func (r *rig) open(database, options string) *pgx.Conn {
	r.Helper()
	c, err := r.connect(context.Background(), database, options)
	r.must(err)
	r.Cleanup(func() {
		pgtest.ExplainFailure(r)
		_ = c.Close(context.Background())
	})
	return c
}
