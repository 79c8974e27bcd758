package decide

import (
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
)

// Options is the type of Action.Options. Each type below says which kinds of action have it.
type Options interface{ isFor(ActionKind) bool }

// OptionsOf returns the options of an action, or the zero value if it has none of type T.
func OptionsOf[T Options](a Action) T {
	o, _ := a.Options.(T)
	return o
}

// YieldOptions belongs to Yield.
type YieldOptions struct {
	Member string // Member is the name of the next leader.
}

// CommandOptions belongs to Hook and FenceByCommand.
type CommandOptions struct {
	Command string // Command is run by a shell.
	Setting string // Setting is the name of the setting that a hook comes from.
}

// UnwatchOptions belongs to Unwatch.
type UnwatchOptions struct{ DropsRetentionSlot bool }

// SealOptions belongs to Seal.
type SealOptions struct{ Count uint64 }

// FreezeOptions belongs to Freeze.
type FreezeOptions struct {
	Standbys []cluster.NodeID // Standbys lists all standbys that the failover freezes.
	// MayKeepReceiver leaves a node alone whose WAL receiver is running. The result is then ErrStillReceiving.
	MayKeepReceiver bool
}

// ReplayOptions belongs to AwaitReplay and Collect.
type ReplayOptions struct {
	LSN cluster.LSN
	// All makes AwaitReplay finish when no more WAL can be replayed, and makes Collect replay all WAL first.
	All      bool
	Store    *StoredWAL        // Store is the WAL store from which the node first fetches the WAL that it lacks, or nil.
	Settings map[string]string // Settings are the values that the node needs to replay.
}

// FollowOptions belongs to the actions that make a standby stream from To: Unfreeze, Fetch, Repoint and Rejoin.
type FollowOptions struct {
	Conninfo  string            // Conninfo is primary_conninfo from before Freeze, or "" if that is unknown.
	AppName   string            // AppName is the application_name to use if the node has none.
	SyncNames string            // SyncNames is the upstream's synchronous_standby_names, for Rejoin.
	Settings  map[string]string // Settings are the values that the node needs to replay.
	UpTo      cluster.LSN       // UpTo is where Fetch ends.
	Urgent    bool              // Urgent terminates the queries that block the node's replay.
	// EndsReceiver makes Repoint terminate a WAL receiver that Freeze has left connected to the old primary.
	EndsReceiver bool
	StayDown     bool // StayDown makes Rejoin leave the start of the node to the next boot of its host.

	FormerSlots []string         // FormerSlots lists the slots that the node had as the primary, and must drop.
	Cascading   []cluster.NodeID // Cascading lists the standbys whose slots stay on the node.
}

// FenceOptions belongs to Fence.
type FenceOptions struct {
	// Spare is how long Fence waits for a silent node to answer, and then leaves it running. Without access to the
	// host, Fence does nothing else.
	Spare time.Duration
}

// CheckpointOptions belongs to Checkpoint, if that is the first step of a switchover or a restart.
type CheckpointOptions struct {
	CheckHost bool // CheckHost first verifies that the node can be stopped.
	Handover  bool // Handover says that To will be promoted, and must first catch up.
	Restarts  bool // Restarts verifies that a restart of the node would stop no standby.
	Hurried   bool // Hurried waits neither for To nor for the archiver.
	// MaxBacklog is how many files may wait for the archiver, unless Restarts or Hurried is set.
	MaxBacklog int
	MinLimits  Limits // MinLimits has the primary's limits if a standby is to be restarted.
	// Slots lists slots that the promotion of To needs. Creating them now shortens the pause of writes.
	Slots []string
}

// QuiesceOptions belongs to Quiesce.
type QuiesceOptions struct {
	FindsEnd bool // FindsEnd also finds the end of the sessions' commits, so that standbys can serve reads meanwhile.
}

// StopOptions belongs to Stop and Restart.
type StopOptions struct {
	Senders        []int // Senders holds the PIDs of the WAL senders that may be terminated.
	MayBeImmediate bool  // MayBeImmediate makes Stop fall back to an immediate shutdown.
	ForUpgrade     bool  // ForUpgrade says that the node will stay down for a major upgrade.
}

