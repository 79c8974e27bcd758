package decide

import (
	"cmp"
	"slices"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
)

// State holds everything that decisions depend on. It changes only in Step, and in MarkAnswered, Inherit,
// SetMembers and TakeFormerSlots.
type State struct {
	config      Config
	startedAt   time.Time
	startupDone bool // startupDone is set once the first attempt to find the primary has been made.

	systemID  string
	nodes     nodeList
	addresses []string // addresses holds the address of each of nodes, for the saved record.

	epoch            cluster.Epoch
	primary          cluster.NodeID // primary is the primary of this epoch, whether or not it is reachable.
	promotionPending bool           // promotionPending is set until a chosen primary is seen to have left recovery.
	switches         []cluster.Switch
	earlierSwitches  []cluster.Switch // earlierSwitches is explained at cluster.Snapshot.

	op        *operation // op is the operation in progress, or nil.
	lastOp    uint64
	journal   *cluster.JournalEntry
	preflight *preflight // preflight is a PROMOTE request that waits for fresh reports, or nil.
	// upgrade is set while the primary is stopped for a major upgrade. It is never modified in place.
	upgrade *cluster.Upgrade

	standbySlots standbySlots

	primaryRun primaryRun
	wal        walMarks
	sync       syncState
	syncNames  syncNamesState
	stores     storeState
	auto       autoState
	fleet      fleetState
	lastNote   lastNotes
	followed   followState

	onlyStandbys       bool   // onlyStandbys is set if the primary is not among the nodes.
	sawOutsideUpstream bool   // sawOutsideUpstream is set if onlyStandbys rests on a stream from an unlisted server.
	standbysSystem     string // standbysSystem stands in for systemID while pgherd manages such nodes. It is not saved.
}

// primaryRun is what has been observed about the primary's server.
type primaryRun struct {
	readOnly    bool      // readOnly is set if the primary is read-only by default and pgherd did not make it so.
	interrupted bool      // interrupted is set if the primary has had a restart or an outage in this epoch.
	nextClearAt time.Time // nextClearAt is the earliest time for another ClearSlotName.
	returnedAt  time.Time // returnedAt is when the primary last returned after a restart or an outage.
}

// walMarks holds the positions that the primary's WAL is known to have reached.
type walMarks struct {
	highWater cluster.History // highWater is the high-water mark: the WAL that the primary is known to have flushed.
	// highWaterSaved is when the record was last saved, and the end of highWater at that time.
	highWaterSaved timedLSN
	times          cluster.WALTimes
	quiet          quietWAL
	acknowledged   cluster.LSN // acknowledged is how far enough synchronous standbys are known to have flushed.
	nextAckTarget  cluster.LSN // nextAckTarget is an earlier end of highWater, which acknowledged is to reach next.
	// lagMark is where the primary's WAL ended when a standby was last seen to exceed MaximumLag.
	lagMark   cluster.LSN
	lagMarkAt time.Time
}

// syncState says which standbys have the acknowledged commits.
type syncState struct {
	set      cluster.Synchronous // set is the synchronous set that a failover relies on.
	reported cluster.Synchronous // reported is the synchronous set that the primary last reported.
	// unknownSenders holds the PIDs of the primary's WAL senders that serve synchronous standbys not
	// yet matched to a node. The slice is never modified in place.
	unknownSenders []int
	barrier        cluster.LSN // barrier is where the primary's WAL ended when a standby last left the set.
	asynchronous   bool        // asynchronous is set if the primary's commits do not wait by default.
}

// syncNamesState tracks pgherd's own changes of synchronous_standby_names.
type syncNamesState struct {
	change syncChange // change is the change that is in progress.
	// widened is set from the moment that the synchronous set is widened for a new value until the value
	// is written. Each attempt saves the record first, because the save for an earlier attempt may have failed.
	widened bool
	written []string // written lists the values that pgherd has written. Nodes may still have them.
	wait    standbyWait
	lost    string // lost is cluster.Record.LostSyncNames.
}

// storeState is what is known about the WAL stores.
type storeState struct {
	sealCount uint64    // sealCount counts the failovers begun with a WAL store in use. The snapshot publishes it.
	quorumAt  time.Time // quorumAt is when enough WAL stores were last connected to acknowledge commits.
}

