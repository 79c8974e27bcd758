package decide

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
)

// senderRow returns the pg_stat_replication row that node from has for a standby.
func senderRow(standby, from cluster.NodeID) Follower {
	return Follower{PID: 1000 + 100*int(from) + int(standby), Started: epochStart.Add(time.Duration(standby)*time.Hour + time.Duration(from)*time.Minute),
		Name: fmt.Sprint("node", standby), State: "streaming", SyncState: "async"}
}

// linkStream adds the standby to the followers in the last report of node from, and returns the
// standby's side of that stream.
func linkStream(s *State, standby, from cluster.NodeID) Receiver {
	f, last := senderRow(standby, from), &s.nodes[from].Last
	if _, listed := last.followerByPID(f.PID); !listed && from != standby {
		last.Followers = append(slices.Clone(last.Followers), f)
	}
	return Receiver{Status: "streaming", PID: 1 + int(from), Started: f.Started, Name: f.Name, Host: "primary", Port: 5432}
}

// TestResolveLinks checks that each standby's upstream node is derived from the streams, regardless of
// application names and host names.
func TestResolveLinks(t *testing.T) {
	t.Parallel()
	at := func(seconds float64) time.Time { return epochStart.Add(time.Duration(seconds * float64(time.Second))) }
	receiver := func(pid int, started float64, more ...string) Receiver {
		r := Receiver{Status: "streaming", PID: pid, Started: at(started), Name: "walreceiver", User: "rep", Host: "db0", Port: 5432}
		for i, field := range []*string{&r.Name, &r.Slot} {
			if i < len(more) {
				*field = more[i]
			}
		}
		return r
	}
	follower := func(pid int, started float64, more ...string) Follower {
		r := receiver(pid, started, more...)
		return Follower{PID: pid, Started: r.Started, Name: r.Name, User: r.User, Slot: r.Slot}
	}
	const none = cluster.NoNode
	for what, c := range map[string]struct {
		receivers   [3]Receiver
		followers   [3][]Follower
		probedAt    [3]float64 // probedAt is each probe's time in seconds, relative to second 100.
		primaryDied bool       // primaryDied is set if node 0 died after its probe.
		want        [3]cluster.NodeID
	}{
		"two standbys with the same name": {
			receivers: [3]Receiver{1: receiver(1, 10), 2: receiver(2, 20)},
			followers: [3][]Follower{0: {follower(7, 20.01), follower(8, 10.01)}},
			want:      [3]cluster.NodeID{none, 0, 0}},
		"names of other nodes": {
			receivers: [3]Receiver{1: receiver(1, 10, "node2"), 2: receiver(2, 10, "node1")},
			followers: [3][]Follower{0: {follower(7, 10, "node1")}},
			want:      [3]cluster.NodeID{none, none, 0}},
		"a cascade": {
			receivers: [3]Receiver{1: receiver(1, 10), 2: receiver(2, 20)},
			followers: [3][]Follower{0: {follower(7, 10.02)}, 1: {follower(8, 20.02)}},
			want:      [3]cluster.NodeID{none, 0, 1}},
		"the slot of another standby": {
			receivers: [3]Receiver{1: receiver(1, 10, "s", "a"), 2: receiver(2, 10, "s", "b")},
			followers: [3][]Follower{0: {follower(7, 10, "s", "b")}},
			want:      [3]cluster.NodeID{none, none, 0}},
		"a clock that was changed": {
			receivers: [3]Receiver{1: receiver(1, -3600), 2: receiver(2, 20)},
			followers: [3][]Follower{0: {follower(7, 20), follower(8, 10)}},
			want:      [3]cluster.NodeID{none, 0, 0}},
		"a stream that is newer than the primary's report": {
			receivers: [3]Receiver{1: receiver(1, 90)},
			followers: [3][]Follower{0: {follower(7, 10)}},
			probedAt:  [3]float64{-20, 0, 0},
			want:      [3]cluster.NodeID{none, none, none}},
		"a primary that has died since": { // Its last report is out of date.
			receivers: [3]Receiver{1: receiver(1, 90)},
			followers: [3][]Follower{0: {follower(7, 10)}},
			probedAt:  [3]float64{-20, 0, 0}, primaryDied: true,
			want: [3]cluster.NodeID{none, none, none}},
		"a primary that has died at once": {
			receivers: [3]Receiver{1: receiver(1, 10.9)},
			followers: [3][]Follower{0: {follower(7, 10)}},
			probedAt:  [3]float64{-20, 0, 0}, primaryDied: true,
			want: [3]cluster.NodeID{none, none, none}},
		"a standby that has changed its timeline": { // It no longer shows its name.
			receivers: [3]Receiver{1: receiver(1, 10, "")},
			followers: [3][]Follower{0: {follower(7, 10)}},
			want:      [3]cluster.NodeID{none, 0, none}},
		"letters that PostgreSQL replaces": {
			receivers: [3]Receiver{1: receiver(1, 10, "Zürich")},
			followers: [3][]Follower{0: {follower(7, 10, "Z??rich")}},
			want:      [3]cluster.NodeID{none, 0, none}},
	} {
		s := NewState(DefaultConfig([]cluster.Node{{ID: 0}, {ID: 1}, {ID: 2}}...), cluster.Record{Primary: none}, at(100))
		for i := range s.nodes {
			s.nodes[i].applyReport(Report{Began: at(100 + c.probedAt[i]), Outcome: Alive, Receiver: c.receivers[i], Followers: c.followers[i]}, at(100))
		}
		if c.primaryDied {
			s.nodes[0].applyReport(Report{Began: at(101), Outcome: Refused}, at(101))
		}
		for range 2 { // the same reports give the same answer
			s.nodes.resolveLinks()
			for i, want := range c.want {
				if got := s.nodes[i].Link.From; got != want {
					t.Errorf("%s: node %d follows %d, want %d", what, i, got, want)
				}
			}
		}
	}
}

