package fleet

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/fleet/lease"
	"github.com/pgherd/pgherd/internal/sleep"
)

// leadership is a member's state during one term as leader.
type leadership struct {
	*Member
	term           uint64
	since          time.Time
	done           <-chan struct{} // done is closed when the leadership has ended.
	followEnded    <-chan struct{} // followEnded is closed when the engines have stopped following.
	saving         slowLock        // saving keeps a change of the settings from overwriting a newer record.
	quiesceWaiters atomic.Int32    // quiesceWaiters counts the callers that are waiting for heartbeat replies.

	changingMembers slowLock // changingMembers keeps a change of address from adding a removed member again.
	relocated       sync.Map // relocated has the names of the members whose new addresses this leader has found by itself.

	fastUntil atomic.Int64 // fastUntil is the time on the member's clock until which heartbeats are sent faster.

	mu       sync.Mutex // mu guards the following fields.
	leases   *lease.Table
	ready    bool   // ready is set once this leader has adopted the snapshot and may grant leases.
	number   uint64 // number identifies snapshot.
	snapshot *cluster.Snapshot
	peers    map[string]*peer // peers is keyed by member name.
}

// peer is the leader's state for another member.
type peer struct {
	name, address string
	wakeup        chan struct{} // wakeup has one slot and triggers an immediate heartbeat.
	stop          context.CancelFunc

	lastReply   heartbeatReply
	lastReplyAt time.Time
	// missed counts the announcements that the member has not confirmed, and informed those of which it knows.
	missed, informed uint64
}

// lead acts as the leader for one term, until ctx ends. Heartbeats start immediately, but the engines
// start only after followEnded is closed, which means that Deps.Follow has returned.
func (m *Member) lead(ctx context.Context, term uint64, followEnded <-chan struct{}) {
	if err := m.await(m.raft().Barrier(2*time.Second), ctx.Done()); err != nil {
		return // Another member has become the leader.
	}
	if err := m.regainVote(); err != nil {
		m.Log.Error("could not save the fleet state", "file", m.raft().path, "error", err)
	}
	r := &leadership{Member: m, term: term, since: time.Now(), done: ctx.Done(), followEnded: followEnded,
		saving: newSlowLock(), changingMembers: newSlowLock(),
		leases: lease.New(m.LongestLease(), m.now(), m.addresses().without(m.Name).names()), peers: map[string]*peer{}}
	m.mu.Lock()
	r.leases.SetQuietSince(m.supportedAt)
	m.mu.Unlock()
	m.Log.Info("became the fleet leader", "name", m.Name, "term", term)
	defer m.Log.Info("no longer the fleet leader", "name", m.Name, "term", term)
	var group sync.WaitGroup
	defer group.Wait()
	ctx, end := context.WithCancel(ctx)
	defer end()
	r.leases.SetLease(m.Lease()) // The table still waits out the longest lease.
	r.syncPeers(ctx, &group)
	m.leadership.Store(r)
	defer m.leadership.Store(nil)
	group.Go(func() { r.syncPeersLoop(ctx, &group) })
	group.Go(func() { r.dismissFormerMembers(ctx) })
	if !r.ensureRecord(ctx) || !r.establishSettings(ctx) || !r.adoptLaterRecord(ctx) {
		return
	}
	r.adoptSnapshot()
	group.Go(func() { r.followFiles(ctx) })
	group.Go(func() { r.renewLease(ctx) })
	group.Go(func() { r.holdAddress(ctx) })
	group.Go(func() {
		r.awaitLaterRecord(ctx)
		end() // The next leadership adopts the record before it starts the engines.
	})
	<-followEnded
	m.waitWhile(ctx, func() bool { return !m.hasLease() }) // Wait for a majority to reply, which is usually quick.
	if ctx.Err() == nil {
		m.Lead(ctx)
	}
}

// syncPeersLoop calls syncPeers periodically until ctx ends.
func (l *leadership) syncPeersLoop(ctx context.Context, group *sync.WaitGroup) {
	for sleep.Period(ctx, l.heartbeatInterval()) {
		l.syncPeers(ctx, group)
	}
}

