package decide

import (
	"cmp"
	"errors"
	"slices"
)

// Actions finish in any order, and outlive an operation that is aborted. Those that change where a standby
// streams from therefore run one at a time on each node, or the one that undoes a change could overtake it. The
// operation does not wait for them, so a standby that hangs delays no write.

// receiverWork tracks the actions that change one node's WAL receiver.
type receiverWork struct {
	Running *Action // Running is the action that has not finished, or nil. It is never modified in place.
	Next    *Action // Next waits for Running, or is nil. A later action replaces it.
	// Frozen is set from a Freeze until primary_conninfo has been written again. The node may stream all the same,
	// because a Freeze that has failed may have changed the file without a reload.
	Frozen bool
}

// ChangesReceiver reports whether a changes the primary_conninfo of a running standby.
func (a Action) ChangesReceiver() bool {
	return slices.Contains([]ActionKind{Freeze, Unfreeze, Fetch, Repoint}, a.Kind) || OptionsOf[ReplayOptions](a).Store != nil
}

// orderReceiverActions withholds the actions of this step that must wait for an earlier one, and releases those
// whose wait is over. A Freeze is short. Any other action may wait for long, so it is interrupted.
func (s *stepper) orderReceiverActions() {
	var out actionList
	for _, a := range s.out {
		if !a.ChangesReceiver() {
			out.emit(a)
			continue
		}
		switch w := &s.nodes[a.Node].Receiver; {
		case w.Running == nil:
			w.start(a, &out)
		case w.Next == nil && w.Running.Kind != Freeze:
			out.emit(Action{Kind: Interrupt, Node: a.Node})
			fallthrough
		default:
			w.Next = &a
		}
	}
	for i := range s.nodes {
		n := &s.nodes[i]
		if next := n.Receiver.Next; next != nil && n.Receiver.Running == nil {
			n.Receiver.Next = nil
			if a := *next; !n.isRemoved() && (a.Op == 0 || a.Op == s.OperationID()) {
				if o, follows := a.Options.(FollowOptions); follows {
					o.Conninfo = n.SavedConninfo
					a.Options = o
				}
				n.Receiver.start(a, &out)
			}
		}
	}
	s.out = out
}

func (w *receiverWork) start(a Action, out *actionList) {
	w.Running, w.Next, w.Frozen = &a, nil, w.Frozen || a.Kind == Freeze
	out.emit(a)
}

// onReceiverActionDone notes the end of an action, even if its operation has ended.
func (s *stepper) onReceiverActionDone(e Done) {
	if e.Node < 0 || int(e.Node) >= len(s.nodes) {
		return
	}
	n := &s.nodes[e.Node]
	if a := n.Receiver.Running; a == nil || a.Kind != e.Kind || a.Op != e.Op {
		return
	}
	n.Receiver.Running = nil
	switch {
	case e.Kind == Freeze && errors.Is(e.Err, ErrConcurrentFailover), e.Kind == Repoint:
		n.Receiver.Frozen = false
	case e.Kind == Freeze:
		n.SavedConninfo = cmp.Or(e.Result.Conninfo, n.SavedConninfo)
		if e.Err != nil {
			n.Wake.Sender = 0 // It may still be in use.
		}
	case e.Kind == Unfreeze && e.Err == nil:
		n.Receiver.Frozen, n.Wake.Due = false, true
	}
}