// autoState holds the reasons to delay an automatic operation.
type autoState struct {
	paused     bool      // paused is set by PAUSE FAILOVER and disables automatic failover.
	retryAt    time.Time // retryAt is the earliest time for the next automatic operation.
	allDown    bool      // allDown is set if no standby could replace the dead primary because servers were down.
	graceUntil time.Time // graceUntil is when the primary's grace period after allDown ends.
}

// fleetState is what the leader knows about the other fleet members.
type fleetState struct {
	reports map[string]HealthReport // reports holds each member's last report, by name. It is never modified in place.
	// reachedAt is when a member was first known to reach the primary that this one misses.
	reachedAt   time.Time
	nextYieldAt time.Time // nextYieldAt is the earliest time to offer leadership to another member again.
}

// lastNotes holds the last warnings, to suppress repeats.
type lastNotes struct {
	general string // general is the last message of noteOnce.
	rights  string // rights is the last warning about missing privileges.
}

// timedLSN is a position of the primary and when it was seen.
type timedLSN struct {
	at  time.Time
	lsn cluster.LSN
}

// nodeView is what the engine knows about one node.
type nodeView struct {
	cluster.Node
	SlotNumber int // SlotNumber is explained at cluster.Node.WithSlotNumber.
	Status     cluster.Status
	Since      time.Time
	Reason     string
	Detached   bool // Detached is set by DETACH NODE. The node does not return to service automatically.
	// Unrecovered says why the last automatic recovery has left the node down.
	Unrecovered Unrecovered
	Drains      int // Drains counts the commands that wait for the node to become unused.

	Last              Report
	Failures          int       // Failures counts consecutive failed probes.
	FirstFailureBegan time.Time // FirstFailureBegan is when the first consecutive failed probe began.
	FirstFailureEnded time.Time // FirstFailureEnded is when the first consecutive failed probe ended.
	IgnoreBefore      time.Time // IgnoreBefore marks reports that began earlier as stale.
	// SavedConninfo is primary_conninfo from before a failover emptied it. It may hold a password.
	SavedConninfo string
	Diverged      bool // Diverged is set if the node has WAL that is not in the primary's history.
	Forked        bool // Forked is explained at cluster.NodeState.
	// SeenNotAhead is set if the node was seen not to be ahead of the primary since the primary last
	// returned.
	SeenNotAhead   bool
	Fault          fault         // Fault is why the primary cannot be used although it answers.
	AnsweredAt     time.Time     // AnsweredAt is when the last report with the outcome Alive arrived.
	TimelineSince  time.Time     // TimelineSince is when the node was first seen on its current timeline.
	MaxReplayed    cluster.LSN   // MaxReplayed is the highest replay position seen on the current timeline.
	ReplayFailedIn cluster.Epoch // ReplayFailedIn is the last epoch in which a promotion waited in vain for its replay.
	StuckSince     time.Time     // StuckSince is when the primary became unable to write, or zero.
	Flush          flushProgress // Flush is a standby's progress as the primary reports it.
	// NextActionAt is the earliest time for another test commit on a primary, or another attempt to
	// fence a former primary.
	NextActionAt time.Time
	// NeedsRepoint is set when a change of primary has stopped this standby's WAL receiver or could not
	// reach it. It is cleared once the standby streams again.
	NeedsRepoint bool
	EndAtMost    cluster.LSN   // EndAtMost is a limit for its WAL while Last.EndUnknown is set, or 0.
	KeptUpIn     cluster.Epoch // KeptUpIn is the last epoch in which the node was seen to keep up with the primary.
	// Demoted is set if a switchover may have made the node read-only by default, or marked it as a
	// standby (access sql). pgherd sends it no writes until that is undone.
	Demoted bool
	// SyncNamesReset is set once the node's synchronous_standby_names is no longer managed by pgherd.
	SyncNamesReset  bool
	NextResetAt     time.Time // NextResetAt is the earliest time to retry resetting synchronous_standby_names.
	NextSlotCheckAt time.Time // NextSlotCheckAt is the earliest time for another ReleaseRewindSlot.
	NextRepointAt   time.Time // NextRepointAt is the earliest time to retry repointing the node.

	Inherited    bool // See State.Inherit.
	HasAnswered  bool // HasAnswered is set if the node has answered since pgherd started.
	ShuttingDown bool // ShuttingDown is set if the node does not answer and seems to be restarted on purpose.
	Listed       listedAddress
	// StartingSince is when the node was first seen starting or shutting down since it last answered.
	StartingSince time.Time
	LeavingUntil  time.Time // LeavingUntil is when the announcement of a shutdown of its host expires.
	Absence       cluster.Absence
	Launch        launchState
	Retention     retention
	Stall         stall
	Receiver      receiverWork
	Wake          wakeState
	// RestoreReplacedSince is when pgherd first saw a temporary restore_command, or last tried to reset it.
	RestoreReplacedSince time.Time
	// RecentEnds holds a primary's last two WAL end positions, newest first, sampled at least a second
	// apart.
	RecentEnds [2]timedLSN

	Link         link        // Link describes the replication stream that the node receives.
	LastProof    senderProof // LastProof outlasts Link.
	ArchiverOKAt time.Time   // ArchiverOKAt is when the archiver was last seen idle or making progress.
	FollowersAt  time.Time   // FollowersAt is when the node last reported its WAL senders.
	AppName      string      // AppName is the application_name that the node's WAL receiver last used.
	ReceiverSlot string      // ReceiverSlot is the replication slot that the node's WAL receiver last used.
	FormerSlots  []string    // FormerSlots lists the slots that standbys used on this node while it was the primary.
	Standby      standbyRun  // Standby is kept only if another tool manages the cluster.
	Standing     standing    // Standing is kept only if another tool manages the cluster.
	Peer         peerAddress // Peer is the address at which other nodes reach this node.
}

