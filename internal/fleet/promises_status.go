package fleet

import (
	"strings"
	"time"

	"github.com/pgherd/pgherd/internal/fleet/quiet"
)

// PromiseInfo is what a member reports about its Promises.
type PromiseInfo struct {
	Allowed   bool     `json:"Allowed,omitempty"`
	Unsettled bool     `json:"Unsettled,omitempty"`
	Writing   bool     `json:"Writing,omitempty"`
	Trusts    bool     `json:"Trusts,omitempty"`
	Missing   []string `json:"Missing,omitempty"` // Missing has the members that did not promise in the last round.
	Reads     uint64   `json:"Reads,omitempty"`   // Reads counts the reads that have relied on promises.
}

func (p *Promises) info() *PromiseInfo {
	i := &PromiseInfo{Allowed: p.allowed.Load(), Reads: p.reads.Load()}
	if i.Allowed {
		p.change(func(s *quiet.State, now time.Duration) {
			i.Unsettled, i.Writing, i.Missing = !s.Settled(now, p.member.LongestLease()), s.Writing(now), p.missing
			_, i.Trusts = p.trustAt(now)
		})
	}
	return i
}

// obstacles describes the members because of which the reader cannot have all promises.
func obstacles(reader string, all []Status) (found []string) {
	for _, s := range all {
		switch {
		case s.Role == "witness":
		case !s.Reachable:
			found = append(found, s.Name+" does not answer")
		case s.Promises == nil:
			found = append(found, s.Name+" runs an earlier release")
		case !s.Promises.Allowed:
			found = append(found, s.Name+" lacks routing.see_outside_writes: false")
		case s.Promises.Unsettled:
			found = append(found, s.Name+" is starting, taking over or adding a member")
		case s.Promises.Writing && s.Name != reader:
			found = append(found, s.Name+" writes")
		}
	}
	return found
}

// AsksBecause says why the member's reads ask the primary for its position, or returns "" if they do not. all has the
// statuses of all members.
func (s Status) AsksBecause(all []Status) string {
	switch found := obstacles(s.Name, all); {
	case s.Promises == nil: // Such a leader does not pass the field on.
		return s.Name + " or the leader runs an earlier release"
	case s.Promises.Trusts:
		return ""
	case !s.Promises.Allowed:
		return "routing.see_outside_writes is not false"
	case len(found) > 0:
		return strings.Join(found, "; ")
	case len(s.Promises.Missing) > 0:
		return "it has no promise from " + strings.Join(s.Promises.Missing, ", ")
	}
	return "it has had no reads since the others became quiet"
}
