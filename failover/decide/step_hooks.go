package decide

import (
	"cmp"
	"strconv"
	"strings"

	"github.com/pgherd/pgherd/internal/cluster"
)

// hooks finds the hook commands to run by comparing the cluster before and after a step.
type hooks struct {
	config        Config
	before, after hookView
	out           *actionList
}

// hookView is what hooks sees of a State.
type hookView struct {
	nodes           nodeList
	primary, active cluster.NodeID
	op              *operation
}

func (s *State) hookView() hookView { return hookView{s.nodes, s.primary, s.activePrimary(), s.op} }

// emitAll emits the configured hook commands for the changes made in this step.
func (h hooks) emitAll() {
	if cmp.Or(h.config.FailoverCommand, h.config.FailbackCommand, h.config.FollowPrimaryCommand) == "" {
		return
	}
	old := h.before.primary
	if h.before.op != nil && h.before.op.From != cluster.NoNode {
		old = h.before.op.From
	}
	opened := h.writesJustOpened()
	for i := range h.before.nodes {
		n, was := h.after.nodes[i], h.before.nodes[i].Status
		if was == cluster.Unused {
			continue // A newly added node has not gone down.
		}
		// Its hook runs once the new primary is known.
		beingReplaced := h.after.op != nil && h.after.op.hidesPrimary() && n.ID == h.after.op.From
		switch {
		case opened && n.ID == old && n.Status == cluster.Down,
			n.Status == cluster.Down && was != cluster.Down && was != cluster.Recovering && !beingReplaced:
			h.emit("failover_command", h.config.FailoverCommand, n.ID, old)
		case n.Status.InService() && (was == cluster.Down || was == cluster.Recovering):
			h.emit("failback_command", h.config.FailbackCommand, n.ID, old)
		}
	}
	if h.changeJustFinished() {
		for _, n := range h.after.nodes {
			if n.ID != h.after.primary && !n.Detached {
				h.emit("follow_primary_command", h.config.FollowPrimaryCommand, n.ID, old)
			}
		}
	}
}

// writesJustOpened reports whether this step has opened a new primary for writes.
func (h hooks) writesJustOpened() bool {
	o := h.before.op
	return o != nil && o.Phase == phasePromote && h.after.active == o.To && h.after.nodes[o.To].claimsPrimary()
}

// changeJustFinished reports whether this step has finished a change of primary.
func (h hooks) changeJustFinished() bool {
	o := h.before.op
	if o == nil || h.after.op != nil || o.Kind == OpUpgrade {
		return false
	}
	promoted := o.Phase == phasePromote || o.Phase == phaseRejoin
	return promoted && h.after.active == o.To && h.after.nodes[o.To].claimsPrimary()
}

func (h hooks) emit(name, command string, node, old cluster.NodeID) {
	if command != "" {
		h.out.emit(Action{Kind: Hook, Node: node,
			Options: CommandOptions{Setting: name, Command: h.after.nodes.expand(command, node, old, h.after.active)}})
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
