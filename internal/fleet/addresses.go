package fleet

import (
	"cmp"
	"context"
	"maps"

	"github.com/hashicorp/raft"
)

// Raft's configuration has the members' addresses, and only a leader can change it. If most members return
// at new addresses, they could never elect one. A member that is silent at its agreed address is therefore
// also looked for at its address in the file. The leader then commits the new address.

// locate returns the address at which to contact a member.
func (m *Member) locate(name, agreed string) string {
	if moved := m.moved.Load(); moved != nil {
		return cmp.Or((*moved)[name], agreed)
	}
	return agreed
}

// addresses returns the agreed members with the addresses at which to contact them.
func (m *Member) addresses() roster {
	all := m.agreedMembers()
	for name, agreed := range all {
		all[name] = m.locate(name, agreed)
	}
	return all
}

// isMovePending reports whether this member or one that it has found may be at another address than the
// agreed one.
func (m *Member) isMovePending(agreed roster) bool {
	moved := m.moved.Load()
	return (moved != nil && len(*moved) > 0) || agreed[m.Name] != m.Members[m.Name]
}

// findMoved returns the new addresses of the members of own's fleet. atAgreed has the answers from the
// agreed addresses, and atListed those from the addresses in the file.
//
// A member has moved only if its own file and its own state say so. A host that ADD MEMBER has replaced may
// still be running at the address in an outdated file, and must not vote in its successor's name.
func findMoved(own introduction, atAgreed, atListed map[string]introduction) roster {
	moved := roster{}
	confirmed := len(own.Agreed) == 1 // confirmed is set if another file has this member's new address too.
	for name, c := range atListed {
		if _, isMember := own.Agreed[name]; !isMember || c.identity() != own.identity() || !c.sameCluster(own) {
			continue
		}
		confirmed = confirmed || c.Listed[own.Name] == own.Listed[own.Name]
		if _, answered := atAgreed[name]; !answered && c.hasMoved() && c.Listed[name] == own.Listed[name] {
			moved[name] = own.Listed[name]
		}
	}
	if _, answered := atAgreed[own.Name]; !answered && confirmed && own.hasMoved() {
		moved[own.Name] = own.Listed[own.Name]
	}
	maps.DeleteFunc(moved, func(name, address string) bool { return own.Agreed[name] == address })
	return moved
}

// hasMoved reports whether a member's file and its fleet have different addresses for it.
func (i introduction) hasMoved() bool {
	agreed, isMember := i.Agreed[i.Name]
	return isMember && agreed != i.Listed[i.Name]
}

// commitAddresses makes the new addresses of moved members the agreed ones. The next call completes what
// fails.
func (l *leadership) commitAddresses(ctx context.Context, moved roster) {
	for _, name := range moved.names() {
		for other, address := range l.agreedMembers().without(name) {
			// Members may have exchanged addresses, but Raft allows each address only once.
			if address == moved[name] && (moved[other] == "" || !l.setAddress(ctx, other, other+".invalid:0")) {
				return
			}
		}
		if !l.setAddress(ctx, name, moved[name]) {
			return
		}
		l.relocated.Store(name, true)
		l.Log.Info("a fleet member has moved to its address in fleet.members", "name", name, "address", moved[name])
	}
}

// setAddress changes the address of an existing member.
func (l *leadership) setAddress(ctx context.Context, name, address string) bool {
	l.changingMembers.Lock()
	defer l.changingMembers.Unlock()
	if _, isMember := l.agreedMembers()[name]; !isMember {
		return false
	}
	return l.await(l.raft().AddVoter(raft.ServerID(name), raft.ServerAddress(address), 0, membershipChangeTimeout), ctx.Done()) == nil
}
