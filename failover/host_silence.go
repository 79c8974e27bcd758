package failover

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/host"
)

// silenceMaxAge is how long a host counts as unreachable after it was found silent.
const silenceMaxAge = time.Second

// hostSilence tests the primary's host while the health check waits for an answer, so that a failover need not
// wait for SSH to time out afterward. It only shortens the wait: any answer leaves the decision to Instance.Reach.
type hostSilence struct {
	latest atomic.Pointer[silenceTest] // latest is nil if the node has answered since the last test began.
}

type silenceTest struct {
	done  chan struct{} // done is closed once the other fields are set.
	err   error         // err is not nil if the host was silent.
	ended time.Time
}

// run runs one test. Until it ends, the result of the previous test stays in effect if that has found silence.
func (s *hostSilence) run(check func() error) {
	test, before := &silenceTest{done: make(chan struct{})}, s.latest.Load()
	if before == nil || before.result() == nil {
		before = test
		s.latest.Store(test)
	}
	test.err = check()
	test.ended = time.Now()
	close(test.done)
	s.latest.CompareAndSwap(before, test)
}

// result returns the error of a finished test, unless it is too old.
func (t *silenceTest) result() error {
	if time.Since(t.ended) > silenceMaxAge {
		return nil
	}
	return t.err
}

// reach returns the result of ask, unless a test that has begun earlier finds the host silent first.
func (s *hostSilence) reach(ctx context.Context, ask func(context.Context) error) error {
	test := s.latest.Load()
	if test == nil {
		return ask(ctx)
	}
	var asking sync.WaitGroup
	defer asking.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	answer := make(chan error, 1)
	asking.Go(func() { answer <- ask(ctx) })
	select {
	case err := <-answer:
		return err
	case <-test.done:
	}
	if err := test.result(); err != nil && s.latest.Load() != nil {
		return err
	}
	return <-answer
}

// watchHost tests a primary's host whenever m's probe is overdue, until ctx ends.
func (e *Engine) watchHost(ctx context.Context, m *monitor) {
	id := m.node.ID
	for {
		select {
		case <-ctx.Done():
			return
		case <-m.overdue:
		}
		if n := e.topology.Published().At(id); n.Role != cluster.Primary || n.Status == cluster.Down || n.Access != cluster.AccessSSH || e.config.Load().ByOthers() {
			continue
		}
		if i, err := e.runner.instances(id); err == nil {
			if remote, ok := i.Host().(*host.Remote); ok {
				e.runner.silence[id].run(func() error { return remote.CheckSilence(ctx) })
			}
		}
	}
}