// NewState builds the initial state from the saved record.
func NewState(c Config, r cluster.Record, now time.Time) State {
	r = r.Renumbered(c.Nodes)
	s := State{
		config: c, startedAt: now, systemID: r.SystemIdentifier, addresses: cluster.Addresses(c.Nodes),
		epoch: r.Epoch, primary: r.Primary, promotionPending: r.PromotionPending, switches: r.Switches, journal: r.Journal,
		wal: walMarks{highWater: r.HighWaterMark, highWaterSaved: timedLSN{now, r.HighWaterMark.End},
			acknowledged: r.Acknowledged, lagMark: r.KnownPrimaryLSN},
		sync:      syncState{set: r.Synchronous, asynchronous: r.Asynchronous},
		syncNames: syncNamesState{written: r.WrittenSyncNames, lost: r.LostSyncNames},
		stores:    storeState{sealCount: r.FailoverNumber, quorumAt: now},
		auto:      autoState{paused: r.FailoverPaused && (r.Upgrade == nil || r.Upgrade.WasPaused)},
		upgrade:   r.Upgrade,
	}
	s.wal.times = r.WALTimes
	if c.ByOthers() && r.Epoch == 0 {
		s.earlierSwitches, s.switches = r.Switches, nil
	}
	if r.Epoch == 0 || int(r.Primary) >= len(c.Nodes) {
		s.primary = cluster.NoNode
	}
	if s.primary == cluster.NoNode {
		s.wal.highWater, s.wal.acknowledged, s.upgrade = cluster.History{}, 0, nil
	}
	s.standbySlots = standbySlots{epoch: r.Epoch, awaited: r.AwaitedByDecoding}
	s.followed = followState{id: s.primary, servedAt: now, detached: r.DetachedServers}
	for _, n := range c.Nodes {
		if n.Removed {
			s.nodes = append(s.nodes, removedNode(n, now))
			continue
		}
		v := nodeView{Node: n.WithSlotNumber(r.SlotNumber(n.ID)), SlotNumber: r.SlotNumber(n.ID), Status: cluster.Waiting,
			Since: now, Link: link{From: cluster.NoNode}, NeedsRepoint: slices.Contains(r.NeedsRepoint, n.ID),
			Demoted: slices.Contains(r.Demoted, n.ID), SyncNamesReset: slices.Contains(r.SyncNamesCleared, n.ID),
			Diverged: slices.Contains(r.Diverged, n.ID), Forked: slices.Contains(r.Forked, n.ID), Absence: r.Absences[n.ID]}
		if slices.Contains(r.Detached, n.ID) {
			v.Status, v.Detached, v.Reason = cluster.Down, true, reasonDetached
		}
		s.nodes = append(s.nodes, v)
	}
	return s
}

