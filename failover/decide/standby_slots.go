package decide

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/report"
)

// Logical replication from a failover slot waits for all slots in synchronized_standby_slots. If the administrator
// has set that parameter, pgherd keeps the slots of the standbys that it could promote in it, and removes those of the
// other nodes. It never removes the last one.
//
// A standby that has been out of the list may lack changes that a consumer has. The record therefore names the
// standbys that are proven to have them all, and a failover needs one of those to compare its candidate with.

// standbySlots is the state of that mechanism for the primary of one epoch. Its slices are never changed in place.
type standbySlots struct {
	epoch cluster.Epoch
	// awaited has the standbys that have all WAL that a consumer may have. It is empty without failover slots.
	awaited []cluster.NodeID
	joining []joiningStandby
	// adjusted is set once the list has been right. Until then, a slot that does not exist was meant for another primary.
	adjusted bool

	requested   string // requested is the last value that pgherd has tried to set.
	requestedAt time.Time
}

// joiningStandby is in the list, and becomes awaited when it has flushed the WAL up to mark. The mark is 0 at first,
// because a probe reads the primary's position before the list.
type joiningStandby struct {
	id   cluster.NodeID
	mark cluster.LSN
}

// slotUser is a standby that belongs in the list.
type slotUser struct {
	id         cluster.NodeID
	slot       string
	flushed    cluster.LSN
	promotable bool
}

func (w standbySlots) awaitedIn(epoch cluster.Epoch) []cluster.NodeID {
	if w.epoch != epoch {
		return nil
	}
	return w.awaited
}

// prove adds the standbys that have caught up since they joined the list. flushed is the primary's position.
func (w *standbySlots) prove(users []slotUser, listed []string, flushed cluster.LSN) {
	before := w.joining
	w.joining = nil
	for _, u := range users {
		i := slices.IndexFunc(before, func(j joiningStandby) bool { return j.id == u.id })
		switch {
		case !slices.Contains(listed, u.slot), slices.Contains(w.awaited, u.id):
		case i < 0:
			w.joining = append(w.joining, joiningStandby{u.id, 0})
		case before[i].mark == 0:
			w.joining = append(w.joining, joiningStandby{u.id, flushed})
		case u.flushed < before[i].mark:
			w.joining = append(w.joining, before[i])
		default:
			w.awaited = append(slices.Clip(w.awaited), u.id)
		}
	}
}

// keepOnly removes the awaited standbys that are not among ids.
func (w *standbySlots) keepOnly(ids []cluster.NodeID) {
	w.awaited = slices.DeleteFunc(slices.Clone(w.awaited), func(id cluster.NodeID) bool {
		return !slices.Contains(ids, id)
	})
}

// nextList returns the slots that the primary should wait for. The slots of other nodes than users stay until a
// standby that could be promoted is awaited.
func (w standbySlots) nextList(p Report, users []slotUser, ofNode func(slot string) bool) (next []string) {
	if !slices.ContainsFunc(users, func(u slotUser) bool { return u.promotable }) {
		return p.StandbySlots
	}
	covered := len(w.awaited) == 0
	for _, u := range users {
		next = append(next, u.slot)
		covered = covered || (u.promotable && slices.Contains(w.awaited, u.id))
	}
	for _, name := range p.StandbySlots {
		_, exists := cluster.FindSlot(p.Slots, name)
		stays := exists || w.adjusted
		if ofNode(name) {
			stays = exists && !covered
		}
		if stays {
			next = append(next, name)
		}
	}
	return SlotList(strings.Join(next, ","))
}

// SlotList returns the names in a value of synchronized_standby_slots, sorted and without duplicates.
func SlotList(setting string) []string {
	names := strings.Fields(strings.NewReplacer(",", " ", `"`, " ").Replace(strings.ToLower(setting)))
	slices.Sort(names)
	return slices.Compact(names)
}

