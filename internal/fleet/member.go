package fleet

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/tls"
	"encoding/json"
	"net"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/cluster/statedir"
	"github.com/pgherd/pgherd/internal/report"
	"github.com/pgherd/pgherd/internal/sleep"
)

// Config holds a member's settings.
type Config struct {
	Name string // Name is this member's name.
	// Members maps names to host:port. It bootstraps the fleet and tells a new member which addresses
	// to contact.
	Members map[string]string
	Listen  string // Listen is the listen address, or "" for this member's address in Members.
	Secret  string
	Dir     string        // Dir holds the Raft log. It must not be shared with another member.
	Lease   time.Duration // Lease is fleet.lease in this member's file. See Member.Lease.
	Witness bool          // Witness is set if the member votes but never acts as the leader.

	// Socket is the result of Bind, which the member then owns. If it is nil, the member cannot be taken over.
	Socket *os.File

	network network // network is nil for TCP.
}

// Deps holds a member's dependencies. Lead and Follow run until their contexts end, and never at the
// same time.
type Deps struct {
	Topology *cluster.Topology
	// Store is the local state file, which a pgherd also has without a fleet. A new fleet starts with
	// the newest record among its members' files, and each member keeps its own file up to date.
	Store *statedir.Store
	Nodes func() []cluster.Node // Nodes returns the nodes with the addresses at which this member reaches them.
	// OnSnapshot is called with each snapshot from the leader before it is published. It must not
	// block, and may be nil.
	OnSnapshot func(*cluster.Snapshot)
	Info       func() Info
	// SettingsChanged is called after Member.Settings has changed. It must not block, and may be nil.
	SettingsChanged func()
	// MissedNews is called if the member may have missed an announcement. It must not block, and may be nil.
	MissedNews func()
	// QuiesceNode waits until no session of this member holds a server connection to a node.
	QuiesceNode func(context.Context, cluster.NodeID) error
	Lead        func(context.Context) // Lead makes decisions about the cluster and publishes snapshots in the topology.
	Follow      func(context.Context)
	// Observations returns this member's health check results by node number. ReportObservations
	// receives another member's results on the leader, with the time at which they were requested.
	// Neither may block.
	Observations       func() []Observation
	ReportObservations func(member string, asked time.Time, observations []Observation)
	// LeaderCommand executes a command that a member has passed to CallLeader.
	LeaderCommand func(ctx context.Context, order json.RawMessage, progress func(string)) (any, error)
	// MemberCommand executes a command that a member has passed to CallMember for this member.
	MemberCommand func(ctx context.Context, command json.RawMessage, progress func(string)) (any, error)
	Events        *cluster.Events // Events is shared with all members. It may be nil.
	Address       Address         // Address is the virtual IP that the leader holds, or nil if there is none.
	Log           hclog.Logger
}

// findings is a list of findings in the form in which members exchange it.
type findings []report.Finding

type sentFinding struct {
	Problem string `json:"Text"`
	Hint    string `json:"Hint"`
}

func (fs findings) MarshalJSON() ([]byte, error) {
	var sent []sentFinding
	for _, f := range fs {
		sent = append(sent, sentFinding{f.Problem, f.Hint})
	}
	return json.Marshal(sent)
}

func (fs *findings) UnmarshalJSON(data []byte) error {
	var sent []sentFinding
	err := json.Unmarshal(data, &sent)
	*fs = nil
	for _, f := range sent {
		*fs = append(*fs, report.Finding{Problem: f.Problem, Hint: f.Hint})
	}
	return err
}

