package decide

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
)

// ActionKind is the type of an action that Step requests. The loop executes the first group immediately
// and in order. The second group runs in the background and ends with a Done event.
type ActionKind int

const (
	Publish   ActionKind = iota // Publish makes Snapshot the current snapshot.
	Probe                       // Probe asks Node's monitor to probe immediately.
	Reply                       // Reply answers Request with Err.
	Progress                    // Progress logs Text and sends it to the caller of Request.
	Note                        // Note logs Text as a warning.
	Hook                        // Hook runs Command after earlier hooks have finished.
	Save                        // Save writes Record to the store and yields a Done event.
	Watch                       // Watch starts Node's monitor and poller.
	Unwatch                     // Unwatch stops Node's monitor and poller.
	Yield                       // Yield transfers fleet leadership to Member.
	Interrupt                   // Interrupt asks the running action for which ChangesReceiver is true to end early on Node.

	Seal           // Seal stops the WAL stores from acknowledging WAL under snapshots older than SealCount.
	Freeze         // Freeze stops the WAL receiver of standby Node and keeps it stopped.
	Unfreeze       // Unfreeze lets standby Node stream from To again.
	Collect        // Collect reads the WAL position of a frozen standby, or checks that a new primary is alive.
	Fetch          // Fetch makes the frozen Node get the WAL up to LSN from standby To if it can, and then is like Collect.
	AwaitReplay    // AwaitReplay waits until Node has replayed up to LSN, or all of its WAL.
	Fence          // Fence makes sure that no server runs in Node's data directory.
	FenceByCommand // FenceByCommand runs Command, which must keep Node from accepting writes.
	Checkpoint     // Checkpoint runs CHECKPOINT on Node.
	Flush          // Flush runs a test commit on the primary Node.
	Quiesce        // Quiesce waits until no session uses Node.
	Stop           // Stop does a fast shutdown of Node and finds the end of its WAL.
	Start          // Start starts Node in its previous role.
	SetSyncNames   // SetSyncNames sets synchronous_standby_names on the primary Node to SyncNames.
	ResetSyncNames // ResetSyncNames undoes SetSyncNames on Node.
	CreateSlots    // CreateSlots creates the physical slots Slots on Node, for receivers that are not nodes.
	Restart        // Restart stops and starts Node, and gives a standby time to stream again.
	// Launch starts the stopped server of Node in Role, unless its data directory conflicts with History.
	// With Force, an administrator has asked for it, and only Role is checked.
	Launch
	// Verify compares the upgraded Node, which must belong to History's cluster, with the old standby To.
	Verify
	Revert              // Revert stops a server on Node that is later than Major, and starts that of History's cluster.
	FindOldestWAL       // FindOldestWAL finds where the WAL of Node begins.
	ResetRestoreCommand // ResetRestoreCommand replaces a temporary restore_command with the node's own.
	// ReleaseRewindSlot drops cluster.RewindSlot on Node if it retains too much WAL, or with Force in any case.
	ReleaseRewindSlot
	RetainWAL       // RetainWAL makes cluster.RetentionSlot on Node retain the WAL from the positions Needed, or drops it.
	SetStandbySlots // SetStandbySlots sets synchronized_standby_slots on the primary Node to Slots.
	// Demote makes the primary Node read-only by default, terminates its sessions and finds the end of
	// its WAL.
	Demote
	UndoDemote  // UndoDemote makes a demoted Node writable again.
	PromoteNode // PromoteNode makes standby Node leave recovery.
	Repoint     // Repoint points standby Node at To and waits until it streams.
	Rejoin      // Rejoin starts the stopped Node as a standby of To and waits until it streams.
	Wake        // Wake makes standby Node reconnect to To at once, after it has terminated Senders there.
)

func (k ActionKind) String() string {
	return [...]string{"publish", "probe", "reply", "progress", "note", "hook", "save", "watch", "unwatch", "yield",
		"interrupt", "seal", "freeze", "unfreeze", "collect", "fetch", "await-replay", "fence", "fence-command",
		"checkpoint", "flush", "quiesce", "stop",
		"start", "name", "unname", "keep", "restart", "launch", "verify", "revert", "oldest-wal",
		"reset-restore-command", "release-rewind-slot", "retain-wal",
		"standby-slots", "demote", "reopen", "promote", "repoint", "rejoin", "wake"}[k]
}

