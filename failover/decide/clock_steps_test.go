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
