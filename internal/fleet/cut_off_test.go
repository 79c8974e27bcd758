package fleet

import (
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
)

// TestCutOffMemberRefusesLogins checks that only a long separation from a fleet that may work turns clients away.
func TestCutOffMemberRefusesLogins(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		r, leader, followers := settledTrio(t, 2*time.Second)
		u := followers[0]
		after := func(d time.Duration, what string, want bool) {
			t.Helper()
			time.Sleep(d)
			if got := u.Topology.LoginRefusal() != cluster.RefuseNone; got != want {
				t.Errorf("%s: refuses clients is %v", what, got)
			}
		}
		r.separate(u, leader)
		after(holdLimit-time.Second, "short outage", false)
		after(6*time.Second, "cut off from the leader", true)
		r.separate(u, followers[1])
		after(3*time.Second, "cut off from all", true)
		r.network.mendAll()
		r.waitUntil("all write", r.allWrite(0))
		after(0, "in contact again", false)
		r.stop(leader.Name, followers[1].Name)
		after(holdLimit+6*time.Second, "the others are stopped", false)
	})
}
