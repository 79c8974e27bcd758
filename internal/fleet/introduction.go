package fleet

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/pgherd/pgherd/internal/sleep"
	"github.com/pgherd/pgherd/internal/sqlstate"
)

// introduction is what a member reports about itself to any process that has the fleet's secret.
type introduction struct {
	Name   string `json:"Name"`
	Listed roster `json:"Listed"` // Listed is fleet.members in the member's file.
	Agreed roster `json:"Agreed"` // Agreed is the membership of its fleet, or empty if it has no fleet yet.
	System string `json:"System"` // System is the system identifier of its cluster, or "" if it is not known yet.

	Leader  string `json:"Leader"`  // Leader is the leader that it follows, which may be itself, or "" for none.
	Applied uint64 `json:"Applied"` // Applied is the index of the last Raft entry that it has applied.

	Last      position `json:"Last,omitzero"`       // Last is the end of its Raft log.
	Term      uint64   `json:"Term,omitempty"`      // Term is its Raft term, which contains the fleet's identity.
	Stateless bool     `json:"Stateless,omitempty"` // Stateless is set while it has no state to vote with.
	Process   string   `json:"Process,omitempty"`   // Process tells the member from a copy of it. Earlier releases do not send it.

	DiskProblems findings `json:"DiskProblems,omitempty"`
}

func (m *Member) introduction() introduction {
	system := m.Load().SystemIdentifier
	if system == "" {
		system = m.Store.Load().SystemIdentifier
	}
	i := introduction{Name: m.Name, Listed: m.Members, Agreed: m.agreedMembers(), System: system, Leader: m.knownLeader(),
		Applied: m.raft().AppliedIndex(), Last: m.position(), Term: m.term(), Stateless: m.stateless.Load(), Process: m.process}
	if p, found := m.raft().diskProblem(); found {
		i.DiskProblems = findings{p}
	}
	return i
}

// checkJoinable returns the reason why the process that sent i cannot become the member called name of
// the leader's fleet, or nil if it can.
func (i introduction) checkJoinable(name string, leader introduction) error {
	switch {
	case i.Name != name:
		return &Error{fmt.Sprintf("the pgherd at that address is named %s, not %s", i.Name, name), sqlstate.NotInPrerequisiteState,
			"A member's name is fleet.name in its configuration."}
	case !i.sameCluster(leader):
		return &Error{name + " has the state of a different PostgreSQL cluster", sqlstate.NotInPrerequisiteState,
			"If its nodes are configured correctly, stop it, move its pgherd.state file away, and start it again."}
	case leader.replaces(i):
		return &Error{name + " has fleet state that is older than this fleet's recovery", sqlstate.NotInPrerequisiteState,
			"Stop it, remove the directory fleet in its state_dir, and start it again."}
	case i.identity() > leader.identity() || (len(i.Agreed) > 0 && !i.Agreed.overlaps(leader.Agreed, name)):
		return &Error{fmt.Sprintf("%s belongs to another fleet: %s", name, i.Agreed), sqlstate.NotInPrerequisiteState,
			"Stop it, remove the directory fleet in its state_dir, and start it again."}
	}
	return nil
}

// overlaps reports whether two rosters describe the same fleet, possibly at different times. They do if
// a member other than except has the same address in both.
func (r roster) overlaps(other roster, except string) bool {
	for name, address := range r.without(except) {
		if other[name] == address {
			return true
		}
	}
	return false
}

// introductionTimeout is how long a search for other members waits for each of them. A member that is too
// slow is asked again.
const introductionTimeout = time.Second

