package decide

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/fleet/lease"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// fleetModel simulates several pgherd members in front of a world's nodes, each with clients that write
// continuously. The leader runs an engine. Raft is reduced to its guarantees: each term has one leader,
// elected by a majority, and a record that a majority has stored is never lost. Two members may act as
// leader at once, because a deposed leader does not know it yet.
type fleetModel struct {
	*world
	members     []*member
	blocked     map[[2]int]bool // blocked holds pairs of members; the first cannot send to the second.
	unreachable map[[2]int]bool // unreachable holds pairs of a member and a node that are cut off.
	newest      cluster.Epoch   // newest is the latest epoch with an acknowledged write.

	identity     int            // identity counts the recoveries of the fleet.
	formerRecord cluster.Record // formerRecord is the record of the fleet from before the last recovery.
}

// member is one pgherd instance. Durations are readings of its clock.
type member struct {
	id           int
	running      bool
	frozen       bool // frozen is set while the process is suspended, which it does not notice.
	term         int  // term is the latest term that the member has voted in or learned of.
	identity     int  // identity is that of the member's fleet, or dismissed.
	lastContact  time.Duration
	supportedAt  time.Duration // supportedAt is when the member last followed a leader, led, or was not running.
	quietSince   time.Duration // quietSince is supportedAt from before the term followedTerm.
	followedTerm int
	leaseUntil   time.Duration // leaseUntil is when the member's lease expires.
	lastReply    time.Duration // lastReply is when the member last answered a heartbeat.
	snapshot     *cluster.Snapshot
	number       uint64 // number is the sequence number of snapshot.
	settled      uint64
	inFlight     *write

	own    *OwnPrimary    // own is nil unless the member guards the node with its own number.
	record cluster.Record // record is the last one that the member has received.

	isLeader        bool // isLeader is set while the member believes that it is the leader.
	deposed         bool // deposed is set if the member is about to learn of a newer term.
	table           *lease.Table
	state           State // state is the state of the member's engine.
	hasEngine       bool
	pending         []Action
	quiesceDeadline map[uint64]time.Duration // quiesceDeadline is when each operation stops waiting for other members.
}

// dismissed is the identity of a member that has discarded its state and waits to be added.
const dismissed = -1

// write is a client's write that has not been acknowledged yet.
type write struct {
	node       cluster.NodeID
	epoch      cluster.Epoch
	record     int
	replicated bool // replicated is set if enough standbys have the write.
}

const (
	heartbeatInterval = 50 * time.Millisecond
	leaseTime         = 2 * time.Second
	stepDownTime      = leaseTime + 600*time.Millisecond // A leader steps down after this long without a majority.
	quiesceLimit      = 5 * time.Second                  // quiesceLimit is the timeout of Quiesce.
)

var errNoLeader = errors.New("the member is no longer the leader")

func newFleetModel(t *testing.T, name string, members, nodes, acks int, access cluster.Access) *fleetModel {
	f := &fleetModel{world: newWorld(t, name, nodes, acks, access), blocked: map[[2]int]bool{}, unreachable: map[[2]int]bool{}}
	f.config.Members = members
	for i := range members {
		f.members = append(f.members, &member{id: i, running: true, snapshot: f.emptySnapshot()})
	}
	return f
}

func (f *fleetModel) emptySnapshot() *cluster.Snapshot {
	s := NewState(f.config, cluster.Record{Primary: cluster.NoNode}, f.now)
	return s.Snapshot()
}

func (f *fleetModel) clock() time.Duration { return f.now.Sub(epochStart) + time.Hour }

func (f *fleetModel) isActive(m *member) bool { return m.running && !m.frozen }

// connects reports whether the network lets a connect to b.
func (f *fleetModel) connects(a, b *member) bool {
	return f.isActive(a) && f.isActive(b) && (a == b || !f.blocked[[2]int{a.id, b.id}])
}

// reaches reports whether b receives and accepts messages from a.
func (f *fleetModel) reaches(a, b *member) bool {
	return f.connects(a, b) && a.identity == b.identity && a.identity != dismissed
}

// roster returns the members of m's fleet. The former fleet still counts all members.
func (f *fleetModel) roster(m *member) []*member {
	if m.identity != f.identity {
		return f.members
	}
	return slices.DeleteFunc(slices.Clone(f.members), func(o *member) bool { return o.identity != m.identity })
}

func (f *fleetModel) majority(m *member, count int) bool { return 2*count > len(f.roster(m)) }

