package fleet

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"maps"
	"net"
	"slices"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/sleep"
)

// heartbeat is the message that the leader sends to each member several times per lease. It is separate
// from Raft's own heartbeats.
type heartbeat struct {
	Leader string        `json:"Leader"`
	To     string        `json:"To,omitempty"` // To is the name of the recipient. Earlier releases do not send it.
	Term   uint64        `json:"Term"`
	Sent   time.Duration `json:"Sent"` // Sent is the send time on the leader's clock.
	// Echo repeats At of the member's last reply, or is 0 if there was none on this connection.
	Echo time.Duration `json:"Echo"`
	// LeaseFor is how long the member may write, counted from Echo. Zero does not extend its lease.
	LeaseFor time.Duration     `json:"For"`
	Number   uint64            `json:"Number"`            // Number identifies the leader's current cluster snapshot within this term.
	Snapshot *cluster.Snapshot `json:"Picture,omitempty"` // Snapshot is set only if the member has a different one.
	Members  []Status          `json:"Members"`
	// Missed is not 0 if the member has missed an announcement; see announce.go.
	Missed uint64 `json:"Missed,omitempty"`

	SeenEvents map[cluster.Source]uint64 `json:"Seen"` // SeenEvents says which events the leader has.
	NewEvents  []cluster.Event           `json:"News"` // NewEvents are events that the member lacks.
}

// heartbeatReply is a member's answer to a heartbeat.
type heartbeatReply struct {
	Term   uint64        `json:"Term"` // Term repeats the heartbeat's term. A higher value rejects the heartbeat.
	Sent   time.Duration `json:"Sent"` // Sent repeats the heartbeat's Sent.
	At     time.Duration `json:"At"`   // At is the time of the reply on the member's clock.
	Number uint64        `json:"Has"`  // Number identifies the snapshot that the member has published.
	// Settled is the newest snapshot under which no session of the member still uses an earlier
	// primary or a standby that is being drained.
	Settled uint64 `json:"Settled"`
	Applied uint64 `json:"Applied"` // Applied is the index of the last Raft entry that the member has applied.
	// Quiet is for how long the member has supported no leader of an earlier term. Earlier releases do not send it.
	Quiet time.Duration `json:"Quiet,omitempty"`
	// FileRecord is the record in the member's state file. It is sent only if the fleet has no record or
	// an earlier one.
	FileRecord   *cluster.Record `json:"Found,omitempty"`
	Witness      bool            `json:"Witness"`
	HasIP        bool            `json:"HasIP"` // HasIP is set if the member's host may still hold the virtual IP.
	Info         Info            `json:"Info"`
	Observations []Observation   `json:"Sights"` // Observations is empty for a witness.

	SeenEvents map[cluster.Source]uint64 `json:"Seen"` // SeenEvents says which events the member has.
	NewEvents  []cluster.Event           `json:"News"` // NewEvents are events that the leader lacks.
}

// maxEventsPerHeartbeat limits the number of events in one heartbeat or reply.
const maxEventsPerHeartbeat = 50

// Observation is the result of a member's latest health check of a node.
type Observation struct {
	Ago     time.Duration `json:"Ago"` // Ago is the age of the check when it is reported, or 0 if there was no check yet.
	Reached bool          `json:"Reached"`
	Held    bool          `json:"Held,omitempty"` // Held is set if the member keeps the node stopped (failover.self_fence).
}

// fastHeartbeatInterval is the pause between heartbeats while the leader is waiting for replies.
const fastHeartbeatInterval = 5 * time.Millisecond

// heartbeatInterval returns the usual pause between heartbeats. A member's lease may end up to three such
// pauses early, which renewalWait must cover.
func (m *Member) heartbeatInterval() time.Duration { return min(m.Lease()/16, 125*time.Millisecond) }

// runHeartbeats sends heartbeats to a member until ctx ends, and reconnects after errors.
func (l *leadership) runHeartbeats(ctx context.Context, p *peer) {
	defer p.stop()
	var lastFailure time.Time // lastFailure is when a connection to the member last failed.
	for ctx.Err() == nil {
		err := l.exchangeHeartbeats(ctx, p)
		if ctx.Err() != nil {
			return
		}
		l.mu.Lock()
		firstFailure := lastFailure.IsZero() || p.lastReplyAt.After(lastFailure)
		l.mu.Unlock()
		lastFailure = time.Now()
		if firstFailure {
			l.Log.Warn("cannot reach a fleet member", "name", p.name, "error", err)
		}
		sleep.For(ctx, l.heartbeatInterval())
	}
}

