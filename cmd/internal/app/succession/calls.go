package succession

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/report"
	"github.com/pgherd/pgherd/server"
)

// Some clients stay with the old process after a takeover. The new process sends every command that
// concerns clients to the old process as a call. The old process passes the call on if it has a
// predecessor of its own.

// These are the commands that run in both processes. Other versions send and expect the same names, so a name
// must never change.
var (
	callPause = declare("pause", 0, func(_ context.Context, p Process, c takeoverCall) (takeoverReply, error) {
		return takeoverReply{changed: p.Server.Pause(c.Database)}, nil
	})
	callResume = declare("resume", 0, func(_ context.Context, p Process, c takeoverCall) (takeoverReply, error) {
		return takeoverReply{changed: p.Server.Resume(c.Database)}, nil
	})
	callReconnect = declare("reconnect", 0, func(_ context.Context, p Process, c takeoverCall) (takeoverReply, error) {
		p.Server.Reconnect(c.Database)
		return takeoverReply{}, nil
	})
	callAwaitReleased = declare("settle", mustReach, func(ctx context.Context, p Process, c takeoverCall) (takeoverReply, error) {
		return takeoverReply{}, p.Server.AwaitReleased(ctx, c.Database)
	})
	callAwaitReconnected = declare("renewed", mustReach, func(ctx context.Context, p Process, c takeoverCall) (takeoverReply, error) {
		return takeoverReply{}, p.Server.AwaitReconnected(ctx, c.Database)
	})
	callSuspend = declare("suspend", mustReach, func(ctx context.Context, p Process, c takeoverCall) (takeoverReply, error) {
		dropped, err := p.Server.Suspend(ctx, c.Database)
		return takeoverReply{Count: dropped}, err
	})
	callUnsuspend = declare("unsuspend", 0, func(_ context.Context, p Process, c takeoverCall) (takeoverReply, error) {
		p.Server.Unsuspend(c.Database)
		return takeoverReply{}, nil
	})
	callKill = declare("kill", mustReach, func(ctx context.Context, p Process, c takeoverCall) (takeoverReply, error) {
		killed, err := p.Server.Kill(ctx, c.Database)
		return takeoverReply{Count: killed}, err
	})
	callKillClient = declare("kill client", 0, func(ctx context.Context, p Process, c takeoverCall) (r takeoverReply, _ error) {
		found, err := p.Server.KillClient(ctx, c.Client)
		if found {
			r.Count = 1
		}
		return r, err
	})
	callClients = declare("clients", hereFirst, func(ctx context.Context, p Process, _ takeoverCall) (takeoverReply, error) {
		clients, err := p.Server.Clients(ctx)
		return takeoverReply{Clients: clients}, err
	})
	callServers = declare("servers", hereFirst, func(ctx context.Context, p Process, _ takeoverCall) (takeoverReply, error) {
		servers, err := p.Server.Servers(ctx)
		return takeoverReply{Servers: servers}, err
	})
	callSetRules = declare("rules", hereFirst|mustReach, func(_ context.Context, p Process, c takeoverCall) (takeoverReply, error) {
		p.Server.SetRules(c.Rules)
		return takeoverReply{}, nil
	})
	callCancelStatement = declare("cancel statement", hereFirst|mustReach, func(ctx context.Context, p Process, c takeoverCall) (takeoverReply, error) {
		canceled, err := p.Server.CancelStatement(ctx, c.Statement)
		return takeoverReply{Count: canceled}, err
	})
	callRunningStatements = declare("running statements", hereFirst, func(ctx context.Context, p Process, _ takeoverCall) (r takeoverReply, _ error) {
		all, err := p.Server.Statements(ctx)
		for _, x := range all {
			if x.Running > 0 {
				r.Statements = append(r.Statements, report.Statement{Database: x.Database, User: x.User, Text: x.Text, ID: x.ID,
					Route: x.Route, Running: x.Running, RunningFor: x.RunningFor})
			}
		}
		return r, err
	})
	callAwaitTransactions = declare("end transactions", 0, func(ctx context.Context, p Process, c takeoverCall) (_ takeoverReply, err error) {
		if c.node != cluster.NoNode {
			err = p.Server.Quiesce(ctx, c.node)
		}
		return takeoverReply{}, err
	})
	callAwaitConnections = declare("leave node", 0, func(ctx context.Context, p Process, c takeoverCall) (_ takeoverReply, err error) {
		if c.node != cluster.NoNode {
			err = p.Pools.Quiesce(ctx, c.node)
		}
		return takeoverReply{}, err
	})
)

// command is what a call does in one process.
type command struct {
	flags commandFlags
	run   func(context.Context, Process, takeoverCall) (takeoverReply, error)
}

type commandFlags uint8

const (
	// hereFirst runs the command in this process before the old one. Otherwise the old process comes first, so that
	// a client that moves meanwhile is not missed.
	hereFirst commandFlags = 1 << iota
	// mustReach makes the command fail if the old process may have clients but does not support calls.
	mustReach
)

// commands has the declared commands by name.
var commands = map[string]command{}

// declare adds a command to commands, and returns its name.
func declare(name string, flags commandFlags, run func(context.Context, Process, takeoverCall) (takeoverReply, error)) string {
	commands[name] = command{flags, run}
	return name
}

