package decide

import (
	"slices"
	"time"
)

// The nodes stay while their DNS name has no addresses, because that may be an outage of DNS. But the cluster may also be
// hibernating, and Kubernetes then gives its addresses to other Pods.

// LookedUp is the result of a lookup of nodes.dns. Hosts is empty if the lookup has failed.
type LookedUp struct {
	Began time.Time
	Hosts []string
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
