package failover

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/pgherd/pgherd/failover/decide"
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/host"
	"github.com/pgherd/pgherd/internal/sleep"
)

// The configured data directory may belong to another server or to none. It may be an old copy, for
// example, or a local directory for a node on another host. Stopping the server in that directory would
// stop nothing, or the wrong server. The functions in this file therefore ask the servers where they
// run.

// dataDirCheckTimeout is how long these checks wait for each answer.
const dataDirCheckTimeout = 2 * time.Second

// checkDataDir returns an error unless node id's server, to which c is connected, runs in i's data directory.
func (r *runner) checkDataDir(ctx context.Context, c *pgx.Conn, i Instance, id cluster.NodeID) error {
	works, err := i.OwnsBackend(ctx, c)
	if err == nil && !works {
		err = decide.Refuse(fmt.Sprintf("Correct the data_directory or access setting of node %d.", id),
			"the server at %s is not running in %s on the host that the access setting of node %d refers to",
			r.node(id).Address(), r.node(id).DataDirectory, id)
	}
	return err
}

// checkNoOtherNode returns an error if the server in i's data directory belongs to a node other than
// id.
func (r *runner) checkNoOtherNode(ctx context.Context, i Instance, id cluster.NodeID) error {
	if running, err := i.Running(); !running && !host.IsDiskFailure(err) {
		return nil // Stopping the server will report any other error.
	}
	for _, n := range r.topology.Current().ConfiguredNodes() {
		if n.ID == id || !n.PGUp {
			continue
		}
		var works bool
		checkCtx, cancel := sleep.WhileAnswered(ctx, dataDirCheckTimeout)
		_ = r.withActionConn(checkCtx, n.ID, func(c *pgx.Conn) (err error) { // A node that does not answer is assumed to run elsewhere.
			works, err = i.OwnsBackend(checkCtx, c)
			return err
		})
		cancel()
		if works {
			return decide.Refuse(fmt.Sprintf("Correct the data_directory or access setting of node %d.", id),
				"the server of node %d is running in %s, which is configured as the data_directory of node %d", n.ID, r.node(id).DataDirectory, id)
		}
	}
	return nil
}

// checkStopped returns an error if node id still answers after its server was stopped.
func (r *runner) checkStopped(ctx context.Context, id cluster.NodeID) error {
	ctx, cancel := sleep.WhileAnswered(ctx, dataDirCheckTimeout)
	defer cancel()
	if classifyError(r.withNewConn(ctx, id, func(*pgx.Conn) error { return nil })) != decide.Alive {
		return nil
	}
	return decide.Refuse(fmt.Sprintf("Correct the data_directory or access setting of node %d.", id),
		"no server is running in %s, the data_directory of node %d, but the node still answers at %s", r.node(id).DataDirectory, id, r.node(id).Address())
}
