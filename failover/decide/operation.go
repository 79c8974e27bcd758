package decide

import (
	"slices"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
)

// OpKind is the type of an operation. Its values are stored in the journal.
type OpKind string

const (
	OpSwitchover OpKind = "promote"
	OpFailover   OpKind = "failover"
	OpRestart    OpKind = "restart" // OpRestart restarts From's server without changing the primary.
	OpMove       OpKind = "move"    // OpMove moves the primary to another address.
	OpUpgrade    OpKind = "upgrade" // OpUpgrade is a part of a major upgrade of From; see step_upgrade.go.
	OpExternal   OpKind = "outside" // OpExternal makes a fleet agree on a primary To that pgherd did not promote.
)

// title returns the name of the operation for messages.
func (k OpKind) title() string {
	switch k {
	case OpSwitchover:
		return "switchover"
	case OpExternal:
		return "change of primary"
	}
	return string(k)
}

// operation is a switchover, failover, restart, move or upgrade that is in progress.
type operation struct {
	ID      uint64
	Kind    OpKind
	Phase   phase
	From    cluster.NodeID
	To      cluster.NodeID // To is the promotion target, or NoNode until one is chosen.
	Force   bool
	Standby bool // Standby is set if OpRestart restarts a standby.
	// LockedOut is set if a forced switchover cannot log in to the host of From.
	LockedOut bool
	// PromoteRepeated is set once the promotion has been given more time.
	PromoteRepeated bool
	Drains          bool   // Drains is set if no new statement may start on From during the operation.
	Request         uint64 // Request is the number of the request to answer, or 0 for an automatic operation.
	Began           time.Time
	AdvancedAt      time.Time // AdvancedAt is Began, or when a replay that the operation waits for last advanced.

	Archiver   archiverWait
	Unfinished Unfinished
	Attempts   int // Attempts counts how often the operation has begun to wait for sessions.

	Pending         []task           // Pending lists the actions that have not finished.
	FreezeTargets   []cluster.NodeID // FreezeTargets lists the standbys whose WAL receivers are to be stopped.
	Frozen          []cluster.NodeID // Frozen lists the standbys whose WAL receivers have stopped.
	Unfrozen        []cluster.NodeID // Unfrozen lists the standbys that answer, but whose WAL receivers have not stopped.
	Sources         []candidate      // Sources has the positions of the standbys that are not frozen.
	Fetched         []cluster.NodeID // Fetched lists the standbys that have been told to fetch WAL from another.
	Candidates      []candidate      // Candidates holds the frozen standbys' WAL positions in a failover.
	ReplayRequested []cluster.NodeID // ReplayRequested lists the standbys that must not be asked again to replay all their WAL.
	Stores          []StoredWAL      // Stores is what the sealed WAL stores hold in a failover.
	Relays          relays           // Relays describes the cascades when the operation began.
	Next            cluster.Record   // Next is the record that phaseEpoch saves.
	MovedNode       cluster.Node     // MovedNode is the node at its new address, for OpMove.
	Final           cluster.FinalWAL // Final follows every commit before the restart of a primary, or is zero if that is unknown.
	Upgrade         upgradeOp
	Err             error       // Err is why stopping the old primary, or the switchover, failed.
	OldEnd          cluster.LSN // OldEnd is the end of the old primary's WAL, or 0 or MaxLSN if unknown.
	CandidateEnd    cluster.LSN // CandidateEnd is the end of the candidate's WAL.

	// Unproven is set if the candidate has not replayed all its WAL, or if a node was promoted outside
	// pgherd.
	Unproven      bool
	FromStaysDown bool // FromStaysDown is set if From is made a standby without being started.
	RejoinFailed  bool // RejoinFailed is set if a node could not follow To.
	Canceled      bool // Canceled is set if the caller has canceled. The rollback starts when the phase ends.
}

// task identifies an action whose Done event is pending.
type task struct {
	Kind ActionKind
	Node cluster.NodeID
}

// candidate is a frozen standby and its WAL position.
type candidate struct {
	Node cluster.NodeID
	Result
	// ProofOnly is set if the standby cannot be promoted. Its position only helps to prove that another
	// standby has every acknowledged commit.
	ProofOnly bool
	// ReplayFailed is set if an earlier attempt to replace this primary has waited in vain for the standby's replay.
	ReplayFailed bool
	// Guessed is set in a preliminary poll if the WAL may extend beyond Received. Only replay can find its end.
	Guessed bool
}

func (o *operation) clone() *operation {
	c := *o
	c.Pending = slices.Clone(o.Pending)
	c.FreezeTargets = slices.Clone(o.FreezeTargets)
	c.Unfrozen, c.Sources = slices.Clone(o.Unfrozen), slices.Clone(o.Sources)
	c.Frozen, c.Fetched = slices.Clone(o.Frozen), slices.Clone(o.Fetched)
	c.ReplayRequested = slices.Clone(o.ReplayRequested)
	c.Candidates = slices.Clone(o.Candidates)
	return &c
}

// hasAllWAL reports whether the candidate has all of the old primary's WAL.
func (o *operation) hasAllWAL() bool {
	return o.CandidateEnd >= o.OldEnd && (o.OldEnd > 0 || o.Kind == OpSwitchover)
}

// controlsNode reports whether o determines node's status, regardless of probe results.
func (o *operation) controlsNode(node cluster.NodeID) bool {
	if o.Phase != phaseRejoin && (node == o.From || node == o.To) {
		return true
	}
	return slices.ContainsFunc(o.Pending, func(t task) bool { return t.Node == node && t.Kind != Save })
}

// awaitsReplayOf reports whether o waits for a standby to replay WAL.
func (o *operation) awaitsReplayOf(id cluster.NodeID) bool {
	return slices.ContainsFunc([]ActionKind{Freeze, Collect, Fetch, AwaitReplay}, func(k ActionKind) bool {
		return slices.Contains(o.Pending, task{k, id})
	})
}

// finishTask removes t from Pending and reports whether it was there.
func (o *operation) finishTask(t task) bool {
	i := slices.Index(o.Pending, t)
	if i < 0 {
		return false
	}
	o.Pending = slices.Delete(o.Pending, i, i+1)
	return true
}
