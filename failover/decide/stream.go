package decide

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
)

// This file derives the replication topology. Each standby reports its WAL receiver, and each node
// reports its WAL senders. The two ends of a stream are matched by what they must have in common: the
// slot, the user, the application_name and the start time. An address can be spelled in many ways and a
// name need not be unique, so neither decides alone.
//
// The best match is enough to tell whether a standby streams. The synchronous set needs more, because
// a WAL sender that is mistaken for a node's hides commits from a failover. See link.Proven.

// link describes the stream that a standby receives.
type link struct {
	PID       int       // PID is the WAL receiver's process ID, or 0 if there is no stream.
	Started   Stamp     // Started is its StartStamp.
	FirstSeen time.Time // FirstSeen is when pgherd first saw the stream.
	From      cluster.NodeID
	Sender    int // Sender is the process ID of the WAL sender on From.
	// Confirmed is set once two reports have shown the stream. A failing connection attempt also has a
	// WAL receiver for a moment.
	Confirmed bool
	// Proven is set if Sender is known to serve this standby, and not merely one of the same name.
	Proven bool
	// Twins counts the other WAL senders of From that cannot be told from Sender.
	Twins     int
	DoubtedAt time.Time // DoubtedAt is when Sender or a twin was last found gone. Only a later report is proof.

	Ended        time.Time      // Ended is when the previous stream ended, or zero.
	PreviousFrom cluster.NodeID // PreviousFrom is the upstream node of the previous stream, or NoNode.
}

// afterEnd returns what remains of l once its stream has ended.
func (l link) afterEnd(now time.Time) link {
	if l.From != cluster.NoNode || (l.Confirmed && !l.lostSender()) {
		l.Ended, l.PreviousFrom = now, l.From
	}
	return link{From: cluster.NoNode, Ended: l.Ended, PreviousFrom: l.PreviousFrom}
}

// lostSender reports whether the stream's WAL sender was seen to end before the stream was.
func (l link) lostSender() bool { return l.Ended.After(l.FirstSeen) }

const (
	// startError is the error that is assumed for a measured start time.
	startError = 100 * time.Millisecond
	// startTolerance is how much two start times of the same stream may differ. It covers measurement
	// error and the time that a WAL receiver needs to connect.
	startTolerance = time.Second
	// addressMismatchPenalty is added to a match's distance if the standby does not use exactly the
	// node's configured address. It breaks ties between streams that started together.
	addressMismatchPenalty = 250 * time.Millisecond
	// relinkMargin is how much closer a match must be to replace an existing one.
	relinkMargin = 100 * time.Millisecond
)

// matches reports whether r is still the WAL receiver of l.
func (l link) matches(r Receiver) bool {
	return l.PID == r.PID && l.Started == r.StartStamp
}

// resolveLinks determines each standby's upstream node from the last reports. A link stays until its
// standby has another stream or its sender no longer reports it.
func (nodes nodeList) resolveLinks() {
	for i := range nodes {
		nodes[i].refreshLink(nodes)
	}
	for range nodes { // A standby whose link was reassigned needs another pass.
		if !nodes.matchStreams() {
			break
		}
	}
	for i := range nodes {
		nodes.proveLink(&nodes[i])
	}
}

// proveLink updates n.Link.Proven. Twins may be confused without harm while all of them stream, because
// they count alike. When one ends, the standby must show that it still has its stream.
func (nodes nodeList) proveLink(n *nodeView) {
	row, ok := nodes.senderRow(n)
	if !ok {
		return
	}
	l, from, twins := &n.Link, &nodes[n.Link.From], 0
	for _, f := range from.Last.Followers {
		toldByTime := row.startedBy(n.Last.Receiver) && f.Started.Sub(row.Started).Abs() >= startTolerance
		if f.PID != row.PID && f.isNamesakeOf(row) && !toldByTime {
			twins++
		}
	}
	if twins < l.Twins {
		l.Proven, l.DoubtedAt = false, from.FollowersAt
	}
	l.Twins = twins
	l.Proven = l.Proven ||
		(n.Last.Outcome == Alive && n.FollowersAt.After(l.DoubtedAt) &&
			(row.startedBy(n.Last.Receiver) || nodes.hasNoRival(n, from)))
}

// isNamesakeOf reports whether two WAL senders have the same name, user and slot.
func (f Follower) isNamesakeOf(other Follower) bool {
	return f.Name == other.Name && f.User == other.User && f.Slot == other.Slot
}

// hasNoRival reports whether nodes account for all senders that n can have. That proves a link whose start
// times were distorted by a change of a clock.
func (nodes nodeList) hasNoRival(n, from *nodeView) bool {
	row, _ := nodes.senderRow(n)
	rival := func(f Follower) bool {
		other := nodes.standbyOfSender(from.ID, f.PID)
		isListed := other != nil && (other.Link.Proven || (f.isNamesakeOf(row) && other.accountsFor(from, f)))
		return f.agreesWith(n.Last.Receiver) && !isListed
	}
	return n.accountsFor(from, row) && !slices.ContainsFunc(from.Last.Followers, rival)
}

