package decide

import (
	"slices"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/node/privilege"
)

// Outcome classifies the result of one probe.
type Outcome int

const (
	Unknown  Outcome = iota // Unknown means not probed yet, or that pgherd lacked a resource for the probe.
	Alive                   // Alive means that the node answered the probe's queries.
	Refused                 // Refused means that nothing listens at the address.
	Broken                  // Broken means that the connection broke or could not be made.
	TimedOut                // TimedOut means that the node did not answer within the timeout.
	Starting                // Starting means that PostgreSQL is starting up or shutting down (57P03).
	// Rejected means that PostgreSQL runs but returned an error, such as a bad password or too many
	// connections.
	Rejected
)

func (o Outcome) String() string {
	return [...]string{"unknown", "alive", "refused", "broken", "silent", "starting", "rejected"}[o]
}

// isSilence reports whether the outcome leaves open that the server runs.
func (o Outcome) isSilence() bool { return o == TimedOut || o == Broken }

// Outage describes consecutive failed probes.
type Outage struct {
	Failures     int
	Began, Ended time.Time // Began and Ended are the times of the first one.
}

// After returns the outage after a probe that has ended now.
func (o Outage) After(r Report, now time.Time) Outage {
	switch {
	case r.Outcome == Alive || r.Outcome == Rejected:
		return Outage{}
	case o.Failures == 0:
		return Outage{1, r.Began, now}
	}
	o.Failures++
	return o
}

// Report is the result of one probe. Unless the outcome is Alive, only the first nine fields, Received
// and Damaged are set.
type Report struct {
	Began        time.Time
	Outcome      Outcome
	Detail       string    // Detail is the error text, if the probe failed.
	ShuttingDown bool      // ShuttingDown is set if the server has told a connection that it is shutting down.
	Immediate    bool      // Immediate is set, with ShuttingDown, if the shutdown is an immediate one.
	Crashed      bool      // Crashed is set if the outage has begun with a crash, so that Starting means crash recovery.
	Held         bool      // Held is explained at OwnPrimary.
	Earlier      Outage    // Earlier has the failures just before this probe, which a new leader has not seen.
	LastCommit   time.Time // LastCommit is when this process last acknowledged a write, if the probe failed.
	SystemID     string
	Role         cluster.Role
	Timeline     cluster.Timeline // Timeline is a primary's own timeline, or that of a standby's WAL receiver.
	Received     cluster.LSN      // Received is the end of the WAL that the node has, or is known to have had.
	Replayed     cluster.LSN
	Paused       bool // Paused is set if replay is paused.
	Major        int
	IP           string // IP is the address at which the probe has reached the node, or "".
	Moves        uint32 // Moves is explained at cluster.NodeState.

	// NoPositions is set if the node refuses the functions that return WAL positions. Of the facts, only
	// SystemID, Role, Major and Started are then known.
	NoPositions bool

	// These fields complete the node's cluster.History.
	Ancestors         []cluster.Ancestor
	Started           cluster.ServerStart
	Resumed           cluster.LSN
	EndUnknown        bool
	TimelineUncertain bool // TimelineUncertain is set if a standby may be on a later timeline than Timeline.

	Uptime     time.Duration // Uptime is how long the server has run, by its own clock.
	CleanStart bool          // CleanStart is set if a primary has started without recovery.
	Flushed    cluster.LSN   // Flushed is a primary's flush position.
	Durable    cluster.LSN   // Durable is Flushed if a record is sure to end there, and otherwise 0.
	Damaged    bool          // Damaged is set, with the outcome Rejected, if the server cannot open its files.
	Disk       Disk
	Ended      cluster.EndedTransactions // Ended is from just before Received.

	Delay time.Duration // Delay is recovery_min_apply_delay.

	Receiver       Receiver       // Receiver is a standby's WAL receiver.
	Followers      []Follower     // Followers holds the rows of pg_stat_replication.
	Slots          []cluster.Slot // Slots lists the node's replication slots.
	SlotName       string         // SlotName is primary_slot_name.
	Limits         Limits
	TargetTimeline string   // TargetTimeline is recovery_target_timeline.
	ReadOnly       bool     // ReadOnly is default_transaction_read_only.
	SyncNames      string   // SyncNames is synchronous_standby_names.
	Asynchronous   bool     // Asynchronous is set if the default synchronous_commit does not wait for standbys.
	ClusterName    string   // ClusterName is cluster_name.
	Archiver       Archiver // Archiver is set only for a primary.
	Acks           int      // Acks is the number of standbys that a primary's commits wait for.
	SyncStores     []string // SyncStores lists the WAL stores in a primary's SyncNames, connected or not.
	HighestSeal    uint64   // HighestSeal is the highest seal of the WAL stores for a primary's timeline.

	StandbySlots  []string // StandbySlots is the SlotList of a primary's synchronized_standby_slots.
	FailoverSlots bool     // FailoverSlots is set if a primary has logical slots that wait for those.

	RestoreReplaced bool // RestoreReplaced is set if the node has a temporary restore_command from pgherd.

	// Presumed is set if an action has found the node alive. The positions are then those of an earlier report.
	Presumed bool

	MissingRights privilege.Missing // MissingRights lists the privileges that the monitor's role lacks.

	// Partial is set if the node answered but the replication queries timed out. The fields from Delay
	// on are then copied from the previous report.
	Partial bool
}

