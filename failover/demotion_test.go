package failover

import (
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/config/sections"

	"github.com/hashicorp/go-hclog"

	"github.com/pgherd/pgherd/failover/decide"
	"github.com/pgherd/pgherd/internal/cluster"
)

// TestRefusedWriteProbesAllNodes checks that SQLSTATE 25006 from the primary wakes every monitor, and
// costs none its connection.
func TestRefusedWriteProbesAllNodes(t *testing.T) {
	t.Parallel()
	nodes := []cluster.Node{{ID: 0}, {ID: 1}}
	config := decide.DefaultConfig(nodes...)
	config.By = sections.FailoverByOthers
	e := New(config, Deps{Topology: cluster.NewTopology(nodes, time.Now()), Log: hclog.NewNullLogger()})
	for _, n := range nodes {
		e.monitors[n.ID].Store(newMonitor(n, e.config, nil, nil))
	}
	e.Suspect(0, cluster.ErrReadOnly)
	for _, n := range nodes {
		m := e.monitor(n.ID)
		if checks := m.newConn.requested.Load(); !m.wakeup.signaled || m.wakeup.reconnect || checks != (n.ID == 0) {
			t.Errorf("node %d: woken %v, reconnects %v, checks a new connection %v", n.ID, m.wakeup.signaled, m.wakeup.reconnect, checks)
		}
	}
}
