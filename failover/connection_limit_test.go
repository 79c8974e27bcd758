package failover

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// exhaustConnections opens connections to a node until it accepts no more.
func (r *rig) exhaustConnections(node cluster.NodeID) (all []*pgx.Conn) {
	for {
		conn, err := r.pg.Connect(context.Background(), node, "postgres")
		if err != nil {
			return all
		}
		all = append(all, conn)
	}
}

// TestRestartWithoutFreeConnections checks that a primary with no free connection slots can be
// restarted, for example to raise max_connections.
func TestRestartWithoutFreeConnections(t *testing.T) {
	pgtest.Long(t)
	t.Parallel()
	r := newRig(t, 1)
	r.await("a connection for actions", func(*cluster.Snapshot) bool { return r.engine.runner.conns[0].isOpen() })
	taken := r.exhaustConnections(0)
	if err := r.engine.Restart(t.Context(), 0, nil); err != nil {
		t.Error(err)
	}
	for _, conn := range taken {
		_ = conn.Close(context.Background())
	}
	r.write(0, 1)
}

// TestPrimaryWithoutFreeConnections checks that a primary with no free connection slots counts as alive
// and is not replaced.
func TestPrimaryWithoutFreeConnections(t *testing.T) {
	t.Parallel()
	r := newRig(t, 1)
	all := r.exhaustConnections(0)
	full := func(s *cluster.Snapshot) bool {
		return strings.Contains(s.Nodes[0].Reason, "rejects pgherd's health check: sorry, too many clients already")
	}
	r.await("the primary to be full", func(s *cluster.Snapshot) bool {
		r.engine.Suspect(0, errors.New("a connection was rejected"))
		if conn, err := r.pg.Connect(context.Background(), 0, "postgres"); err == nil {
			all = append(all, conn) // Take the slot that the monitor has released.
		}
		return full(s)
	})
	if s := r.topology.Current(); s.WritableNode() != 0 || s.Epoch != 1 || s.Nodes[0].Status != cluster.Up {
		t.Errorf("with a full primary: %s", describeSnapshot(s))
	}
	for _, conn := range all {
		_ = conn.Close(context.Background())
	}
	r.await("the primary to answer", func(s *cluster.Snapshot) bool { return s.Nodes[0].Reason == "" && s.Nodes[0].PGUp })
	r.write(0, 1)
}