// accountsFor reports whether the last report of from must include a sender of n. The addresses must show a direct
// connection, because n could otherwise stream from an unlisted standby of the same name.
func (n *nodeView) accountsFor(from *nodeView, sender Follower) bool {
	streams := n.Last.Outcome == Alive && n.FollowersAt.After(n.Link.DoubtedAt) && !n.Link.lostSender()
	return streams && n.connectsDirectly(from, sender) && !from.FollowersAt.Before(n.Link.FirstSeen)
}

// connectsDirectly reports whether n's WAL receiver uses an address of the node from, or the sender's client is on n's host.
func (n *nodeView) connectsDirectly(from *nodeView, sender Follower) bool {
	r := n.Last.Receiver
	ip, _ := netip.ParseAddr(from.Last.IP)
	namesNode := r.Host == from.Host || (ip.IsValid() && r.Host == from.Last.IP) || (ip.IsLoopback() && r.Host == "localhost")
	comesFromOwnHost := n.Last.IP != "" && n.Last.IP != from.Last.IP && sender.Address == n.Last.IP
	return r.Port == from.Port && (namesNode || comesFromOwnHost)
}

// hasBetterSender reports whether n's link is unproven, and a free sender of the same node would prove one.
func (nodes nodeList) hasBetterSender(n *nodeView) bool {
	return !n.Link.Proven && slices.ContainsFunc(nodes[n.Link.From].Last.Followers, func(f Follower) bool {
		return f.agreesWith(n.Last.Receiver) && f.startedBy(n.Last.Receiver) &&
			nodes.standbyOfSender(n.Link.From, f.PID) == nil
	})
}

// startedBy reports whether f started just after a WAL receiver, as the receiver's own sender does.
func (f Follower) startedBy(r Receiver) bool {
	later := f.Started.Sub(r.Started)
	return later > -startError && later < startTolerance
}

// agreesWith reports whether f has the slot, the name and the user of a WAL receiver.
func (f Follower) agreesWith(r Receiver) bool {
	return f.Slot == r.Slot && namesMatch(f.Name, r.Name) && namesMatch(f.User, r.User)
}

// matchStreams links WAL receivers to WAL senders, best matches first. A sender that was linked before
// the right standby had answered is reassigned to that standby, and again is then true.
func (nodes nodeList) matchStreams() (again bool) {
	for _, p := range nodes.possibleMatches() {
		n := &nodes[p.standby]
		if n.Link.From != cluster.NoNode {
			continue
		}
		if other := nodes.standbyOfSender(p.sender, p.row.PID); other != nil {
			if p.distance+relinkMargin > newStreamMatch(other, &nodes[p.sender], p.row).distance {
				continue
			}
			other.Link.From, again = cluster.NoNode, true
		}
		n.Link.From, n.Link.Sender, n.Link.Proven, n.Link.Twins = p.sender, p.row.PID, false, 0
		nodes.learnAddresses(n, p.row)
	}
	return again
}

// refreshLink updates n's link and drops whatever the last reports contradict.
func (n *nodeView) refreshLink(nodes nodeList) {
	r := n.Last.Receiver
	switch {
	case n.Last.Outcome != Alive:
		// A standby that does not answer may still be streaming, so keep its link.
	case r.Status != "streaming":
		n.Link = n.Link.afterEnd(n.Last.Began)
	case !n.Link.matches(r):
		n.Link = n.Link.afterEnd(n.Last.Began)
		n.Link.PID, n.Link.Started, n.Link.FirstSeen = r.PID, r.StartStamp, n.Last.Began
	case n.Link.From != cluster.NoNode:
		from := &nodes[n.Link.From]
		if _, ok := from.Last.followerByPID(n.Link.Sender); !ok && from.FollowersAt.After(n.Link.FirstSeen) {
			n.Link.Ended, n.Link.PreviousFrom, n.Link.From = from.FollowersAt, from.ID, cluster.NoNode
			n.Link.DoubtedAt = from.FollowersAt
		} else if nodes.hasBetterSender(n) {
			n.Link.From = cluster.NoNode
		}
	}
	if r.Status == "streaming" && !n.Last.Partial && n.Last.Began.After(n.Link.FirstSeen) {
		n.Link.Confirmed = true
	}
}

// streamMatch is a possible pairing of a standby with a WAL sender.
type streamMatch struct {
	standby, sender cluster.NodeID
	row             Follower
	distance        time.Duration // distance is the difference in start times plus any penalty. Lower is better.
}