// record returns the record of m's fleet.
func (f *fleetModel) record(m *member) *cluster.Record {
	if m.identity != f.identity {
		return &f.formerRecord
	}
	return &f.store
}

// dismissFormerMembers makes each member of the former fleet that has contact with the recovered one give
// up its lease and its state.
func (f *fleetModel) dismissFormerMembers() {
	for _, m := range f.members {
		contact := func(o *member) bool { return o.identity == f.identity && f.connects(m, o) && f.connects(o, m) }
		if m.identity != f.identity && m.identity != dismissed && slices.ContainsFunc(f.members, contact) {
			*m = member{id: m.id, running: true, identity: dismissed, snapshot: f.emptySnapshot()}
		}
	}
}

// addDismissedMembers has the leader add the members that wait for that.
func (f *fleetModel) addDismissedMembers() {
	leader := slices.IndexFunc(f.members, func(m *member) bool { return m.isLeader && m.identity == f.identity })
	for _, m := range f.members {
		if m.identity == dismissed && leader >= 0 {
			m.identity = f.identity
			f.members[leader].table.Join(strconv.Itoa(m.id), f.clock())
		}
	}
}

// tick advances the simulation by one heartbeat interval.
func (f *fleetModel) tick() {
	f.now = f.now.Add(heartbeatInterval)
	f.replicate(false)
	f.dismissFormerMembers()
	for _, m := range f.members {
		if !m.running || m.isLeader || m.supportedAt == 0 {
			m.supportedAt = f.clock()
		}
		if f.isActive(m) {
			f.serve(m)
			f.guard(m)
		}
	}
	for _, m := range f.members {
		switch {
		case !f.isActive(m):
		case m.isLeader:
			f.lead(m)
		case f.clock()-m.lastContact > time.Duration(500+50*m.id)*time.Millisecond:
			f.campaign(m)
		}
	}
}

// serve simulates a member's clients. An answer that arrives after the lease has expired is not passed
// on to the client.
func (f *fleetModel) serve(m *member) {
	writes := f.clock() < m.leaseUntil
	if w := m.inFlight; w != nil {
		if writes && w.replicated {
			f.acknowledge(m, w)
		}
		m.inFlight = nil
		return
	}
	m.settled = m.number
	p := m.snapshot.WritableNode()
	if !writes || p == cluster.NoNode || f.unreachable[[2]int{m.id, int(p)}] {
		return
	}
	if n := f.nodes[p]; n.running && n.primary && !n.demoted {
		f.written++
		n.wal = append(n.wal, f.written)
		m.inFlight = &write{p, m.snapshot.Epoch, f.written, f.replicate(true) >= f.acksNeeded(n)}
	}
}

func (f *fleetModel) acknowledge(m *member, w *write) {
	f.newest = max(f.newest, w.epoch)
	if was, ok := f.primaries[w.epoch]; ok && was != w.node {
		f.fail("nodes %d and %d took writes in epoch %d", was, w.node, w.epoch)
	}
	f.primaries[w.epoch] = w.node
	if at := f.primaries[f.newest]; at != w.node {
		f.fail("member %d has a write acknowledged by node %d in epoch %d, after node %d did so in epoch %d", m.id, w.node, w.epoch, at, f.newest)
	}
	f.acked = append(f.acked, w.record)
}

// campaign makes a member request votes. A member that has recently heard from a leader does not vote.
func (f *fleetModel) campaign(m *member) {
	var voters []*member
	term := m.term
	for _, v := range f.members {
		if f.reaches(m, v) && f.reaches(v, m) && !v.isLeader && f.clock()-v.lastContact > 400*time.Millisecond {
			voters, term = append(voters, v), max(term, v.term)
		}
	}
	if !f.majority(m, len(voters)) {
		return
	}
	for _, v := range voters {
		v.term = term + 1
	}
	var others []string
	for _, o := range f.roster(m) {
		if o != m {
			others = append(others, strconv.Itoa(o.id))
		}
	}
	m.isLeader, m.deposed, m.hasEngine, m.pending, m.lastContact = true, false, false, nil, f.clock()
	m.table, m.quiesceDeadline = lease.New(leaseTime, f.clock(), others), map[uint64]time.Duration{}
	m.table.SetQuietSince(m.supportedAt)
	if p, r := m.snapshot, f.record(m); p.Primary != cluster.NoNode && (p.Epoch != r.Epoch || p.Primary != r.Primary || r.Journal != nil) {
		f.publish(m, f.emptySnapshot()) // The snapshot may be out of date.
	}
}

