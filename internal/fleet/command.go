package fleet

import (
	"context"
	"encoding/json"
	"errors"
	"net"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/pgherd/pgherd/internal/sleep"
)

// request starts a command on another member, or cancels it.
type request struct {
	Command json.RawMessage `json:"Order,omitempty"`
	Cancel  bool            `json:"Cancel,omitempty"`
	// To is the recipient's name, and Term has the identity of the sender's fleet. Earlier releases send neither.
	To   string `json:"To,omitempty"`
	Term uint64 `json:"Term,omitempty"`
	// Missed tells the leader, in place of a command, which members have not confirmed an announcement.
	Missed []string `json:"Missed,omitempty"`
	// Promise is sent in place of a command. Earlier releases answer with an error.
	Promise *promiseRequest `json:"Promise,omitempty"`
}

// reply is a progress message or the result of a command. The last reply has Done or NotLeader set.
type reply struct {
	Progress string `json:"Progress,omitempty"`
	Done     bool   `json:"Done,omitempty"`
	// NotLeader says that the member is not the leader and has done nothing.
	NotLeader bool            `json:"Elsewhere,omitempty"`
	Result    json.RawMessage `json:"Result,omitempty"`
	Error     *Error          `json:"Error,omitempty"`
}

// leaderWaitTimeout is how long a command waits for the fleet to have a leader.
const leaderWaitTimeout = 5 * time.Second

// cancelReplyTimeout is how long send waits for the reply to a command after its deadline has passed.
const cancelReplyTimeout = 100 * time.Millisecond

// CallLeader executes a command through Deps.LeaderCommand on the leader and returns the result as
// JSON. If ctx ends, it cancels the command but still waits for the outcome.
func (m *Member) CallLeader(ctx context.Context, command any, progress func(string)) (json.RawMessage, error) {
	if progress == nil {
		progress = func(string) {}
	}
	data, err := json.Marshal(command)
	if err != nil {
		return nil, err
	}
	for deadline := time.Now().Add(leaderWaitTimeout); ; {
		result, err := m.tryCallLeader(ctx, data, progress)
		if !errors.Is(err, ErrNotLeader) {
			return result, err
		}
		if time.Now().After(deadline) {
			return nil, errNoLeader
		}
		if !sleep.For(ctx, 50*time.Millisecond) {
			return nil, context.Cause(ctx)
		}
	}
}

// tryCallLeader makes one attempt to execute a command. It returns ErrNotLeader if no leader has
// received the command.
func (m *Member) tryCallLeader(ctx context.Context, command json.RawMessage, progress func(string)) (json.RawMessage, error) {
	_, id := m.raft().LeaderWithID()
	switch {
	case id == "":
		return nil, ErrNotLeader
	case id == raft.ServerID(m.Name):
		if !m.isActiveLeader() {
			return nil, ErrNotLeader
		}
		result, err := m.LeaderCommand(ctx, command, progress)
		if err != nil {
			return nil, err
		}
		return json.Marshal(result)
	}
	result, err := m.send(ctx, string(id), forLeaderCommands, command, progress)
	if errors.Is(err, errMemberUnreachable) { // The leader is down, and Raft has not noticed yet.
		err = ErrNotLeader
	}
	return result, err
}

// RunOnMember executes a command through Deps.MemberCommand on the named member, which may be this one.
// If ctx ends, it cancels the command but still waits for the outcome.
func (m *Member) RunOnMember(ctx context.Context, name string, command any, progress func(string)) error {
	_, err := m.CallMember(ctx, name, command, progress)
	return err
}

// CallMember is like RunOnMember, but returns the command's result as JSON.
func (m *Member) CallMember(ctx context.Context, name string, command any, progress func(string)) (json.RawMessage, error) {
	data, err := json.Marshal(command)
	if err != nil {
		return nil, err
	}
	if name == m.Name {
		result, err := m.MemberCommand(ctx, data, progress)
		if err != nil {
			return nil, err
		}
		return json.Marshal(result)
	}
	result, err := m.send(ctx, name, forMemberCommands, data, progress)
	if errors.Is(err, ErrLeaderConnectionLost) {
		err = errMemberConnectionLost
	}
	return result, err
}

