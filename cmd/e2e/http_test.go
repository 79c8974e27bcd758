package e2e

import (
	"io"
	"net"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus/testutil/promlint"

	"github.com/pgherd/pgherd/cmd/internal/app/authfiles"
	"github.com/pgherd/pgherd/cmd/internal/ports"
	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// httpRig is a rig with an open HTTP port.
type httpRig struct {
	*rig
	address string
}

func (r *rig) serveHTTP() httpRig {
	r.Helper()
	w, err := ports.OpenHTTP(config.HTTP{Listen: "127.0.0.1:0"}, r.app.HTTPHandler(), authfiles.Certificates{},
		func(_, address string) (net.Listener, error) { return ports.Bind(address) }, hclog.NewNullLogger())
	if err != nil {
		r.Fatal(err)
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		w.Run()
	}()
	r.Cleanup(func() {
		http.DefaultClient.CloseIdleConnections()
		w.Close()
		<-done
	})
	return httpRig{r, w.Report()[0].Address}
}

func (r httpRig) get(path string) (status int, body string) {
	r.Helper()
	resp, err := http.Get("http://" + r.address + path)
	if err != nil {
		r.Fatal(err)
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		r.Fatal(err)
	}
	return resp.StatusCode, string(text)
}

// TestMetrics checks that both metrics pages can be scraped without errors, follow Prometheus'
// conventions and reflect the clients' activity.
func TestMetrics(t *testing.T) {
	t.Parallel()
	r := startRig(t, 1, "").serveHTTP()
	r.awaitStreaming()
	c := r.client()
	pgtest.Await(t, 20*time.Second, "a read on the standby", func() bool {
		r.exec(c, "SELECT 1")
		return r.app.Selects(1) > 0
	})
	if _, err := c.Exec(t.Context(), "SELECT 1/0"); err == nil {
		t.Error("SELECT 1/0 did not fail")
	}
	r.wantMetrics("/metrics",
		`pgherd_node_info{host="127.0.0.1",node="0",port="\d+",role="primary",status="up"} 1`,
		`pgherd_node_primary{node="1"} 0`,
		`pgherd_node_streaming{node="1"} 1`,
		`pgherd_node_wal_position_bytes{node="1"} \d.*`,
		`pgherd_clients{database="bench",state="idle",user="bench"} 1`,
		`pgherd_clients_limit 5000`,
		`pgherd_servers{database="bench",state="idle",user="bench"} [1-9]`,
		`pgherd_queries_total{database="bench"} [1-9]\d*`,
		`pgherd_errors_total{class="22"} 1`,
		`pgherd_routed_statements_total{node="1",reason="balanced"} [1-9]\d*`,
		`pgherd_loop_clients{loop="0"} \d+`,
		`go_goroutines \d+`)
	r.wantMetrics("/metrics/pgbouncer",
		`pgbouncer_up 1`,
		`pgbouncer_pools_client_active_connections{database="bench",user="bench"} 1`,
		`pgbouncer_stats_queries_pooled_total{database="bench"} [1-9]\d*`,
		`pgbouncer_databases_pool_size{database="bench",force_user="",host="127.0.0.1",name="bench",pool_mode="transaction",port="\d+"} 20`,
		`pgbouncer_used_clients 1`)
	if log := r.log.String(); strings.Contains(log, "gathering") {
		t.Error(log)
	}
}

// wantMetrics waits until a page has lines that match the patterns.
func (r httpRig) wantMetrics(path string, lines ...string) {
	r.Helper()
	for _, line := range lines {
		pattern := regexp.MustCompile("(?m)^" + strings.NewReplacer("{", `\{`, "}", `\}`).Replace(line) + "$")
		var page string
		pgtest.Await(r, 10e9, line, func() bool {
			_, page = r.get(path)
			return pattern.MatchString(page)
		})
	}
	_, page := r.get(path)
	problems, err := promlint.New(strings.NewReader(page)).Lint()
	if err != nil {
		r.Error(err)
	}
	for _, p := range problems {
		r.Errorf("%s: %s", p.Metric, p.Text)
	}
}
