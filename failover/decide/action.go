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
	Hook                        // Hook runs a command after earlier hooks have finished.
	Save                        // Save writes Record to the store and yields a Done event.
	Watch                       // Watch starts Node's monitor and poller.
	Unwatch                     // Unwatch stops Node's monitor and poller.
	Yield                       // Yield transfers fleet leadership to another member.
	Interrupt                   // Interrupt asks the running action for which ChangesReceiver is true to end early on Node.

	Seal                // Seal stops the WAL stores from acknowledging WAL under snapshots older than a count.
	Freeze              // Freeze stops the WAL receiver of standby Node and keeps it stopped.
	Unfreeze            // Unfreeze lets standby Node stream from To again.
	Collect             // Collect reads the WAL position of a frozen standby, or checks that a new primary is alive.
	Fetch               // Fetch makes the frozen Node get WAL from standby To if it can, and then is like Collect.
	AwaitReplay         // AwaitReplay waits until Node has replayed up to a position, or all of its WAL.
	Fence               // Fence makes sure that no server runs in Node's data directory.
	FenceByCommand      // FenceByCommand runs a command, which must keep Node from accepting writes.
	Checkpoint          // Checkpoint runs CHECKPOINT on Node.
	Flush               // Flush runs a test commit on the primary Node.
	Quiesce             // Quiesce waits until no session uses Node.
	Stop                // Stop does a fast shutdown of Node and finds the end of its WAL.
	Start               // Start starts Node in its previous role.
	SetSyncNames        // SetSyncNames sets synchronous_standby_names on the primary Node.
	ResetSyncNames      // ResetSyncNames undoes SetSyncNames on Node.
	CreateSlots         // CreateSlots creates the physical slots on Node, for receivers that are not nodes.
	Restart             // Restart stops and starts Node, and gives a standby time to stream again.
	Launch              // Launch starts the stopped server of Node, unless its data directory conflicts with the cluster's history.
	Verify              // Verify compares the upgraded Node with the old standby To.
	Revert              // Revert stops an upgraded server on Node, and starts that of the old cluster.
	FindOldestWAL       // FindOldestWAL finds where the WAL of Node begins.
	ResetRestoreCommand // ResetRestoreCommand replaces a temporary restore_command with the node's own.
	ClearSlotName       // ClearSlotName empties primary_slot_name on the primary Node.
	ReleaseRewindSlot   // ReleaseRewindSlot drops cluster.RewindSlot on Node if it is not needed or retains too much WAL.
	RetainWAL           // RetainWAL makes cluster.RetentionSlot on Node retain the WAL that standbys need, or drops it.
	SetStandbySlots     // SetStandbySlots sets synchronized_standby_slots on the primary Node.
	// Demote makes the primary Node read-only by default, terminates its sessions and finds the end of
	// its WAL.
	Demote
	UndoDemote  // UndoDemote makes a demoted Node writable again.
	PromoteNode // PromoteNode makes standby Node leave recovery.
	Repoint     // Repoint points standby Node at To and waits until it streams.
	Rejoin      // Rejoin starts the stopped Node as a standby of To and waits until it streams.
	Wake        // Wake makes standby Node reconnect to To at once, after it has terminated its former WAL sender there.
)

func (k ActionKind) String() string {
	return [...]string{"publish", "probe", "reply", "progress", "note", "hook", "save", "watch", "unwatch", "yield",
		"interrupt", "seal", "freeze", "unfreeze", "collect", "fetch", "await-replay", "fence", "fence-command",
		"checkpoint", "flush", "quiesce", "stop",
		"start", "name", "unname", "keep", "restart", "launch", "verify", "revert", "oldest-wal",
		"reset-restore-command", "clear-slot-name", "release-rewind-slot", "retain-wal",
		"standby-slots", "demote", "reopen", "promote", "repoint", "rejoin", "wake"}[k]
}

// Action is one instruction from Step.
type Action struct {
	Kind    ActionKind
	Op      uint64 // Op is the ID of the operation that the action belongs to, or 0.
	Node    cluster.NodeID
	To      cluster.NodeID
	Options Options // Options is nil, or has the type that action_options.go gives for Kind.

	Delay   time.Duration // Delay is the time to wait before the action starts.
	Patient bool          // Patient says that the failover needs Node, so the action waits for as long as Node makes progress.

	Snapshot *cluster.Snapshot // Snapshot is for Publish.
	Record   *cluster.Record   // Record is for Save.
	Request  uint64            // Request is for Reply and Progress.
	Text     string            // Text is for Progress and Note.
	Err      error             // Err is for Reply.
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
	}
	return a.Kind.String() + " " + a.describeWork()
}

// describeWork returns the nodes and the main options of an action.
func (a Action) describeWork() string {
	switch o := a.Options.(type) {
	case YieldOptions:
		return o.Member
	case CommandOptions:
		return strings.TrimSpace(fmt.Sprintf("%s %d", o.Setting, a.Node)) + ": " + o.Command
	case FreezeOptions:
		if o.MayKeepReceiver {
			return fmt.Sprintf("%d unless its receiver is running", a.Node)
		}
	case FollowOptions:
		if a.Kind == Fetch {
			return fmt.Sprintf("%d up to %s from %d", a.Node, o.UpTo, a.To)
		}
		return fmt.Sprintf("%d to %d", a.Node, a.To)
	case WakeOptions:
		if o.Sender != 0 {
			return fmt.Sprintf("%d after the end of sender %d", a.Node, o.Sender)
		}
	case SyncNamesOptions:
		return fmt.Sprintf("%d %q", a.Node, o.Names)
	case SlotOptions:
		return fmt.Sprintf("%d %s", a.Node, o.Slots)
	case ReleaseOptions:
		if !o.Unneeded {
			return fmt.Sprintf("%d if it is too large", a.Node)
		}
	case RetainOptions:
		return fmt.Sprintf("%d %s", a.Node, o.Needed)
	case ReplayOptions:
		switch {
		case a.Kind == Collect:
			return fmt.Sprintf("%d after its replay", a.Node)
		case o.Store != nil:
			return fmt.Sprintf("%d %s, and then up to %s from %s", a.Node, o.LSN, o.Store.End, o.Store.Name)
		}
		return fmt.Sprintf("%d %s", a.Node, o.LSN)
	case LaunchOptions:
		if len(o.Unseen) > 0 {
			return fmt.Sprintf("%d as %s, unless one of %v is on a later timeline", a.Node, o.Role, o.Unseen)
		}
		return fmt.Sprintf("%d as %s", a.Node, o.Role)
	case VerifyOptions:
		return fmt.Sprintf("%d against %d with names %q", a.Node, a.To, o.SyncNames)
	case SealOptions:
		return fmt.Sprint(o.Count)
	case PromoteOptions:
		if o.MakeWritable {
			return fmt.Sprintf("%d and open it", a.Node)
		}
		if o.SyncNames != "" {
			return fmt.Sprintf("%d with names %q", a.Node, o.SyncNames)
		}
	}
	return fmt.Sprintf("%d", a.Node)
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