func (f *fleetModel) publish(m *member, s *cluster.Snapshot) { m.snapshot, m.number = s, m.number+1 }

// lead sends one round of heartbeats and then runs the leader's engine.
func (f *fleetModel) lead(m *member) {
	now := f.clock()
	answered := 1
	for _, o := range f.members {
		if o == m || !f.reaches(m, o) {
			continue
		}
		if o.term > m.term || o.isLeader {
			m.deposed, o.deposed = m.deposed || o.term > m.term, o.deposed || o.isLeader && o.term < m.term
			continue
		}
		f.follow(o, m)
		if f.reaches(o, m) {
			answered++
			m.table.RecordReply(strconv.Itoa(o.id), now, o.settled)
			m.table.RecordQuiet(strconv.Itoa(o.id), now-o.quietSince, now)
			if m.hasEngine {
				f.step(m, HealthReported{strconv.Itoa(o.id), f.healthReport(o)})
			}
		}
	}
	m.leaseUntil = max(m.leaseUntil, m.table.Authority(now))
	if f.majority(m, answered) {
		m.lastContact = now
	}
	if m.deposed || now-m.lastContact > stepDownTime {
		m.isLeader, m.hasEngine, m.lastContact = false, false, now
		return
	}
	if !m.hasEngine && now < m.leaseUntil && m.inFlight == nil {
		config := f.config
		config.Members = len(f.roster(m))
		m.hasEngine, m.state = true, NewState(config, *f.record(m), f.now)
		for i := range m.state.nodes {
			m.state.MarkAnswered(cluster.NodeID(i))
		}
	}
	if m.hasEngine {
		f.runEngine(m)
	}
}

// follow applies the leader's heartbeat to member o.
func (f *fleetModel) follow(o, leader *member) {
	now := f.clock()
	if leader.term > o.term {
		o.term, o.lastReply, o.number, o.settled = leader.term, 0, 0, 0
	}
	if o.followedTerm != leader.term {
		o.followedTerm, o.quietSince = leader.term, o.supportedAt
	}
	o.lastContact, o.supportedAt = now, now
	grant := leader.table.Grant(strconv.Itoa(o.id), now)
	if o.number != leader.number {
		o.snapshot, o.number = leader.snapshot, leader.number
	}
	if o.lastReply > 0 && grant > 0 {
		o.leaseUntil = max(o.leaseUntil, o.lastReply+grant)
	}
	o.lastReply = now
}

func (f *fleetModel) healthReport(o *member) HealthReport {
	t := HealthReport{Asked: f.now}
	for i := range f.nodes {
		t.Observations = append(t.Observations, Observation{Began: f.now, Reached: f.reachesNode(o, i), Held: o.holds(i)})
	}
	return t
}

func (f *fleetModel) reachesNode(m *member, node int) bool {
	return f.nodes[node].running && !f.unreachable[[2]int{m.id, node}]
}

// runEngine probes all nodes for the member's engine and executes the resulting actions.
func (f *fleetModel) runEngine(m *member) {
	for i := range f.nodes {
		id := cluster.NodeID(i)
		f.state = m.state
		r := f.report(id)
		if f.unreachable[[2]int{m.id, i}] {
			r = Report{Began: f.now, Outcome: TimedOut, Detail: "timeout"}
		}
		r.Held = m.holds(i)
		f.step(m, Probed{id, r})
	}
	f.step(m, Tick{})
	for todo := m.pending; len(todo) > 0; todo = m.pending {
		m.pending = nil
		waits := 0
		for _, a := range todo {
			if a.Kind == Quiesce && f.mustWait(m, a) {
				m.pending = append(m.pending, a)
				waits++
				continue
			}
			found, err := f.execute(m, a)
			f.step(m, Done{Op: a.Op, Kind: a.Kind, Node: a.Node, Err: err, Result: found})
		}
		if len(m.pending) == waits {
			return
		}
	}
}

// mustWait reports whether a Quiesce must keep waiting, because a member may still write under an older
// snapshot.
func (f *fleetModel) mustWait(m *member, a Action) bool {
	if m.quiesceDeadline[a.Op] == 0 {
		m.quiesceDeadline[a.Op] = f.clock() + quiesceLimit
	}
	return (m.inFlight != nil || len(m.table.Writers(m.number, f.clock())) > 0) && f.clock() < m.quiesceDeadline[a.Op]
}

