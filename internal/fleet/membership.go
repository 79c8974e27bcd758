package fleet

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"github.com/pgherd/pgherd/internal/sleep"
	"github.com/pgherd/pgherd/internal/sqlstate"
)

// roster maps the members' names to the addresses at which the other members reach them.
type roster map[string]string

func (r roster) names() []string { return slices.Sorted(maps.Keys(r)) }

func (r roster) String() string { return strings.Join(r.names(), ", ") }

// addresses formats the roster as fleet.members is written in the configuration file.
func (r roster) addresses() string {
	var all []string
	for _, name := range r.names() {
		all = append(all, name+": "+r[name])
	}
	return "{" + strings.Join(all, ", ") + "}"
}

// without returns a copy of the roster that lacks the named member.
func (r roster) without(name string) roster {
	rest := maps.Clone(r)
	delete(rest, name)
	return rest
}

// agreedMembers returns the members in Raft's configuration, which takes precedence over the file. The
// result is empty before the fleet is bootstrapped, and before this member is added to it.
func (m *Member) agreedMembers() roster {
	f := m.raft().GetConfiguration()
	if f.Error() != nil {
		return nil
	}
	return rosterOf(f.Configuration())
}

func rosterOf(c raft.Configuration) roster {
	all := roster{}
	for _, s := range c.Servers {
		all[string(s.ID)] = string(s.Address)
	}
	return all
}

// Size returns the number of members.
func (m *Member) Size() int { return len(m.agreedMembers()) }

// membershipChangeTimeout is how long a membership change may wait for Raft to accept it.
const membershipChangeTimeout = 5 * time.Second

// Add adds the running pgherd with this name to the fleet and waits for the change to commit. For an
// existing member, it changes the address. On a follower it returns ErrNotLeader, which makes
// CallLeader retry on the leader.
func (m *Member) Add(ctx context.Context, name, address string, progress func(string)) error {
	r := m.leadership.Load()
	if r == nil {
		return ErrNotLeader
	}
	if name != m.Name && m.isDisplaced(m.agreedMembers()) {
		m.survey(ctx, false) // It commits the leader's own address, at which the new member will look for it.
		if m.isDisplaced(m.agreedMembers()) {
			return &Error{fmt.Sprintf("the leader %s is not at its agreed address", m.Name), sqlstate.NotInPrerequisiteState,
				fmt.Sprintf("Run ADD MEMBER %s '%s' first.", m.Name, m.Members[m.Name])}
		}
	}
	r.changingMembers.Lock()
	defer r.changingMembers.Unlock()
	now := m.agreedMembers()
	if now[name] == address {
		if _, moved := r.relocated.LoadAndDelete(name); moved { // The leader was quicker than the administrator.
			return nil
		}
		return &Error{fmt.Sprintf("%s is already a member, at %s", name, address), sqlstate.DuplicateObject, "SHOW POOL_FLEET lists all members."}
	}
	c, err := r.fetchCandidate(ctx, name, address)
	if err == nil {
		err = c.checkJoinable(name, m.introduction())
	} else {
		err = &Error{fmt.Sprintf("member %s does not answer at %s: %v", name, address, err), sqlstate.NotInPrerequisiteState,
			"Start pgherd there first, with fleet.name: " + name + " and the fleet's secret_file."}
	}
	if err != nil {
		return err
	}
	if _, replaced := now[name]; replaced && len(c.Agreed) == 0 {
		progress("a new pgherd instance replaces member " + name)
		if err := r.remove(ctx, name); err != nil {
			return err
		}
	}
	defer m.Promises.Suspend()() // The new member may write before a reader has heard of it.
	m.Promises.Warn()
	if err := m.raft().AddVoter(raft.ServerID(name), raft.ServerAddress(address), 0, membershipChangeTimeout).Error(); err != nil {
		return wrapCommitError(err)
	}
	r.setLeaving(name, false) // If the member was removed just now, syncPeers may not have dropped its entry yet.
	return nil
}

// fetchCandidate returns the introduction of a process that is to be added. If the process belongs to the
// fleet from before a recovery, it gets some time to discard that state.
func (l *leadership) fetchCandidate(ctx context.Context, name, address string) (introduction, error) {
	ctx, cancel := context.WithTimeout(ctx, max(l.Lease(), membershipChangeTimeout))
	defer cancel()
	c, err := l.raft().port.fetchIntroduction(ctx, address)
	_, isFormer := l.records.loadFormer()[name]
	for err == nil && isFormer && c.Name == name && l.dismiss(ctx, c, address) && sleep.For(ctx, 100*time.Millisecond) {
		if next, err := l.raft().port.fetchIntroduction(ctx, address); err == nil { // Its port is closed for a moment.
			c = next
		}
	}
	return c, err
}