// WakeOptions belongs to Wake.
type WakeOptions struct {
	Sender int // Sender is the PID of the node's former WAL sender on To, or 0.
}

// LaunchOptions belongs to Launch.
type LaunchOptions struct {
	Role      cluster.Role
	Requested bool             // Requested is set if an administrator has asked for the start. Only Role is checked then.
	History   cluster.History  // History is the high-water mark.
	Unseen    []cluster.NodeID // Unseen lists the nodes that must not be on a later timeline.
}

// VerifyOptions belongs to Verify.
type VerifyOptions struct {
	SystemID          string // SystemID identifies the upgraded cluster.
	SyncNames         string // SyncNames is the synchronous_standby_names to set if the node is accepted.
	AcceptDifferences bool
}

// RevertOptions belongs to Revert. It describes the cluster from before the upgrade.
type RevertOptions struct {
	SystemID string
	Major    int
}

// PromoteOptions belongs to PromoteNode.
type PromoteOptions struct {
	SyncNames         string   // SyncNames is the synchronous_standby_names to set first, or "".
	SyncNamesOptional bool     // SyncNamesOptional continues if SyncNames cannot be set.
	Slots             []string // Slots lists the slots to create first.
	MakeWritable      bool     // MakeWritable says that the node is read-only by default, although the old primary was not.
}

// SyncNamesOptions belongs to SetSyncNames.
type SyncNamesOptions struct{ Names string }

// SlotOptions belongs to CreateSlots and SetStandbySlots.
type SlotOptions struct{ Slots []string }

// ReleaseOptions belongs to ReleaseRewindSlot.
type ReleaseOptions struct {
	Unneeded bool // Unneeded drops the slot however little WAL it retains.
}

// RetainOptions belongs to RetainWAL.
type RetainOptions struct {
	Needed []cluster.LSN // Needed has the positions from which standbys need WAL.
	// NoCreate leaves a missing slot missing. On the primary, that slot may be the only reason for Needed, and an
	// administrator may have dropped it since the last report.
	NoCreate bool
}

func (YieldOptions) isFor(k ActionKind) bool      { return k == Yield }
func (CommandOptions) isFor(k ActionKind) bool    { return k == Hook || k == FenceByCommand }
func (UnwatchOptions) isFor(k ActionKind) bool    { return k == Unwatch }
func (SealOptions) isFor(k ActionKind) bool       { return k == Seal }
func (FreezeOptions) isFor(k ActionKind) bool     { return k == Freeze }
func (ReplayOptions) isFor(k ActionKind) bool     { return k == AwaitReplay || k == Collect }
func (FenceOptions) isFor(k ActionKind) bool      { return k == Fence }
func (CheckpointOptions) isFor(k ActionKind) bool { return k == Checkpoint }
func (QuiesceOptions) isFor(k ActionKind) bool    { return k == Quiesce }
func (StopOptions) isFor(k ActionKind) bool       { return k == Stop || k == Restart }
func (WakeOptions) isFor(k ActionKind) bool       { return k == Wake }
func (LaunchOptions) isFor(k ActionKind) bool     { return k == Launch }
func (VerifyOptions) isFor(k ActionKind) bool     { return k == Verify }
func (RevertOptions) isFor(k ActionKind) bool     { return k == Revert }
func (PromoteOptions) isFor(k ActionKind) bool    { return k == PromoteNode }
func (SyncNamesOptions) isFor(k ActionKind) bool  { return k == SetSyncNames }
func (SlotOptions) isFor(k ActionKind) bool       { return k == CreateSlots || k == SetStandbySlots }
func (ReleaseOptions) isFor(k ActionKind) bool    { return k == ReleaseRewindSlot }
func (RetainOptions) isFor(k ActionKind) bool     { return k == RetainWAL }

func (FollowOptions) isFor(k ActionKind) bool {
	return k == Unfreeze || k == Fetch || k == Repoint || k == Rejoin
}
