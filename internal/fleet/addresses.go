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

// sightings is what a member has learned about addresses in its last survey.
type sightings struct {
	moved     roster          // moved has the members that answer at another address than the agreed one.
	expecting map[string]bool // expecting has the addresses of the members that expect this one at the address in its file.
}

func (m *Member) lastSightings() sightings { return *cmp.Or(m.sightings.Load(), &sightings{}) }

// isDisplaced reports whether the other members may look for this one at an address where it is not.
func (m *Member) isDisplaced(agreed roster) bool {
	address, isMember := agreed[m.Name]
	return isMember && address != m.Members[m.Name] && !m.isReachedAt(address)
}

// locate returns the address at which to contact a member, or "" if this member must not contact it (copies.go).
func (m *Member) locate(name, agreed string) string {
	seen := m.lastSightings()
	address := cmp.Or(seen.moved[name], agreed)
	if m.isCopy() || (!seen.expecting[address] && m.isDisplaced(m.agreedMembers())) {
		return ""
	}
	return address
}

// addresses returns the agreed members with the results of locate.
func (m *Member) addresses() roster {
	all := m.agreedMembers()
	for name, agreed := range all.without(m.Name) {
		all[name] = m.locate(name, agreed)
	}
	return all
}

// findExpecting returns the addresses of the members whose files or states have own at the address in its file. The
// other arguments are those of findMoved.
func findExpecting(own introduction, atAgreed, atListed map[string]introduction) map[string]bool {
	expecting := map[string]bool{}
	add := func(addresses roster, answers map[string]introduction) {
		for name, c := range answers {
			if here := own.Listed[own.Name]; c.Listed[own.Name] == here || c.Agreed[own.Name] == here {
				expecting[addresses[name]] = true
			}
		}
	}
	add(own.Agreed, atAgreed)
	add(own.Listed, atListed)
	return expecting
}

// findLeftBehind returns new addresses for the rest of a fleet whose majority has moved together with own. That
// majority may be a copy, and the old addresses then belong to the original fleet.
func findLeftBehind(own introduction, seen sightings) roster {
	rest := roster{}
	if seen.moved[own.Name] == "" || 2*len(seen.moved) <= len(own.Agreed) {
		return rest
	}
	for name, agreed := range own.Agreed {
		if address := cmp.Or(own.Listed[name], nowhere(name)); seen.moved[name] == "" && !seen.expecting[agreed] && address != agreed {
			rest[name] = address
		}
	}
	return rest
}

// nowhere returns an address for a member that must have none for the moment.
func nowhere(name string) string { return name + ".invalid:0" }

// isMovePending reports whether this member or one that it has found may be at another address than the
// agreed one.
func (m *Member) isMovePending(agreed roster) bool {
	return len(m.lastSightings().moved) > 0 || agreed[m.Name] != m.Members[m.Name] || !m.isReachedAt(agreed[m.Name])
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
func (l *leadership) commitAddresses(ctx context.Context, own introduction, seen sightings) {
	moved := findLeftBehind(own, seen)
	order := append(moved.names(), seen.moved.names()...) // A member whose address is agreed contacts all others.
	maps.Copy(moved, seen.moved)
	for _, name := range order {
		for other, address := range l.agreedMembers().without(name) {
			// Members may have exchanged addresses, but Raft allows each address only once.
			if address == moved[name] && (moved[other] == "" || !l.setAddress(ctx, other, nowhere(other))) {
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
