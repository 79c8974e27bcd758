package member

import (
	"context"
	"errors"
	"fmt"

	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/fleet"
	"github.com/pgherd/pgherd/server"
)

type cancelRequest struct {
	PID    uint32 `json:"PID"`
	Secret []byte `json:"Secret"`
}

// ForwardCancel executes a client's cancel request on all other members, and returns when it can have no further
// effect. The key does not identify the member, because all four bytes of its secret must be hard to guess.
func (m *Member) ForwardCancel(ctx context.Context, pid uint32, secret []byte) {
	command := remoteCommand{Cancel: &cancelRequest{pid, secret}}
	for _, a := range m.Ask(ctx, command) {
		if errors.Is(a.Err, fleet.ErrEarlierRelease) {
			_ = m.RunOnMember(ctx, a.Member, command, nil) // As in PostgreSQL, a cancel request has no result.
		}
	}
}

// AskSiblings executes a request on all other members. After an error, the reply covers those that have answered.
func (m *Member) AskSiblings(ctx context.Context, r server.SiblingRequest) (sum server.SiblingReply, failed error) {
	command := remoteCommand{Sibling: &r}
	if r.DDL != nil && r.Cluster == config.DefaultCluster { // Further clusters must not depend on a leader.
		return sum, m.Announce(ctx, command)
	}
	for _, a := range m.Ask(ctx, command) {
		var reply server.SiblingReply
		if err := a.Decode(&reply); err != nil {
			failed = errors.Join(failed, fmt.Errorf("member %s: %w", a.Member, err))
		}
		sum = sum.Plus(reply)
	}
	return sum, failed
}
