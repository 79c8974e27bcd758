package succession

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/report"
	"github.com/pgherd/pgherd/server"
)

// notifyTimeout is how long a command without a result waits for the old process.
const notifyTimeout = 5 * time.Second

// Sessions is the server together with the clients that have stayed with the old process.
type Sessions struct {
	*server.Server
	self Process
	old  *Predecessor
}

// NewSessions returns the sessions of self and of its predecessor old, which may be nil.
func NewSessions(self Process, old *Predecessor) Sessions { return Sessions{self.Server, self, old} }

// call runs a command for this cluster in the old process.
func (s Sessions) call(ctx context.Context, c takeoverCall) (takeoverReply, error) {
	c.Cluster = s.self.Cluster
	if !s.old.serves(c.Cluster) {
		return takeoverReply{}, nil
	}
	return s.old.call(ctx, c)
}

// serves reports whether the old process has the cluster. A version with only one cluster would apply the
// calls for another to its own.
func (p *Predecessor) serves(name string) bool {
	if p == nil {
		return false
	}
	_, further := p.state.Further[name]
	return further || name == config.DefaultCluster
}

func (s Sessions) notify(do, database string) {
	ctx, cancel := context.WithTimeout(context.Background(), notifyTimeout)
	defer cancel()
	if _, err := s.call(ctx, takeoverCall{Do: do, Database: database}); err != nil {
		s.self.Log.Error("the old process did not confirm a command", "command", do, "error", err)
	}
}

// checkReachable returns an error if the old process may have clients but does not support calls.
func (s Sessions) checkReachable() error {
	if p := s.old; p.running() && !p.state.Obeys {
		return fmt.Errorf("the command cannot reach the clients of the old process %d (pgherd %s); wait for that "+
			"process to exit, or stop it",
			p.state.PID, p.state.Version)
	}
	return nil
}

// Pause implements admin.Gates.
func (s Sessions) Pause(database string) bool {
	s.notify("pause", database)
	return s.Server.Pause(database)
}

// Resume implements admin.Gates.
func (s Sessions) Resume(database string) bool {
	s.notify("resume", database)
	return s.Server.Resume(database)
}

// Reconnect implements admin.Gates.
func (s Sessions) Reconnect(database string) {
	s.notify("reconnect", database)
	s.Server.Reconnect(database)
}

// AwaitReleased implements admin.Gates.
func (s Sessions) AwaitReleased(ctx context.Context, database string) error {
	_, err := s.call(ctx, takeoverCall{Do: "settle", Database: database})
	return errors.Join(err, s.Server.AwaitReleased(ctx, database), s.checkReachable())
}

// AwaitReconnected implements admin.Gates.
func (s Sessions) AwaitReconnected(ctx context.Context, database string) error {
	_, err := s.call(ctx, takeoverCall{Do: "renewed", Database: database})
	return errors.Join(err, s.Server.AwaitReconnected(ctx, database), s.checkReachable())
}

// Suspend implements admin.Gates.
func (s Sessions) Suspend(ctx context.Context, database string) (int, error) {
	r, err := s.call(ctx, takeoverCall{Do: "suspend", Database: database})
	dropped, localErr := s.Server.Suspend(ctx, database)
	return r.Count + dropped, errors.Join(err, localErr, s.checkReachable())
}

// Kill implements admin.Gates.
func (s Sessions) Kill(ctx context.Context, database string) (int, error) {
	r, err := s.call(ctx, takeoverCall{Do: "kill", Database: database})
	killed, localErr := s.Server.Kill(ctx, database)
	return r.Count + killed, errors.Join(err, localErr, s.checkReachable())
}

// KillClient implements admin.Gates.
func (s Sessions) KillClient(ctx context.Context, id uint64) (bool, error) {
	r, err := s.call(ctx, takeoverCall{Do: "kill client", Client: id})
	found, localErr := s.Server.KillClient(ctx, id)
	return found || r.Count > 0, errors.Join(err, localErr)
}

// Clients implements admin.Traffic.
func (s Sessions) Clients(ctx context.Context) ([]report.Client, error) {
	own, err := s.Server.Clients(ctx)
	r, predecessorErr := s.call(ctx, takeoverCall{Do: "clients"})
	return append(own, r.Clients...), errors.Join(err, predecessorErr)
}

// Servers implements admin.Traffic.
func (s Sessions) Servers(ctx context.Context) ([]report.Server, error) {
	own, err := s.Server.Servers(ctx)
	r, predecessorErr := s.call(ctx, takeoverCall{Do: "servers"})
	return append(own, r.Servers...), errors.Join(err, predecessorErr)
}

// AwaitTransactions waits for the open transactions on a node in both processes, for a switchover.
func (s Sessions) AwaitTransactions(ctx context.Context, node cluster.NodeID) error {
	_, err := s.call(ctx, takeoverCall{Do: "end transactions", Node: s.self.Topology.Current().At(node).Address()})
	return errors.Join(err, s.Server.Quiesce(ctx, node))
}

