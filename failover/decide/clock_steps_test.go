package decide

import (
	"fmt"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
)

func newPair() State {
	return NewState(DefaultConfig(cluster.Node{Host: "db0", Port: 5432}, cluster.Node{ID: 1, Host: "db1", Port: 5432}), cluster.Record{}, epochStart)
}

// pairReport returns a report after so many seconds: of the primary for an even number, and otherwise of its standby.
func pairReport(second int) Report {
	return Report{Began: epochStart.Add(time.Duration(second) * time.Second), Outcome: Alive, SystemID: "1", Timeline: 1,
		Role: []cluster.Role{cluster.Primary, cluster.Standby}[second%2], IP: fmt.Sprint("192.0.2.", second%2)}
}

// TestClockSteps steps the standby's clock before its report number from.
func TestClockSteps(t *testing.T) {
	t.Parallel()
	for what, c := range map[string]struct {
		from             int
		upstream, client string
		proven           bool
	}{
		"while pgherd watches":               {3, "replication0", "", true},
		"earlier, with the node's address":   {0, "192.0.2.0", "", true},
		"earlier, from the standby's host":   {0, "replication0", "192.0.2.1", true},
		"earlier, through an unlisted clone": {0, "192.0.2.9", "192.0.2.9", false},
	} {
		for _, step := range []time.Duration{2 * time.Second, -2 * time.Second, time.Hour} {
			s := newPair()
			for i := range 8 {
				r := pairReport(i)
				if r.Role == cluster.Primary {
					r.Followers = []Follower{{PID: 7, Started: epochStart, StartStamp: 1, Address: c.client}}
				} else {
					r.Receiver = Receiver{Status: "streaming", PID: 1, Host: c.upstream, Port: 5432, Started: epochStart,
						Age: r.Began.Sub(epochStart), StartStamp: 1, MessageStamp: 1}
				}
				if i >= c.from {
					r.Receiver.Started, r.Receiver.Age = epochStart.Add(-step), r.Receiver.Age+step
				}
				s, _ = Step(s, Probed{cluster.NodeID(i % 2), r}, r.Began)
			}
			n := s.nodes[1]
			if n.Link.Proven != c.proven || (c.from > 0 && n.Last.Receiver.Age != 7*time.Second) {
				t.Errorf("a step of %v %s: proven is %t, and the last message is %v old", step, what, n.Link.Proven, n.Last.Receiver.Age)
			}
		}
	}
}

// TestSlowFirstReport checks that a quick query corrects the start time that a slow one has measured, unless a clock has stepped.
func TestSlowFirstReport(t *testing.T) {
	t.Parallel()
	const slow, quick = 400 * time.Millisecond, time.Millisecond
	for what, c := range map[string]struct{ offset, margin, want time.Duration }{
		"a quick query":              {0, quick, 0},
		"a slower query":             {2 * slow, 2 * slow, slow},
		"a quick query after a step": {2 * time.Second, quick, slow},
	} {
		var n nodeView
		measure := func(offset, margin time.Duration) {
			r, started := pairReport(1), epochStart.Add(offset)
			r.Receiver = Receiver{PID: 1, Started: started, Margin: margin, StartStamp: 1}
			r.Followers = []Follower{{PID: 7, Started: started, Margin: margin, StartStamp: 1}}
			n.applyReport(r, r.Began)
		}
		measure(slow, slow)
		measure(c.offset, c.margin)
		if receiver, sender := n.Last.Receiver.Started.Sub(epochStart), n.Last.Followers[0].Started.Sub(epochStart); receiver != c.want || sender != c.want {
			t.Errorf("%s: the receiver started at %v and the sender at %v, want %v", what, receiver, sender, c.want)
		}
	}
}

// TestEarlierClockStepWithNamesakes has two standbys of one name. The primary's clock has stepped before pgherd's start.
func TestEarlierClockStepWithNamesakes(t *testing.T) {
	t.Parallel()
	for what, c := range map[string]struct {
		upstream     string // upstream is that of node 2.
		senders, end int    // end is the number of senders in the last report.
		proven       bool
	}{
		"they account for all senders":          {"db0", 2, 2, true},
		"an unlisted clone streams too":         {"db0", 3, 3, false},
		"one streams through an unlisted clone": {"clone", 2, 2, false},
		"one of the senders has ended":          {"db0", 2, 1, false},
	} {
		s, now := NewState(DefaultConfig([]cluster.Node{{Host: "db0"}, {ID: 1}, {ID: 2}}...), cluster.Record{}, epochStart), epochStart
		probe := func(id cluster.NodeID, r Receiver, senders int) {
			now = now.Add(time.Second)
			report := Report{Began: now, Outcome: Alive, Receiver: r}
			for i := range senders {
				report.Followers = append(report.Followers, Follower{PID: 7 + i, Started: epochStart.Add(time.Duration(i)*time.Minute - time.Hour)})
			}
			s.nodes[id].applyReport(report, now)
			s.nodes.resolveLinks()
		}
		for range 3 {
			probe(0, Receiver{}, c.senders)
			probe(1, Receiver{Status: "streaming", PID: 1, Host: "db0", Started: epochStart}, 0)
			probe(2, Receiver{Status: "streaming", PID: 1, Host: c.upstream, Started: epochStart.Add(time.Minute)}, 0)
		}
		probe(0, Receiver{}, c.end)
		for i := range c.end {
			if proven := s.nodes.provenStandby(0, 7+i) != nil; proven != c.proven {
				t.Errorf("%s: proven is %t for sender %d", what, proven, i)
			}
		}
	}
}
