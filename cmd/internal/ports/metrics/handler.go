package metrics

import (
	"net/http"
	"slices"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"
)

// Log receives the errors that occur during a scrape.
type Log = promhttp.Logger

// Cluster is the source of the metrics of one PostgreSQL cluster.
type Cluster struct {
	Name      string
	Views     Views
	Latencies Latencies
}

// clusterLabel names the cluster in the series of all clusters but the first. It is not called cluster,
// because Prometheus often adds a label of that name.
const clusterLabel = "pgherd_cluster"

// processViews lists the views that describe the process, whose series appear only once.
var processViews = []string{"pool_version", "pool_loops"}

// Handler serves the metrics of pgherd, the Go runtime and the process, in the Prometheus and
// OpenMetrics formats. clusters begins with the default cluster.
func Handler(clusters []Cluster, log Log) http.Handler {
	first := clusters[0]
	all := prometheus.Gatherers{newRegistry(nil, newCollector(first.Views, pgherdSeries()), newLatencyCollector(first.Latencies),
		collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))}
	for _, c := range clusters[1:] {
		own := slices.DeleteFunc(pgherdSeries(), func(s series) bool { return slices.Contains(processViews, s.view) })
		all = append(all, newRegistry(prometheus.Labels{clusterLabel: c.Name}, newCollector(c.Views, own), newLatencyCollector(c.Latencies)))
	}
	return handler(log, all)
}

// PgBouncerHandler serves the pgbouncer_* metrics under the names that PgBouncer's exporters use.
func PgBouncerHandler(views Views, log Log) http.Handler {
	return handler(log, newRegistry(nil, newCollector(views, pgbouncerSeries())))
}

// newRegistry returns a registry that adds labels to the series of its collectors.
func newRegistry(labels prometheus.Labels, all ...prometheus.Collector) *prometheus.Registry {
	registry := prometheus.NewRegistry()
	prometheus.WrapRegistererWith(labels, registry).MustRegister(all...)
	return registry
}

// handler serves a limited number of scrapes at a time. If one collector fails, the metrics of the
// others are still served.
func handler(log Log, source prometheus.Gatherer) http.Handler {
	return promhttp.HandlerFor(source, promhttp.HandlerOpts{ErrorLog: log, ErrorHandling: promhttp.ContinueOnError,
		MaxRequestsInFlight: 4, Timeout: 2 * scrapeTimeout, EnableOpenMetrics: true})
}
