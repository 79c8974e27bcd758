package routing

import (
	"strconv"
	"strings"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/config"
)

// Preference says where reads should go. The zero Preference allows any node.
type Preference struct {
	Target config.Target
	Node   cluster.NodeID // Node is used with TargetNode and targetOtherNodes.
	Ratio  float32        // Ratio is the fraction of sessions, or of statements, to which the preference applies.
}

// targetOtherNodes is a Target that allows every node except one. A preference for a node turns into it
// for the sessions or statements outside the ratio.
const targetOtherNodes = config.TargetNode + 1

// ParsePreference parses a value of pgherd.route: primary, standby, node=N, auto or the empty string.
// nodes is the number of nodes.
func ParsePreference(text string, nodes int) (w Preference, ok bool) {
	w.Ratio = 1
	text = strings.ToLower(strings.TrimSpace(text))
	switch text {
	case "", "auto":
		return Preference{}, true
	case "primary":
		w.Target = config.TargetPrimary
		return w, true
	case "standby":
		w.Target = config.TargetStandby
		return w, true
	}
	digits, found := strings.CutPrefix(text, "node=")
	n, err := strconv.Atoi(strings.TrimSpace(digits))
	w.Target, w.Node = config.TargetNode, cluster.NodeID(n)
	return w, found && err == nil && n >= 0 && n < nodes
}

// WantsStandby reports whether the session has asked for a standby or for a specific node. Statements
// that describe their node should then run there. hint is the statement's routing hint.
func (s *Session) WantsStandby(hint Preference) bool {
	for _, w := range [...]Preference{hint, s.Requested, s.Preference.applyRatio(s.Roll)} {
		if w.Target != config.TargetAny {
			return w.Target == config.TargetStandby || w.Target == config.TargetNode
		}
	}
	return false
}

// String returns the preference in the syntax of pgherd.route.
func (p Preference) String() string {
	switch p.Target {
	case config.TargetPrimary:
		return "primary"
	case config.TargetStandby:
		return "standby"
	case config.TargetNode:
		return "node=" + strconv.Itoa(int(p.Node))
	case targetOtherNodes:
		return "not node=" + strconv.Itoa(int(p.Node))
	}
	return "auto"
}

// applyRatio returns the effective preference for one session or statement, given its random number.
// Outside the ratio, the preference is inverted.
func (p Preference) applyRatio(roll uint32) Preference {
	if float64(roll) <= float64(p.Ratio)*(1<<32-1) {
		return p
	}
	switch p.Target {
	case config.TargetStandby:
		p.Target = config.TargetPrimary
	case config.TargetPrimary:
		p.Target = config.TargetStandby
	case config.TargetNode:
		p.Target = targetOtherNodes
	}
	return p
}

// admits reports whether the preference allows a node that is in use. A node that the preference names
// gets reads regardless of its weight.
func (p Preference) admits(n *cluster.NodeState) bool {
	if p.Target == config.TargetNode {
		return n.ID == p.Node
	}
	return p.Target != targetOtherNodes || n.ID != p.Node
}