// syncPeers starts heartbeats to new members and stops heartbeats to members that have left the fleet.
func (l *leadership) syncPeers(ctx context.Context, group *sync.WaitGroup) {
	others := l.addresses().without(l.Name)
	l.mu.Lock()
	defer l.mu.Unlock()
	for name, p := range l.peers {
		if others[name] != p.address { // The member was removed or has a new address.
			p.stop()
			delete(l.peers, name)
			l.leases.Remove(name)
		}
	}
	for name, address := range others {
		if l.peers[name] == nil {
			p := &peer{name: name, address: address, wakeup: make(chan struct{}, 1)}
			var peerCtx context.Context
			peerCtx, p.stop = context.WithCancel(ctx)
			l.peers[name] = p
			l.leases.Join(name, l.now())
			group.Go(func() { l.runHeartbeats(peerCtx, p) })
		}
	}
}

// Hurry speeds up heartbeats for one second, so that the leader gets the other members' observations
// sooner.
func (m *Member) Hurry() {
	if r := m.leadership.Load(); r != nil {
		r.fastUntil.Store(int64(r.now() + time.Second))
		r.wakePeers()
	}
}

// Yield transfers the leadership to the named member. If that fails, this member remains the leader.
func (m *Member) Yield(name string) {
	if err := m.raft().LeadershipTransferToServer(raft.ServerID(name), raft.ServerAddress(m.agreedMembers()[name])).Error(); err != nil {
		m.Log.Warn("could not transfer the fleet leadership; this member remains the leader", "name", name, "error", err)
	}
}

// Authority returns nil if this member is the leader and holds a lease. Otherwise it must not make
// decisions, and the error says so. After a pause of the process, it waits briefly for the lease's renewal.
func (m *Member) Authority() error {
	// The renewal may come from another leader.
	if r := m.leadership.Load(); r == nil || !m.awaitLease() || m.leadership.Load() != r {
		return errLeadershipLost
	}
	return nil
}

// awaitMembers waits until all members have answered this leader, for at most the given time.
func (l *leadership) awaitMembers(ctx context.Context, limit time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	l.waitWhile(ctx, func() bool { return len(l.unreachableMembers(l.agreedMembers())) > 0 })
}

// ensureRecord gives a new fleet its first record, which is the newest one among the members' state
// files. It returns false if ctx ends first.
func (l *leadership) ensureRecord(ctx context.Context) bool {
	lastLogged := ""
	deadline := time.Now().Add(time.Second) // The other members may still be starting.
	for {
		if _, formed := l.records.load(); formed {
			return true
		}
		best, why := l.newestInitialRecord()
		if why == "" {
			if err := l.Save(best); err == nil {
				l.Log.Info("the fleet is formed", "epoch", best.Epoch, "primary", best.Primary)
				return true
			}
		} else if why != lastLogged && time.Now().After(deadline) {
			lastLogged = why
			l.Log.Warn("the fleet is not formed yet: " + why)
		}
		if !sleep.For(ctx, 50*time.Millisecond) {
			return false
		}
	}
}

// newestInitialRecord returns the record with the highest epoch among the members' state files. why is
// set if that record cannot be determined yet.
func (l *leadership) newestInitialRecord() (best cluster.Record, why string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	best = l.Store.Load()
	from := l.Name
	var missing []string
	for _, name := range slices.Sorted(maps.Keys(l.peers)) {
		a := l.peers[name].lastReply
		if a.FileRecord == nil {
			missing = append(missing, name)
			continue
		}
		if a.FileRecord.SystemIdentifier != "" && best.SystemIdentifier != "" && a.FileRecord.SystemIdentifier != best.SystemIdentifier {
			return best, fmt.Sprintf("members %s and %s have the state of different PostgreSQL clusters; move pgherd.state "+
				"away on the member that is wrong, and restart it", from, name)
		}
		if a.FileRecord.Epoch > best.Epoch {
			best, from = *a.FileRecord, name
		}
	}
	if len(missing) > 0 {
		return best, "all members must be up once, because any of them may know which node is the primary; start " + strings.Join(missing, ", ")
	}
	return best, ""
}

