package dashboards

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// speed is the factor by which Prometheus' clock runs faster than real time, so that an alert's waiting
// period takes only seconds. Scraped durations are scaled by the same factor.
const speed = 60

// durationSeries lists the series whose values are durations.
var durationSeries = []string{"pgherd_node_replay_lag_seconds", "pgherd_client_longest_wait_seconds"}

// alertFixture is a pgherd in front of a cluster, with a Prometheus that scrapes it.
type alertFixture struct {
	*testing.T
	*prometheus
	cluster    *pgtest.TestCluster
	pgherd     *exec.Cmd
	port, http int
	began      time.Time
}

// TestAlerts checks that exactly the expected alerts fire when a standby is paused, when a pool is
// exhausted, when the primary dies with and without a failover, and when pgherd itself is down.
func TestAlerts(t *testing.T) {
	w := newAlertFixture(t)
	w.await("nothing")

	w.cluster.PauseReplay(2)
	w.cluster.Exec(0, "CREATE TABLE t (n int)")
	w.await("PgherdStandbyBehind PgherdVerdictNotHealthy")
	w.cluster.ResumeReplay(2)
	w.await("nothing")

	disconnect := w.exhaustPool()
	w.await("PgherdClientsNearLimit PgherdClientsWait PgherdVerdictNotHealthy")
	disconnect()
	w.await("nothing")

	w.console("PAUSE FAILOVER")
	w.cluster.Kill(0)
	w.await("PgherdNoPrimary PgherdNodeOut PgherdVerdictDown PgherdVerdictNotHealthy")
	w.console("RESUME FAILOVER")
	w.await("PgherdNodeOut PgherdPrimaryChanged PgherdVerdictNotHealthy")

	w.stop()
	w.await("PgherdDown")
}

func newAlertFixture(t *testing.T) *alertFixture {
	w := &alertFixture{T: t, prometheus: newPrometheus(t), cluster: pgtest.Cluster(t, 2), port: pgtest.FreePort(t), http: pgtest.FreePort(t), began: time.Now()}
	program, dir := filepath.Join(t.TempDir(), "pgherd"), t.TempDir()
	build := exec.Command("go", "build", "-o", program, "./cmd/pgherd")
	build.Dir = ".."
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	text := fmt.Sprintf(`listen: ["127.0.0.1:%d"]
http: {listen: "127.0.0.1:%d"}
monitor: {user: bench, password: bench}
auth: {users_file: users.txt}
pool: {size: 1, max_clients: %d}
console: {admin_users: [bench]}
state_dir: state
nodes:
`, w.port, w.http, maxClients)
	for _, n := range w.cluster.Nodes() {
		text += fmt.Sprintf("  - {host: %s, port: %d}\n", n.Host, n.Port)
	}
	file := filepath.Join(dir, "pgherd.yaml")
	for path, text := range map[string]string{file: text, filepath.Join(dir, "users.txt"): `"bench" "bench"`} {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	w.pgherd = exec.Command(program, "serve", "--config", file)
	w.pgherd.Stderr = t.Output()
	if err := w.pgherd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(w.stop)
	pgtest.Await(t, 30*time.Second, "all nodes to be in service", func() bool {
		now := time.Now()
		w.store(w.clock(now), w.scrape(now))
		found := w.query("sum(pgherd_node_in_service)", w.clock(now))
		return len(found) == 1 && found[0].F == 3
	})
	return w
}

func (w *alertFixture) stop() {
	if w.pgherd.ProcessState == nil {
		_ = w.pgherd.Process.Kill()
		_ = w.pgherd.Wait() // Wait fails because the process was killed.
	}
}

// await scrapes until exactly the given alerts fire.
func (w *alertFixture) await(alerts string) {
	w.Helper()
	var got string
	defer func() {
		if w.Failed() {
			w.Logf("%s fires", got)
		}
	}()
	pgtest.Await(w, 30*time.Second, alerts+" to fire", func() bool {
		now := time.Now()
		w.store(w.clock(now), w.scrape(now))
		got = strings.Join(w.firing(w.clock(now)), " ")
		return got == alerts || got == "" && alerts == "nothing"
	})
}

// clock converts real time to Prometheus' time.
func (w *alertFixture) clock(real time.Time) time.Time { return w.began.Add(speed * real.Sub(w.began)) }

func (w *alertFixture) scrape(now time.Time) []series {
	w.Helper()
	response, err := http.Get(fmt.Sprintf("http://127.0.0.1:%d/metrics", w.http))
	if err != nil {
		return []series{newSeries("up", nil, 0)}
	}
	defer response.Body.Close()
	parser := expfmt.NewTextParser(model.UTF8Validation)
	families, err := parser.TextToMetricFamilies(response.Body)
	if err != nil {
		w.Fatal(err)
	}
	all := []series{newSeries("up", nil, 1)}
	for name, family := range families {
		for _, m := range family.Metric {
			// A metric is either a gauge or a counter; the alerts use no histograms.
			v := m.GetGauge().GetValue() + m.GetCounter().GetValue()
			switch {
			case slices.Contains(durationSeries, name):
				v *= speed
			case strings.HasSuffix(name, "_timestamp_seconds"):
				v = float64(w.clock(time.UnixMicro(int64(v*1e6))).UnixMicro()) / 1e6
			}
			all = append(all, newSeries(name, m.Label, v))
		}
	}
	return all
}

func newSeries(name string, pairs []*dto.LabelPair, v float64) series {
	b := labels.NewBuilder(labels.FromStrings(labels.MetricName, name))
	for _, p := range pairs {
		b.Set(p.GetName(), p.GetValue())
	}
	return series{labelled(b.Labels()), v}
}

// maxClients is the value of pool.max_clients.
const maxClients = 10

// exhaustPool connects maxClients clients. One of them holds the pool's only server connection, and the
// others wait.
func (w *alertFixture) exhaustPool() (disconnect func()) {
	w.Helper()
	ctx, cancel := context.WithCancel(w.Context())
	done := make(chan struct{})
	for range maxClients {
		conn := w.connect("bench")
		go func() {
			_, _ = conn.Exec(ctx, "SELECT pg_sleep(60)") // The query is canceled.
			_ = conn.Close(context.Background())
			done <- struct{}{}
		}()
	}
	return func() {
		cancel()
		for range maxClients {
			<-done
		}
	}
}

func (w *alertFixture) connect(database string) *pgx.Conn {
	w.Helper()
	conn, err := pgx.Connect(w.Context(), fmt.Sprintf("host=127.0.0.1 port=%d user=bench password=bench dbname=%s", w.port, database))
	if err != nil {
		w.Fatal(err)
	}
	return conn
}

func (w *alertFixture) console(command string) {
	w.Helper()
	conn := w.connect("pgpool")
	defer conn.Close(w.Context())
	if _, err := conn.Exec(w.Context(), command); err != nil {
		w.Fatal(err)
	}
}