// MarkAnswered records that a node has answered this process before the State was built.
func (s *State) MarkAnswered(id cluster.NodeID) { s.nodes[id].HasAnswered = true }

// Inherit records the primary that clients are using already, after a takeover or a change of leader.
func (s *State) Inherit(inUse *cluster.Snapshot) {
	isRecorded := s.config.ByOthers() || (inUse.Primary == s.primary && inUse.Epoch == s.epoch)
	if inUse.Primary != cluster.NoNode && int(inUse.Primary) < len(s.nodes) && isRecorded {
		s.nodes[inUse.Primary].Inherited = true
	}
}

// SetMembers sets the size of the fleet, which changes without a reload.
func (s *State) SetMembers(n int) { s.config.Members = n }

// TakeFormerSlots returns the slots that standbys used on a node while it was the primary, and forgets
// them, so that a new slot with one of these names is left alone.
func (s *State) TakeFormerSlots(id cluster.NodeID) (names []string) {
	names, s.nodes[id].FormerSlots = s.nodes[id].FormerSlots, nil
	return names
}

func (s State) clone() State {
	s.nodes = slices.Clone(s.nodes)
	s.switches = slices.Clone(s.switches)
	if s.op != nil {
		s.op = s.op.clone()
	}
	return s
}

// record returns the part of s that must survive a restart.
func (s *State) record() cluster.Record {
	r := cluster.Record{
		SystemIdentifier: s.systemID, Epoch: s.epoch, Primary: s.primary,
		Switches: s.allSwitches(), Nodes: s.addresses, Journal: s.journal, Synchronous: s.sync.set,
		PromotionPending: s.promotionPending, FailoverPaused: s.auto.paused, KnownPrimaryLSN: s.wal.lagMark,
		WrittenSyncNames: s.syncNames.written, FailoverNumber: s.stores.sealCount, HighWaterMark: s.wal.highWater,
		Acknowledged: s.wal.acknowledged, Asynchronous: s.sync.asynchronous, LostSyncNames: s.syncNames.lost,
	}
	r.WALTimes = s.wal.times
	r.SlotNumbers, r.AwaitedByDecoding = s.nodes.slotNumbers(), s.standbySlots.awaitedIn(s.epoch)
	r.Absences = s.nodes.absences()
	if s.config.ByOthers() {
		r.DetachedServers = s.detachedServers()
	}
	if s.upgrade != nil {
		r.Upgrade, r.FailoverPaused = new(*s.upgrade), true
		r.Upgrade.WasPaused = s.auto.paused
	}
	for _, n := range s.nodes {
		if n.isRemoved() {
			continue
		}
		if n.Detached {
			r.Detached = append(r.Detached, n.ID)
		}
		if n.SyncNamesReset {
			r.SyncNamesCleared = append(r.SyncNamesCleared, n.ID)
		}
		if n.Demoted {
			r.Demoted = append(r.Demoted, n.ID)
		}
		if n.NeedsRepoint {
			r.NeedsRepoint = append(r.NeedsRepoint, n.ID)
		}
		if n.Diverged {
			r.Diverged = append(r.Diverged, n.ID)
		}
		if n.Forked {
			r.Forked = append(r.Forked, n.ID)
		}
	}
	return r
}