// possibleMatches returns the possible matches of all unlinked standbys, best first.
func (nodes nodeList) possibleMatches() []streamMatch {
	var all []streamMatch
	for _, n := range nodes {
		if n.Link.PID == 0 || n.Link.From != cluster.NoNode || n.Last.Outcome != Alive {
			continue
		}
		for _, from := range nodes {
			if from.ID == n.ID {
				continue
			}
			for _, f := range from.Last.Followers {
				if p := newStreamMatch(&n, &from, f); p.isPossible(&n, &from) {
					all = append(all, p)
				}
			}
		}
	}
	slices.SortStableFunc(all, func(a, b streamMatch) int { return cmp.Compare(a.distance, b.distance) })
	return all
}

func newStreamMatch(n, from *nodeView, f Follower) streamMatch {
	r := n.Last.Receiver
	p := streamMatch{standby: n.ID, sender: from.ID, row: f, distance: f.Started.Sub(r.Started).Abs()}
	if !f.startedBy(r) {
		p.distance += startTolerance
	}
	if r.Host != from.Host || r.Port != from.Port {
		p.distance += addressMismatchPenalty
	}
	return p
}

// isPossible reports whether the two ends can belong to one stream. A clock change distorts a stream's
// age, so different start times alone rule nothing out. But a sender's report from before the stream
// was first seen counts only if the start times agree.
func (m streamMatch) isPossible(n, from *nodeView) bool {
	r := n.Last.Receiver
	return m.row.agreesWith(r) && (m.row.startedBy(r) || !from.FollowersAt.Before(n.Link.FirstSeen))
}

// namesMatch compares names that PostgreSQL may have truncated, or in which it may have replaced
// characters. An empty name matches any other, because after a timeline change a standby shows only its
// primary_conninfo, which may omit the user or application_name.
func namesMatch(a, b string) bool {
	const longest = 63
	plain := func(s string) bool { return !strings.ContainsFunc(s, func(c rune) bool { return c < ' ' || c > '~' }) }
	if len(a) >= longest && len(b) >= longest {
		a, b = a[:longest], b[:longest]
	}
	return a == b || a == "" || b == "" || !plain(a) || !plain(b)
}

// standbyOfSender returns the standby that is linked to a WAL sender, or nil.
func (nodes nodeList) standbyOfSender(sender cluster.NodeID, pid int) *nodeView {
	i := slices.IndexFunc(nodes, func(n nodeView) bool { return n.Link.From == sender && n.Link.Sender == pid })
	if i < 0 {
		return nil
	}
	return &nodes[i]
}

// learnAddresses records the address at which standbys reach n's upstream node. If that differs from
// the address that pgherd uses, other nodes are assumed to reach n at the address from which the
// upstream node sees it.
func (nodes nodeList) learnAddresses(n *nodeView, row Follower) {
	from, r := &nodes[n.Link.From], n.Last.Receiver
	from.Peer = peerAddress{r.Host, r.Port, true}
	if n.Peer.confirmed && (nodes.hasDownstream(n.ID) || !n.Peer.isVirtualIP(row.Address)) {
		return
	}
	n.Peer = peerAddress{}
	if r.Host != from.Host && row.Address != "" {
		n.Peer = peerAddress{row.Address, n.Port, false}
	}
}

// peerAddress is where other nodes reach a node. An empty host means the address that pgherd uses.
type peerAddress struct {
	host      string
	port      int
	confirmed bool // confirmed is set if a standby was seen to use this address.
}

// isVirtualIP reports whether p is an address that moves with the primary role. That shows when the
// node, as a standby, connects from a different address, now.
func (p peerAddress) isVirtualIP(now string) bool {
	ip, err := netip.ParseAddr(p.host)
	return err == nil && ip.Zone() == "" && now != "" && p.host != now
}

// hasDownstream reports whether any node streams from node id.
func (nodes nodeList) hasDownstream(id cluster.NodeID) bool {
	return slices.ContainsFunc(nodes, func(n nodeView) bool { return n.Link.From == id })
}

// streamsFrom reports whether n receives WAL from node from, directly or through other standbys.
func (nodes nodeList) streamsFrom(n *nodeView, from cluster.NodeID) bool {
	for range nodes { // The bound guards against a cycle.
		if n.Link.From == cluster.NoNode || n.Last.Receiver.Status != "streaming" {
			return false
		}
		if n.Link.From == from {
			return true
		}
		n = &nodes[n.Link.From]
	}
	return false
}

// followsThroughStore reports whether the stream of n, or of its relay, comes from a WAL store that streams from node from.
func (nodes nodeList) followsThroughStore(n *nodeView, from cluster.NodeID) bool {
	feeds := func(relay nodeView) bool {
		isItsStore := func(f Follower) bool { return f.IsStore && f.Name == relay.Last.Receiver.Store }
		return relay.isFedByStore() && slices.ContainsFunc(nodes[from].Last.Followers, isItsStore) &&
			(relay.ID == n.ID || nodes.streamsFrom(n, relay.ID))
	}
	return slices.ContainsFunc(nodes, feeds)
}

