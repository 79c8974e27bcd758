package admin

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/report"
)

func TestShortAddress(t *testing.T) {
	t.Parallel()
	for address, want := range map[string]string{
		"db1.example.com:5432":                          "db1.example.com:5432",
		"pg-1.pg.production.svc.cluster.local:5432":     "pg-1...:5432",
		"orders-production-instance-2.example.com:5432": "order...stance-2...:5432",
		"[2001:db8:1234:5678:9abc:def0:1:2]:5432":       "[2001...c:def0:1:2]:5432",
		"/srv/postgresql.d/sockets/zürich-2:5432":       "/srv/...ts/zürich-2:5432",
	} {
		if got := shortAddress(address, 24); got != want {
			t.Errorf("%s: got %s, want %s", address, got, want)
		}
	}
}

// earlierReads has a history by which node 1 got 50 of its 100 reads, and node 2 all 200, before the last interval.
type earlierReads struct{ *fakeEngines }

func (earlierReads) History() []report.Interval {
	return []report.Interval{{}, {ReadsBefore: []uint64{0, 50, 200}}}
}

func TestOverviewFitsTerminalAndForgetsOldReads(t *testing.T) {
	t.Parallel()
	var nodes []cluster.Node
	for id := range cluster.NodeID(3) {
		nodes = append(nodes, cluster.Node{ID: id, Host: strings.Repeat("long-", 12) + fmt.Sprint(int(id)), Port: 5432})
	}
	engines := earlierReads{&fakeEngines{}}
	v := poolOverview(Deps{Topology: cluster.NewTopology(nodes, time.Now()), Counters: engines, Traffic: engines})
	rows, err := v.rows(t.Context())
	if err != nil || len(rows) != 3 {
		t.Fatal(rows, err)
	}
	for i, row := range rows {
		line := fmt.Sprintf(" node | %s | %s | %-5s | lag_mb | read_pct ", row[1:4]...)
		if len(line) != 79 || !strings.Contains(line, fmt.Sprintf("-%d:5432", i)) || row[5] != []int{0, 100, 0}[i] {
			t.Errorf("%d characters: %v", len(line), row)
		}
	}
}