// TestResolveLinksCorrectsMatch checks that two streams with the same name and nearly the same start
// time are matched correctly once both standbys have reported.
func TestResolveLinksCorrectsMatch(t *testing.T) {
	t.Parallel()
	at := func(ms int) time.Time { return epochStart.Add(time.Duration(ms) * time.Millisecond) }
	s := NewState(DefaultConfig([]cluster.Node{{ID: 0, Host: "a"}, {ID: 1, Host: "b"}, {ID: 2, Host: "c"}}...), cluster.Record{}, at(0))
	probe := func(id cluster.NodeID, when int, r Receiver, followers ...Follower) {
		s.nodes[id].applyReport(Report{Began: at(when), Outcome: Alive, Receiver: r, Followers: followers}, at(when))
		s.nodes.resolveLinks()
	}
	first := Receiver{Status: "streaming", PID: 1, Started: at(1000), Host: "a"}
	second := Receiver{Status: "streaming", PID: 2, Started: at(1020), Host: "b"}
	probe(0, 2000, Receiver{}, Follower{PID: 7, Started: first.Started})
	probe(2, 2100, second)
	probe(1, 2200, first, Follower{PID: 8, Started: second.Started})
	if one, two := s.nodes[1].Link.From, s.nodes[2].Link.From; one != 0 || two != 1 {
		t.Errorf("node 1 follows %d, node 2 follows %d", one, two)
	}
}

