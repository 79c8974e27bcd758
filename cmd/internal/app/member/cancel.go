package member

import (
	"context"
	"sync"
	"time"
)

// A cancel request may arrive at a member that does not have the session. The cancel key does not
// identify the member, because protocol 3.0 has only four bytes of secret and all of them must be hard
// to guess. The request is therefore forwarded to all other members. Its sender learns nothing about
// the result, not even from the timing.

const (
	cancelQueueSize = 64 // Further requests are dropped, because a client is probably guessing keys.
	cancelTimeout   = 2 * time.Second
)

type cancelRequest struct {
	PID    uint32 `json:"PID"`
	Secret []byte `json:"Secret"`
}

// QueueCancel queues a cancel request for the other members. It never blocks, and m may be nil.
func (m *Member) QueueCancel(pid uint32, secret []byte) {
	if m == nil {
		return
	}
	select {
	case m.cancels <- cancelRequest{pid, secret}:
	default:
	}
}

// forwardCancels sends queued cancel requests to the other members until ctx ends.
func (m *Member) forwardCancels(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case r := <-m.cancels:
			m.broadcast(ctx, remoteCommand{Cancel: &r})
		}
	}
}

// broadcast runs a command on every other reachable member that has a client port.
func (m *Member) broadcast(ctx context.Context, e remoteCommand) {
	ctx, cancel := context.WithTimeout(ctx, cancelTimeout)
	defer cancel()
	var group sync.WaitGroup
	defer group.Wait()
	for _, s := range m.Statuses() {
		if s.Name != m.Name && s.Reachable && s.Port != 0 {
			group.Go(func() { _ = m.RunOnMember(ctx, s.Name, e, nil) }) // As in PostgreSQL, a cancel request has no result.
		}
	}
}