func (f *fleetModel) execute(m *member, a Action) (Result, error) {
	switch {
	case f.clock() >= m.leaseUntil:
		return Result{}, errNoLeader
	case a.Kind == Quiesce:
		if f.clock() >= m.quiesceDeadline[a.Op] {
			return Result{}, errNoAnswer
		}
		return Result{}, nil
	case f.unreachable[[2]int{m.id, int(a.Node)}] && a.Kind == Fence:
		return Result{}, cluster.ErrHostUnreachable
	case f.unreachable[[2]int{m.id, int(a.Node)}]:
		return Result{}, errNoAnswer
	}
	return f.perform(a)
}

// step feeds one event to the member's engine.
func (f *fleetModel) step(m *member, e Event) {
	if !m.hasEngine {
		return
	}
	before := m.state
	after, actions := Step(before, e, f.now)
	checkInvariants(f.t, before, after)
	m.state = after
	for _, a := range actions {
		switch a.Kind {
		case Publish:
			if after.startupDone || m.snapshot.Primary == cluster.NoNode {
				f.publish(m, a.Snapshot)
			}
		case Reply, Progress, Note, Hook, Probe, Yield, Interrupt:
		case Save:
			f.step(m, Done{Op: a.Op, Kind: Save, Node: a.Node, Err: f.replicateRecord(m, a.Record)})
		default:
			m.pending = append(m.pending, a)
		}
	}
	if now := m.state.Snapshot(); !before.startupDone && m.state.startupDone && !SameSnapshot(m.snapshot, now) {
		f.publish(m, now)
	}
}

// replicateRecord appends a record to the fleet's Raft log. The record may be committed even if the
// leader never learns that a majority has it.
func (f *fleetModel) replicateRecord(m *member, r *cluster.Record) error {
	have, confirmed := 0, 0
	for _, o := range f.members {
		if f.reaches(m, o) && o.term <= m.term {
			have++
			if f.reaches(o, m) {
				confirmed++
			}
		}
	}
	if r.Epoch < f.record(m).Epoch {
		return cluster.ErrStaleEpoch
	}
	if f.majority(m, have) && !m.deposed {
		*f.record(m) = *r
	}
	if !f.majority(m, confirmed) || m.deposed {
		m.deposed = true
		return errNoLeader
	}
	return nil
}

// play executes one line of a schedule:
//
//	kill|start|freeze|thaw MEMBER   acts on the process of member a, b or c
//	block MEMBER MEMBER             drops messages from the first member to the second
//	cut MEMBER MEMBER               drops messages in both directions
//	cut-node MEMBER NODE            cuts the network between a member and a node
//	crash|boot NODE                 kills or starts a node's server
//	stop-streaming NODE             makes a standby receive no more WAL
//	promote NODE                    asks the leader for a switchover
//	promote-externally NODE         promotes a node outside pgherd and repoints the running standbys
//	recover MEMBER                  runs pgherd fleet recover on a stopped member
//	heal                            ends all faults
//	wait DURATION                   lets time pass
func (f *fleetModel) play(line string) {
	words := strings.Fields(line)
	var args []int
	for _, w := range words[1:] {
		if n, err := strconv.Atoi(w); err == nil {
			args = append(args, n)
		} else {
			args = append(args, int(w[0]-'a'))
		}
	}
	switch words[0] {
	case "kill":
		*f.members[args[0]] = member{id: args[0], term: f.members[args[0]].term, identity: f.members[args[0]].identity, snapshot: f.emptySnapshot()}
	case "start":
		f.members[args[0]].running = true
	case "freeze", "thaw":
		f.members[args[0]].frozen = words[0] == "freeze"
	case "block":
		f.blocked[[2]int{args[0], args[1]}] = true
	case "cut":
		f.blocked[[2]int{args[0], args[1]}], f.blocked[[2]int{args[1], args[0]}] = true, true
	case "cut-node":
		f.unreachable[[2]int{args[0], args[1]}] = true
	case "crash":
		f.nodes[args[0]].running = false
	case "boot":
		f.nodes[args[0]].start()
	case "stop-streaming":
		f.nodes[args[0]].cut = true
	case "promote":
		f.request++
		for _, m := range f.members {
			if f.isActive(m) {
				f.step(m, Requested{Number: f.request, Kind: RequestPromote, Node: cluster.NodeID(args[0])})
			}
		}
	case "promote-externally":
		f.promoteExternally(cluster.NodeID(args[0]))
	case "recover":
		f.identity, f.formerRecord = f.identity+1, f.store
		f.members[args[0]].identity = f.identity
	case "heal":
		f.heal()
	case "wait":
		d, err := time.ParseDuration(words[1])
		if err != nil {
			f.t.Fatal(err)
		}
		for end := f.now.Add(d); f.now.Before(end) && !f.failed; {
			f.tick()
		}
	default:
		f.t.Fatalf("unknown command %q", line)
	}
}