// Remove removes a member from the fleet. When it succeeds, that member can no longer write. Only the
// leader can remove members. To remove itself, it transfers the leadership and returns ErrNotLeader.
func (m *Member) Remove(ctx context.Context, name string) error {
	r := m.leadership.Load()
	if r == nil {
		return ErrNotLeader
	}
	r.changingMembers.Lock()
	defer r.changingMembers.Unlock()
	now := m.agreedMembers()
	switch _, isMember := now[name]; {
	case !isMember:
		return &Error{fmt.Sprintf("the fleet has no member %q", name), sqlstate.UndefinedObject, "Its members are " + now.String() + "."}
	case len(now) == 1:
		return &Error{name + " is the only member", sqlstate.NotInPrerequisiteState, "Remove the fleet section from its " +
			"configuration and restart it."}
	case name == m.Name:
		if err := m.transferLeadership(); err != nil {
			return &Error{fmt.Sprintf("cannot remove the leader %s: could not transfer the leadership: %v", name, err), sqlstate.NotInPrerequisiteState, "Try again."}
		}
		return ErrNotLeader
	}
	return r.remove(ctx, name)
}

// transferLeadership hands the leadership to another member. It tries several times, because a busy
// member may miss the first attempt.
func (m *Member) transferLeadership() (err error) {
	for range 5 {
		err = m.raft().LeadershipTransfer().Error()
		if err == nil || m.raft().State() != raft.Leader {
			return nil
		}
	}
	return err
}

// remove removes another member. It first waits for that member's lease to expire. If the leadership ends
// before then, it returns ErrNotLeader, because only the next leader knows who answers and who holds a lease.
func (l *leadership) remove(ctx context.Context, name string) error {
	rest := l.agreedMembers().without(name)
	var unreachable []string
	lacksMajority := func() bool {
		unreachable = l.unreachableMembers(rest)
		return 2*len(unreachable) >= len(rest)
	}
	// A new leader may not have heard from all members yet.
	if err := l.waitAsLeader(ctx, func() bool { return lacksMajority() && time.Since(l.since) < l.Lease() }); err != nil {
		return err
	}
	if lacksMajority() {
		return &Error{fmt.Sprintf("cannot remove %s: the remaining members would have no majority, with no answer from %s", name, strings.Join(unreachable, ", ")),
			sqlstate.NotInPrerequisiteState, "Start the unreachable members, or remove them first."}
	}
	l.setLeaving(name, true)
	if err := l.waitAsLeader(ctx, func() bool { return l.mayHoldLease(name) }); err != nil {
		l.setLeaving(name, false)
		return err
	}
	err := l.raft().RemoveServer(raft.ServerID(name), 0, membershipChangeTimeout).Error()
	if errors.Is(err, raft.ErrEnqueueTimeout) { // After any other error, the removal may still be committed.
		l.setLeaving(name, false)
	}
	return wrapCommitError(err)
}

func wrapCommitError(err error) error {
	if err != nil {
		return fmt.Errorf("could not commit the change to the fleet: %w", err)
	}
	return nil
}

// unreachableMembers returns the members in among that have not answered the leader for one lease.
func (l *leadership) unreachableMembers(among roster) (names []string) {
	for _, s := range l.statuses() {
		if _, asked := among[s.Name]; asked && !s.Reachable {
			names = append(names, s.Name)
		}
	}
	return names
}

// setLeaving stops or resumes granting leases to a member.
func (l *leadership) setLeaving(name string, leaving bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.leases.SetLeaving(name, leaving)
}

// mayHoldLease reports whether a member's lease may still be valid.
func (l *leadership) mayHoldLease(name string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return !l.leases.Expired(name, l.now())
}

// waitAsLeader blocks until condition returns false. It returns ErrNotLeader if the leadership has ended by then.
func (l *leadership) waitAsLeader(ctx context.Context, condition func() bool) error {
	for {
		waiting := condition()
		select {
		case <-l.done:
			return ErrNotLeader
		default:
		}
		if !waiting {
			return nil
		}
		if !sleep.For(ctx, l.Lease()/50) {
			return context.Cause(ctx)
		}
	}
}