// Info is what a member reports about itself.
type Info struct {
	Host       string    `json:"Host"` // Host and Port are the address for clients.
	Port       int       `json:"Port"`
	PID        int       `json:"PID"`
	Version    string    `json:"Version"`
	Clients    int       `json:"Clients"`
	Started    time.Time `json:"Started"`
	Nodes      string    `json:"Nodes"`             // Nodes is the node list in the member's file. It is "" for a witness and for older versions.
	Refused    string    `json:"Refused"`           // Refused says why the leader has not applied the node list in the members' files.
	WALFailure string    `json:"Trouble,omitempty"` // WALFailure says why the member's WAL store is not storing WAL.

	Settings *Settings `json:"Settings,omitempty"` // Settings are those of its file. Older versions do not send them.
	Problems findings  `json:"Problems,omitempty"` // Problems are what its self-checks have found.
	WAL      WALInfo   `json:"WAL,omitzero"`

	// Keys are the values of keys that should be the same in all files, although safety does not depend on that.
	Keys map[string]string `json:"Keys,omitempty"`

	Upgrades    bool `json:"Upgrades,omitempty"`    // Upgrades is set if the member's version knows major upgrades.
	Answers     bool `json:"Answers,omitempty"`     // Answers is set if its version takes questions; see Member.Ask.
	TestsAccess bool `json:"TestsAccess,omitempty"` // TestsAccess is set if the member can test its access to the nodes for the leader.

	// Backends has the process IDs of the member's connections to the primary, in four big-endian bytes each.
	Backends []byte           `json:"Backends,omitempty"`
	OwnNodes []cluster.NodeID `json:"OwnNodes,omitempty"` // OwnNodes lists the nodes that run on its host.

	// AddressError says why the member could not hold the virtual IP.
	AddressError string `json:"AddressError,omitempty"`

	Promises *PromiseInfo `json:"Promises,omitempty"` // Promises is nil for earlier releases.
}

// WALInfo describes a member's WAL store.
type WALInfo struct {
	Slot     string                `json:"Slot"`     // Slot is its replication slot on the primary, if it has one.
	Sealed   uint64                `json:"Sealed"`   // Sealed is the number of the last failover that sealed the store.
	Timeline cluster.Timeline      `json:"Timeline"` // Timeline is the newest timeline that the store has WAL of.
	Clients  []cluster.StoreClient `json:"Clients,omitempty"`
}

// Member is one pgherd process in a fleet. Its methods are safe for concurrent use.
type Member struct {
	Config
	Deps
	Promises *Promises

	node    atomic.Pointer[raftNode] // node is replaced when the member discards its state.
	records *recordFSM
	saved   chan struct{} // saved has one slot and signals that the record has changed.

	tls       *tls.Config
	questions questionConns

	replaced, resumesLead        atomic.Bool   // See takeover.go.
	missedCount, successorMissed atomic.Uint64 // These are the values of SharedLease.Missed that are sent and received.

	stateless atomic.Bool              // stateless is explained in voting.go.
	bestKnown atomic.Pointer[position] // bestKnown is nil unless all other members answer.

	successor   atomic.Pointer[successor] // successor is nil until the member has given up its state.
	lostContact atomic.Pointer[time.Time] // lostContact is Raft's last contact with a leader that this member has given up.

	process    string                    // process is a random name for this process.
	sightings  atomic.Pointer[sightings] // sightings is nil while the agreed addresses are known to work.
	reachedAt  atomic.Pointer[string]    // reachedAt is the last agreed address that has led to this process, or nil.
	originalAt atomic.Pointer[string]    // originalAt is where another process was found to be this member, or nil.

	addressError   atomic.Pointer[string] // addressError is Info.AddressError.
	refusesClients atomic.Bool            // refusesClients is set by RefuseAddress.
	addressFailed  atomic.Int64           // addressFailed is when it last failed to hold the virtual IP, by its clock.

	clock      *clock
	leaseUntil atomic.Int64 // leaseUntil is when this member's lease expires, by clock.
	leaseMu    sync.Mutex   // leaseMu serializes the changes of leaseUntil, and guards revoked.
	revoked    bool         // revoked is set while the member discards its state, and must not accept a lease.
	stopped    atomic.Bool  // stopped is set when Run has returned, after which no lease is renewed.
	leadership atomic.Pointer[leadership]
	// lastNumber is the number of the last snapshot that this member has sent as the leader. It may lead twice in a term.
	lastNumber atomic.Uint64

	addressUntil atomic.Int64   // addressUntil is when the virtual IP is certain to be gone from this host, by clock.
	work         sync.WaitGroup // work tracks the goroutines that publishSnapshot and await start.

	mu       sync.Mutex // mu guards the following fields.
	leading  bool       // leading is set while this member is the leader or its engines are still stopping.
	follower followerState
	// supportedAt is when this member last answered a leader or led. An earlier process may have done so until
	// this one started.
	supportedAt time.Duration
}

