package fleet

import (
	"cmp"
	"context"
	"maps"
	"strconv"
	"strings"
)

// A member without state may have forgotten entries that it had acknowledged. Together with a member
// that never received them, it could elect a leader with an old record. It therefore does not vote
// until a leader has brought it up to date. There is one exception, which also bootstraps a new fleet:
// if all other members answer, it votes for a candidate whose log is at least as new as all of theirs.

// position is the end of a member's raft log.
type position struct {
	Term  uint64 `json:"Term"`
	Index uint64 `json:"Index"`
}

func (p position) before(other position) bool {
	return cmp.Or(cmp.Compare(p.Term, other.Term), cmp.Compare(p.Index, other.Index)) < 0
}

func (m *Member) position() (last position) {
	stats := m.raft().Stats()
	for _, source := range []string{"last_log", "last_snapshot"} {
		term, _ := strconv.ParseUint(stats[source+"_term"], 10, 64) // raft has formatted both numbers.
		index, _ := strconv.ParseUint(stats[source+"_index"], 10, 64)
		if p := (position{term, index}); last.before(p) {
			last = p
		}
	}
	return last
}

// mayElect reports whether this member may support a candidate, which may be itself.
func (m *Member) mayElect(candidate position) bool {
	if m.isCopy() {
		return false
	}
	if !m.stateless.Load() {
		return true
	}
	best := m.bestKnown.Load()
	return best != nil && !candidate.before(*best)
}

// updateBestPosition finds the position that mayElect requires. listed has the answers of the members
// in the file. If members are missing, it returns advice for the caller to log.
func (m *Member) updateBestPosition(ctx context.Context, listed map[string]introduction) (advice string) {
	all := roster{}
	for _, c := range listed {
		maps.Copy(all, c.Agreed)
	}
	maps.Copy(all, m.addresses())
	answers, founded := listed, len(all) > 0
	if !founded {
		all = m.Members
	} else if !maps.Equal(all, m.Members) {
		answers = m.fetchIntroductions(ctx, all)
	}
	best, missing := bestPosition(all.without(m.Name), answers)
	if len(missing) == 0 {
		m.bestKnown.Store(&best)
		return ""
	}
	m.bestKnown.Store(nil)
	if !founded {
		return ""
	}
	return "this member has lost its state and does not vote until the fleet has a leader or all members answer; start " +
		strings.Join(missing, ", ") + ", or run pgherd fleet recover on a member that has its state"
}

func bestPosition(others roster, answers map[string]introduction) (best position, missing []string) {
	for _, name := range others.names() {
		c, answered := answers[name]
		if !answered {
			missing = append(missing, name)
			continue
		}
		last := c.Last
		if last.Index < c.Applied { // An older version does not report the end of its log.
			last = position{best.Term, c.Applied}
		}
		if best.before(last) {
			best = last
		}
	}
	return best, missing
}

// caughtUp reports whether the leader that sent b says that this member has applied all Raft entries.
func (m *Member) caughtUp(b heartbeat) bool {
	for _, s := range b.Members {
		if s.Name == m.Name {
			return b.Number > 0 && b.Echo > 0 && s.Behind == 0 && m.raft().AppliedIndex() > 0
		}
	}
	return false
}

// regainVote records that the member is up to date. After an error, the next heartbeat tries again.
func (m *Member) regainVote() error {
	if !m.stateless.Load() {
		return nil
	}
	err := m.raft().store.SetUint64([]byte(keyStateless), 0)
	if err == nil {
		m.stateless.Store(false)
	}
	return err
}
