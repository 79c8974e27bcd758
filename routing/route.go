package routing

import (
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/sqlparse"
)

// Reason says why a statement is routed to its node.
type Reason int

const (
	// The statement itself requires the primary.
	Writes     Reason = iota // not provably a read
	Unparsed                 // the parser rejected it
	Locks                    // takes locks that a standby refuses
	OpensBlock               // opens a transaction that may write
	Isolation                // SERIALIZABLE
	NodeBound                // a standby would give another answer
	KeepsState               // leaves session state on its server connection
	Refused                  // a standby has refused it before

	// The statement reads, but what may follow it requires the primary.
	BlockNeedsPrimary // its transaction block may not run, or stay, on a standby
	Incomplete        // the node is chosen before the request has ended

	// A setting, hint or preference selects the node.
	SessionBound // the session's settings or pool mode
	Hinted       // a comment in the statement
	RouteSetting // SET pgherd.route
	AfterWrite   // disable_load_balance_on_write
	BalancingOff // load_balance_mode
	Preferred    // a redirect preference list

	// The statement is a read that may run on any node.
	PrimaryShare      // the primary's share of reads, by its weight
	Balanced          // this node was chosen, by weight or delay
	KeptOnStandby     // the session stays on its node
	KeptUntilCaughtUp // no other standby is known to have replayed what the session's standby has shown
	QuickRead         // the read costs the idle primary no more than the proof that a standby is fresh
	SoonerThanReplay  // the primary has room, and the read would have to wait for a standby
	StandbysBusy      // the standbys are saturated, and the primary is less so
	TokenPending      // the position of the session's last write is not known yet
	Behind            // no standby has replayed what the session has seen
	Delayed           // every standby is over delay_threshold
	NoStandby         // no standby is in use
	StandbysAvoided   // the standbys do far worse than the primary
	Cancelable        // replay could cancel the read on a standby, and it could not be repeated
	ConcurrentDDL     // DDL that runs CONCURRENTLY could change its answer on a standby
	TrialRead         // the read shows how well the node is doing

	// The session's server connection determines the node.
	InBlock // a transaction is open on the connection
	Pinned  // the connection holds session state

	// No node can run the statement.
	NoPrimary  // the statement must wait, because there is no primary or a switchover is in progress
	WritesLost // what the session has written or seen did not survive a failover

	// The decoded WAL shows that the statement's tables have not changed.
	TablesUnchanged // the standby has replayed less than the session has seen
	Cached          // no node is needed

	NumReasons // NumReasons is the number of reasons.
)

var reasonNames = [NumReasons]string{
	Writes:     "writes",
	Unparsed:   "not understood, so it may write",
	Locks:      "takes locks",
	OpensBlock: "opens a transaction that may write",
	Isolation:  "asks for serializable",
	NodeBound:  "a standby's answer would differ",
	KeepsState: "leaves state in its session",
	Refused:    "a standby has refused it before",

	BlockNeedsPrimary: "its transaction needs the primary",
	Incomplete:        "the rest of the request may write",

	SessionBound: "the session's settings or pool mode keep it there",
	Hinted:       "a hint in the statement",
	RouteSetting: "pgherd.route",
	AfterWrite:   "follows a write",
	BalancingOff: "load balancing is off",
	Preferred:    "a redirect preference list",

	PrimaryShare:      "the primary's share",
	Balanced:          "balanced",
	KeptOnStandby:     "kept on its standby",
	KeptUntilCaughtUp: "kept until another standby is known to be as far",
	QuickRead:         "quicker than checking a standby",
	SoonerThanReplay:  "quicker than waiting for a standby",
	StandbysBusy:      "the standbys are busier than the primary",
	TokenPending:      "position of the last write not known yet",
	Behind:            "no standby has caught up",
	Delayed:           "every standby is over the delay threshold",
	NoStandby:         "no standby in use",
	StandbysAvoided:   "the standbys are slow or failing",
	Cancelable:        "a standby might cancel it",
	ConcurrentDDL:     "DDL runs concurrently",
	TrialRead:         "a trial of the node",

	InBlock: "in a transaction",
	Pinned:  "its server holds state of the session",

	NoPrimary:  "no primary at the moment",
	WritesLost: "own writes lost in a failover",

	TablesUnchanged: "its tables have not changed",
	Cached:          "answered from the cache",
}

func (r Reason) String() string { return reasonNames[r] }

// Route is the result of a routing decision. Node is cluster.NoNode for the reasons NoPrimary and
// WritesLost.
type Route struct {
	Node   cluster.NodeID
	Reason Reason
	// WorthWaiting is set if a standby has nearly caught up, so a short wait may spare the primary a
	// read.
	WorthWaiting bool
	// WaitLimit is how long in all the read may wait for replay, in pgherd or within its proof. Lag is the UsualLag of
	// the standby that is worth waiting for, and ReadyIn is what is left of the expected wait.
	WaitLimit, Lag, ReadyIn time.Duration
	// MustReplay is a position that the standby must prove to have replayed before the client sees its answer, or 0.
	MustReplay cluster.LSN
	Epoch      cluster.Epoch // Epoch is the epoch in which the decision was made.
	Role       cluster.Role  // Role is the role of Node at that time.
}

// PrimaryReason returns why a statement must run on the primary. It returns Writes if no more specific
// reason applies.
func PrimaryReason(f *sqlparse.Facts) Reason {
	switch {
	case f == nil:
		return Writes
	case f.Kind == sqlparse.Unknown:
		return Unparsed
	case f.Traits.Has(sqlparse.Locks):
		return Locks
	case f.Pin != sqlparse.PinNone:
		return KeepsState
	case f.Traits.Has(sqlparse.Writes):
		return Writes
	case f.Traits.Has(sqlparse.Serializable):
		return Isolation
	case f.Traits.Has(sqlparse.PrimaryOnly):
		return NodeBound
	case f.StandbyRefused():
		return Refused
	case f.Traits.Has(sqlparse.Begins):
		return OpensBlock
	}
	return Writes
}