// Snapshot returns the view of the cluster that is published to the rest of pgherd.
func (s *State) Snapshot() *cluster.Snapshot {
	p := &cluster.Snapshot{Epoch: s.epoch, Primary: s.activePrimary(), Switches: slices.Clone(s.switches),
		FailoverPaused: s.auto.paused, FailoverNumber: s.stores.sealCount,
		SystemID: cmp.Or(s.systemID, s.standbysSystem), ByOthers: s.config.ByOthers(), EarlierSwitches: s.earlierSwitches,
		OnlyStandbys: s.onlyStandbys && s.primary == cluster.NoNode && s.op == nil}
	p.Upgrading, p.FinalWAL = s.upgrade != nil, s.publishedFinalWAL()
	if p.Upgrading || (s.op != nil && s.op.holdsWrites()) {
		p.Hold = cluster.HoldWrites
	}
	for _, n := range s.nodes {
		p.Nodes = append(p.Nodes, s.nodeState(n))
	}
	return p
}

func (s *State) nodeState(n nodeView) cluster.NodeState {
	p := cluster.NodeState{
		Node: n.Node, Status: n.Status, Since: n.Since,
		Reason: n.Reason + n.Launch.reasonSuffix() + n.unrecoveredSuffix(), Detached: n.Detached,
		Draining: n.Drains > 0, Role: s.role(n.ID),
		PGUp: n.Last.Outcome == Alive || n.Last.Outcome == Rejected, Probed: n.Last.Outcome != Unknown,
		PGRole: n.Last.Role, Timeline: n.Last.Timeline, Upstream: cluster.NoNode,
		PeerHost: n.Peer.host, PeerPort: n.Peer.port,
		Major: n.Last.Major, Started: n.Last.Started, Forked: n.Forked, Stuck: n.isStuck(), Moves: n.Last.Moves,
		Foreign:     n.Last.SystemID != "" && s.isForeign(&n),
		NoPositions: n.Last.NoPositions || (s.primary != cluster.NoNode && s.nodes[s.primary].Last.NoPositions),
	}
	p.Stopping = n.Last.Outcome == Starting && !n.Status.InService() && !n.Detached && s.op == nil
	if n.Status == cluster.Waiting && n.Last.Outcome != Alive {
		p.LastError = n.Last.Detail
	}
	if s.isOutdated(&n) {
		p.Foreign, p.Outdated, p.Draining = false, true, n.Status.InService()
	}
	if n.ID == s.primary && n.Last.Outcome == Rejected {
		p.Started = 0 // The primary may restart unseen, and clients must not be locked out along with the health check.
	}
	if f, ok := s.nodes.replicationRow(n, s.primary); ok {
		p.Upstream, p.ReplicationState, p.SyncState = n.Link.From, f.State, f.SyncState
	}
	if s.primary != cluster.NoNode && s.nodes.followsThroughStore(&n, s.primary) {
		p.ReplicationState, p.SyncState = "streaming", "async"
	}
	if s.primary != cluster.NoNode && s.nodes.follows(&n, s.primary) {
		p.Stream = cluster.Stream{PID: n.Last.Receiver.PID, Start: n.Last.Receiver.Start}
	}
	return p
}

func (s *State) role(id cluster.NodeID) cluster.Role {
	switch {
	case s.primary == cluster.NoNode && (s.onlyStandbys || (s.config.ByOthers() && s.startupDone)) &&
		s.nodes[id].Last.Role == cluster.Standby:
		return cluster.Standby
	case s.primary == cluster.NoNode, s.isBeingPromoted(id):
		return cluster.RoleUnknown
	case s.primary == id:
		return cluster.Primary
	}
	return cluster.Standby
}

// isBeingPromoted reports whether id is the next primary but cannot be used yet.
func (s *State) isBeingPromoted(id cluster.NodeID) bool {
	return s.primary == id && s.op != nil && s.op.hidesPrimary() && s.op.To == id && s.op.From != id
}

// activePrimary returns the primary if it can be used now, or NoNode.
func (s *State) activePrimary() cluster.NodeID {
	if s.primary == cluster.NoNode || !s.startupDone || s.upgrade != nil || (s.op != nil && s.op.hidesPrimary()) {
		return cluster.NoNode
	}
	n := s.nodes[s.primary]
	if !n.Status.InService() || n.Last.Role == cluster.Standby || n.Demoted || n.Fault.Kind != faultNone {
		return cluster.NoNode
	}
	return s.primary
}

