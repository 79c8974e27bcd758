package fleet

import (
	"context"
	"errors"
	"io"

	"github.com/hashicorp/raft"
)

// guardedTransport adds the rules that Raft lacks:
//
//   - No message passes between fleets of different identities (identity.go).
//   - A request goes to a member's current address, and only that member's answer counts (addresses.go).
//   - A member that has lost its state takes part in elections only as mayElect allows (voting.go).
//   - A copy of a member sends no request and gets no vote (copies.go).
//   - A leader whose disk has stalled sends no heartbeats.
type guardedTransport struct {
	*raft.NetworkTransport
	member   *Member
	node     *raftNode
	requests chan raft.RPC
}

var (
	errNoState     = errors.New("this member has no state yet and does not take part in this election")
	errStalled     = errors.New("the disk of this member has stalled")
	errOtherMember = errors.New("another member has that address now")
)

// run passes the requests of other members to raft until ctx ends.
func (t *guardedTransport) run(ctx context.Context) {
	for {
		select {
		case rpc := <-t.NetworkTransport.Consumer():
			if !t.admit(rpc) {
				continue
			}
			select {
			case t.requests <- rpc:
			case <-ctx.Done():
			}
		case <-ctx.Done():
			return
		}
	}
}

// admit reports whether Raft may see a request. Otherwise it answers with an error.
func (t *guardedTransport) admit(rpc raft.RPC) bool {
	var err error
	switch c := rpc.Command.(type) {
	case *raft.AppendEntriesRequest:
		err = t.member.checkIdentity(c.Term)
	case *raft.InstallSnapshotRequest:
		err = t.member.checkIdentity(c.Term)
	case *raft.RequestVoteRequest:
		err = t.checkCandidate(c.Term, position{c.LastLogTerm, c.LastLogIndex})
	case *raft.RequestPreVoteRequest:
		err = t.checkCandidate(c.Term, position{c.LastLogTerm, c.LastLogIndex})
	}
	if err != nil {
		if rpc.Reader != nil {
			_, _ = io.Copy(io.Discard, rpc.Reader) // The transport would take the rest of a snapshot for the next request.
		}
		rpc.Respond(nil, err)
	}
	return err == nil
}

func (t *guardedTransport) checkCandidate(term uint64, last position) error {
	if !t.member.mayElect(last) {
		return errNoState
	}
	return t.member.checkIdentity(term)
}

// Consumer implements raft.Transport.
func (t *guardedTransport) Consumer() <-chan raft.RPC { return t.requests }

// SetHeartbeatHandler implements raft.Transport. Raft's heartbeats bypass Consumer.
func (t *guardedTransport) SetHeartbeatHandler(handle func(raft.RPC)) {
	t.NetworkTransport.SetHeartbeatHandler(func(rpc raft.RPC) {
		if t.admit(rpc) {
			handle(rpc)
		}
	})
}

// deliver hands a request to this member's own Raft, and waits until it has been handled or ctx ends.
func (t *guardedTransport) deliver(ctx context.Context, command any) {
	done := make(chan raft.RPCResponse, 1)
	select {
	case t.requests <- raft.RPC{Command: command, RespChan: done}:
	case <-ctx.Done():
	}
	select {
	case <-done:
	case <-ctx.Done():
	}
}

// call runs send with the address of a member, and checks the header and the term of the response.
func (t *guardedTransport) call(id raft.ServerID, agreed raft.ServerAddress, term uint64, header *raft.RPCHeader, answered *uint64, send func(raft.ServerAddress) error) error {
	if t.member.raft() == nil { // Raft has only just started.
		return errMemberUnreachable
	}
	to := raft.ServerAddress(t.member.locate(string(id), string(agreed)))
	if to == t.LocalAddr() { // A leader that received its own request would step down.
		return errOtherMember
	}
	switch err := send(to); {
	case err != nil:
		return err
	case len(header.ID) > 0 && raft.ServerID(header.ID) != id:
		return errOtherMember
	case identityOf(*answered) > identityOf(term):
		return errOtherFleet
	}
	return nil
}

// RequestPreVote implements raft.WithPreVote.
func (t *guardedTransport) RequestPreVote(id raft.ServerID, to raft.ServerAddress, r *raft.RequestPreVoteRequest, response *raft.RequestPreVoteResponse) error {
	return t.call(id, to, r.Term, &response.RPCHeader, &response.Term, func(to raft.ServerAddress) error {
		return t.NetworkTransport.RequestPreVote(id, to, r, response)
	})
}

// RequestVote implements raft.Transport. A candidate votes for itself, so mayElect applies to it too.
func (t *guardedTransport) RequestVote(id raft.ServerID, to raft.ServerAddress, r *raft.RequestVoteRequest, response *raft.RequestVoteResponse) error {
	if !t.member.mayElect(position{r.LastLogTerm, r.LastLogIndex}) {
		return errNoState
	}
	return t.call(id, to, r.Term, &response.RPCHeader, &response.Term, func(to raft.ServerAddress) error {
		return t.NetworkTransport.RequestVote(id, to, r, response)
	})
}

// AppendEntries implements raft.Transport. Without heartbeats, the other members elect a new leader.
func (t *guardedTransport) AppendEntries(id raft.ServerID, to raft.ServerAddress, r *raft.AppendEntriesRequest, response *raft.AppendEntriesResponse) error {
	if t.node.entries.stalled() {
		return errStalled
	}
	return t.call(id, to, r.Term, &response.RPCHeader, &response.Term, func(to raft.ServerAddress) error {
		return t.NetworkTransport.AppendEntries(id, to, r, response)
	})
}

// InstallSnapshot implements raft.Transport.
func (t *guardedTransport) InstallSnapshot(id raft.ServerID, to raft.ServerAddress, r *raft.InstallSnapshotRequest, response *raft.InstallSnapshotResponse, data io.Reader) error {
	return t.call(id, to, r.Term, &response.RPCHeader, &response.Term, func(to raft.ServerAddress) error {
		return t.NetworkTransport.InstallSnapshot(id, to, r, response, data)
	})
}