// send runs a command on the named member. It returns errMemberUnreachable if the command was not
// delivered, and ErrLeaderConnectionLost if its outcome is unknown.
func (m *Member) send(ctx context.Context, name string, kind connKind, command json.RawMessage, progress func(string)) (json.RawMessage, error) {
	dialing, cancel := context.WithTimeout(ctx, m.Lease())
	defer cancel()
	conn, err := m.raft().port.dial(dialing, m.addresses()[name], kind)
	if err != nil {
		return nil, errMemberUnreachable
	}
	defer conn.Close()
	in, out := json.NewDecoder(conn), json.NewEncoder(conn)
	if end, limited := ctx.Deadline(); limited { // The other member may hang.
		_ = conn.SetDeadline(end.Add(cancelReplyTimeout))
	}
	if out.Encode(request{Command: command, To: name, Term: m.term()}) != nil {
		return nil, ErrLeaderConnectionLost
	}
	defer context.AfterFunc(ctx, func() {
		if errors.Is(ctx.Err(), context.DeadlineExceeded) { // A context may expire before its deadline.
			_ = conn.SetDeadline(time.Now().Add(cancelReplyTimeout))
		}
		_ = out.Encode(request{Cancel: true}) // If this fails, the other member sees the connection close.
	})()
	for {
		var r reply
		switch err := in.Decode(&r); {
		case err != nil:
			return nil, ErrLeaderConnectionLost
		case r.NotLeader:
			return nil, ErrNotLeader
		case r.Error != nil:
			return nil, r.Error
		case r.Done:
			return r.Result, nil
		}
		progress(r.Progress)
	}
}

// isActiveLeader reports whether this member is the leader and is ready to execute commands.
func (m *Member) isActiveLeader() bool {
	r := m.leadership.Load()
	if r == nil {
		return false
	}
	select {
	case <-r.followEnded:
	default:
		return false // An engine that is still following would fail the command when it stops.
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.ready
}

// executeIfLeader executes a leader command, or returns ErrNotLeader.
func (m *Member) executeIfLeader(ctx context.Context, command json.RawMessage, progress func(string)) (any, error) {
	if !m.isActiveLeader() {
		return nil, ErrNotLeader
	}
	return m.LeaderCommand(ctx, command, progress)
}

// serveCommand reads one command from another member, executes it with serve, and sends back progress
// and the result.
func (m *Member) serveCommand(ctx context.Context, conn net.Conn, serve func(context.Context, json.RawMessage, func(string)) (any, error)) {
	in, out := json.NewDecoder(conn), json.NewEncoder(conn)
	var sendMu sync.Mutex
	send := func(r reply) {
		sendMu.Lock()
		defer sendMu.Unlock()
		_ = out.Encode(r) // After an error, the reading goroutine sees the connection close.
	}
	var first request
	if in.Decode(&first) != nil {
		return
	}
	if err := m.checkRecipient(first); err != nil {
		send(finalReply(nil, err))
		return
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var listening sync.WaitGroup
	defer listening.Wait()
	defer conn.Close()
	listening.Go(func() {
		defer cancel()
		var more request
		_ = in.Decode(&more) // This returns on a Cancel request or when the connection closes.
	})
	result, err := serve(ctx, first.Command, func(text string) { send(reply{Progress: text}) })
	if errors.Is(err, ErrNotLeader) {
		send(reply{NotLeader: true})
		return
	}
	send(finalReply(result, err))
}

// checkRecipient returns an error if a request is meant for another member or another fleet.
func (m *Member) checkRecipient(r request) error {
	if r.To != "" && r.To != m.Name {
		return errMemberUnreachable
	}
	if r.Term != 0 {
		return m.checkIdentity(r.Term)
	}
	return nil
}

func finalReply(result any, err error) reply {
	var data json.RawMessage
	if err == nil {
		data, err = json.Marshal(result)
	}
	return reply{Done: true, Result: data, Error: toFleetError(err)}
}