// adoptSnapshot makes the previous leader's snapshot this leader's own. If the snapshot may be out of
// date, its primary is removed, so that no member writes until the failover engine publishes a new one.
func (l *leadership) adoptSnapshot() {
	record, _ := l.records.load()
	if p := l.Topology.Published(); p.Primary != cluster.NoNode &&
		(record.Epoch != p.Epoch || record.Primary != p.Primary || record.Journal != nil) {
		next := p.Clone()
		next.Primary = cluster.NoNode
		for i := range next.Nodes {
			next.Nodes[i].Role = cluster.RoleUnknown
		}
		l.Topology.Publish(next)
	}
	l.refreshSnapshot()
	l.mu.Lock()
	l.ready = true
	l.mu.Unlock()
	l.wakePeers()
}

// renewLease extends the leader's own lease until ctx ends.
func (l *leadership) renewLease(ctx context.Context) {
	for {
		l.extendOwnLease()
		if !sleep.Period(ctx, l.Lease()/20) {
			return
		}
	}
}

// extendOwnLease extends the leader's lease as far as the replies of a majority allow. l.mu must not be
// held, because the topology calls its watchers.
func (l *leadership) extendOwnLease() {
	l.mu.Lock()
	ready, until := l.ready, l.leases.Authority(l.now())
	l.mu.Unlock()
	if ready {
		l.extendLease(until)
	}
}

// Load returns the record that the fleet has agreed on.
func (m *Member) Load() cluster.Record {
	r, _ := m.records.load()
	return r
}

// Save commits a record through Raft. It fails unless this member is the leader.
func (m *Member) Save(record cluster.Record) error {
	r := m.leadership.Load()
	if r == nil {
		return errLeadershipLost
	}
	r.saving.Lock()
	defer r.saving.Unlock()
	return r.apply(record, r.records.settings.Load())
}

func (l *leadership) apply(record cluster.Record, settings *agreedSettings) error {
	return l.commit(entry{l.term, record, settings, l.records.rules.Load()})
}

func (l *leadership) commit(e entry) error {
	data, err := json.Marshal(e)
	if err != nil {
		return fmt.Errorf("fleet: %w", err)
	}
	f := l.raft().Apply(data, time.Second)
	if err := l.await(f, l.done); err != nil {
		return fmt.Errorf("could not commit the change to the fleet: %w", err)
	}
	err, _ = f.Response().(error)
	return err
}

// await returns the result of f. If the disk has stalled, it stops waiting when the leadership is over.
func (m *Member) await(f raft.Future, leadershipDone <-chan struct{}) error {
	done := make(chan error, 1)
	m.work.Go(func() { done <- f.Error() })
	select {
	case err := <-done:
		return err
	case <-leadershipDone:
	}
	if m.raft().entries.stalled() {
		return errStalled
	}
	return <-done
}

// topologyChanged sends a newly published snapshot to the followers if this member is the leader. It
// runs on the publisher's goroutine.
func (m *Member) topologyChanged() {
	if r := m.leadership.Load(); r != nil && r.refreshSnapshot() {
		r.wakePeers()
	}
}

// refreshSnapshot gives the topology's current snapshot the next number, if the snapshot has changed.
func (l *leadership) refreshSnapshot() (changed bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	p := l.Topology.Published()
	if p == l.snapshot {
		return false
	}
	l.snapshot = p
	l.number = l.lastNumber.Add(1)
	return true
}

func (l *leadership) wakePeers() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, p := range l.peers {
		select {
		case p.wakeup <- struct{}{}:
		default:
		}
	}
}

// Quiesce waits until no other member can send writes to a node that is not writable in the latest
// snapshot. Each member must have confirmed that snapshot as settled, or its lease must have expired.
func (m *Member) Quiesce(ctx context.Context) error {
	r := m.leadership.Load()
	if r == nil {
		return errLeadershipLost
	}
	r.refreshSnapshot()
	r.mu.Lock()
	number := r.number
	r.mu.Unlock()
	r.quiesceWaiters.Add(1)
	defer r.quiesceWaiters.Add(-1)
	r.wakePeers()
	for {
		r.mu.Lock()
		writers := r.leases.Writers(number, r.now())
		r.mu.Unlock()
		if len(writers) == 0 {
			return nil
		}
		if !sleep.For(ctx, fastHeartbeatInterval) {
			return fmt.Errorf("could not confirm that fleet members %s have stopped writing: %w", strings.Join(writers, ", "), context.Cause(ctx))
		}
	}
}