// exchangeHeartbeats connects to a member and exchanges heartbeats until an error occurs or ctx ends.
func (l *leadership) exchangeHeartbeats(ctx context.Context, p *peer) error {
	dialing, cancel := context.WithTimeout(ctx, l.Lease())
	conn, err := l.raft().port.dial(dialing, p.address, forHeartbeats)
	cancel()
	if err != nil {
		return err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	in, out := json.NewDecoder(conn), json.NewEncoder(conn)
	var a heartbeatReply
	for round := 0; ; round++ {
		b := l.nextHeartbeat(p, a)
		sent := time.Now()
		if err := conn.SetDeadline(sent.Add(l.Lease())); err != nil {
			return err
		}
		if err := out.Encode(b); err != nil {
			return err
		}
		a = heartbeatReply{}
		if err := in.Decode(&a); err != nil {
			return err
		}
		if a.Term != b.Term {
			return errOtherTerm
		}
		l.Events.Merge(a.NewEvents)
		l.recordReply(p, a, b.Missed)
		l.ReportObservations(p.name, sent, a.Observations)
		pause := sleep.Aligned(l.heartbeatInterval())
		if round < 3 || l.quiesceWaiters.Load() > 0 || l.now() < time.Duration(l.fastUntil.Load()) {
			pause = fastHeartbeatInterval
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-p.wakeup:
		case <-time.After(pause):
		}
	}
}

// nextHeartbeat builds the heartbeat that follows the member's last reply, and grants the lease in it.
func (l *leadership) nextHeartbeat(p *peer, last heartbeatReply) heartbeat {
	members := l.statuses()
	l.mu.Lock()
	defer l.mu.Unlock()
	now := l.now()
	b := heartbeat{Leader: l.Name, To: p.name, Term: l.term, Sent: now, Echo: last.At, Members: members, SeenEvents: l.Events.LastSequences()}
	if last.SeenEvents != nil { // The member has replied on this connection.
		b.NewEvents = l.Events.Since(last.SeenEvents, maxEventsPerHeartbeat)
	}
	if p.missed > p.informed {
		b.Missed = p.missed
	}
	if l.ready && l.peers[p.name] == p {
		b.Number, b.LeaseFor = l.number, l.leases.Grant(p.name, now)
		if last.Number != l.number {
			b.Snapshot = l.snapshot
		}
	}
	return b
}

func (l *leadership) recordReply(p *peer, a heartbeatReply, informed uint64) {
	l.mu.Lock()
	p.informed = max(p.informed, informed)
	if l.peers[p.name] == p { // The peer is still a member.
		l.leases.RecordReply(p.name, a.Sent, a.Settled)
		l.leases.RecordQuiet(p.name, a.Quiet, l.now())
	}
	p.lastReply, p.lastReplyAt = a, time.Now()
	l.mu.Unlock()
	l.extendOwnLease()
}

// followerState is what a member has learned from its leader.
type followerState struct {
	term          uint64 // term is the term of the last accepted heartbeat.
	heard         bool   // heard is set once the leader of that term has received a reply.
	lastHeartbeat time.Duration
	quietSince    time.Duration // quietSince is Member.supportedAt from before this term.
	number        uint64
	snapshot      *cluster.Snapshot // snapshot is the cluster snapshot as the leader sent it.
	settled       uint64
	members       []Status
	// formerPrimaries took writes under an earlier snapshot. Sessions may still hold server connections
	// to them.
	formerPrimaries map[cluster.NodeID]bool
	cancelSettle    context.CancelFunc // cancelSettle cancels the wait for those sessions, or is nil if there is no wait.
}

// addFormerPrimary records that a node has taken writes from this member.
func (f *followerState) addFormerPrimary(id cluster.NodeID) {
	if f.formerPrimaries == nil {
		f.formerPrimaries = map[cluster.NodeID]bool{}
	}
	f.formerPrimaries[id] = true
}

// serveHeartbeats answers a leader's heartbeats until the connection ends.
func (m *Member) serveHeartbeats(conn net.Conn) {
	in, out := json.NewDecoder(conn), json.NewEncoder(conn)
	for {
		var b heartbeat
		if conn.SetDeadline(time.Now().Add(5*m.Lease())) != nil || in.Decode(&b) != nil {
			return
		}
		if b.To != "" && b.To != m.Name {
			return
		}
		if m.checkIdentity(b.Term) != nil {
			if b.Term > m.term() {
				m.giveUpState(identityOf(b.Term))
			}
			return
		}
		m.noteReached(b)
		if m.caughtUp(b) {
			if err := m.regainVote(); err != nil {
				m.Log.Error("could not save the fleet state; this member cannot vote or accept writes", "file", m.raft().path, "error", err)
			}
		}
		if out.Encode(m.handleHeartbeat(b)) != nil {
			return
		}
	}
}

// handleHeartbeat applies a heartbeat and returns the reply. It rejects the heartbeat if this member is
// leading or knows a later term.
func (m *Member) handleHeartbeat(b heartbeat) heartbeatReply {
	m.mu.Lock()
	defer m.mu.Unlock()
	f := &m.follower
	if now := m.raft().CurrentTerm(); m.leading || now > b.Term || f.term > b.Term {
		return heartbeatReply{Term: max(now, f.term, b.Term+1)}
	}
	if b.Term > f.term {
		*f = followerState{term: b.Term, formerPrimaries: f.formerPrimaries, cancelSettle: f.cancelSettle}
		f.quietSince = m.supportedAt
		m.Log.Info("following the fleet leader", "name", b.Leader, "term", b.Term)
	}
	f.lastHeartbeat, f.members = m.now(), b.Members
	f.heard = f.heard || b.Echo > 0
	if b.Snapshot != nil && b.Number > f.number { // A heartbeat from an earlier connection may arrive late.
		m.publishSnapshot(b.Snapshot, b.Number)
	}
	if b.Missed != 0 {
		m.noteMissedNews()
	}
	// Only a member that can vote may accept writes.
	if b.LeaseFor > 0 && b.Echo > 0 && b.Number == f.number && !m.stateless.Load() {
		m.extendLease(b.Echo + b.LeaseFor)
	}
	a := heartbeatReply{Term: b.Term, Sent: b.Sent, Number: f.number, Settled: f.settled, Applied: m.raft().AppliedIndex(), Witness: m.Witness, HasIP: m.HasAddress(), Info: m.info(), Observations: m.Observations()}
	m.Events.Merge(b.NewEvents)
	a.SeenEvents, a.NewEvents = m.Events.LastSequences(), m.Events.Since(b.SeenEvents, maxEventsPerHeartbeat)
	a.FileRecord, a.At = m.recordAhead(), m.now()
	m.supportedAt, a.Quiet = a.At, a.At-f.quietSince
	return a
}

// publishSnapshot publishes the leader's snapshot in the local topology. The snapshot counts as settled
// once no session holds a server connection to a node that took writes under an earlier snapshot, or to
// a standby that is being drained. m.mu must be held.
func (m *Member) publishSnapshot(snapshot *cluster.Snapshot, number uint64) {
	f := &m.follower
	if w := m.Topology.Published().WritableNode(); w != cluster.NoNode {
		f.addFormerPrimary(w)
	}
	if m.OnSnapshot != nil {
		m.OnSnapshot(snapshot)
	}
	next := snapshot.Clone() // A witness has no nodes of its own and uses the leader's.
	if nodes := m.Nodes(); len(nodes) > 0 {
		next = snapshot.WithLocalNodes(nodes, nodeMismatchReason)
	}
	delete(f.formerPrimaries, next.WritableNode())
	m.Topology.Publish(next)
	f.number, f.snapshot = number, snapshot
	if f.cancelSettle != nil {
		f.cancelSettle()
		f.cancelSettle = nil
	}
	nodes := slices.Collect(maps.Keys(f.formerPrimaries))
	for _, n := range next.Nodes {
		if n.Draining && next.WritableNode() != cluster.NoNode { // A change of primary must not wait for a standby's sessions.
			nodes = append(nodes, n.ID)
		}
	}
	if len(nodes) == 0 {
		f.settled = number
		return
	}
	ctx, cancel := context.WithCancel(context.Background())
	f.cancelSettle = cancel
	term := f.term
	m.work.Go(func() { m.awaitSettled(ctx, term, number, nodes) })
}

// nodeMismatchReason is the status reason of a node whose number the leader uses for a different node.
const nodeMismatchReason = "the fleet leader has a different node under this number; restart this pgherd if that persists"

// Republish publishes the leader's snapshot again. Call it after the result of Deps.Nodes has changed.
func (m *Member) Republish() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if f := &m.follower; !m.leading && f.snapshot != nil {
		m.publishSnapshot(f.snapshot, f.number)
	}
}