// executeCall runs a call from the new process.
func (s Sessions) executeCall(ctx context.Context, c takeoverCall) (takeoverReply, error) {
	switch c.Do {
	case callPing:
		return takeoverReply{}, nil
	case callSibling:
		return answerSibling(ctx, c, s.AnswerSibling)
	case callCancelRequest:
		s.AwaitCancel(ctx, c.Key.PID, c.Key.Secret)
		return takeoverReply{}, nil
	}
	if _, known := commands[c.Do]; !known {
		return takeoverReply{}, fmt.Errorf("pgherd %s does not support the takeover call %q", s.self.Version, c.Do)
	}
	c.node = s.self.Topology.Current().NodeAt(c.Node)
	r, err := s.everywhere(ctx, c)
	r.Nodes = addressesOf(s.self.Topology.Current())
	return r, err
}

// everywhere runs a command in this process and in the old one, and adds up the results.
func (s Sessions) everywhere(ctx context.Context, c takeoverCall) (takeoverReply, error) {
	if c.Do == callAwaitTransactions && s.oldProcessHangs(ctx) {
		return commands[c.Do].run(ctx, s.self, c)
	}
	var own, old takeoverReply
	var ownErr, oldErr error
	if command := commands[c.Do]; command.flags&hereFirst != 0 {
		own, ownErr = command.run(ctx, s.self, c)
		old, oldErr = s.forward(ctx, c)
	} else {
		old, oldErr = s.forward(ctx, c)
		own, ownErr = command.run(ctx, s.self, c)
	}
	own.Count += old.Count
	own.Clients = append(own.Clients, old.Clients...)
	own.Servers = append(own.Servers, old.Servers...)
	own.Statements = append(own.Statements, old.Statements...)
	return own, errors.Join(oldErr, ownErr)
}

// forward runs a command for this cluster in the old process only. It does nothing if there is no old process.
func (s Sessions) forward(ctx context.Context, c takeoverCall) (takeoverReply, error) {
	p := s.old
	if p.running() && !p.state.Obeys && commands[c.Do].flags&mustReach != 0 {
		return takeoverReply{}, fmt.Errorf("the command cannot reach the clients of the old process %d (pgherd %s); wait for that "+
			"process to exit, or stop it", p.state.PID, p.state.Version)
	}
	c.Cluster = s.self.Cluster
	if !p.serves(c.Cluster) {
		return takeoverReply{}, nil
	}
	if !p.state.Retires && (c.Do == callSuspend || c.Do == callUnsuspend) {
		return takeoverReply{}, p.checkSuspend(ctx, c)
	}
	r, err := p.call(ctx, c)
	if len(r.Clients)+len(r.Servers) > 0 {
		p.translation(s.self, r.Nodes).reply(&r)
	}
	return r, err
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

// takeoverCall is a command for the old process.
type takeoverCall struct {
	Number   uint64
	Do       string // Do is callCancel, or the name of a command.
	Cluster  string
	Database string
	Client   uint64
	Node     string // Node is an address, because the processes may number their nodes differently.

	Statement string // Statement is an ID of pool_statements.
	Rules     []report.Rule
	Sibling   []byte // Sibling is a server.SiblingRequest in JSON.
	Key       cancelRequest

	node cluster.NodeID // node is this process's number for Node, or NoNode. It is not sent.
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
	Nodes   nodeAddresses // Nodes gives meaning to the node numbers in Clients and Servers.

	Statements []report.Statement
	Sibling    server.SiblingReply

	changed bool // changed says that the command has changed the state of this process. It is not sent.
}

// pendingCalls tracks the calls that await a reply.
type pendingCalls struct {
	mu      sync.Mutex // mu guards the following fields.
	last    uint64
	waiting map[uint64]func(takeoverReply)
}

func (c *pendingCalls) add() (uint64, <-chan takeoverReply) {
	replied := make(chan takeoverReply, 1)
	return c.addFunc(func(r takeoverReply) { replied <- r }), replied
}

// addFunc returns the number of a new call. onReply must not block.
func (c *pendingCalls) addFunc(onReply func(takeoverReply)) uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.waiting == nil {
		c.waiting = map[uint64]func(takeoverReply){}
	}
	c.last++
	c.waiting[c.last] = onReply
	return c.last
}

func (c *pendingCalls) finish(r takeoverReply) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if onReply := c.waiting[r.Number]; onReply != nil {
		onReply(r)
		delete(c.waiting, r.Number)
	}
}

// finishAll gives every call an empty reply, because the other process has exited.
func (c *pendingCalls) finishAll() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, onReply := range c.waiting {
		onReply(takeoverReply{})
	}
	clear(c.waiting)
}

// sendReply sends the outcome of a call. The link's receiver notices if it is broken.
func sendReply(link *processLink, to takeoverCall, r takeoverReply, err error) {
	r.Number = to.Number
	if err != nil {
		r.Error = err.Error()
	}
	_ = link.Send(message{Reply: &r})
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

// loopsStopped is the error of a process that is about to exit, in all releases. It has no clients left.
const loopsStopped = "event loop has stopped"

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
			if r.Error != "" && r.Error != loopsStopped {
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
