package metrics

import (
	"flag"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
)

var rewrite = flag.Bool("rewrite", false, "write the table of docs/metrics.md")

// TestReference checks that the table in docs/metrics.md matches the series definitions.
func TestReference(t *testing.T) {
	const path = "../../../../docs/metrics.md"
	page := read(t, path)
	table := regexp.MustCompile(`(\| Series \|.*\n\|---\|---\|---\|---\|\n)(?:\|.*\n)*`)
	updated := table.ReplaceAllString(page, "${1}"+strings.ReplaceAll(reference(append(pgherdSeries(), latencySeries()...)), "$", "$$"))
	if *rewrite {
		if err := os.WriteFile(path, []byte(updated), 0o644); err != nil {
			t.Fatal(err)
		}
	} else if updated != page {
		t.Error("docs/metrics.md is not up to date: go test ./cmd/internal/ports/metrics -run TestReference -rewrite")
	}
}

// reference returns one table row for each series name, with its type, labels and help text.
func reference(all []series) string {
	var lines strings.Builder
	kinds := map[prometheus.ValueType]string{0: "histogram", gauge: "gauge", counter: "counter"}
	for i, s := range all {
		if i > 0 && all[i-1].name == s.name {
			continue
		}
		var labels []string
		for _, l := range s.parseLabels() {
			labels = append(labels, "`"+l.name+"`")
		}
		fmt.Fprintf(&lines, "| `%s` | %s | %s | %s |\n", s.name, kinds[s.kind], strings.Join(labels, ", "), s.help)
	}
	return lines.String()
}

// TestDashboards checks that the dashboard and the alerts use only series that exist, and that the
// manual has a heading for each alert.
func TestDashboards(t *testing.T) {
	known := map[string]bool{clusterLabel: true}
	for _, s := range pgherdSeries() {
		known[s.name] = true
	}
	for _, s := range latencySeries() {
		known[s.name+"_bucket"] = true
	}
	manual := read(t, "../../../../docs/monitoring.md")
	for _, file := range []string{"grafana.json", "alerts.yaml", "rules_test.go"} {
		text := read(t, "../../../../dashboards/"+file)
		names := regexp.MustCompile(`\bpgherd_\w+`).FindAllString(text, -1)
		if len(names) == 0 {
			t.Errorf("%s uses no series", file)
		}
		for _, name := range names {
			if !known[name] {
				t.Errorf("%s: there is no series %s", file, name)
			}
		}
		for _, alert := range regexp.MustCompile(`alert: (\w+)`).FindAllStringSubmatch(text, -1) {
			if !strings.Contains(manual, "\n### "+alert[1]+"\n") || !strings.Contains(text, "/docs/monitoring.md#"+strings.ToLower(alert[1])+"\n") {
				t.Errorf("docs/monitoring.md says nothing about %s", alert[1])
			}
		}
	}
}

func read(t *testing.T, path string) string {
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}
