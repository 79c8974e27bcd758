package routing

import (
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
)

// Standings says how well the standbys are doing. It is immutable, and nil means that all do well.
type Standings struct {
	Nodes  []Standing // Nodes is indexed by node, and may lack the newest ones.
	Round  uint8      // Round changes when the sessions should reconsider their nodes.
	Trials []Trial

	Congested bool          // Congested is set if a standby has any Friction.
	Tolerance time.Duration // Tolerance is the delay by other requests up to which a node counts as prompt.
	// Costs has the time of each statement on a node without load, by its ID, and TypicalCost that of the recent reads.
	Costs       map[string]time.Duration
	TypicalCost time.Duration
}

// Standing says how well one standby is doing. The zero value gives it the full share of its weight.
type Standing struct {
	Handicap int     // Handicap divides the weight by the square root of 2 so many times.
	Shed     float64 // Shed is the part of all sessions that avoid the standby, from 0 to 1.
	Trouble  Trouble // Trouble is the reason for Shed.

	// Friction is how much each other request on the node has lately delayed a read, and Delay all of them together.
	// The primary has them too.
	Friction, Delay time.Duration
}

// Avoided reports whether the standby gets only trial reads.
func (s Standing) Avoided() bool { return s.Shed == 1 }

// WeightFactor returns the part of its weight that the handicap leaves the standby.
func (s Standing) WeightFactor() float64 { return math.Exp2(-float64(s.Handicap) / 2) }

// Trouble describes a read that went far worse on a standby than its statement does on another node.
type Trouble struct {
	Fails           bool
	Other           cluster.NodeID
	Took, OtherTook time.Duration
}

// Summary describes the trouble without figures, so the text stays the same while the trouble lasts.
func (t Trouble) Summary() string {
	if t.Fails {
		return "reads fail or time out there that succeed on other nodes"
	}
	return "reads take far longer there than on other nodes"
}

func (t Trouble) String() string {
	if t.Fails {
		return fmt.Sprintf("a read failed or timed out that succeeds on node %d", t.Other)
	}
	return fmt.Sprintf("a read took %v that takes %v on node %d", t.Took.Round(time.Millisecond), t.OtherTook.Round(10*time.Microsecond), t.Other)
}

// Of returns the standing of a node.
func (s *Standings) Of(id cluster.NodeID) Standing {
	if s == nil || int(id) >= len(s.Nodes) {
		return Standing{}
	}
	return s.Nodes[id]
}

// Trial asks for one read on a node that would not get it otherwise: an avoided standby, or the primary for comparison.
type Trial struct {
	Node       cluster.NodeID
	statements []Statement
}

// Wants reports whether a read of the statement would answer the trial.
func (t *Trial) Wants(s Statement) bool { return covers(t.statements, s) }

func covers(list []Statement, s Statement) bool {
	return slices.Contains(list, s) || slices.Contains(list, Statement{Database: s.Database, User: s.User})
}

func (s *Standings) offer(node cluster.NodeID, statements []Statement) {
	if len(statements) > 0 {
		s.Trials = append(s.Trials, Trial{node, slices.Clone(statements)})
	}
}

// Place returns Input.Roll and Input.Rank for the session with this serial number. Multiples of an irrational number spread
// evenly, so even a small pool of connections divides by the shares, and a session moves only if the shares change.
func Place(session uint64) (roll, rank uint32) {
	const goldenRatio, rootOfTwo = 0x9E3779B9, 0x6A09E667 // These are the fractional parts.
	return uint32(session) * goldenRatio, uint32(session) * rootOfTwo
}
