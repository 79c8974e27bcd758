package member

import (
	"testing"
	"time"

	"github.com/pgherd/pgherd/failover/decide"
)

// TestWitnessObservations checks that a witness reports the leader's observation, unless another member
// has recently reached the node.
func TestWitnessObservations(t *testing.T) {
	t.Parallel()
	now := time.Now()
	lost, reached := decide.Observation{Began: now}, decide.Observation{Began: now.Add(-time.Second), Reached: true}
	for _, test := range []struct {
		what string
		own  decide.Observation
		ago  time.Duration
		seen decide.Observation
		want decide.Observation
	}{
		{"no member reaches the node", lost, 0, lost, lost},
		{"another member reached the node recently", lost, 100 * time.Millisecond, reached, reached},
		{"another member reached the node, but its report is stale", lost, time.Second, reached, lost},
		{"the leader reaches the node", reached, 0, lost, reached},
	} {
		var e peerObservations
		e.record("b", now.Add(-test.ago), []decide.Observation{test.seen})
		if got := e.merge([]decide.Observation{test.own}, now); got[0] != test.want {
			t.Errorf("%s: got %+v", test.what, got[0])
		}
	}
}