// fetchIntroduction requests the introduction of the member at address. It waits until ctx ends.
func (p *port) fetchIntroduction(ctx context.Context, address string) (c introduction, err error) {
	conn, err := p.dial(ctx, address, forIntroductions)
	if err != nil {
		return c, err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	err = json.NewDecoder(conn).Decode(&c)
	return c, err
}

// serveIntroduction answers fetchIntroduction.
func (m *Member) serveIntroduction(conn net.Conn) {
	if conn.SetWriteDeadline(time.Now().Add(m.Lease())) == nil {
		_ = json.NewEncoder(conn).Encode(m.introduction()) // After an error, the requester sees the connection close.
	}
}

// fetchIntroductions queries the members in among in parallel, and returns the introductions of those that
// answer under their names before ctx ends.
func (p *port) fetchIntroductions(ctx context.Context, among roster) map[string]introduction {
	var mu sync.Mutex
	all := map[string]introduction{}
	var group sync.WaitGroup
	for name, address := range among {
		group.Go(func() {
			if c, err := p.fetchIntroduction(ctx, address); err == nil && c.Name == name {
				mu.Lock()
				all[name] = c
				mu.Unlock()
			}
		})
	}
	group.Wait()
	return all
}

// fetchIntroductions queries the other members in among for up to introductionTimeout.
func (m *Member) fetchIntroductions(ctx context.Context, among roster) map[string]introduction {
	ctx, cancel := context.WithTimeout(ctx, introductionTimeout)
	defer cancel()
	return m.raft().port.fetchIntroductions(ctx, among.without(m.Name))
}

// survey asks the members at their addresses in the file and at their agreed addresses. It gives up an
// obsolete state, records who has moved, and returns the answers from the addresses in the file. starting
// is set until the member has had a leader.
func (m *Member) survey(ctx context.Context, starting bool) map[string]introduction {
	own := m.introduction()
	elsewhere := maps.Clone(own.Agreed)
	maps.DeleteFunc(elsewhere, func(name, address string) bool {
		return m.Members[name] == address && (name != m.Name || m.isReachedAt(address))
	})
	var atAgreed map[string]introduction
	var group sync.WaitGroup
	group.Go(func() {
		ctx, cancel := context.WithTimeout(ctx, introductionTimeout)
		defer cancel()
		atAgreed = m.raft().port.fetchIntroductions(ctx, elsewhere)
	})
	atListed := m.fetchIntroductions(ctx, m.Members)
	group.Wait()

	if c, answered := atAgreed[m.Name]; answered && len(own.Agreed) == 1 && c.Process != m.process {
		delete(atAgreed, m.Name) // The copy of a single member is a fleet of its own.
	} else if answered {
		m.noteOwnAddress(own, c)
	}
	all := maps.Clone(atListed)
	maps.Copy(all, atAgreed)
	delete(all, m.Name)
	own = m.introduction()
	mayBeLeftOut := starting && own.Leader == "" && own.identity() == 0 && len(own.Agreed) > 1
	if later := findSuccessor(own, all); later > 0 || (mayBeLeftOut && isLeftOut(m.Name, own.Agreed, all)) {
		m.giveUpState(later)
		return atListed
	}
	seen := sightings{findMoved(own, atAgreed, atListed), findExpecting(own, atAgreed, atListed)}
	m.sightings.Store(&seen)
	if r := m.leadership.Load(); r != nil {
		r.commitAddresses(ctx, own, seen)
	}
	return atListed
}

// findFleet runs until ctx ends. While this member has no leader, it searches for the fleet or
// bootstraps it, and logs what it is waiting for. As the leader, it searches for the members that do not
// follow it. It calls surveyed after each search.
func (m *Member) findFleet(ctx context.Context, surveyed func()) {
	lastLogged, since, starting := "", time.Now(), true
	for pause := 25 * time.Millisecond; sleep.For(ctx, pause); surveyed() {
		pause = min(2*pause, 400*time.Millisecond)
		if r := m.leadership.Load(); r != nil || m.hasLease() {
			lastLogged, since, starting = "", time.Now(), false
			m.bestKnown.Store(nil)
			switch agreed := m.agreedMembers(); {
			case r == nil && !m.isDisplaced(agreed):
				m.sightings.Store(nil)
			case r == nil, m.isMovePending(agreed), len(r.unreachableMembers(agreed)) > 0:
				m.survey(ctx, false)
			}
			continue
		}
		others := m.survey(ctx, starting)
		if m.raft().obsolete.Err() != nil {
			return
		}
		advice, bootstrap := planJoin(m.Name, m.Members, m.agreedMembers(), others)
		if m.stateless.Load() {
			advice = cmp.Or(advice, m.updateBestPosition(ctx, others))
		}
		if m.isDisplaced(m.agreedMembers()) && !m.isCopy() && len(m.lastSightings().expecting) == 0 {
			advice = cmp.Or(advice, m.displacedAdvice())
		}
		if bootstrap {
			pause = 50 * time.Millisecond
			if err := m.bootstrap(); err != nil {
				advice = err.Error()
			}
		}
		if advice != lastLogged && time.Since(since) > time.Second { // The other members may still be starting.
			lastLogged = advice
			if advice != "" {
				m.Log.Warn(advice)
			}
		}
	}
}

// planJoin decides from the others' introductions what a member without a leader should do. The member
// either bootstraps the fleet or waits for the condition that advice describes. If neither result is
// set, a leader will contact the member.
func planJoin(name string, listed, agreed roster, others map[string]introduction) (advice string, bootstrap bool) {
	for _, other := range slices.Sorted(maps.Keys(others)) {
		theirs := others[other].Agreed
		_, listsThisMember := theirs[name]
		if _, listsItself := theirs[other]; listsThisMember || !listsItself || (len(agreed) > 0 && !agreed.overlaps(theirs, name)) {
			continue
		}
		return fmt.Sprintf("this pgherd is not a member of the fleet of %s; to add it, run on one of those members: ADD MEMBER %s '%s'", theirs, name, listed[name]), false
	}
	if len(agreed) > 0 {
		return "", false
	}
	var missing []string
	for _, other := range listed.without(name).names() {
		switch c, answered := others[other]; {
		case !answered:
			missing = append(missing, other)
		case len(c.Agreed) > 0:
			return "", false
		case !maps.Equal(c.Listed, listed):
			return fmt.Sprintf("the fleet is not formed yet: fleet.members differs between this member and %s", other), false
		}
	}
	if len(missing) > 0 {
		return "the fleet is not formed yet: all members must be up once, because any of them may know which node is the primary; start " + strings.Join(missing, ", "), false
	}
	return "", name == listed.names()[0] // Only the first member by name bootstraps the fleet.
}

// bootstrap creates the Raft cluster from the members in the configuration file.
func (m *Member) bootstrap() error {
	var c raft.Configuration
	for _, name := range roster(m.Members).names() {
		c.Servers = append(c.Servers, raft.Server{ID: raft.ServerID(name), Address: raft.ServerAddress(m.Members[name])})
	}
	return m.raft().BootstrapCluster(c).Error()
}