// Action is one instruction from Step. Kind determines which fields apply.
type Action struct {
	Kind      ActionKind
	Op        uint64 // Op is the ID of the operation that the action belongs to, or 0.
	Node      cluster.NodeID
	To        cluster.NodeID
	LSN       cluster.LSN
	Force     bool // Force makes Stop fall back to an immediate shutdown.
	Urgent    bool // Urgent makes Repoint terminate the queries that block the replay of Node.
	Patient   bool // Patient says that the failover needs Node, so the action waits for as long as Node makes progress.
	CheckHost bool // CheckHost makes Checkpoint first verify that Node can be stopped.
	Handover  bool // Handover tells Checkpoint that To will be promoted. To must first catch up, unless Force is set.
	// Restarts makes Checkpoint verify that a restart of Node would stop no standby, and Quiesce find the end of
	// its commits.
	Restarts bool
	// MaxBacklog is how many files may wait for the archiver when Checkpoint runs, unless Restarts or Force is set.
	MaxBacklog int
	MinLimits  Limits // MinLimits has the primary's limits if a standby is to be restarted.
	// ReplayAll makes AwaitReplay finish when no more WAL can be replayed, and makes Collect replay all
	// WAL first.
	ReplayAll  bool
	ForUpgrade bool          // ForUpgrade tells Quiesce and Stop that Node will stay down for a major upgrade.
	StayDown   bool          // StayDown makes Rejoin leave the start of Node to the next boot of its host.
	Major      int           // Major is the version of the old cluster, for Revert.
	Delay      time.Duration // Delay is the time to wait before the action starts.
	// Spare is how long Fence waits for a silent Node to answer, and then leaves it running. Without access to the
	// host, Fence does nothing else.
	Spare     time.Duration
	SealCount uint64
	Role      cluster.Role    // Role is the role in which Launch must start Node.
	History   cluster.History // History is the high-water mark, for Launch.
	// MakeWritable tells PromoteNode that Node is read-only by default although the old primary was
	// not.
	MakeWritable bool
	// Store is the WAL store from which AwaitReplay first fetches the WAL that Node lacks, or nil.
	Store *StoredWAL
	// Settings are the values that Node needs to replay, for AwaitReplay, Collect, Repoint and Rejoin.
	Settings map[string]string
	// Conninfo is primary_conninfo from before Freeze, for Unfreeze, Fetch and Repoint. It is "" if unknown.
	Conninfo string
	// Standbys lists all standbys of the failover for Freeze, those whose timeline Launch checks, and those whose
	// slots Repoint leaves on Node.
	Standbys []cluster.NodeID
	Senders  []int // Senders holds the PIDs of WAL senders that Stop, Restart and Wake may terminate.
	// Slots lists the slots that CreateSlots and PromoteNode create, or the former slots that Rejoin and Unwatch drop.
	Slots     []string
	Needed    []cluster.LSN
	Request   uint64
	Text      string // Text is the message of Progress and Note.
	SyncNames string // SyncNames is the synchronous_standby_names that SetSyncNames, PromoteNode and Verify set.
	AppName   string // AppName is the application_name that Rejoin uses if Node has none.
	Member    string // Member is the name of the next leader, for Yield.
	Command   string // Command is the shell command of Hook and FenceByCommand.
	Err       error
	Hook      string // Hook is the name of the setting that Command comes from.
	Record    *cluster.Record
	Snapshot  *cluster.Snapshot
}

// String formats the action for scenario files and debug logs.
func (a Action) String() string {
	switch a.Kind {
	case Publish:
		return "publish " + describeSnapshot(a.Snapshot)
	case Save:
		return "save " + describeRecord(a.Record)
	case Reply:
		return fmt.Sprintf("reply %d: %v", a.Request, a.Err)
	case Progress, Note:
		return a.Kind.String() + " " + a.Text
	case FenceByCommand:
		return fmt.Sprintf("%s %d: %s", a.Kind, a.Node, a.Command)
	case Yield:
		return "yield " + a.Member
	case Hook:
		return fmt.Sprintf("hook %s %d: %s", a.Hook, a.Node, a.Command)
	case Unfreeze, Repoint, Rejoin:
		return fmt.Sprintf("%s %d to %d", a.Kind, a.Node, a.To)
	case Fetch:
		return fmt.Sprintf("%s %d up to %s from %d", a.Kind, a.Node, a.LSN, a.To)
	case Wake:
		if len(a.Senders) > 0 {
			return fmt.Sprintf("%s %d after the end of sender %d", a.Kind, a.Node, a.Senders[0])
		}
	case SetSyncNames:
		return fmt.Sprintf("name %d %q", a.Node, a.SyncNames)
	case SetStandbySlots:
		return fmt.Sprintf("%s %d %s", a.Kind, a.Node, a.Slots)
	case ReleaseRewindSlot:
		if !a.Force {
			return fmt.Sprintf("%s %d if it is too large", a.Kind, a.Node)
		}
	case RetainWAL:
		return fmt.Sprintf("%s %d %s", a.Kind, a.Node, a.Needed)
	case CreateSlots:
		return fmt.Sprintf("keep %d %v", a.Node, a.Slots)
	case AwaitReplay:
		if a.Store != nil {
			return fmt.Sprintf("%s %d %s, and then up to %s from %s", a.Kind, a.Node, a.LSN, a.Store.End, a.Store.Name)
		}
		return fmt.Sprintf("%s %d %s", a.Kind, a.Node, a.LSN)
	case Collect:
		if a.ReplayAll {
			return fmt.Sprintf("%s %d after its replay", a.Kind, a.Node)
		}
	case Launch:
		if len(a.Standbys) > 0 {
			return fmt.Sprintf("%s %d as %s, unless one of %v is on a later timeline", a.Kind, a.Node, a.Role, a.Standbys)
		}
		return fmt.Sprintf("%s %d as %s", a.Kind, a.Node, a.Role)
	case Verify:
		return fmt.Sprintf("%s %d against %d with names %q", a.Kind, a.Node, a.To, a.SyncNames)
	case Seal:
		return fmt.Sprintf("%s %d", a.Kind, a.SealCount)
	case PromoteNode:
		if a.MakeWritable {
			return fmt.Sprintf("%s %d and open it", a.Kind, a.Node)
		}
		if a.SyncNames != "" {
			return fmt.Sprintf("%s %d with names %q", a.Kind, a.Node, a.SyncNames)
		}
	}
	return fmt.Sprintf("%s %d", a.Kind, a.Node)
}

