package decide

import (
	"slices"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
)

// The nodes stay while their DNS name has no addresses, because that may be an outage of DNS. But the cluster may also be
// hibernating, and Kubernetes then gives its addresses to other Pods.

// LookedUp is the result of a lookup of nodes.dns.
type LookedUp struct {
	Began  time.Time
	Hosts  []string
	Failed bool // Failed is set if DNS has not answered. An answer may have no hosts.
}

func (LookedUp) event() {}

// listing is what DNS says about the servers that could replace the cluster.
type listing struct {
	last      *LookedUp // last is nil if the configuration lists the nodes.
	candidate string    // candidate is the system identifier that waits for a lookup, or "".
	seenAt    time.Time // seenAt is when it began to wait.
}

// confirms reports whether DNS lists a server with a system identifier. To replace a known cluster, the lookup must have begun
// after that server was seen, because an earlier one may describe the address's previous owner.
func (l *listing) confirms(id string, replaces bool, nodes nodeList, now time.Time) bool {
	if l.last == nil {
		return true
	}
	if l.candidate != id {
		l.candidate, l.seenAt = id, now
	}
	return (!replaces || l.last.Began.After(l.seenAt)) && slices.ContainsFunc(nodes, func(n nodeView) bool {
		return n.Last.Outcome == Alive && n.Last.SystemID == id && slices.Contains(l.last.Hosts, n.Host)
	})
}

// listedAddress is what DNS has said about a node's address. A restored copy of the database cannot be told from
// the original, so only the server that ran there while the address was listed may be used.
type listedAddress struct {
	dropped bool                // dropped is set if the last answer of DNS lacked the address.
	server  cluster.ServerStart // server ran at the address when an answer last had it.
}

const reasonNotListed = "another server has started at this address, which nodes.dns no longer lists"

func (s *stepper) noteLookup(e LookedUp) {
	s.followed.listing.last = &e
	if e.Failed {
		return
	}
	for i := range s.nodes {
		n := &s.nodes[i]
		n.Listed.dropped = !slices.Contains(e.Hosts, n.Host)
		if !n.Listed.dropped {
			n.Listed.server = n.Last.Started
		}
	}
}

// noteFirstServer accepts the first server that answers at a new node's address.
func (a *listedAddress) noteFirstServer(r Report) {
	if a.server == 0 && r.Outcome == Alive {
		a.server = r.Started
	}
}

// screen turns the report of a server that must not be used into that of a failed probe.
func (a listedAddress) screen(r Report) Report {
	if a.dropped && r.Outcome == Alive && r.Started != a.server {
		return Report{Began: r.Began, Outcome: Refused, Detail: reasonNotListed, Moves: r.Moves}
	}
	return r
}
