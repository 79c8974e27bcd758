package decide

import (
	"cmp"
	"strconv"
	"strings"

	"github.com/pgherd/pgherd/internal/cluster"
)

// emitHooks emits the configured hook commands for the changes made in this step.
func (s *stepper) emitHooks(before *State) {
	if !before.startupDone || cmp.Or(s.config.FailoverCommand, s.config.FailbackCommand, s.config.FollowPrimaryCommand) == "" {
		return
	}
	old := before.primary
	if before.op != nil && before.op.From != cluster.NoNode {
		old = before.op.From
	}
	opened := s.writesJustOpened(before)
	for i := range before.nodes {
		n, was := s.nodes[i], before.nodes[i].Status
		if was == cluster.Unused {
			continue // A newly added node has not gone down.
		}
		beingReplaced := s.op != nil && s.op.hidesPrimary() && n.ID == s.op.From // Its hook runs once the new primary is known.
		switch {
		case opened && n.ID == old && n.Status == cluster.Down,
			n.Status == cluster.Down && was != cluster.Down && was != cluster.Recovering && !beingReplaced:
			s.emitHook("failover_command", s.config.FailoverCommand, n.ID, old)
		case n.Status.InService() && (was == cluster.Down || was == cluster.Recovering):
			s.emitHook("failback_command", s.config.FailbackCommand, n.ID, old)
		}
	}
	if s.changeJustFinished(before) {
		for _, n := range s.nodes {
			if n.ID != s.primary && !n.Detached {
				s.emitHook("follow_primary_command", s.config.FollowPrimaryCommand, n.ID, old)
			}
		}
	}
}

// writesJustOpened reports whether this step has opened a new primary for writes.
func (s *stepper) writesJustOpened(before *State) bool {
	o := before.op
	return o != nil && o.Phase == phasePromote && s.activePrimary() == o.To && s.nodes[o.To].claimsPrimary()
}

// changeJustFinished reports whether this step has finished a change of primary.
func (s *stepper) changeJustFinished(before *State) bool {
	o := before.op
	if o == nil || s.op != nil || o.Kind == OpUpgrade {
		return false
	}
	promoted := o.Phase == phasePromote || o.Phase == phaseRejoin
	return promoted && s.activePrimary() == o.To && s.nodes[o.To].claimsPrimary()
}

func (s *stepper) emitHook(name, command string, node, old cluster.NodeID) {
	if command != "" {
		s.emit(Action{Kind: Hook, Hook: name, Node: node, Command: s.nodes.expand(command, node, old, s.activePrimary())})
	}
}

// expand replaces Pgpool-II's placeholders. The primary stands in for Pgpool-II's main node.
func (nodes nodeList) expand(command string, node, old, primary cluster.NodeID) string {
	of, now, then := nodes.placeholdersFor(node), nodes.placeholdersFor(primary), nodes.placeholdersFor(old)
	return strings.NewReplacer("%%", "%",
		"%d", of.id, "%h", of.host, "%p", of.port, "%D", of.directory,
		"%m", now.id, "%H", now.host, "%r", now.port, "%R", now.directory,
		"%M", then.id, "%P", then.id, "%N", then.host, "%S", then.port).Replace(command)
}

// placeholders holds a node's values for a hook command.
type placeholders struct{ id, host, port, directory string }

func (nodes nodeList) placeholdersFor(id cluster.NodeID) placeholders {
	const unknown = `""`
	d := placeholders{strconv.Itoa(int(id)), unknown, unknown, unknown}
	if id != cluster.NoNode {
		n := nodes[id]
		d.host, d.port = n.Host, strconv.Itoa(n.Port)
		if n.DataDirectory != "" {
			d.directory = n.DataDirectory
		}
	}
	return d
}