func (n *nodeView) isFedByStore() bool {
	return n.Last.Receiver.Store != "" && n.Link.From == cluster.NoNode
}

// follows reports whether n receives the WAL of node from on any path that pgherd knows.
func (nodes nodeList) follows(n *nodeView, from cluster.NodeID) bool {
	return nodes.streamsFrom(n, from) || nodes.followsThroughStore(n, from)
}

// dispensableSenders returns the WAL senders of node from, except the one that supplies node to. It
// returns nil if that sender is not known.
func (nodes nodeList) dispensableSenders(from, to cluster.NodeID) (pids []int) {
	needed := 0
	if to != cluster.NoNode {
		n := &nodes[to]
		if !nodes.streamsFrom(n, from) {
			return nil
		}
		for n.Link.From != from {
			n = &nodes[n.Link.From]
		}
		needed = n.Link.Sender
	}
	for _, f := range nodes[from].Last.Followers {
		if f.PID != needed {
			pids = append(pids, f.PID)
		}
	}
	return pids
}

// upstreamUnresolved reports whether n streams from an unknown node and more probes may identify it:
// either a live node has not reported since the stream appeared, or the stream was seen only once.
func (nodes nodeList) upstreamUnresolved(n *nodeView) bool {
	return n.Link.PID != 0 && n.Link.From == cluster.NoNode &&
		(!n.Link.Confirmed || slices.ContainsFunc(nodes, func(other nodeView) bool {
			return other.ID != n.ID && other.Last.Outcome == Alive && other.FollowersAt.Before(n.Link.FirstSeen)
		}))
}

// probeForUpstream requests the probes that are needed to identify n's upstream node.
func (s *stepper) probeForUpstream(n *nodeView) {
	if !n.Link.Confirmed {
		s.out.emit(Action{Kind: Probe, Node: n.ID})
	}
	for _, other := range s.nodes {
		if other.ID != n.ID && other.Last.Outcome == Alive && other.FollowersAt.Before(n.Link.FirstSeen) {
			s.out.emit(Action{Kind: Probe, Node: other.ID})
		}
	}
}

// mayReceiveFrom reports whether n's WAL receiver may be connected directly to node from.
func (n *nodeView) mayReceiveFrom(from cluster.NodeID) bool {
	return n.Last.Receiver.Status == "streaming" && (n.Link.From == from || n.Link.From == cluster.NoNode) && !n.isFedByStore()
}

// provenStandby returns the standby that a WAL sender is proven to serve, or nil for a stranger.
func (nodes nodeList) provenStandby(sender cluster.NodeID, pid int) *nodeView {
	if n := nodes.standbyOfSender(sender, pid); n != nil && n.Link.Proven {
		return n
	}
	return nil
}

// senderRow returns the WAL sender that supplies n, as its upstream node last reported it.
func (nodes nodeList) senderRow(n *nodeView) (Follower, bool) {
	if n.Link.From == cluster.NoNode {
		return Follower{}, false
	}
	return nodes[n.Link.From].Last.followerByPID(n.Link.Sender)
}

// streamStatus holds the facts about a standby's stream that affect its status.
type streamStatus struct{ fromPrimary, unresolved bool }

// streamStatuses returns the streamStatus of every node.
func (s *State) streamStatuses() []streamStatus {
	all := make([]streamStatus, len(s.nodes))
	for i := range s.nodes {
		n := &s.nodes[i]
		all[i] = streamStatus{s.primary != cluster.NoNode && s.nodes.follows(n, s.primary), s.nodes.upstreamUnresolved(n)}
	}
	return all
}

// updateChangedStreams updates the standbys whose streamStatus was changed by another node's report.
func (s *stepper) updateChangedStreams(before []streamStatus, except cluster.NodeID) {
	for i, now := range s.streamStatuses() {
		n := &s.nodes[i]
		controlled := s.op != nil && s.op.controlsNode(n.ID)
		if now != before[i] && n.ID != except && n.ID != s.primary && n.Last.Outcome == Alive && !controlled {
			s.updateStatus(n)
			s.repointIfNeeded(n)
		}
	}
}

// lostUpstream reports whether n was streaming from a standby that has left service, and has had no
// stream for longer than RestartGrace.
func (s *stepper) lostUpstream(n *nodeView) bool {
	from := n.Link.PreviousFrom
	endedLongAgo := n.Link.PID == 0 && !n.Link.Ended.IsZero() && s.now.Sub(n.Link.Ended) >= s.config.RestartGrace
	return endedLongAgo && from != cluster.NoNode && from != s.primary && !s.nodes[from].Status.InService()
}
