package dashboards

import (
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/promql/parser"
)

// TestRules checks that each alert fires for its condition and not in normal operation. Series use the
// notation of promtool's tests, with one sample every 15 s.
func TestRules(t *testing.T) {
	const interval = 15 * time.Second
	for _, c := range []struct {
		name, series string
		at           time.Duration
		want         string
	}{
		{"all is well", `
			up 1x40
			pgherd_verdict{verdict="healthy"} 1x10 0 0 1x30
			pgherd_verdict{verdict="down"} 0x40
			pgherd_node_primary{node="0"} 1x40
			pgherd_node_primary{node="1"} 0x40
			pgherd_node_in_service{node="0"} 1x40
			pgherd_node_in_service{node="1"} 1x40
			pgherd_clients{database="shop", user="ann", state="idle"} 80x40
			pgherd_clients_limit 100x40
			pgherd_recovery_ended_timestamp_seconds{node="1"} 20x40
			pgherd_recovery_failed_timestamp_seconds{node="1"} 10x40
			pgherd_loop_delay_seconds{loop="0"} 0.001x40
			pgherd_errors_total{class="23"} 0+100x40`, 10 * time.Minute, ""},
		{"the primary is down without a failover", `
			pgherd_node_primary{node="0"} 1x40
			pgherd_node_in_service{node="0"} 1 0x40`, time.Minute, "PgherdNoPrimary"},
		{"clients hang behind a lock", `
			pgherd_verdict{verdict="healthy"} 1 0x40
			pgherd_verdict{verdict="down"} 0 1x40`, time.Minute, "PgherdVerdictDown"},
		{"the verdict alternates between degraded and down", `
			pgherd_verdict{verdict="healthy"} 0x40
			pgherd_verdict{verdict="down"} 1 0 1 0 1 0 1 0 1 0 1`, 150 * time.Second, "PgherdVerdictNotHealthy"},
		{"a failover is over", `
			pgherd_node_primary{node="0"} 1 0x40
			pgherd_node_primary{node="1"} 0 1x40
			pgherd_node_in_service{node="0"} 1 0x40
			pgherd_node_in_service{node="1"} 1x40
			pgherd_primary_changed_timestamp_seconds{kind="failover"} _ 15x40`, 4 * time.Minute, "PgherdNodeOut PgherdPrimaryChanged"},
		{"a failover has lost WAL", `
			pgherd_known_loss_timestamp_seconds _ 15x40`, 4 * time.Minute, "PgherdDataLost"},
		{"pgherd is overloaded", `
			pgherd_errors_total{class="08"} 0+10x40
			pgherd_loop_delay_seconds{loop="0"} 0.2x40
			pgherd_recovery_ended_timestamp_seconds{node="1"} 20x40
			pgherd_recovery_failed_timestamp_seconds{node="1"} 20x40`, 5 * time.Minute, "PgherdErrors PgherdLoopBusy PgherdRecoveryFailed"},
		{"a fleet member is unreachable", `
			pgherd_fleet_member_reachable{member="v"} 1x40
			pgherd_fleet_member_reachable{member="w"} 0x40`, 5 * time.Minute, "PgherdMemberAway"},
		{"all is well, and the target has a label that pgherd uses too", `
			pgherd_node_primary{node="host", exported_node="0"} 1x40
			pgherd_node_primary{node="host", exported_node="1"} 0x40
			pgherd_node_in_service{node="host", exported_node="0"} 1x40
			pgherd_node_in_service{node="host", exported_node="1"} 1x40`, 5 * time.Minute, ""},
		{"only a further cluster has no primary", `
			pgherd_node_primary{namespace="db", node="0"} 1x40
			pgherd_node_in_service{namespace="db", node="0"} 1x40
			pgherd_node_primary{namespace="db", node="0", pgherd_cluster="eu"} 0x40
			pgherd_node_in_service{namespace="db", node="0", pgherd_cluster="eu"} 1x40`, 5 * time.Minute, "PgherdNoPrimary"},
		{"the clients of two clusters are near the limit together", `
			pgherd_clients{namespace="db", database="shop", user="ann", state="idle"} 50x40
			pgherd_clients{namespace="db", database="mail", user="bob", state="idle", pgherd_cluster="eu"} 45x40
			pgherd_clients_limit{namespace="db"} 100x40
			pgherd_clients_limit{namespace="db", pgherd_cluster="eu"} 100x40`, 5 * time.Minute, "PgherdClientsNearLimit"},
		{"another fleet has a reachable member of the same name", `
			pgherd_fleet_member_reachable{namespace="a", pod="v", member="w"} 1x40
			pgherd_fleet_member_reachable{namespace="b", pod="v", member="w"} 0x40`, 5 * time.Minute, "PgherdMemberAway"},
	} {
		t.Run(c.name, func(t *testing.T) {
			p := newPrometheus(t)
			scrapes := make([][]series, 1+c.at/interval)
			for line := range strings.Lines(strings.TrimSpace(c.series)) {
				l, values, err := parser.ParseSeriesDesc(strings.TrimSpace(line))
				if err != nil {
					t.Fatal(err)
				}
				for i := range min(len(scrapes), len(values)) {
					if !values[i].Omitted {
						scrapes[i] = append(scrapes[i], series{labelled(l), values[i].Value})
					}
				}
			}
			var got string
			for i, scraped := range scrapes {
				now := time.Unix(0, 0).Add(time.Duration(i) * interval)
				p.store(now, scraped)
				got = strings.Join(p.firing(now), " ")
			}
			if got != c.want {
				t.Errorf("%q fires, want %q", got, c.want)
			}
		})
	}
}