// info returns what this member reports about itself.
func (m *Member) info() Info {
	i := m.Info()
	i.Upgrades, i.Answers, i.Promises = true, true, m.Promises.info()
	if i.Settings == nil {
		i.Settings = &Settings{}
	}
	i.Settings.Lease = m.Config.Lease
	if text := m.addressError.Load(); text != nil {
		i.AddressError = *text
	}
	if p, found := m.stateFileProblem(); found {
		i.Problems = append(slices.Clip(i.Problems), p)
	}
	if p, found := m.raft().diskProblem(); found {
		i.Problems = append(slices.Clip(i.Problems), p)
	}
	if p, found := m.copyProblem(); found {
		i.Problems = append(slices.Clip(i.Problems), p)
	}
	return i
}

// Open binds the fleet port and loads the member's Raft state. The caller must then call Run or Close.
// The topology has no primary until the member hears from a leader.
func Open(c Config, d Deps) (*Member, error) {
	m, err := Prepare(c, d)
	if err != nil {
		return nil, err
	}
	if err := m.startRaft(false); err != nil {
		return nil, err
	}
	if m.Address != nil {
		if m.checkAddress() == nil {
			m.dropAddress() // An earlier run of this member may have left the address on the interface.
		}
	}
	return m, nil
}

// Prepare is like Open for a member whose old process still runs. The caller must then call ResumeFrom or Close.
func Prepare(c Config, d Deps) (_ *Member, err error) {
	m := &Member{Config: c.withDefaults(), Deps: d, clock: newClock(timeAsleep), saved: make(chan struct{}, 1), process: rand.Text()}
	m.records = &recordFSM{changed: m.noteSaved, settingsChanged: d.SettingsChanged, record: cluster.Record{Primary: cluster.NoNode}}
	m.Promises = newPromises(m)
	m.tls, err = newTLSConfig(c.Secret)
	m.Topology.HidePrimary(leaseExpiredReason)
	m.Topology.Watch(m.topologyChanged)
	return m, err
}

func (c Config) withDefaults() Config {
	c.Listen = cmp.Or(c.Listen, c.Members[c.Name])
	c.network = cmp.Or[network](c.network, tcpNetwork{c.Socket})
	return c
}

// Close releases what Open has acquired. Run calls it before returning.
func (m *Member) Close() error {
	m.CloseSocket()
	if m.raft() == nil {
		return nil
	}
	return m.raft().close()
}

// Run takes part in the fleet until ctx ends. A leader transfers the leadership before Run returns.
func (m *Member) Run(ctx context.Context) error {
	defer func() {
		if !m.Replaced() {
			m.stopped.Store(true)
			m.CloseSocket()
		}
	}()
	defer m.questions.closeIdle()
	for {
		err := m.runRaft(ctx)
		if err != nil || ctx.Err() != nil {
			return err
		}
		if err := m.discardState(); err != nil {
			return err
		}
	}
}

// runRaft takes part in the fleet until ctx ends or the member's state turns out to be obsolete.
func (m *Member) runRaft(process context.Context) error {
	n := m.raft()
	ctx, end := context.WithCancel(process)
	defer end()
	defer context.AfterFunc(n.obsolete, end)()
	if m.rejoinFormerFleet(ctx) {
		return n.close()
	}
	m.mu.Lock()
	m.supportedAt = m.now()
	m.mu.Unlock()
	var group sync.WaitGroup
	// Keep serving the other members until the handover is done.
	serving, stop := context.WithCancel(context.Background())
	surveyed := make(chan struct{})
	m.resumeLead(ctx)
	group.Go(func() { n.port.run(serving, m.serveConn) })
	group.Go(func() { n.transport.run(serving) })
	group.Go(func() { m.watchAddress(serving) })
	group.Go(func() { m.watchLease(serving) })
	group.Go(func() { m.watchCutOff(serving) })
	group.Go(func() { n.watchDisk(serving) })
	group.Go(func() { m.syncStateFile(serving) })
	group.Go(func() { m.findFleet(serving, sync.OnceFunc(func() { close(surveyed) })) })
	group.Go(func() { m.watchLeader(ctx, surveyed) })
	group.Go(func() { m.Promises.collect(ctx) })
	m.leadOrFollow(ctx)
	if n.obsolete.Err() == nil && !m.Replaced() {
		m.HandOver()
	}
	if process.Err() != nil {
		m.Promises.withdraw()
	}
	stop()
	err := n.close()
	group.Wait()
	m.stopSettling()
	return err
}

