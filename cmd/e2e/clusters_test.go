package e2e

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// billingCluster starts a second cluster, in which bench has another password, and returns the sections
// that serve its database bench under the name invoices.
func billingCluster(t *testing.T) (billing *pgtest.TestCluster, sections string) {
	billing = pgtest.Cluster(t, 0)
	billing.Exec(0, "ALTER ROLE bench PASSWORD 'billing'")
	users := filepath.Join(t.TempDir(), "billing.txt")
	if err := os.WriteFile(users, []byte(`"bench" "billing"`+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	return billing, fmt.Sprintf(`clusters:
  billing:
    nodes: [{host: %s, port: %d}]
    monitor: {user: bench, password: billing}
    auth: {users_file: %s}
only_listed_databases: true
databases:
  bench: {}
  invoices: {cluster: billing, dbname: bench}
`, billing.Node(0).Host, billing.Node(0).Port, users)
}

func (r *rig) connectToBilling() *pgx.Conn {
	r.Helper()
	return r.open("invoices", "password=billing")
}

func wantValue(t *testing.T, c *pgx.Conn, query string, want any) {
	t.Helper()
	var got any
	if err := c.QueryRow(t.Context(), query).Scan(&got); err != nil || fmt.Sprint(got) != fmt.Sprint(want) {
		t.Errorf("%s: got %v, %v; want %v", query, got, err, want)
	}
}

func wantError(t *testing.T, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		t.Errorf("got the error %v, want %q", err, text)
	}
}

// TestSeveralClusters checks that two clusters behind one port share neither accounts nor failures, and
// that the console, the metrics and the health checks show each.
func TestSeveralClusters(t *testing.T) {
	t.Parallel()
	billing, sections := billingCluster(t)
	r := &rig{T: t, cluster: pgtest.Cluster(t, 0), log: &logTail{}}
	r.file = r.writeConfig(sections)
	r.serve(r.file)
	ctx, web := t.Context(), r.serveHTTP()
	first, second := r.client(), r.connectToBilling()
	const port = "SELECT current_setting('port')"
	wantValue(t, first, port, r.cluster.Node(0).Port)
	wantValue(t, second, port, billing.Node(0).Port)

	_, err := r.connect(ctx, "invoices", "")
	wantError(t, err, "28P01")
	_, err = r.connect(ctx, "bench", "password=billing")
	wantError(t, err, "28P01")
	_, err = r.connect(ctx, "pgpool", "password=billing")
	wantError(t, err, "28P01")
	_, err = r.connect(ctx, "postgres", "")
	wantError(t, err, "3D000")
	// The superuser of billing is neither the console's administrator nor a superuser of the other cluster.
	_, err = second.Exec(ctx, "SHOW POOL_SESSIONS")
	wantError(t, err, "42501")
	wantValue(t, second, fmt.Sprintf("SELECT pg_terminate_backend(%d)", first.PgConn().PID()), false)
	wantValue(t, first, "SELECT 1", 1)

	console, err := r.connect(ctx, "pgpool", "")
	r.must(err)
	defer console.Close(context.Background())
	const nodePort = "SELECT port FROM pool_nodes" // pgx prepares it only once.
	wantValue(t, console, nodePort, r.cluster.Node(0).Port)
	mustExecOn(ctx, t, console, "SET pgherd.cluster = billing")
	wantValue(t, console, nodePort, billing.Node(0).Port)
	wantValue(t, console, "SHOW pgherd.cluster", "billing")
	wantValue(t, console, "SELECT string_agg(database, ',') FROM pools", "bench,invoices")
	mustExecOn(ctx, t, console, "RESET pgherd.cluster")
	wantValue(t, console, nodePort, r.cluster.Node(0).Port)
	_, err = console.Exec(ctx, "SET pgherd.cluster = 'stock'")
	wantError(t, err, `cluster "stock" does not exist`)
	if got, want := r.mustPSQL("pgpool", "SET pgherd.cluster TO 'billing'; "+nodePort), printedByPSQL(t, "SET\n", fmt.Sprintf("%d\n", billing.Node(0).Port)); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	if got, want := r.mustPSQL("pgpool", "SHOW POOL_CLUSTERS"), "default|t|1|0|1|bench\nbilling|f|1|0|1|invoices\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	web.wantMetrics("/metrics", `pgherd_request_seconds_count{database="invoices",node="0",pgherd_cluster="billing",user="bench"} \d+`,
		`pgherd_request_seconds_count{database="bench",node="0",user="bench"} \d+`)

	// PAUSE and SUSPEND hold only the selected cluster, and a database's name selects its cluster.
	for _, command := range []string{"PAUSE", "SUSPEND"} {
		mustExecOn(ctx, t, console, command)
		wantValue(t, r.connectToBilling(), "SELECT 1", 1)
		mustExecOn(ctx, t, console, "RESUME")
	}
	mustExecOn(ctx, t, console, "DISABLE invoices")
	_, err = r.connect(ctx, "invoices", "password=billing")
	wantError(t, err, "55000")
	mustExecOn(ctx, t, console, "ENABLE invoices")

	r.cluster.Stop(0)
	pgtest.Await(t, 20*time.Second, "the default cluster to be down", func() bool {
		status, _ := web.get("/clusters/default/readyz")
		return status == http.StatusServiceUnavailable
	})
	wantValue(t, r.connectToBilling(), port, billing.Node(0).Port)
	for path, want := range map[string]int{"/readyz": 200, "/clusters/billing/primary": 200, "/primary": 503, "/clusters/stock/primary": 404} {
		if status, body := web.get(path); status != want {
			t.Errorf("%s: %d %s, want %d", path, status, body, want)
		}
	}

	// The sessions of a database that moves must not keep writing to its former cluster.
	text, err := os.ReadFile(r.file)
	r.must(err)
	r.write(r.file, strings.Replace(string(text), "cluster: billing, ", "", 1))
	mustExecOn(ctx, t, console, "RELOAD")
	_, err = second.WaitForNotification(ctx)
	wantError(t, err, "has moved or closed database")
}

// TestTakeoverWithSeveralClusters checks that a session keeps its cluster, its settings and its channels in
// a takeover, and that the cluster keeps its disabled databases.
func TestTakeoverWithSeveralClusters(t *testing.T) {
	t.Parallel()
	billing, sections := billingCluster(t)
	p := newProcess(t, 0, sections)
	p.flags = []string{"--takeover"}
	p.launch()
	ctx, c := t.Context(), p.connectToBilling()
	mustExecOn(ctx, t, c, "SET work_mem = '7MB'")
	mustExecOn(ctx, t, c, "LISTEN news")
	p.mustPSQL("pgpool", "DISABLE invoices")
	old := *p
	p.launch()
	if code := old.awaitExit(); code != 0 {
		t.Errorf("the old process exited with status %d", code)
	}
	wantValue(t, c, "SELECT current_setting('work_mem') || current_setting('port')", fmt.Sprint("7MB", billing.Node(0).Port))
	mustExecOn(ctx, t, c, "NOTIFY news")
	limited, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	if _, err := c.WaitForNotification(limited); err != nil {
		t.Error(err)
	}
	_, err := p.connect(ctx, "invoices", "password=billing")
	wantError(t, err, "55000")
}