// Disk is what a primary's processes wait for at the moment of a probe.
type Disk struct {
	WritesWAL bool
	Writes    bool // Writes is set if a process writes to any file.
}

// history describes the WAL that the node has.
func (r Report) history() cluster.History {
	return cluster.History{SystemID: r.SystemID, Timeline: r.Timeline, Ancestors: r.Ancestors, End: r.Received, Open: r.EndUnknown,
		Started: r.Started, Resumed: r.Resumed}
}

// Archiver is the state of a primary's archiver. The server cannot stop until the archiver has
// finished.
type Archiver struct {
	Busy bool   // Busy is set while archive_command runs.
	Last string // Last is the most recently archived file.
}

// describeOutcome formats the outcome and its detail for messages.
func (r Report) describeOutcome() string {
	if r.Detail == "" || r.Detail == r.Outcome.String() {
		return r.Outcome.String()
	}
	return r.Outcome.String() + ": " + r.Detail
}

// Receiver describes a standby's WAL receiver. Status is "" if there is none.
type Receiver struct {
	Status  string // Status is pg_stat_wal_receiver.status.
	PID     int
	Start   cluster.LSN   // Start is the position at which the stream began.
	Started time.Time     // Started is when the WAL receiver started, by pgherd's clock.
	Margin  time.Duration // Margin is how much the duration of the query may have distorted Started.
	Name    string        // Name is the application_name that the receiver gave the sender.
	User    string
	Slot    string
	Host    string // Host is the sender's host, as the standby spells it.
	Port    int
	Age     time.Duration // Age is the time since the last message from the sender.
	// StartStamp and MessageStamp identify the start and that message.
	StartStamp, MessageStamp Stamp
	Store                    string // Store names a WAL store of pgherd that has a client like this receiver, or is "".
}

// Follower is a row of pg_stat_replication.
type Follower struct {
	PID         int
	Started     time.Time     // Started is when the WAL sender started, by pgherd's clock.
	Margin      time.Duration // Margin is explained at Receiver.
	StartStamp  Stamp
	Name        string // Name is application_name.
	User        string
	Slot        string
	Address     string // Address is the client's address.
	State       string
	SyncState   string
	Written     cluster.LSN
	Flushed     cluster.LSN
	IsStore     bool // IsStore is set if the client is one of pgherd's WAL stores.
	IsSyncStore bool // IsSyncStore is set if commits are to wait for this WAL store and pgherd can reach it.
}

// followerByPID returns the row of the WAL sender with the given PID.
func (r Report) followerByPID(pid int) (Follower, bool) {
	i := slices.IndexFunc(r.Followers, func(f Follower) bool { return f.PID == pid })
	if i < 0 {
		return Follower{}, false
	}
	return r.Followers[i], true
}

// fillFrom copies the fields that a Partial report lacks from the previous report.
func (r *Report) fillFrom(was Report) {
	r.Delay, r.Receiver, r.Followers, r.Limits, r.SyncNames, r.ClusterName = was.Delay, was.Receiver, was.Followers, was.Limits, was.SyncNames, was.ClusterName
	if r.Timeline == was.Timeline && r.Started == was.Started {
		r.Ancestors, r.TimelineUncertain = was.Ancestors, was.TimelineUncertain
	}
	r.Slots, r.SlotName, r.TargetTimeline, r.ReadOnly, r.RestoreReplaced = was.Slots, was.SlotName, was.TargetTimeline, was.ReadOnly, was.RestoreReplaced
	r.StandbySlots, r.FailoverSlots = was.StandbySlots, was.FailoverSlots
	r.Archiver, r.Acks, r.SyncStores, r.MissingRights, r.Asynchronous = was.Archiver, was.Acks, was.SyncStores, was.MissingRights, was.Asynchronous
}