func describeSnapshot(s *cluster.Snapshot) string {
	var b strings.Builder
	fmt.Fprintf(&b, "epoch %d primary %d", s.Epoch, s.Primary)
	if s.Hold == cluster.HoldWrites {
		b.WriteString(" hold")
	}
	if s.FinalWAL.LSN != 0 {
		fmt.Fprintf(&b, " final %s", s.FinalWAL.LSN)
	}
	if s.OnlyStandbys {
		b.WriteString(" only standbys")
	}
	for _, n := range s.Nodes {
		fmt.Fprintf(&b, " | %d %s %s", n.ID, n.Status, n.Role)
		if n.Stuck {
			b.WriteString(" stuck")
		}
		if n.Draining {
			b.WriteString(" draining")
		}
		if n.Reason != "" {
			fmt.Fprintf(&b, " (%s)", n.Reason)
		}
	}
	return b.String()
}

func describeRecord(r *cluster.Record) string {
	var b strings.Builder
	fmt.Fprintf(&b, "epoch %d primary %d", r.Epoch, r.Primary)
	for _, w := range r.Switches {
		fmt.Fprintf(&b, " | %d ended at %s", w.EndedEpoch, w.LSN)
		if w.Complete {
			b.WriteString(" complete")
		}
		if w.Lossless && w.Cause.Kind == string(OpExternal) {
			b.WriteString(" lossless")
		}
		if w.UpgradedFrom != "" {
			fmt.Fprintf(&b, " (cluster %s, now %s)", w.UpgradedFrom, r.SystemIdentifier)
		}
		if w.Presumed {
			b.WriteString(" (presumed)")
		}
	}
	if r.PromotionPending {
		b.WriteString(" promised")
	}
	if w := r.Synchronous; w.Acks > 0 {
		fmt.Fprintf(&b, " | commits on %d of %v", w.Acks, w.Members)
		if w.Others > 0 {
			fmt.Fprintf(&b, " and %d unknown", w.Others)
		}
		if len(w.WALStores) > 0 {
			fmt.Fprintf(&b, " and WAL stores %v", w.WALStores)
		}
	}
	if len(r.AwaitedByDecoding) > 0 {
		fmt.Fprintf(&b, " | awaited %v", r.AwaitedByDecoding)
	}
	if r.KnownPrimaryLSN > 0 {
		fmt.Fprintf(&b, " | lag mark %s", r.KnownPrimaryLSN)
	}
	list := func(label string, ids []cluster.NodeID) {
		if len(ids) > 0 {
			fmt.Fprintf(&b, " | %s %v", label, ids)
		}
	}
	list("detached", r.Detached)
	list("sync names reset", r.SyncNamesCleared)
	list("demoted", r.Demoted)
	list("needs repoint", r.NeedsRepoint)
	list("diverged", r.Diverged)
	list("forked", r.Forked)
	if u := r.Upgrade; u != nil {
		fmt.Fprintf(&b, " | upgrade from %d at %s, paused %v", u.Major, u.Final.LSN, r.FailoverPaused)
	}
	if j := r.Journal; j != nil {
		fmt.Fprintf(&b, " | journal %s %d->%d %s", j.Kind, j.From, j.To, j.Phase)
	}
	return b.String()
}

// actionList collects the actions of one Step, in order.
type actionList []Action

func (l *actionList) emit(a Action) { *l = append(*l, a) }

func (l *actionList) note(format string, args ...any) {
	l.emit(Action{Kind: Note, Text: fmt.Sprintf(format, args...)})
}

func (l *actionList) reply(request uint64, err error) {
	if request != 0 {
		l.emit(Action{Kind: Reply, Request: request, Err: err})
	}
}

// probeOnce requests a probe of a node, unless this step has already done so.
func (l *actionList) probeOnce(p *nodeView) {
	if !slices.ContainsFunc(*l, func(a Action) bool { return a.Kind == Probe && a.Node == p.ID }) {
		l.emit(Action{Kind: Probe, Node: p.ID})
	}
}
