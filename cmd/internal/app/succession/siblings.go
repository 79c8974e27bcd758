package succession

import (
	"context"
	"encoding/json"
	"errors"

	"github.com/pgherd/pgherd/server"
)

// The processes of successive takeovers form a chain, of which only the newest takes part in a fleet. A
// server.SiblingRequest travels from its origin to both ends of that chain, and from the newest process to the other
// members, which pass it down their own chains.

// These calls are not in the table of commands, because each has its own way through the chain.
const (
	callSibling       = "sibling"
	callCancelRequest = "cancel request"
	callPing          = "ping"
)

// AskFunc executes a request in some of the siblings.
type AskFunc func(context.Context, server.SiblingRequest) (server.SiblingReply, error)

// askInTurn adds up the replies of several functions.
func askInTurn(ctx context.Context, r server.SiblingRequest, all ...AskFunc) (sum server.SiblingReply, failed error) {
	for _, ask := range all {
		reply, err := ask(ctx, r)
		sum, failed = sum.Plus(reply), errors.Join(failed, err)
	}
	return sum, failed
}

// askThrough returns the function that sends a request as a call. The request has the same JSON as in a fleet.
func askThrough(call func(context.Context, takeoverCall) (takeoverReply, error)) AskFunc {
	return func(ctx context.Context, r server.SiblingRequest) (server.SiblingReply, error) {
		data, err := json.Marshal(r)
		if err != nil {
			return server.SiblingReply{}, err
		}
		reply, err := call(ctx, takeoverCall{Do: callSibling, Sibling: data})
		return reply.Sibling, err
	}
}

// answerSibling executes a call of askThrough.
func answerSibling(ctx context.Context, c takeoverCall, with ...AskFunc) (reply takeoverReply, err error) {
	var r server.SiblingRequest
	if err = json.Unmarshal(c.Sibling, &r); err == nil {
		reply.Sibling, err = askInTurn(ctx, r, with...)
	}
	return reply, err
}

// ask reaches all older processes.
func (p *Predecessor) ask(ctx context.Context, r server.SiblingRequest) (server.SiblingReply, error) {
	if !p.running() || !p.state.Siblings {
		return server.SiblingReply{}, nil
	}
	ctx, cancel := context.WithTimeout(ctx, notifyTimeout)
	defer cancel()
	return askThrough(p.call)(ctx, r)
}

// AnswerSibling executes a request in the older processes and in this one.
func (s Sessions) AnswerSibling(ctx context.Context, r server.SiblingRequest) (server.SiblingReply, error) {
	return askInTurn(ctx, r, s.old.ask, s.Server.AnswerSibling)
}

// Exist implements server.Siblings.
func (s *Successors) Exist() bool {
	return s.self.Member != nil || s.sessions.old.running() || s.releasing.Load()
}

// Ask implements server.Siblings.
func (s *Successors) Ask(ctx context.Context, r server.SiblingRequest) (server.SiblingReply, error) {
	return askInTurn(ctx, r, s.sessions.old.ask, s.askNewer)
}

// askNewer reaches all newer processes and the other members.
func (s *Successors) askNewer(ctx context.Context, r server.SiblingRequest) (reply server.SiblingReply, err error) {
	if s.successor() == nil && s.self.Member != nil {
		if reply, err = s.self.Member.AskSiblings(ctx, r); err == nil {
			return reply, nil
		}
	}
	if next := s.successor(); next != nil && next.greeting.Siblings { // It may have taken over in the meantime.
		return askThrough(next.call)(ctx, r)
	}
	return reply, err
}

// successor returns the process that has taken control, or nil. It waits while control is changing hands.
func (s *Successors) successor() *Successor {
	s.control.Lock()
	defer s.control.Unlock()
	return s.next
}

// awaitTakeover is like successor, but also waits while a new process is starting.
func (s *Successors) awaitTakeover() *Successor {
	s.takeover.Lock()
	defer s.takeover.Unlock()
	return s.successor()
}

// answerOlder executes a call of the old process.
func (s *Successors) answerOlder(ctx context.Context, c takeoverCall) (takeoverReply, error) {
	if c.Do != callPause && c.Do != callResume {
		return answerSibling(ctx, c, s.self.Server.AnswerSibling, s.askNewer)
	}
	if sessions, found := s.sessions.inCluster(c.Cluster); found {
		sessions.changePause(c.Do, c.Database)
	}
	return takeoverReply{}, nil
}

// call runs a call in the new process. It does nothing if that process has exited.
func (s *Successor) call(ctx context.Context, c takeoverCall) (takeoverReply, error) {
	var replied <-chan takeoverReply
	c.Number, replied = s.calls.add()
	defer s.calls.finish(takeoverReply{Number: c.Number})
	_ = s.link.Send(message{Call: &c}) // receiveLoop notices a broken link.
	select {
	case r := <-replied:
		if r.Error != "" {
			return r, errors.New(r.Error)
		}
		return r, nil
	case <-s.exited:
		return takeoverReply{}, nil
	case <-ctx.Done():
		return takeoverReply{}, context.Cause(ctx)
	}
}

// forwardCancel is a server.CancelForwarder for the clients of the old process.
func (p *Predecessor) forwardCancel(pid uint32, secret []byte, done func()) {
	request := cancelRequest{pid, secret}
	if !p.state.Siblings { // That version does not confirm the request.
		p.enqueue(message{Cancel: &request})
		done()
		return
	}
	number := p.calls.addFunc(func(takeoverReply) { done() })
	if !p.running() || !p.enqueue(message{Call: &takeoverCall{Number: number, Do: callCancelRequest, Key: request}}) {
		p.calls.finish(takeoverReply{Number: number})
	}
}