// isDead reports whether n counts as failed. A refused connection counts at the second probe, a startup
// or shutdown after RestartGrace, and other failures after the configured retries. A primary with a
// failed fault also counts.
func (n *nodeView) isDead(c Config, now time.Time) bool {
	if n.Fault.failed() {
		return true
	}
	switch n.Last.Outcome {
	case Refused:
		return n.Failures >= 2
	case Broken, TimedOut:
		return n.Failures > c.HealthCheck.MaxRetries
	case Starting:
		return n.Failures > 0 && now.Sub(n.FirstFailureBegan) > max(c.RestartGrace, minShutdownGrace)
	}
	return false
}

// minShutdownGrace is the minimum time allowed for a shutdown. A server sends its remaining WAL to the
// standbys before it starts refusing connections.
const minShutdownGrace = time.Second

// hasVerdict reports whether n is known to be either running or dead.
func (n *nodeView) hasVerdict(c Config, now time.Time) bool {
	return n.Last.Outcome == Alive || n.Last.Outcome == Rejected || n.isDead(c, now)
}

// claimsPrimary reports whether n answers as a primary and has no fault that disqualifies it.
func (n *nodeView) claimsPrimary() bool {
	return n.Last.Outcome == Alive && n.Last.Role == cluster.Primary && !n.Fault.failed()
}

// failureReason returns why n counts as dead.
func (n *nodeView) failureReason() string {
	if n.Fault.failed() {
		return n.Fault.Text
	}
	return n.Last.Detail
}

// isLiveStandby reports whether n answers and is in recovery.
func (n *nodeView) isLiveStandby() bool {
	return n.Last.Outcome == Alive && n.Last.Role == cluster.Standby
}

// applyReport updates n with the result of a probe.
func (n *nodeView) applyReport(r Report, now time.Time) {
	good := r.Outcome == Alive || r.Outcome == Rejected
	if n.Last.Outcome == Unknown && r.Outcome.isSilence() {
		n.Failures, n.FirstFailureBegan, n.FirstFailureEnded = r.Earlier.Failures, r.Earlier.Began, r.Earlier.Ended
	}
	if !good && n.Failures == 0 {
		n.FirstFailureBegan, n.FirstFailureEnded = r.Began, now
	}
	n.Failures++
	n.ShuttingDown = !good && (n.ShuttingDown || r.ShuttingDown || (r.Outcome == Starting && !r.Crashed))
	if good {
		n.Failures, n.HasAnswered, n.StartingSince = 0, true, time.Time{}
	} else if r.Outcome == Starting && n.StartingSince.IsZero() {
		n.StartingSince = r.Began
	}
	n.trackStuckWrites(r)
	if r.Partial {
		r.fillFrom(n.Last)
	}
	r.keepTimes(n.Last)
	// Keep the last known facts while the node does not answer.
	if r.Outcome != Alive {
		was := n.Last
		was.Began, was.Outcome, was.Detail, was.Receiver = r.Began, r.Outcome, r.Detail, Receiver{}
		was.Received, was.Damaged, was.Held = max(was.Received, r.Received), r.Damaged, r.Held
		was.LastCommit = r.LastCommit
		r = was
	}
	if r.Timeline != n.Last.Timeline {
		n.TimelineSince, n.MaxReplayed = now, 0
	}
	if r.Role == cluster.Standby {
		n.MaxReplayed = max(n.MaxReplayed, r.Replayed)
	}
	if r.Outcome == Alive {
		n.AnsweredAt = now
	}
	if r.Outcome == Alive && !r.Partial {
		n.FollowersAt = r.Began
	}
	if !r.Archiver.Busy || r.Archiver.Last != n.Last.Archiver.Last {
		n.ArchiverOKAt = r.Began
	}
	if r.Started.Differs(n.Last.Started) {
		n.LeavingUntil = time.Time{}
	}
	if !r.EndUnknown || r.Started.Differs(n.Last.Started) {
		n.EndAtMost = 0
	}
	n.Last = r
	if r.Receiver.Status == "streaming" && r.Receiver.Name != "" {
		n.AppName, n.ReceiverSlot = r.Receiver.Name, r.Receiver.Slot
	}
}