// TestProvenLinks checks which WAL sender of node 0, if any, is proven to serve node 1. All have the same name.
func TestProvenLinks(t *testing.T) {
	t.Parallel()
	at := func(ms int) time.Time { return epochStart.Add(time.Duration(ms) * time.Millisecond) }
	primary := func(starts ...int) Report { // A sender's PID is its start time.
		r := Report{Outcome: Alive, Role: cluster.Primary}
		for _, ms := range starts {
			r.Followers = append(r.Followers, Follower{PID: ms, Started: at(ms), Name: "walreceiver"})
		}
		return r
	}
	standby := func(host string) Report {
		return Report{Outcome: Alive, Role: cluster.Standby, Receiver: Receiver{Status: "streaming", PID: 1, Started: at(5000), Name: "walreceiver", Host: host}}
	}
	for what, c := range map[string]struct {
		reports []Report
		want    int
	}{
		"the sender started just after the receiver":   {[]Report{primary(4700, 5010), standby("alias")}, 5010},
		"the primary died before the standby's report": {[]Report{primary(5010), {Outcome: Refused, Role: cluster.Primary}, standby("alias")}, 5010},
		"the standby may stream from the stranger":     {[]Report{standby("alias"), primary(4700), standby("alias")}, 0},
		"its own sender appears after the stranger's":  {[]Report{standby("alias"), primary(4700), primary(4700, 5010)}, 5010},
		"a clock was changed":                          {[]Report{standby("db0"), primary(90000)}, 90000},
		"a clock was changed, and there are two":       {[]Report{standby("db0"), primary(90000, 99000)}, 0},
		"its sender ended unnoticed":                   {[]Report{standby("db0"), primary(5010, 9000), primary(9000), standby("db0")}, 0},
		"a twin has ended":                             {[]Report{standby("db0"), primary(5010, 5020), primary(5010)}, 0},
		"a twin has ended, and the standby streams on": {[]Report{standby("db0"), primary(5010, 5020), primary(5010), standby("db0")}, 5010},
	} {
		s := NewState(DefaultConfig([]cluster.Node{{ID: 0, Host: "db0"}, {ID: 1}}...), cluster.Record{}, epochStart)
		for i, r := range c.reports {
			r.Began = at(100_000 + i)
			s.nodes[r.Role-cluster.Primary].applyReport(r, r.Began)
			s.nodes.resolveLinks()
		}
		got := 0
		if l := s.nodes[1].Link; s.nodes.provenStandby(0, l.Sender) != nil {
			got = l.Sender
		}
		if got != c.want {
			t.Errorf("%s: sender %d is proven, want %d", what, got, c.want)
		}
	}
}

// TestRejectedReceiverIsNoStream checks that a short-lived WAL receiver that is rejected does not count
// as a stream, so the standby's previous upstream node stays known.
func TestRejectedReceiverIsNoStream(t *testing.T) {
	t.Parallel()
	s := NewState(DefaultConfig([]cluster.Node{{ID: 0}, {ID: 1}}...), cluster.Record{}, epochStart)
	now := epochStart
	probe := func(r Receiver, followers ...Follower) {
		now = now.Add(time.Second)
		s.nodes[0].applyReport(Report{Began: now, Outcome: Alive, Followers: followers}, now)
		s.nodes[1].applyReport(Report{Began: now, Outcome: Alive, Receiver: r}, now)
		s.nodes.resolveLinks()
	}
	probe(Receiver{Status: "streaming", PID: 1, Started: now}, Follower{PID: 7, Started: now})
	for pid := 2; pid < 5; pid++ {
		probe(Receiver{Status: "streaming", PID: pid, Started: now})
		if l := s.nodes[1].Link; l.PreviousFrom != 0 || l.Ended.IsZero() || !s.nodes.upstreamUnresolved(&s.nodes[1]) {
			t.Errorf("after attempt %d: %+v", pid, l)
		}
		probe(Receiver{})
	}
	probe(Receiver{Status: "streaming", PID: 9, Started: now})
	probe(s.nodes[1].Last.Receiver)
	if s.nodes.upstreamUnresolved(&s.nodes[1]) {
		t.Error("a lasting stream that no node reports is not attributed to an unknown server")
	}
	probe(Receiver{})
	if l := s.nodes[1].Link; l.PreviousFrom != cluster.NoNode {
		t.Errorf("after a stream from an unknown server: %+v", l)
	}
}

