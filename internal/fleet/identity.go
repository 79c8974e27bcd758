package fleet

import (
	"context"
	"encoding/json"
	"maps"
	"slices"
	"time"

	"github.com/pgherd/pgherd/internal/sleep"
	"github.com/pgherd/pgherd/internal/sqlstate"
)

// A fleet that has lost its majority can be recovered on one member (OfflineState.Recover). The lost
// members do not know that. If enough of them return, they are a majority of the former fleet, and could
// make decisions alongside the recovered one.
//
// A recovery therefore gives the fleet a new identity, and a member refuses every message of another
// identity. As soon as a member learns of a later identity of its fleet, it gives up its lease and discards
// its state. Both sides search for the other for as long as they run: the former fleet asks the members
// that do not follow it, and the recovered leader contacts the addresses of the former members.
//
// The identity is the upper part of Raft's term. Members of earlier releases therefore store it and send
// it too, without knowing what it means.

// identity is the time of a fleet's last recovery in Unix seconds, or 0 if there was none.
type identity uint64

// electionBits is the size of the lower part of a term, which counts elections.
const electionBits = 28

func identityOf(term uint64) identity { return identity(term >> electionBits) }

// recoveredTerm returns the first term of a fleet that is recovered at now from a state with the given term.
func recoveredTerm(term uint64, now time.Time) uint64 {
	return uint64(max(identityOf(term)+1, identity(max(now.Unix(), 0)))) << electionBits
}

// identity returns the identity of the member's fleet. An earlier release does not report its term.
func (i introduction) identity() identity { return identityOf(max(i.Term, i.Last.Term)) }

var errOtherFleet = &Error{"the members belong to different fleets, because one of the fleets was recovered", sqlstate.NotInPrerequisiteState,
	"The members of the former fleet discard their state. Add them again with ADD MEMBER."}

// successor is the identity for which a member has discarded its state. For successorMemory, the member
// reports that identity as its own. The rest of the former fleet then learns of the recovery too, and does
// not give the member its state back.
type successor struct {
	identity identity
	since    time.Time
}

const successorMemory = time.Minute

// term returns the term that tells other members the identity of this member's fleet.
func (m *Member) term() uint64 {
	term := m.raft().CurrentTerm()
	if s := m.successor.Load(); s != nil && time.Since(s.since) < successorMemory {
		return max(term, uint64(s.identity)<<electionBits)
	}
	return term
}

// checkIdentity returns an error unless a message with the given term comes from this member's fleet. A
// member without Raft entries may join a later fleet.
func (m *Member) checkIdentity(term uint64) error {
	if own, other := identityOf(m.term()), identityOf(term); other < own || (other > own && m.raft().LastIndex() > 0) {
		return errOtherFleet
	}
	return nil
}

// sameCluster reports whether two members may serve the same PostgreSQL cluster.
func (i introduction) sameCluster(other introduction) bool {
	return i.System == "" || other.System == "" || i.System == other.System
}

// replaces reports whether i's fleet is a recovery of the fleet that former still remembers.
func (i introduction) replaces(former introduction) bool {
	return i.identity() > former.identity() && len(former.Agreed) > 0 && i.sameCluster(former)
}

// findSuccessor returns the latest identity that has replaced own's among the members that own remembers,
// or 0 if there is none.
func findSuccessor(own introduction, others map[string]introduction) (latest identity) {
	for name := range own.Agreed {
		if c := others[name]; c.replaces(own) {
			latest = max(latest, c.identity())
		}
	}
	return latest
}

// fleetIsActive reports whether the member's fleet can make decisions, because it has a leader or
// consists of that member alone.
func (i introduction) fleetIsActive() bool {
	_, isMember := i.Agreed[i.Name]
	return i.Leader != "" || (isMember && len(i.Agreed) == 1)
}