// stopSettling cancels the wait for sessions and waits for the member's background goroutines. No
// snapshot may be published afterward.
func (m *Member) stopSettling() {
	m.mu.Lock()
	if end := m.follower.cancelSettle; end != nil {
		end()
	}
	m.mu.Unlock()
	m.work.Wait()
}

// awaitSettled waits until no session uses the nodes, and then marks the snapshot as settled
// if it is still the current one.
func (m *Member) awaitSettled(ctx context.Context, term, number uint64, nodes []cluster.NodeID) {
	for _, id := range nodes {
		if m.QuiesceNode(ctx, id) != nil {
			return
		}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if f := &m.follower; ctx.Err() == nil && f.term == term && f.number == number {
		f.settled = number
		clear(f.formerPrimaries)
	}
}

// Status describes a member as the leader sees it.
type Status struct {
	Info
	Name      string `json:"Name"`
	Address   string `json:"Address"` // Address is where the other members reach this member.
	Role      string `json:"Role"`    // Role is "leader", "follower" or "witness", or "" if it is unknown.
	Reachable bool   `json:"Reachable"`
	Behind    uint64 `json:"Behind"`             // Behind is the number of Raft entries that the member has not applied yet.
	WrongKey  bool   `json:"WrongKey,omitempty"` // WrongKey is set if the member uses a different secret.
}

// statuses returns the leader's view of all members, sorted by name.
func (l *leadership) statuses() []Status {
	own := l.info()
	last, known := l.raft().AppliedIndex(), l.agreedMembers()
	l.mu.Lock()
	defer l.mu.Unlock()
	all := []Status{{Info: own, Name: l.Name, Address: known[l.Name], Role: "leader", Reachable: true}}
	for name, p := range l.peers {
		role := "follower"
		if p.lastReply.Witness {
			role = "witness"
		}
		all = append(all, Status{Info: p.lastReply.Info, Name: name, Address: p.address, Role: role, Reachable: time.Since(p.lastReplyAt) < l.Lease(),
			Behind: last - min(last, p.lastReply.Applied), WrongKey: l.raft().port.hasWrongKey(p.address)})
	}
	slices.SortFunc(all, func(a, b Status) int { return cmp.Compare(a.Name, b.Name) })
	return all
}

// Statuses returns all members, sorted by name. A member without a leader has details only about
// itself.
func (m *Member) Statuses() []Status {
	if r := m.leadership.Load(); r != nil {
		return r.statuses()
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	all := slices.Clone(m.follower.members)
	if m.now()-m.follower.lastHeartbeat < m.Lease() && len(all) > 0 {
		return all
	}
	all = nil
	known := m.agreedMembers()
	if len(known) == 0 {
		known = m.Members
	}
	for name, address := range known {
		s := Status{Name: name, Address: address, WrongKey: m.raft().port.hasWrongKey(address)}
		if name == m.Name {
			s.Info, s.Reachable = m.info(), true
		}
		all = append(all, s)
	}
	slices.SortFunc(all, func(a, b Status) int { return cmp.Compare(a.Name, b.Name) })
	return all
}

var (
	// ErrNotLeader means that a member has not executed a command, so that CallLeader may send it to the next leader.
	ErrNotLeader = errors.New("not the leader")
	errOtherTerm = errors.New("the member is a leader itself or follows another leader")
)