// HandOver transfers the leadership to another member if this member is the leader. It then waits up to
// a second to answer the new leader's heartbeat, so that the new leader need not wait for this member
// after it has stopped.
func (m *Member) HandOver() {
	term := m.raft().CurrentTerm()
	if !m.elected() || m.Size() == 1 {
		return
	}
	if err := m.raft().LeadershipTransfer().Error(); err != nil {
		m.Log.Warn("could not transfer the fleet leadership to another member", "error", err)
		return
	}
	for deadline := time.Now().Add(time.Second); !m.followsLaterTerm(term) && time.Now().Before(deadline); {
		time.Sleep(5 * time.Millisecond)
	}
}

// followsLaterTerm reports whether a leader of a later term than the given one has received this member's reply. A
// reply that is only composed would be lost if the member stopped.
func (m *Member) followsLaterTerm(term uint64) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.follower.term > term && m.follower.heard
}

// leadOrFollow acts as the leader whenever Raft has elected this member, and as a follower otherwise,
// until ctx ends.
func (m *Member) leadOrFollow(ctx context.Context) {
	for ctx.Err() == nil {
		following := startTask(ctx, m.Follow)
		m.waitWhile(ctx, func() bool { return !m.elected() })
		following.cancel()
		switch {
		case ctx.Err() != nil:
		case m.Witness:
			m.HandOver()
		default:
			m.setLeading(true)
			term := m.raft().CurrentTerm()
			leading := startTask(ctx, func(ctx context.Context) { m.lead(ctx, term, following.ended) })
			m.waitWhile(leading.ctx, func() bool { return m.elected() && m.raft().CurrentTerm() == term })
			if m.raft().entries.stalled() {
				m.Log.Error("giving up the fleet leadership because a disk write has stalled", "file", m.raft().path)
			}
			leading.cancel()
			<-leading.ended
			m.setLeading(false)
		}
		<-following.ended
	}
}

// elected reports whether Raft has elected this member. With a stalled disk, Raft cannot notice that
// the others have elected a new leader.
func (m *Member) elected() bool {
	return m.raft().State() == raft.Leader && (!m.raft().entries.stalled() || m.Size() == 1)
}

// waitWhile blocks until condition returns false or ctx ends. After a second, it looks less often unless the leader changes.
func (m *Member) waitWhile(ctx context.Context, condition func() bool) {
	for began := time.Now(); condition(); {
		pause := 20 * time.Millisecond
		if time.Since(began) > time.Second {
			pause = sleep.Aligned(100 * time.Millisecond)
		}
		select {
		case <-ctx.Done():
			return
		case <-m.raft().LeaderCh():
		case <-time.After(pause):
		}
	}
}

// task is a function that runs on its own goroutine.
type task struct {
	ctx    context.Context // ctx ends when the task is canceled or its function returns.
	cancel context.CancelFunc
	ended  chan struct{}
}

func startTask(ctx context.Context, f func(context.Context)) task {
	ctx, cancel := context.WithCancel(ctx)
	d := task{ctx, cancel, make(chan struct{})}
	go func() {
		defer close(d.ended)
		defer cancel()
		f(ctx)
	}()
	return d
}

func (t task) stop() {
	t.cancel()
	<-t.ended
}

// setLeading records whether this member is leading. After it stops leading, its sessions may still be
// using the last primary, whatever the snapshot says.
func (m *Member) setLeading(b bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.leading = b
	if !b {
		m.supportedAt = m.now()
	}
	if last, _ := m.records.load(); !b && last.Primary != cluster.NoNode {
		m.follower.addFormerPrimary(last.Primary)
	}
}

// serveConn serves and closes a connection from another member.
func (m *Member) serveConn(ctx context.Context, kind connKind, conn net.Conn) {
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	switch kind {
	case forHeartbeats:
		m.serveHeartbeats(conn)
	case forLeaderCommands:
		m.serveCommand(ctx, conn, m.executeIfLeader)
	case forMemberCommands:
		m.serveCommand(ctx, conn, m.MemberCommand)
	case forQuestions:
		m.serveQuestions(ctx, conn)
	case forIntroductions:
		m.serveIntroduction(conn)
	}
}

// noteSaved wakes syncStateFile. Raft's state machine calls it, so it must not block.
func (m *Member) noteSaved() {
	select {
	case m.saved <- struct{}{}:
	default:
	}
}