// isLeftOut reports whether the fleet that a starting member remembers has continued with a different
// membership. That is the case if an active fleet either excludes the member, or includes it but shares no
// other member with agreed. This detects a removal, and a recovery by a release that kept the identity.
func isLeftOut(name string, agreed roster, others map[string]introduction) bool {
	leftOut := false
	for _, c := range others {
		_, isMember := c.Agreed[name]
		sharesMember := slices.ContainsFunc(agreed.without(name).names(), func(other string) bool { return c.Agreed[other] != "" })
		switch {
		case !c.fleetIsActive() || (!isMember && !agreed.overlaps(c.Agreed, name)): // That member has no active fleet, or belongs to an unrelated one.
		case isMember && sharesMember:
			return false
		default:
			leftOut = true
		}
	}
	return leftOut
}

// rejoinFormerFleet handles the one case in which the former fleet prevails: it has continued while the
// recovered member was down, and no other member has joined that one. It reports whether this member has
// given up its state for that reason. The member must not answer others yet, or both sides would give up.
func (m *Member) rejoinFormerFleet(ctx context.Context) bool {
	own := m.introduction()
	if len(own.Agreed) != 1 {
		return false
	}
	among := m.records.loadFormer()
	maps.Copy(among, m.Members)
	others := m.fetchIntroductions(ctx, among)
	maps.DeleteFunc(others, func(_ string, c introduction) bool { return !own.sameCluster(c) })
	for _, c := range others {
		if own.identity() > 0 && c.identity() == own.identity() { // The former fleet is about to learn of the recovery.
			return false
		}
	}
	if !isLeftOut(m.Name, own.Agreed, others) {
		return false
	}
	m.giveUpState(0)
	return true
}

// giveUpState stops this member's writes at once, and makes Run discard its state. later is the identity
// that has replaced the member's, or 0.
func (m *Member) giveUpState(later identity) {
	m.successor.Store(&successor{later, time.Now()})
	m.setRevoked(true)
	m.raft().markObsolete()
}

// discardState sets the member's Raft state aside and starts Raft without it. The member then joins the
// fleet that has continued, or waits to be added to it. Nothing else of Run may be running.
func (m *Member) discardState() error {
	m.Log.Warn("the fleet has continued without this member; discarding this member's obsolete fleet state")
	m.records.reset()
	m.bestKnown.Store(nil)
	m.sightings.Store(nil)
	m.originalAt.Store(nil)
	m.mu.Lock()
	m.follower = followerState{formerPrimaries: m.follower.formerPrimaries}
	m.mu.Unlock()
	err := m.startRaft(true)
	m.setRevoked(err != nil)
	return err
}

// dismissalInterval is the pause between two attempts to reach a former member.
const dismissalInterval = 500 * time.Millisecond

// dismissFormerMembers looks for members of the fleet from before a recovery, until ctx ends.
func (l *leadership) dismissFormerMembers(ctx context.Context) {
	logged := map[string]bool{}
	for pause := time.Duration(0); sleep.For(ctx, pause); pause = dismissalInterval {
		former, current := l.records.loadFormer(), slices.Collect(maps.Values(l.addresses()))
		maps.DeleteFunc(former, func(_, address string) bool { return slices.Contains(current, address) })
		for name, c := range l.fetchIntroductions(ctx, former) {
			if l.dismiss(ctx, c, former[name]) && !logged[name] {
				logged[name] = true
				l.Log.Warn("stopping the writes of a member from before the fleet's recovery; restart it if it runs an earlier release", "name", name)
			}
		}
	}
}

// dismiss sends a heartbeat without a lease to the member that sent c, if it belongs to the fleet from
// before a recovery. It reports whether that is the case. A member of an earlier release keeps its state,
// but no longer answers its former leader, whose term is lower.
func (l *leadership) dismiss(ctx context.Context, c introduction, address string) bool {
	if !l.introduction().replaces(c) {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, introductionTimeout)
	defer cancel()
	if conn, err := l.raft().port.dial(ctx, address, forHeartbeats); err == nil { // The caller tries again.
		defer conn.Close()
		defer context.AfterFunc(ctx, func() { conn.Close() })()
		if json.NewEncoder(conn).Encode(heartbeat{Leader: l.Name, To: c.Name, Term: l.term}) == nil {
			_ = json.NewDecoder(conn).Decode(&heartbeatReply{})
		}
	}
	return true
}