// TestSenderReportsEndFirst checks that a standby's previous upstream node stays known if the sending
// side is the first to report that the stream has ended.
func TestSenderReportsEndFirst(t *testing.T) {
	t.Parallel()
	s := NewState(DefaultConfig([]cluster.Node{{ID: 0}, {ID: 1}}...), cluster.Record{}, epochStart)
	now := epochStart
	probe := func(id cluster.NodeID, r Receiver, followers ...Follower) {
		now = now.Add(time.Second)
		s.nodes[id].applyReport(Report{Began: now, Outcome: Alive, Receiver: r, Followers: followers}, now)
		s.nodes.resolveLinks()
	}
	stream := Receiver{Status: "streaming", PID: 1, Started: now}
	for range 2 {
		probe(0, Receiver{}, Follower{PID: 7, Started: now})
		probe(1, stream)
	}
	probe(0, Receiver{})
	if l := s.nodes[1].Link; l.From != cluster.NoNode {
		t.Errorf("after the sender stopped reporting the stream: %+v", l)
	}
	probe(1, Receiver{})
	if l := s.nodes[1].Link; l.PreviousFrom != 0 || l.PID != 0 {
		t.Errorf("after the stream has ended: %+v", l)
	}
}

// TestVirtualIP checks that a virtual IP, which moves with the primary, is forgotten as a node's
// address once it has moved. A fixed address is kept.
func TestVirtualIP(t *testing.T) {
	t.Parallel()
	for at, want := range map[string]string{"10.0.0.9": "10.0.0.1", "10.0.0.1": "10.0.0.1", "db0.internal": "db0.internal"} {
		s := NewState(DefaultConfig([]cluster.Node{{ID: 0, Host: "db0"}, {ID: 1, Host: "db1"}}...), cluster.Record{}, epochStart)
		follows := func(standby, primary cluster.NodeID, host, address string) {
			row := Follower{PID: 7, Started: epochStart.Add(time.Duration(primary) * time.Hour), State: "streaming", Address: address}
			s.nodes[primary].applyReport(Report{Began: row.Started, Outcome: Alive, Followers: []Follower{row}}, row.Started)
			s.nodes[standby].applyReport(Report{Began: row.Started, Outcome: Alive, Receiver: Receiver{Status: "streaming", PID: 1,
				Started: row.Started, Host: host, Port: 5432}}, row.Started)
			s.nodes.resolveLinks()
		}
		follows(1, 0, at, "10.0.0.2")
		if got := s.nodes[0].Peer.host; got != at {
			t.Errorf("node 0 is reached at %q, want %q", got, at)
		}
		follows(0, 1, "10.0.0.2", "10.0.0.1")
		if got := s.nodes[0].Peer.host; got != want {
			t.Errorf("once at %s, node 0 is reached at %q, want %q", at, got, want)
		}
	}
}

// TestDispensableSenders checks that the WAL sender that feeds the candidate is not dispensable, even
// if it does so through another standby.
func TestDispensableSenders(t *testing.T) {
	t.Parallel()
	var s State
	for id, l := range []link{{From: cluster.NoNode}, {From: 0, Sender: 11}, {From: 0, Sender: 12}, {From: 1, Sender: 21}, {From: cluster.NoNode}} {
		n := nodeView{Link: l}
		n.ID, n.Last.Receiver.Status = cluster.NodeID(id), "streaming"
		s.nodes = append(s.nodes, n)
	}
	s.nodes[0].Last.Followers = []Follower{{PID: 11}, {PID: 12}, {PID: 13}}
	for to, want := range map[cluster.NodeID][]int{cluster.NoNode: {11, 12, 13}, 1: {12, 13}, 2: {11, 13}, 3: {12, 13}, 4: nil} {
		if got := s.nodes.dispensableSenders(0, to); !slices.Equal(got, want) {
			t.Errorf("for node %d: %v, want %v", to, got, want)
		}
	}
}