// AwaitConnections waits until both processes have released their server connections to a node, for
// DETACH NODE GRACEFULLY.
func (s Sessions) AwaitConnections(ctx context.Context, node cluster.NodeID) error {
	_, err := s.call(ctx, takeoverCall{Do: "leave node", Node: s.self.Topology.Current().At(node).Address()})
	return errors.Join(err, s.self.Pools.Quiesce(ctx, node))
}

// executeCall runs a call from the new process.
func (s Sessions) executeCall(ctx context.Context, c takeoverCall) (r takeoverReply, err error) {
	switch c.Do {
	case "pause":
		s.Pause(c.Database)
	case "resume":
		s.Resume(c.Database)
	case "reconnect":
		s.Reconnect(c.Database)
	case "settle":
		err = s.AwaitReleased(ctx, c.Database)
	case "renewed":
		err = s.AwaitReconnected(ctx, c.Database)
	case "suspend":
		r.Count, err = s.Suspend(ctx, c.Database)
	case "kill":
		r.Count, err = s.Kill(ctx, c.Database)
	case "kill client":
		var found bool
		if found, err = s.KillClient(ctx, c.Client); found {
			r.Count = 1
		}
	case "clients":
		r.Clients, err = s.Clients(ctx)
	case "servers":
		r.Servers, err = s.Servers(ctx)
	case "rules":
		s.SetRules(c.Rules)
		err = s.PassRules(ctx, c.Rules)
	case "cancel statement":
		r.Count, err = s.CancelStatement(ctx, c.Statement)
	case "running statements":
		r.Statements, err = s.runningStatements(ctx)
	case "end transactions":
		if node := s.self.Topology.Current().NodeAt(c.Node); node != cluster.NoNode {
			err = s.AwaitTransactions(ctx, node)
		}
	case "leave node":
		if node := s.self.Topology.Current().NodeAt(c.Node); node != cluster.NoNode {
			err = s.AwaitConnections(ctx, node)
		}
	default:
		err = fmt.Errorf("pgherd %s does not support the takeover call %q", s.self.Version, c.Do)
	}
	return r, err
}

// Some clients stay with the old process after a takeover. The new process sends every command that
// concerns clients to the old process as a call. The old process passes the call on if it has a
// predecessor of its own.

// takeoverCall is a command for the old process.
type takeoverCall struct {
	Number   uint64
	Do       string // Do is callCancel, or a case of Sessions.executeCall.
	Cluster  string
	Database string
	Client   uint64
	Node     string // Node is an address, because the processes may number their nodes differently.

	Statement string // Statement is an ID of pool_statements.
	Rules     []report.Rule
}

// callCancel cancels the call with the same number.
const callCancel = "cancel"

// takeoverReply is the result of a call.
type takeoverReply struct {
	Number  uint64
	Error   string
	Count   int
	Clients []report.Client
	Servers []report.Server

	Statements []report.Statement
}

// pendingCalls tracks the calls that await a reply.
type pendingCalls struct {
	mu      sync.Mutex // mu guards the following fields.
	last    uint64
	waiting map[uint64]chan takeoverReply
}

func (c *pendingCalls) add() (uint64, <-chan takeoverReply) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.waiting == nil {
		c.waiting = map[uint64]chan takeoverReply{}
	}
	c.last++
	c.waiting[c.last] = make(chan takeoverReply, 1)
	return c.last, c.waiting[c.last]
}

func (c *pendingCalls) finish(r takeoverReply) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if waiting := c.waiting[r.Number]; waiting != nil {
		waiting <- r
		delete(c.waiting, r.Number)
	}
}

// running reports whether the old process may still have clients.
func (p *Predecessor) running() bool {
	if p == nil {
		return false
	}
	select {
	case <-p.exited:
		return false
	default:
		return true
	}
}

// call runs a command in the old process. It does nothing if there is no old process, or if that
// process's version does not support calls.
func (p *Predecessor) call(ctx context.Context, c takeoverCall) (takeoverReply, error) {
	if !p.running() || !p.state.Obeys {
		return takeoverReply{}, nil
	}
	var replied <-chan takeoverReply
	c.Number, replied = p.calls.add()
	defer p.calls.finish(takeoverReply{Number: c.Number})
	for outbox := p.outbox; ; outbox = nil {
		select {
		case outbox <- message{Call: &c}:
		case r := <-replied:
			if r.Error != "" {
				return r, fmt.Errorf("old process %d: %s", p.state.PID, r.Error)
			}
			return r, nil
		case <-p.exited:
			return takeoverReply{}, nil
		case <-ctx.Done():
			p.enqueue(message{Call: &takeoverCall{Number: c.Number, Do: callCancel}})
			return takeoverReply{}, context.Cause(ctx)
		}
	}
}
