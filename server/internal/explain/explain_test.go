package explain

import (
	"strings"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/routing"
	"github.com/pgherd/pgherd/sqlparse"
)

// TestFixedRoute checks that a session's tie overrides the routing decision.
func TestFixedRoute(t *testing.T) {
	t.Parallel()
	const sql = "insert into s.t values (1)"
	q := Query{SQL: sql, Facts: sqlparse.New(1).Parse([]byte(sql)), Need: routing.Write}
	in := routing.Input{Need: routing.Write, Topology: cluster.NewTopology([]cluster.Node{{Host: "a", Port: 1}}, time.Now())}
	for want, fixed := range map[string]*routing.Route{"Route: none": nil, "Route: node 0": {Reason: routing.Pinned}} {
		got := strings.Join(Lines(q, in, routing.NewSession(config.ConsistencyGlobal), fixed), "\n")
		if !strings.HasPrefix(got, want) || !strings.Contains(got, "needs the primary") || !strings.Contains(got, "Tables: s.t (written)") {
			t.Errorf("want %q, got\n%s", want, got)
		}
	}
}