func (f *fleetModel) promoteExternally(id cluster.NodeID) {
	n := f.nodes[id]
	if !n.running || n.primary {
		return
	}
	f.forced = true // Commits that the old primary acknowledged may be lost.
	n.startNewTimeline()
	for i, o := range f.nodes {
		if o.running && !o.primary && cluster.NodeID(i) != id {
			o.follows = id
		}
	}
}

func (f *fleetModel) heal() {
	clear(f.blocked)
	clear(f.unreachable)
	for _, m := range f.members {
		m.running, m.frozen = true, false
	}
	for _, n := range f.nodes {
		n.start()
		n.cut = false
	}
}

// isStable reports whether all members can write, and every node is in service or known to need
// recovery.
func (f *fleetModel) isStable() bool {
	for _, m := range f.members {
		if p := m.snapshot.WritableNode(); f.clock() >= m.leaseUntil || p == cluster.NoNode || p != f.store.Primary {
			return false
		}
		// After an external promotion, the administrator must decide which nodes to recover.
		if m.isLeader && m.hasEngine && !f.forced {
			f.state = m.state
			if !f.isHealthy() {
				return false
			}
		}
	}
	return true
}

// run plays a schedule, ends all faults and waits until the fleet is stable.
func (f *fleetModel) run(schedule string) {
	f.play("wait 2s")
	for line := range strings.Lines(schedule) {
		if line = strings.TrimSpace(line); line != "" && !strings.HasPrefix(line, "#") {
			f.play(line)
		}
		if f.failed {
			return
		}
	}
	f.heal()
	for range maxSettleRounds {
		f.addDismissedMembers()
		for _, m := range f.members {
			for _, n := range m.state.nodes {
				if m.hasEngine && n.Detached {
					f.step(m, Requested{Kind: RequestAttach, Node: n.ID})
				}
				if m.hasEngine && f.forced && n.Fault.ambiguous() { // The administrator has made two primaries, and must choose.
					f.step(m, Requested{Kind: RequestPromote, Node: n.ID, Mode: Force})
				}
			}
		}
		f.play("wait 100ms")
		if f.failed || f.isStable() {
			return
		}
	}
	var all []string
	for _, m := range f.members {
		all = append(all, fmt.Sprintf("%d leads %v, until %v: %s, %+v", m.id, m.isLeader, m.leaseUntil-f.clock(), describeSnapshot(m.snapshot), m.state.op))
	}
	f.fail("the fleet does not stabilize:\n%s", strings.Join(all, "\n"))
}

// TestFleetModel plays the regression schedules in testdata/fleet/*.txt and random schedules. It checks
// three properties under any faults of the members, their network and the nodes. No node acknowledges a
// write after another node has done so in a later epoch. No synchronous commit is lost. When all faults
// have ended, all members agree on one primary.
func TestFleetModel(t *testing.T) {
	t.Parallel()
	files, err := filepath.Glob("testdata/fleet/*.txt")
	if err != nil {
		t.Fatal(err)
	}
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, access := range []cluster.Access{cluster.AccessNone, cluster.AccessLocal} {
			newFleetModel(t, file, 3, 3, 0, access).run(string(text))
			newFleetModel(t, file, 3, 3, 1, access).run(string(text))
		}
	}
	first, count := pgtest.Seed(t), pgtest.Rounds(32, 400)
	if raceDetected() {
		count /= 20
	}
	for i := range count {
		c := newScheduleGenerator(first, uint64(i))
		f := newFleetModel(t, c.name, 3+2*(i/4%2), 2+i%2, i/2%2, []cluster.Access{cluster.AccessNone, cluster.AccessLocal}[i/8%2])
		f.config.SelfFence = i/16%2 == 1
		schedule := c.schedule(len(f.members), len(f.nodes))
		f.run(schedule)
		if f.failed {
			t.Errorf("the schedule, of %d members, %d nodes, acks %d, access %v:\n%s", len(f.members), len(f.nodes), f.acks, f.config.Nodes[0].Access, schedule)
			return
		}
	}
}
