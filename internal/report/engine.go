package report

import (
	"fmt"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
)

// PromoteMode says whether a promotion may lose data.
type PromoteMode int

const (
	Switchover PromoteMode = iota // Switchover loses nothing. The old primary is stopped cleanly and becomes a standby.
	// Force promotes even if the old primary cannot be reached or stopped. WAL may be lost.
	Force
)

func (m PromoteMode) String() string { return [...]string{"switchover", "force"}[m] }

// UpgradeStep is a command of a major upgrade. Its values are part of the messages between fleet members.
type UpgradeStep string

const (
	StartUpgrade  UpgradeStep = "start"
	FinishUpgrade UpgradeStep = "finish"
	CancelUpgrade UpgradeStep = "cancel"
)

// Plan describes the steps of a promotion or recovery, and the obstacles to it.
type Plan struct {
	Diagnosis string    `json:"Diagnosis"` // Diagnosis explains why these steps were chosen. It may be "".
	Loss      string    `json:"Loss"`      // Loss describes the data that a recovery would discard. It is "" if there is none.
	Steps     []string  `json:"Steps"`
	Obstacles []Finding `json:"Obstacles"`
	Warnings  []string  `json:"Warnings,omitempty"` // Warnings lists consequences that do not prevent the operation.
	// Restarts lists the nodes that RESTART CLUSTER would restart.
	Restarts []cluster.NodeID `json:"Restarts,omitempty"`
	// Outlook is set only in the plan for the node that is already the primary.
	Outlook *FailoverOutlook `json:"Outlook,omitempty"`
}

// NodeCommand names a command for one node whose plan is wanted. Its values are part of the fleet's messages.
type NodeCommand string

const (
	AttachNode  NodeCommand = "attach"
	DetachNode  NodeCommand = "detach"
	RestartNode NodeCommand = "restart"
	RecoverNode NodeCommand = "recover"
)

// FailoverOutlook says what would happen if the primary failed now. It is computed from the results of
// earlier checks, without contacting a node.
type FailoverOutlook struct {
	// Obstacle is the reason why no standby would be promoted. It is zero if one would. It disregards
	// PAUSE FAILOVER, failover.auto and the primary's flag.
	Obstacle Finding   `json:"Obstacle"`
	Concerns []Finding `json:"Concerns"` // Concerns has the results of the latest examination of the nodes.
	// LostSync is zero unless commits wait for fewer standbys than before a promotion.
	LostSync Finding `json:"LostSync,omitzero"`
}

// Finding is a problem and what to do about it: an obstacle to a promotion or a recovery, or a fault of a
// node or a pgherd process that would otherwise show only during one.
type Finding struct {
	Problem string `json:"Problem"`
	Hint    string `json:"Hint"`
	// Transient means that an obstacle may clear by itself. A promotion waits briefly for that.
	Transient bool `json:"Passing"`

	// Node is the node that has the problem. Only the examination of the nodes sets it, and the fields below.
	Node cluster.NodeID `json:"Node"`
	// Unchecked is set if Problem says why a check could not finish. Node is cluster.NoNode if that is so
	// for all nodes.
	Unchecked bool `json:"Unchecked,omitempty"`
	Minor     bool `json:"Minor,omitempty"` // Minor marks advice, which does not change the verdict.
}

// NotExamined returns the result of an examination that did not take place.
func NotExamined(reason string, minor bool) []Finding {
	return []Finding{{Node: cluster.NoNode, Problem: "the nodes' settings, slots and logins were not checked: " + reason, Unchecked: true, Minor: minor}}
}

// ConnectionShortage returns the advice for a node that accepts fewer connections than the pools may open.
func ConnectionShortage(node cluster.NodeID, needed, accepted int) Finding {
	return Finding{Node: node, Minor: true,
		Problem: fmt.Sprintf("the pools of all pgherd instances may open %d server connections, but max_connections admits only %d", needed, accepted),
		Hint:    "Lower pool.size or pool.max_pinned, set pool.max_db_connections, or raise max_connections on all nodes."}
}

// Change is a change of primary, either in progress or completed.
type Change struct {
	Epoch     cluster.Epoch      `json:"Epoch"` // Epoch is the epoch that the change ends.
	Kind      string             `json:"Kind"`  // Kind is "promote", "failover", "outside", or "" if unknown.
	From      cluster.NodeID     `json:"From"`
	To        cluster.NodeID     `json:"To"`
	Phase     string             `json:"Phase"`    // Phase is "" for a completed change.
	Since     time.Time          `json:"Since"`    // Since is the start of Phase, or the time of the decision for a completed change.
	End       cluster.LSN        `json:"End"`      // End is the LSN at which the epoch's WAL ends. It is 0 while unknown.
	Complete  bool               `json:"Complete"` // Complete means that nothing after End was lost.
	KnownLoss bool               `json:"KnownLoss,omitempty"`
	Lost      cluster.LossExtent `json:"Lost,omitzero"` // Lost is set only with KnownLoss.
}

// Recovery is the progress of a node's recovery, running or finished.
type Recovery struct {
	Node   cluster.NodeID `json:"Node"`
	Source cluster.NodeID `json:"Source"` // Source is the node whose files are copied. It is cluster.NoNode until one is chosen.
	Since  time.Time      `json:"Since"`
	Ended  time.Time      `json:"Ended"` // Ended is zero while the recovery is running.
	// Bytes is how much of Total the current step has processed. It is 0 if the step does not count
	// bytes.
	Bytes int64   `json:"Bytes"`
	Total int64   `json:"Total"`
	Rate  float64 `json:"Rate"` // Rate is the mean rate of the current step, in bytes per second.
	Lag   int64   `json:"Lag"`  // Lag is how many bytes replay is behind the primary while the node catches up.
	// Lost describes the data that only this node had and that the recovery discards. It is "" if there
	// is none.
	Lost    string `json:"Lost"`
	Message string `json:"Message"` // Message is the latest progress message.
}
