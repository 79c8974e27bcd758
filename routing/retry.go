package routing

import (
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/config"
)

// A retry moves a statement, and can move the cause of its failure with it. RetryBudget.Spend is the one rule that
// decides whether and where a failed statement runs again. Its caller has made sure that a retry would be correct.

// Fault says why an attempt to run a statement has failed.
type Fault uint8

const (
	ConnectionUnusable Fault = iota // the server connection failed before the statement, or has state that it cannot use
	NodeStopped                     // the node was shut down, replaced or taken out of service
	NodeLost                        // the node has stopped answering
	NodeCrashed                     // another process has crashed, which may be a parallel worker of the statement
	BackendCrashed                  // the backend has ended without a message, and its postmaster lives
	Terminated                      // pg_terminate_backend, or a signal
	Exhausted                       // the statement ran out of memory or disk space that the node otherwise has
	NodeFaulty                      // the standby has damaged files, a disk that stays full, or a failed trial
	Conflict                        // the standby's replay has canceled the statement
	ReplayBlocks                    // the statement waits for a lock behind the standby's replay
	NotFresh                        // the standby could not prove that it has what the session must see
	StandbyRefused                  // only the primary can run the statement
)

var faultNames = [...]string{
	ConnectionUnusable: "unusable connection",
	NodeStopped:        "node stopped",
	NodeLost:           "node lost",
	NodeCrashed:        "node crashed",
	BackendCrashed:     "backend crashed",
	Terminated:         "terminated",
	Exhausted:          "out of resources",
	NodeFaulty:         "faulty node",
	Conflict:           "recovery conflict",
	ReplayBlocks:       "blocked by replay",
	NotFresh:           "standby behind",
	StandbyRefused:     "standby refused",
}

func (f Fault) String() string { return faultNames[f] }

const (
	// maxRetries limits the retries of one statement, and maxCrashes those after a crash of which it is not suspected.
	maxRetries, maxCrashes = 10, 2
	// instantRun is so short that nobody can aim at such a statement.
	instantRun = 10 * time.Millisecond
	// briefRun is less than an administrator needs to find a statement, or a statement to use up a host's memory.
	briefRun = 250 * time.Millisecond
	// longRun is the time from which a statement may have brought down a whole host, and is a burden for the primary.
	longRun = 5 * time.Second
)

// Failure describes one failed attempt.
type Failure struct {
	Fault     Fault
	Node      cluster.NodeID
	OnStandby bool
	Ran       time.Duration // Ran is how long the node has had the statement.
	Begun     bool          // Begun is set if the backend is known to have begun the statement.
	Usual     time.Duration // Usual is how long the statement usually takes, or 0 unless it has often succeeded.
	Canceled  bool          // Canceled is set if a cancel request or a timeout was meant to end the statement.
	// Leftover is set if the node has already lost another connection of the statement since this one was opened. Both
	// losses then have one cause.
	Leftover bool
	Alternatives
}

// Alternatives says where else the session and the configuration let a read run.
type Alternatives struct {
	PrimaryUp      bool // PrimaryUp is set if there is a primary that accepts statements.
	PrimaryAllowed bool // PrimaryAllowed is set unless its weight is 0 or the session has asked for other nodes.
	OtherStandbys  NodeSet
}

// AlternativesTo returns the Alternatives of a read that has failed on a node.
func AlternativesTo(failed cluster.NodeID, in Input, s *Session) Alternatives {
	r := readRouter{Input: &in, session: s, snap: in.Topology.Current()}
	r.preference, r.reason = in.preference(s)
	a := Alternatives{PrimaryUp: r.snap.WritableNode() != cluster.NoNode, PrimaryAllowed: r.primaryMayStandIn()}
	if !a.PrimaryUp { // The next primary's weight is not known yet.
		a.PrimaryAllowed = r.preference.Target == config.TargetAny && !r.snap.OnlyStandbys
	}
	for i := range r.snap.Nodes {
		if n := &r.snap.Nodes[i]; n.ID != failed && n.IsStandbyInUse() && n.Weight > 0 && r.preference.admits(n) {
			a.OtherStandbys.Add(n.ID)
		}
	}
	return a
}

// Retry is what happens to a statement after a Failure.
type Retry uint8

