package e2e

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// TestDistantNodes puts the nodes so far away that each of pgherd's own logins takes longer than health_check.timeout.
func TestDistantNodes(t *testing.T) {
	pgtest.Long(t)
	t.Parallel()
	p := newProcess(t, 1, realHealthCheck, pgtest.WithShape(pgtest.Managed()))
	p.cluster.Exec(0, "CREATE TABLE t AS SELECT 0 AS n; CREATE UNLOGGED TABLE scratch (n int); "+createPort)
	for _, n := range p.cluster.Nodes() {
		link := p.cluster.Link(n.ID)
		link.SetRoundTrip(300 * time.Millisecond)
		p.change(fmt.Sprintf("host: %s, port: %d", n.Host, n.Port), fmt.Sprintf("host: %s, port: %d", link.Node.Host, link.Node.Port))
	}
	p.launch()
	p.awaitStreaming()

	pgtest.Step(t, "a write follows a read on the standby", func(t *testing.T) {
		client := p.on(t).client()
		pgtest.Await(t, 15*time.Second, "a read on the standby", func() bool {
			return expectOn(client, "/*pgherd: node=1*/ SELECT port() FROM t", fmt.Sprint(p.cluster.Node(1).Port)) == nil
		})
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if _, err := client.Exec(ctx, "UPDATE t SET n = n + 1"); err != nil {
			t.Error(err)
		}
	})
	pgtest.Step(t, "an index is built", func(t *testing.T) { p.on(t).mustPSQL("bench", "CREATE INDEX CONCURRENTLY ON t (n)") })
	pgtest.Step(t, "CHECK finds no timeout", func(t *testing.T) {
		out := p.on(t).mustPSQL("pgpool", "CHECK")
		if strings.Contains(out, "timed out") || strings.Contains(out, "deadline") {
			t.Error(out)
		}
	})
	pgtest.Step(t, "a switchover warns of unlogged tables", func(t *testing.T) {
		out := p.on(t).mustPSQL("pgpool", "PROMOTE NODE 1")
		if !strings.Contains(out, "scratch") {
			t.Error(out)
		}
	})
}