// manageStandbySlots runs after each complete report of the primary p.
func (s *stepper) manageStandbySlots(p *nodeView) {
	w, listed := &s.standbySlots, p.Last.StandbySlots
	if w.epoch != s.epoch {
		*w = standbySlots{epoch: s.epoch}
	}
	if (len(listed) == 0 && len(w.awaited) == 0) || (s.op != nil && s.op.Phase != phaseRejoin) {
		return
	}
	before, users := w.awaited, s.slotUsers(p)
	w.keepOnly(s.standbysWithSlots(listed))
	if len(w.awaited) == 0 { // The list is the administrator's.
		w.awaited = s.standbysWithSlots(listed)
	}
	w.prove(users, listed, p.Last.Flushed)
	if !p.Last.FailoverSlots {
		w.awaited = nil
	}
	next := listed
	if len(listed) > 0 {
		next = w.nextList(p.Last, users, s.nodes.isNodeSlot)
	}
	w.keepOnly(s.standbysWithSlots(next))
	switch value := strings.Join(next, ", "); {
	case slices.Equal(next, listed):
		w.adjusted, w.requested = w.adjusted || len(users) > 0, ""
	case value != w.requested || s.now.Sub(w.requestedAt) >= operationRetryDelay:
		w.requested, w.requestedAt = value, s.now
		s.save()
		s.out.emit(Action{Kind: SetStandbySlots, Node: p.ID, Options: SlotOptions{Slots: next}})
		return
	}
	if !slices.Equal(before, w.awaited) {
		s.save()
	}
}

// usedSlot returns the slot from which a node streams, or would stream.
func (n *nodeView) usedSlot() string { return cmp.Or(n.Last.SlotName, n.ReceiverSlot, n.SlotName()) }

// isNodeSlot reports whether a slot belongs to a node, which may have been removed.
func (nodes nodeList) isNodeSlot(name string) bool {
	return strings.TrimRight(name, "0123456789") == "pgherd_" ||
		slices.ContainsFunc(nodes, func(n nodeView) bool { return n.usedSlot() == name })
}

// standbysWithSlots returns the standbys whose slots are among names.
func (s *State) standbysWithSlots(names []string) (ids []cluster.NodeID) {
	for i := range s.nodes {
		if n := &s.nodes[i]; n.ID != s.primary && !n.isRemoved() && slices.Contains(names, n.usedSlot()) {
			ids = append(ids, n.ID)
		}
	}
	return ids
}

// slotUsers returns the standbys in service that are in p's list, or that could be promoted and have caught up.
func (s *State) slotUsers(p *nodeView) (users []slotUser) {
	for i := range s.nodes {
		n := &s.nodes[i]
		u := slotUser{id: n.ID, slot: n.usedSlot(), promotable: s.config.priority(n.ID) > 0}
		_, exists := cluster.FindSlot(p.Last.Slots, u.slot)
		cascades := n.Link.From != cluster.NoNode && n.Link.From != p.ID
		if n.ID == p.ID || !n.Status.InService() || !exists || cascades {
			continue
		}
		joins := false
		for _, f := range p.Last.Followers {
			if f.Slot == u.slot {
				u.flushed, joins = f.Flushed, u.promotable && f.State == "streaming"
			}
		}
		if joins || slices.Contains(p.Last.StandbySlots, u.slot) {
			users = append(users, u)
		}
	}
	return users
}

// keepingDecodedChanges returns the eligible candidates that have all changes that a consumer may have received.
func (e election) keepingDecodedChanges(eligible, found []candidate) ([]candidate, error) {
	eligible = slices.DeleteFunc(eligible, func(c candidate) bool {
		return len(e.awaited) > 0 && !slices.ContainsFunc(found, func(m candidate) bool {
			return slices.Contains(e.awaited, m.Node) && compareWAL(m, c) <= 0
		})
	})
	if len(eligible) == 0 {
		return nil, Refuse(fmt.Sprintf("Start the primary or node %d, or run PROMOTE NODE n FORCE and resynchronize "+
			"the consumers.", e.awaited[0]), "no standby is proven to have all changes that logical replication has sent")
	}
	return eligible, nil
}

// LogicalReplicationWaits says which slots hold up logical replication.
func (s *State) LogicalReplicationWaits() (all []report.Finding) {
	if s.primary == cluster.NoNode || s.op != nil || !s.nodes[s.primary].Last.FailoverSlots {
		return nil
	}
	p := &s.nodes[s.primary]
	for _, name := range p.Last.StandbySlots {
		slot, exists := cluster.FindSlot(p.Last.Slots, name)
		why, hint := "is inactive", "Start the program that uses the slot, or remove the slot from the parameter."
		if !exists {
			why = "does not exist"
		}
		if s.nodes.isNodeSlot(name) {
			hint = "Bring a standby that can be promoted back into service. Until then, a failover could lose the changes."
		}
		if !slot.Active {
			all = append(all, report.Finding{Node: p.ID, Hint: hint, Problem: fmt.Sprintf(
				"logical replication waits, because the slot %s in synchronized_standby_slots %s", name, why)})
		}
	}
	return all
}
