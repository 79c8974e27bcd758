package succession

import (
	"context"
	"net"
	"time"

	"github.com/pgherd/pgherd/internal/fleet"
	"github.com/pgherd/pgherd/server"
)

// Member is the part of a process that belongs to a fleet. internal/fleet/takeover.go explains how it moves.
type Member interface {
	AskSiblings(context.Context, server.SiblingRequest) (server.SiblingReply, error)
	Endpoint() (name, address string, fd int)
	CloseSocket()
	StopForTakeover(stopRun func()) fleet.TakeoverState
	ResumeFrom(fleet.TakeoverState) error
	ShareLease() fleet.SharedLease
	AcceptLease(fleet.SharedLease)
	LongestLease() time.Duration
}

// forFleet is the use of the fleet port, as sent in boundSocket.For.
const forFleet = "fleet"

// memberName returns fleet.name, or "" outside a fleet.
func (p Process) memberName() (name string) {
	if p.Member != nil {
		name, _, _ = p.Member.Endpoint()
	}
	return name
}

// IsMember reports whether the old process passes its place in a fleet to this one.
func (p *Predecessor) IsMember() bool { return p != nil && p.state.Member }

// ListenForFleet is Listen for the fleet port.
func (p *Predecessor) ListenForFleet(address string) (net.Listener, error) {
	return p.Listen(forFleet, address)
}

// StopWith shuts an old member process down along with this one, which shutDown does. It waits until that process has
// exited or ctx ends, because its transactions need this one's lease.
func (p *Predecessor) StopWith(ctx context.Context, shutDown func(context.Context)) {
	stops := p.IsMember() && p.enqueue(message{ShuttingDown: true})
	shutDown(ctx)
	if stops {
		select {
		case <-p.exited:
		case <-ctx.Done():
		}
	}
}

// oldProcessHangs reports whether an old member process has not answered for a whole lease. It then cannot write
// before it has read the current snapshot, so a change of primary need not wait for it.
func (s Sessions) oldProcessHangs(ctx context.Context) bool {
	if !s.old.IsMember() || s.self.Member == nil {
		return false
	}
	lease, cancel := context.WithTimeout(ctx, s.self.Member.LongestLease())
	defer cancel()
	_, err := s.forward(lease, takeoverCall{Do: callPing})
	return err != nil && lease.Err() != nil && ctx.Err() == nil
}
