package decide

import (
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/report"
)

// Event is an input to Step: Probed, Requested, Canceled, Done, WeightsChanged, DirectoryChanged,
// Configured, HealthReported or Tick.
type Event interface{ event() }

// Probed is a monitor's report.
type Probed struct {
	Node   cluster.NodeID
	Report Report
}

// Requested is a request from a console command or the recovery engine. Exactly one Reply action with
// its Number answers it.
type Requested struct {
	Number uint64
	Kind   RequestKind
	Node   cluster.NodeID
	Mode   Mode               // Mode applies to RequestPromote and RequestUpgrade.
	Step   report.UpgradeStep // Step applies to RequestUpgrade.
	Err    error              // Err is the failure that RequestRecovered or RequestMoved reports, or nil.
	Remove []cluster.NodeID   // Remove lists the nodes that RequestChange removes.
	Add    []cluster.Node     // Add lists the nodes that RequestChange adds.
	Target MoveTarget         // Target describes the new address for RequestMove and RequestMoved.

	Unfinished Unfinished // Unfinished applies to RequestRestart and RequestPromote.
}

// Unfinished says what an operation does about the transactions that do not finish in time.
type Unfinished int

const (
	RetryThenAbort Unfinished = iota // RetryThenAbort aborts them after the last attempt.
	RetryThenFail                    // RetryThenFail fails with ErrOpenTransactions after the last attempt.
	AbortAtOnce                      // AbortAtOnce aborts them after the first attempt.
)

// Canceled withdraws a request whose caller no longer wants it.
type Canceled struct{ Number uint64 }

// RequestKind is the type of a request. The comments give Pgpool-II's equivalent where one exists.
type RequestKind int

const (
	RequestPromote   RequestKind = iota // PROMOTE_NODE_REQUEST
	RequestAttach                       // NODE_UP_REQUEST
	RequestDetach                       // NODE_DOWN_REQUEST
	RequestRecover                      // NODE_RECOVERY_REQUEST: hands the node to the recovery engine
	RequestRecovered                    // RequestRecovered takes the node back from the recovery engine.
	RequestDrain                        // RequestDrain stops new statements from starting on the node.
	RequestDrained                      // RequestDrained ends one RequestDrain.
	RequestChange                       // RequestChange adds and removes nodes.
	RequestRestart                      // RequestRestart stops and starts the node's server.
	// RequestMove begins moving the primary to another address. It is answered once the old address is
	// unused.
	RequestMove
	RequestMoved   // RequestMoved finishes the move once the new address has been announced.
	RequestUpgrade // RequestUpgrade starts, finishes or cancels a major upgrade.
	RequestVacate  // RequestVacate announces that the node's host is shutting down.
	RequestPause   // RequestPause disables automatic failover.
	RequestResume  // RequestResume ends RequestPause.
)

func (k RequestKind) String() string {
	return [...]string{"promote", "attach", "detach", "recover", "recovered", "drain", "drained",
		"change", "restart", "move", "moved", "upgrade", "vacate", "pause", "resume"}[k]
}

// Done is the result of an action.
type Done struct {
	Op     uint64
	Kind   ActionKind
	Node   cluster.NodeID
	Err    error
	Result Result
}

// Result is what an action found out about a node. It may hold a password, so never log it.
type Result struct {
	SystemID   string
	Timeline   cluster.Timeline
	Ancestors  []cluster.Ancestor
	EndUnknown bool // EndUnknown is set if there may be more WAL after Received.
	Received   cluster.LSN
	Replayed   cluster.LSN
	Conninfo   string // Conninfo is the primary_conninfo that Freeze removed.
	Paused     bool   // Paused is set by Collect if replay is paused.
	Delay      time.Duration
	Stores     []StoredWAL // Stores is what each WAL store holds, as returned by Seal.
	// SyncNames is the synchronous_standby_names that PromoteNode set while the node was still in
	// recovery, or "".
	SyncNames string

	// ReplayWaits is set by Repoint if the standby will connect only after a delay, a pause or a query has ended.
	ReplayWaits bool

	NotRetained string      // NotRetained is why RetainWAL has left out a position, or "".
	OldestWAL   cluster.LSN // OldestWAL is the result of FindOldestWAL, or 0 if it is unknown.

	// TakenBack is why a server that runs again has not started with its new parameters, or nil.
	TakenBack error

	Warning string // Warning is for the administrator, even if the action has succeeded. It may be "".
	// ArchiveBacklog is the number of files that wait for the archiver, if that has kept Checkpoint from running.
	ArchiveBacklog int

	Unlogged []string // Unlogged lists some of the primary's unlogged tables, as found by Checkpoint.

	StartBlocked bool     // StartBlocked is set if Stop has made the data directory unusable for a supervisor.
	Differences  []string // Differences lists what Verify has found missing, or could not compare.
}

func (r Result) history() cluster.History {
	return cluster.History{SystemID: r.SystemID, Timeline: r.Timeline, Ancestors: r.Ancestors, End: r.Received, Open: r.EndUnknown}
}

// WeightsChanged sets the nodes' read-balancing weights, indexed by node ID.
type WeightsChanged struct{ Weights []float64 }

// DirectoryChanged gives a node another data directory.
type DirectoryChanged struct {
	Node      cluster.NodeID
	Directory string
}

// Configured replaces the configuration. It does not change the node list.
type Configured struct{ Config Config }

// Tick tells Step that time has passed.
type Tick struct{}

func (Probed) event()           {}
func (Requested) event()        {}
func (Canceled) event()         {}
func (Done) event()             {}
func (WeightsChanged) event()   {}
func (DirectoryChanged) event() {}
func (Configured) event()       {}
func (Tick) event()             {}
