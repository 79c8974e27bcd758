package failover

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// slowHost is an instance that ignores cancellation, as the file operations over SSH do.
type slowHost struct {
	Instance
	asked  *atomic.Bool
	answer <-chan struct{}
}

func (s slowHost) OwnsBackend(ctx context.Context, conn *pgx.Conn) (bool, error) {
	s.asked.Store(true)
	<-s.answer
	return s.Instance.OwnsBackend(ctx, conn)
}

// TestLeaderStepsDownDuringExamination checks that Run does not wait for a slow host's examination. Until Run has
// returned, a former leader gets no lease, and its clients cannot write.
func TestLeaderStepsDownDuringExamination(t *testing.T) {
	pgtest.Long(t)
	t.Parallel()
	r := newRig(t, 1)
	r.stop()
	var asked, returned atomic.Bool
	answer := make(chan struct{})
	r.engine.runner.instances = func(id cluster.NodeID) (Instance, error) {
		return slowHost{r.pg.Instance(id), &asked, answer}, nil
	}
	defer r.engine.KeepWatching()()
	var running sync.WaitGroup
	defer running.Wait()
	defer close(answer)
	ctx, stepDown := context.WithCancel(t.Context())
	defer stepDown()
	running.Go(func() {
		_ = r.engine.Run(ctx)
		returned.Store(true)
	})
	pgtest.Await(t, time.Minute, "the examination of a host", asked.Load)
	stepDown()
	pgtest.Await(t, 20*time.Second, "Run to return", returned.Load)
}
