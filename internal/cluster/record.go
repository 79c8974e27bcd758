package cluster

import (
	"errors"
	"slices"
	"time"
)

// Record is the cluster state that survives a restart of pgherd.
type Record struct {
	SystemIdentifier string   `json:"SystemIdentifier"` // SystemIdentifier identifies the cluster. It is "" until a node has reported it.
	Epoch            Epoch    `json:"Epoch"`
	Primary          NodeID   `json:"Primary"`
	Switches         []Switch `json:"Switches,omitempty"`
	// Nodes has the address of each node, indexed by NodeID. A removed node has "".
	Nodes []string `json:"Nodes,omitempty"`
	// SlotNumbers has the number for Node.WithSlotNumber of each node. It is nil if all equal the IDs.
	SlotNumbers []int `json:"SlotNumbers,omitempty"`
	// Detached lists the nodes that were detached by command. They stay out of service.
	Detached []NodeID      `json:"Down,omitempty"`
	Journal  *JournalEntry `json:"Journal,omitempty"` // Journal describes the operation in progress.

	// PromotionPending is set if Primary was chosen but has not yet been seen to leave recovery.
	PromotionPending bool        `json:"Promised,omitempty"`
	Synchronous      Synchronous `json:"Synchronous,omitzero"`
	// KnownPrimaryLSN is an LSN that Primary is known to have reached. It is saved when a standby lags
	// too far behind to be promoted automatically.
	KnownPrimaryLSN LSN                `json:"Reached,omitempty"`
	Absences        map[NodeID]Absence `json:"Absences,omitempty"` // Absences has the standbys that are or were disconnected.
	// FailoverPaused is set by PAUSE FAILOVER. No failover starts automatically while it is set.
	FailoverPaused bool `json:"Paused,omitempty"`
	// FailoverNumber counts the failovers that have started. See Snapshot.FailoverNumber.
	FailoverNumber uint64 `json:"Sealed,omitempty"`
	// WrittenSyncNames lists the values of synchronous_standby_names that pgherd has set and that nodes
	// may still have.
	WrittenSyncNames []string `json:"Names,omitempty"`
	// SyncNamesCleared lists the nodes from which pgherd no longer has to remove WrittenSyncNames.
	SyncNamesCleared []NodeID `json:"Unnamed,omitempty"`
	// LostSyncNames is the administrator's synchronous_standby_names if commits wait for fewer standbys since a promotion.
	LostSyncNames string `json:"LostSyncNames,omitempty"`
	// Demoted lists the primaries that a switchover has made, or was about to make, read-only.
	Demoted []NodeID `json:"Demoted,omitempty"`
	// NeedsRepoint lists the standbys whose WAL receiver a failover stopped, or that it could not
	// reach. They are repointed to the primary as soon as possible.
	NeedsRepoint []NodeID `json:"Astray,omitempty"`
	// Diverged lists the nodes whose WAL is not part of the primary's history. They are not promoted.
	Diverged []NodeID `json:"Strayed,omitempty"`

	HighWaterMark History  `json:"Mark,omitzero"`      // HighWaterMark is the WAL that Primary is known to have flushed.
	WALTimes      WALTimes `json:"WALTimes,omitempty"` // WALTimes dates the WAL of Primary.
	// Acknowledged is the LSN that Primary's synchronous standbys are known to have flushed.
	Acknowledged LSN `json:"Acknowledged,omitempty"`
	// Asynchronous is set if commits on Primary do not wait for standbys by default.
	Asynchronous bool     `json:"Asynchronous,omitempty"`
	Forked       []NodeID `json:"Forked,omitempty"` // Forked lists the nodes for which NodeState.Forked is set.

	// AwaitedByDecoding lists the standbys that have all WAL that logical replication has sent from failover slots.
	AwaitedByDecoding []NodeID `json:"AwaitedByDecoding,omitempty"`

	Upgrade *Upgrade `json:"Upgrade,omitempty"` // Upgrade is set while Primary is stopped for a major upgrade.

	// DetachedServers is stored only for a cluster that others manage. It has a file of its own.
	DetachedServers []DetachedServer `json:"-"`
}

// DetachedServer identifies a server that was detached by command.
type DetachedServer struct {
	Address string `json:"Address"`
	// Started is set if the address comes from nodes.dns. Another server at that address is then not detached.
	Started ServerStart `json:"Started,omitempty"`
}

// NewDetachedServer identifies the server at an address. discovered says whether the address comes from nodes.dns.
func NewDetachedServer(address string, started ServerStart, discovered bool) DetachedServer {
	if !discovered {
		return DetachedServer{Address: address}
	}
	return DetachedServer{Address: address, Started: started}
}

// Synchronous describes the primary's synchronous_standby_names: every acknowledged commit is on at
// least Acks of the Members, WALStores and Others. It is saved because a failed primary cannot be
// queried.
type Synchronous struct {
	Acks    int      `json:"Acks"`    // Acks is the number of standbys that a commit waits for. It is 0 for asynchronous commits.
	Members []NodeID `json:"Members"` // Members lists the synchronous standbys that are configured nodes, sorted by ID.
	Others  int      `json:"Others"`  // Others counts the synchronous standbys that pgherd does not manage.
	// WALStores has the sorted receiver names of pgherd's WAL stores that act as synchronous standbys.
	WALStores []string `json:"Logs,omitempty"`
}

// Equal reports whether a and b describe the same synchronous standbys and quorum.
func (s Synchronous) Equal(b Synchronous) bool {
	return s.Acks == b.Acks && s.Others == b.Others && slices.Equal(s.Members, b.Members) && slices.Equal(s.WALStores, b.WALStores)
}

// Without returns a with a removed node moved from Members to Others.
func (s Synchronous) Without(id NodeID) Synchronous {
	if i := slices.Index(s.Members, id); i >= 0 {
		s.Members, s.Others = slices.Delete(slices.Clone(s.Members), i, i+1), s.Others+1
	}
	return s
}

// JournalEntry records the progress of one operation. It is saved before each step is executed.
type JournalEntry struct {
	Kind  string    `json:"Kind"` // Kind is "promote", "failover" or "recover".
	From  NodeID    `json:"From"`
	To    NodeID    `json:"To"`
	Phase string    `json:"Phase"`
	Since time.Time `json:"Since"`
}

// ErrStaleEpoch is returned by a store for a record older than the stored one.
var ErrStaleEpoch = errors.New("state file has a newer epoch")

// Cause describes how an epoch ended. Kind is "" if the cause is unknown, as in state files that older
// versions of pgherd wrote.
type Cause struct {
	Kind string    `json:"Kind"` // Kind is "promote", "failover", "upgrade", or "outside" for a promotion that pgherd did not perform.
	From NodeID    `json:"From"`
	To   NodeID    `json:"To"`
	At   time.Time `json:"At"`
}

// mapSwitches returns a copy of switches in which the causes have the new node IDs.
func (idMap nodeIDMap) mapSwitches(switches []Switch) []Switch {
	next := slices.Clone(switches)
	for i := range next {
		if cause := &next[i].Cause; cause.Kind != "" {
			cause.From, cause.To = idMap.mapID(cause.From), idMap.mapID(cause.To)
		}
	}
	return next
}
