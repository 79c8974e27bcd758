package cluster

import (
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// NodeState is the state of one node in a Snapshot.
type NodeState struct {
	Node
	Status   Status    `json:"Status"`
	Role     Role      `json:"Role"`     // Role is the role that pgherd assigns to the node.
	Since    time.Time `json:"Since"`    // Since is the time of the last change of Status or Role.
	Reason   string    `json:"Reason"`   // Reason explains the current Status.
	Detached bool      `json:"Detached"` // Detached is set by DETACH NODE. pgherd does not bring such a node back automatically.
	Draining bool      `json:"Draining"` // Draining is set while the node is about to be detached. No new statement starts on it.
	PGUp     bool      `json:"PGUp"`     // PGUp reports whether the last health check found the node up.
	Probed   bool      `json:"Probed"`   // Probed reports whether the node has had a health check.
	PGRole   Role      `json:"PGRole"`   // PGRole is the role that the node itself reported.
	Timeline Timeline  `json:"Timeline"`

	// LastError is why the last health check of a node with the status Waiting has failed, or "".
	LastError string `json:"LastError,omitempty"`
	// Stopping is set if the node is out of service because it refuses new connections, as in a smart shutdown. Its
	// running transactions may finish. The flag is cleared when a failover begins.
	Stopping bool `json:"Stopping,omitempty"`
	// Major is the node's major version, or 0 if it has not answered.
	Major int `json:"Major,omitempty"`
	// Started identifies the server that the health check has examined. Other connections must reach the same one.
	Started ServerStart `json:"Started,omitempty"`
	// Forked is set if the node's WAL differs from the primary's although their timelines agree. This
	// happens when a primary restarts from an old copy of its disk. Only a rebuild repairs such a node.
	Forked bool `json:"Forked,omitempty"`
	// Stuck is set for a standby that answers, but is proven unable to follow the primary by itself.
	Stuck bool `json:"Stuck,omitempty"`
	// Foreign is set if the node has another system identifier than the cluster.
	Foreign bool `json:"Foreign,omitempty"`
	// Outdated is set instead of Foreign if the node has the data of a cluster that a major upgrade has replaced.
	Outdated bool `json:"Outdated,omitempty"`
	// NoPositions is set if the node or the primary refuses the functions that return WAL positions.
	NoPositions bool `json:"NoPositions,omitempty"`
	// Moves counts how often the node's host name has lost an address. Older connections must be retired.
	Moves uint32 `json:"Moves,omitempty"`

	// Upstream is the primary or standby from which this standby streams. It is NoNode if unknown.
	Upstream NodeID `json:"Upstream"`
	// Stream identifies the stream by which this standby gets the primary's WAL, directly or through
	// other standbys.
	Stream           Stream `json:"Stream"`
	ReplicationState string `json:"ReplicationState"` // ReplicationState is pg_stat_replication.state on Upstream, or "" if unknown.
	SyncState        string `json:"SyncState"`        // SyncState is pg_stat_replication.sync_state on Upstream.

	// PeerHost and PeerPort are the address at which other nodes reach this node. PeerHost is "" if
	// they use Host. See host.ForPeers.
	PeerHost string `json:"PeerHost"`
	PeerPort int    `json:"PeerPort"`
}

// IsStandbyInUse reports whether the node is a standby on which new reads may start, freshness and weight aside.
func (n *NodeState) IsStandbyInUse() bool {
	return n.Role == Standby && n.Status.InService() && !n.Draining
}

// Switch records a change of primary: the epoch that ended, and the LSN at which the new primary took
// over the old primary's WAL.
type Switch struct {
	EndedEpoch Epoch `json:"Ended"`    // EndedEpoch is the epoch that ended.
	LSN        LSN   `json:"LSN"`      // LSN is the switch point. The old primary's WAL after it was lost.
	Complete   bool  `json:"Complete"` // Complete means that no WAL was lost, because the old primary had shut down cleanly.
	// Lossless means that no acknowledged commit was lost, because commits waited for synchronous
	// standbys.
	Lossless bool `json:"Lossless,omitempty"`
	// Presumed means that Complete and Lossless rest on the last health checks instead of a proof, because
	// another tool made the change or FORCE skipped the proof. They then spare sessions an error, but are never
	// reported as facts.
	Presumed bool  `json:"Presumed,omitempty"`
	Cause    Cause `json:"By,omitzero"`
	// Loss is what is known about a switch that is neither Complete nor Lossless.
	Loss Loss       `json:"Loss,omitempty"`
	Lost LossExtent `json:"Lost,omitzero"`

	// Timeline and Started describe the old primary. They are zero if it was never seen.
	Timeline Timeline    `json:"Timeline,omitempty"`
	Started  ServerStart `json:"Started,omitempty"`

	// UpgradedFrom is the old system identifier if a major upgrade ended the epoch. Positions before and after
	// such a switch cannot be compared.
	UpgradedFrom string `json:"UpgradedFrom,omitempty"`
}

// FindAbandoningSwitch returns the change of primary by which pgherd itself abandoned the WAL after
// fork on a timeline.
func FindAbandoningSwitch(switches []Switch, timeline Timeline, fork LSN) (Switch, bool) {
	for _, w := range slices.Backward(switches) {
		if w.UpgradedFrom != "" {
			break
		}
		byPgherd := w.Cause.Kind == "failover" || w.Cause.Kind == "promote"
		if byPgherd && ((w.Timeline == timeline && w.LSN <= fork) || (w.Timeline == 0 && w.LSN == fork)) {
			return w, true
		}
	}
	return Switch{}, false
}

// Hold says whether sessions must hold back their writes.
type Hold int

const (
	HoldNone   Hold = iota
	HoldWrites      // HoldWrites makes writes wait for the next primary during a switchover.
)

// Snapshot is an immutable view of the cluster at one moment. A later snapshot may have more nodes, but
// never fewer. A node that was removed from the configuration stays with the status Unused, because
// sessions may still be connected to it. Its ID is not reused until they have left.
type Snapshot struct {
	Generation     uint64      `json:"Generation"` // Generation is incremented by every Publish.
	Epoch          Epoch       `json:"Epoch"`
	Primary        NodeID      `json:"Primary"` // Primary is NoNode while there is no primary.
	Hold           Hold        `json:"Hold"`
	FailoverPaused bool        `json:"Paused"` // FailoverPaused is set by PAUSE FAILOVER. No failover starts automatically while it is set.
	Nodes          []NodeState `json:"Nodes"`
	Switches       []Switch    `json:"Switches"` // Switches lists the changes of primary, oldest first.

	// FailoverNumber counts the failovers that have started. During a failover, each WAL store promises
	// not to acknowledge WAL on the basis of a snapshot with a lower number.
	FailoverNumber uint64 `json:"Sealed,omitempty"`

	// SystemID is the cluster's system identifier, or "" if it is not known.
	SystemID string `json:"SystemID,omitempty"`
	// ByOthers is set if another tool manages the cluster (failover.by: others).
	ByOthers bool `json:"ByOthers,omitempty"`
	// EarlierSwitches lists the changes that earlier processes have followed. They are only reported, and say nothing
	// about the sessions of this one.
	EarlierSwitches []Switch `json:"-"`
	// OnlyStandbys is set if the configuration lists no primary, so that nothing waits for one.
	OnlyStandbys bool `json:"OnlyStandbys,omitempty"`

	// Upgrading is set while the primary is stopped for a major upgrade.
	Upgrading bool `json:"Upgrading,omitempty"`
	// FinalWAL is set during an upgrade, for as long as no process can write. It then stands in for the
	// primary's position.
	FinalWAL FinalWAL `json:"FinalWAL,omitzero"`

	// PrimaryHidden is set if the primary is hidden because this member of a fleet has no lease.
	PrimaryHidden bool `json:"-"`
	holdsPrimary  bool // holdsPrimary and heldPrimary are the result of HeldPrimary.
	heldPrimary   NodeID
}

// At returns the state of a node. It reports a node that is not in the snapshot as Unused.
func (s *Snapshot) At(id NodeID) *NodeState {
	if id < 0 || int(id) >= len(s.Nodes) {
		return &NodeState{Node: Node{ID: id}, Upstream: NoNode}
	}
	return &s.Nodes[id]
}

// ConfiguredNodes returns all nodes except those that were removed from the configuration.
func (s *Snapshot) ConfiguredNodes() []NodeState {
	isRemoved := func(n NodeState) bool { return n.Status == Unused }
	if !slices.ContainsFunc(s.Nodes, isRemoved) {
		return s.Nodes
	}
	return slices.DeleteFunc(slices.Clone(s.Nodes), isRemoved)
}

// Clone returns a copy whose nodes may be changed and published.
func (s *Snapshot) Clone() *Snapshot {
	c := *s
	c.Nodes = slices.Clone(s.Nodes)
	c.Switches = slices.Clone(s.Switches)
	return &c
}

// WritableNode returns the node that currently accepts writes, or NoNode.
func (s *Snapshot) WritableNode() NodeID {
	if s.Hold == HoldWrites {
		return NoNode
	}
	return s.Primary
}

// KeepsAllWALOf reports whether the changes of primary since an epoch are proven to have lost no WAL.
func (s *Snapshot) KeepsAllWALOf(epoch Epoch) bool {
	for ; epoch < s.Epoch; epoch++ {
		if w, known := s.SwitchAfter(epoch); !known || !w.Complete || w.Presumed {
			return false
		}
	}
	return true
}

// TranslateToken translates a token into the current epoch. It returns false if the token lies beyond
// the end of its epoch, which means that data the session has seen was lost. If syncCommitsOnly is set,
// the session has seen only commits that waited for synchronous standbys, so a lossless switch does not
// invalidate its token.
func (s *Snapshot) TranslateToken(t Token, syncCommitsOnly bool) (Token, bool) {
	for _, w := range s.Switches {
		if w.UpgradedFrom != "" && w.EndedEpoch >= t.Epoch {
			t.LSN = 0 // Every node of the new cluster has all data of the old one.
		}
		// A known position beyond the switch point refutes the presumption that nothing was lost.
		complete := w.Complete && (!w.Presumed || t.LSN == MaxLSN)
		if w.EndedEpoch < t.Epoch || complete || t.LSN <= w.LSN {
			continue
		}
		if !w.KeepsSyncCommits() || !syncCommitsOnly {
			return t, false
		}
		t.LSN = w.LSN
	}
	return Token{Epoch: s.Epoch, LSN: t.LSN}, true
}

// SwitchAfter returns the change of primary that has ended an epoch. found is false if it is not remembered.
func (s *Snapshot) SwitchAfter(epoch Epoch) (w Switch, found bool) {
	i := slices.IndexFunc(s.Switches, func(w Switch) bool { return w.EndedEpoch == epoch })
	if i < 0 {
		return Switch{}, false
	}
	return s.Switches[i], true
}

// KnownToLack reports whether a change of primary is known to have lost WAL before a position.
func (s *Snapshot) KnownToLack(t Token) bool {
	return t.LSN != MaxLSN && slices.ContainsFunc(s.Switches, func(w Switch) bool {
		lostWAL := w.Loss == LostWAL || w.Loss == LostCommits
		return lostWAL && w.EndedEpoch >= t.Epoch && w.LSN < t.LSN
	})
}

// StoppingPrimary returns the primary that is out of service because it is Stopping, or NoNode.
func (s *Snapshot) StoppingPrimary() NodeID {
	for i := range s.Nodes {
		if n := &s.Nodes[i]; n.Stopping && n.Role == Primary {
			return n.ID
		}
	}
	return NoNode
}

// IsPrimaryOrStopping reports whether a node is the primary, in service or Stopping. Either can still commit.
func (s *Snapshot) IsPrimaryOrStopping(id NodeID) bool {
	return id == s.Primary || id == s.StoppingPrimary()
}

// Topology publishes Snapshots of the cluster and holds each node's Position. All methods are safe for
// concurrent use. Publish and RecordSample call the watchers on the caller's goroutine, so watchers
// must return quickly.
type Topology struct {
	current      atomic.Pointer[Snapshot]
	positions    [FormerNode + 1]Position
	lastPrimary  atomic.Pointer[Sample] // lastPrimary is the newest sample of a primary.
	endedPrimary atomic.Pointer[Sample] // endedPrimary is the last sample of the primary before that of lastPrimary.
	receivers    atomic.Pointer[Receivers]
	pollRequests pollRequests
	history      pollHistory

	// proofRequests has one slot, which is full while a request for a Visibility is pending.
	proofRequests chan struct{}
	createdAt     time.Time

	mu        sync.Mutex // mu serializes publishing and guards the fields below.
	published *Snapshot  // published is the newest snapshot. current is the same, or a copy with the primary hidden.
	hiding    primaryHiding
	watchers  []func()
}

// NewTopology returns a Topology without a primary, in which every configured node is Waiting and has
// an unknown role.
func NewTopology(nodes []Node, now time.Time) *Topology {
	first := &Snapshot{Primary: NoNode}
	for _, n := range nodes {
		state := NodeState{Node: n, Status: Waiting, Since: now, Upstream: NoNode}
		if n.Removed {
			state.Status = Unused
		}
		first.Nodes = append(first.Nodes, state)
	}
	b := &Topology{proofRequests: make(chan struct{}, 1), createdAt: now}
	b.pollRequests.init()
	b.published = first
	b.current.Store(first)
	return b
}

// Current returns the newest snapshot. It never returns nil.
func (t *Topology) Current() *Snapshot { return t.current.Load() }

// Publish makes s the current snapshot, sets its Generation and notifies the watchers. The caller must
// not change s afterwards.
func (t *Topology) Publish(s *Snapshot) {
	t.mu.Lock()
	s.Generation = t.current.Load().Generation + 1
	for _, n := range s.Nodes {
		if n.Started.Differs(t.published.At(n.ID).Started) {
			t.ForgetPosition(n.ID, time.Now())
		}
	}
	t.published = s
	t.current.Store(t.hiding.apply(s))
	t.mu.Unlock()
	t.notify()
}

// Watch registers f to be called whenever the current snapshot, a sample or a Visibility is
// stored.
func (t *Topology) Watch(f func()) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.watchers = append(slices.Clone(t.watchers), f)
}

func (t *Topology) notify() {
	t.mu.Lock()
	watchers := t.watchers
	t.mu.Unlock()
	for _, f := range watchers {
		f()
	}
}

// ErrReadOnly means that the node that pgherd takes for the primary has refused a write.
var ErrReadOnly = errors.New("the primary refused a write as read-only")

// CatalogNode returns the node from which to read catalogs and accounts: the primary, or a standby in
// service if the configuration lists only standbys. It returns NoNode if there is none.
func (s *Snapshot) CatalogNode() NodeID {
	if s.OnlyStandbys {
		for _, n := range s.Nodes {
			if n.Role == Standby && n.Status.InService() {
				return n.ID
			}
		}
	}
	return s.Primary
}

// PrimaryFirst returns the nodes in service. The primary comes first, because only it is certain to know
// the latest changes.
func (s *Snapshot) PrimaryFirst() (nodes []Node) {
	for _, n := range s.Nodes {
		switch {
		case !n.Status.InService():
		case n.ID == s.Primary:
			nodes = slices.Insert(nodes, 0, n.Node)
		default:
			nodes = append(nodes, n.Node)
		}
	}
	return nodes
}
