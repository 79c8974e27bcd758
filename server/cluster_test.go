package server

import (
	"context"
	"sync"
	"testing"

	"github.com/pgherd/pgherd/internal/cluster"
)

// TestSnapshotsAreFollowedInOrder publishes snapshots while pollers record samples. A step back to an earlier snapshot
// would close the connections to a node that has just entered service.
func TestSnapshotsAreFollowedInOrder(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	c := r.server.cluster
	ctx, stop := context.WithCancel(t.Context())
	var pollers sync.WaitGroup
	defer pollers.Wait()
	defer stop()
	for range 4 {
		pollers.Go(func() {
			for ctx.Err() == nil {
				r.topology.RecordSample(1, cluster.Sample{})
			}
		})
	}
	for range 2000 {
		next := r.topology.Current().Clone()
		r.topology.Publish(next)
		c.snapshotMu.Lock()
		handled := c.lastSnapshot
		c.snapshotMu.Unlock()
		if handled != next {
			t.Fatalf("snapshot %d was handled after snapshot %d", handled.Generation, next.Generation)
		}
	}
}