const (
	StaysEnded     Retry = iota // somebody has ended it on purpose
	GivesUp                     // its budget has run out, or no suitable node is left
	RetryAsNew                  // it is routed like a new statement
	RetryOnPrimary              // it runs on the primary
	RetryOnStandby              // it waits for a standby, and fails if none comes
)

// Runs reports whether the statement gets another attempt.
func (r Retry) Runs() bool { return r >= RetryAsNew }

// RetryBudget holds what a statement's earlier failures leave it. The zero value is a full budget.
type RetryBudget struct {
	retries, crashes int
	suspected        bool // suspected is set if the statement may have done harm, so that its next run is the last.
	confined         bool // confined is set if it must stay on the standbys.
	// Faulty has the nodes that the statement must not use again.
	Faulty NodeSet
}

// Spend decides what follows a failure, and charges the budget for it.
func (b *RetryBudget) Spend(f Failure) Retry {
	if f.isDeliberate() {
		return StaysEnded
	}
	if hasNotRun := f.Fault == ConnectionUnusable || (!f.Begun && f.Ran < briefRun); f.Leftover && hasNotRun {
		return b.anyAllowedNode()
	}
	if f.Fault == Exhausted && f.Ran < briefRun && f.usuallyWithin(briefRun) { // It has needed no more than usual.
		f.Fault = NodeFaulty
	}
	b.retries++
	if f.Fault == NodeLost || f.Fault == NodeCrashed {
		b.crashes++
	}
	switch lastRun := b.suspected && f.Fault != ConnectionUnusable; {
	case lastRun, b.retries > maxRetries, b.crashes > maxCrashes:
		return GivesUp
	case f.isSuspect():
		return b.suspect(f)
	case f.Fault == StandbyRefused:
		return RetryOnPrimary
	case !f.OnStandby:
		return b.anyAllowedNode()
	}
	return b.leaveStandby(f)
}

// isDeliberate reports whether somebody has ended this very statement. The termination of an idle backend can cross
// the next statement on its way, or hit one that was about to finish.
func (f *Failure) isDeliberate() bool {
	byAccident := f.Ran < briefRun && (!f.Begun || f.usuallyWithin(instantRun))
	return f.Canceled || (f.Fault == Terminated && !byAccident)
}

func (f *Failure) usuallyWithin(limit time.Duration) bool { return f.Usual > 0 && f.Usual < limit }

// isSuspect reports whether the statement may have caused the failure.
func (f *Failure) isSuspect() bool {
	switch f.Fault {
	case BackendCrashed, Exhausted:
		return true
	case NodeCrashed:
		return f.Ran >= briefRun
	case NodeLost:
		return f.Ran >= longRun
	}
	return false
}

func (b *RetryBudget) suspect(f Failure) Retry {
	b.suspected, b.confined = true, b.confined || f.OnStandby
	// A brief statement may have met a shortage that another one has caused, and that is over by now.
	if f.Fault == Exhausted && (!f.OnStandby || f.Ran >= briefRun) {
		return GivesUp
	}
	if f.Fault == Exhausted && !b.Faulty.Covers(f.OtherStandbys) {
		b.Faulty.Add(f.Node)
	}
	return b.anyAllowedNode()
}

// leaveStandby chooses the place for a statement that has failed on a standby through no fault of its own.
func (b *RetryBudget) leaveStandby(f Failure) Retry {
	likelyAgain := f.Fault == NodeFaulty || f.Fault == Conflict || f.Fault == ReplayBlocks
	switch {
	case likelyAgain && f.PrimaryAllowed && f.PrimaryUp && !b.confined:
		return RetryOnPrimary
	case f.Fault == NodeFaulty:
		b.Faulty.Add(f.Node)
		b.confined = b.confined || !f.PrimaryAllowed
		if b.confined && b.Faulty.Covers(f.OtherStandbys) {
			return GivesUp
		}
	case !f.PrimaryAllowed && f.Ran >= briefRun && f.Fault == Conflict:
		b.confined = true
		b.retries = max(b.retries, maxRetries-1) // Each run of such a report holds up replay again.
	case f.Fault == ReplayBlocks && !b.confined: // The standby cannot answer, like one that lags.
		b.Faulty.Add(f.Node)
	case !f.PrimaryAllowed && f.Ran >= longRun:
		b.confined = true
	}
	return b.anyAllowedNode()
}

func (b *RetryBudget) anyAllowedNode() Retry {
	if b.confined {
		return RetryOnStandby
	}
	return RetryAsNew
}
