package member

import (
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/fleet"
)

// TestOrphanedBackends checks when the backends of member b must end.
func TestOrphanedBackends(t *testing.T) {
	t.Parallel()
	type period struct {
		seconds   int
		roleOfA   string
		reachable bool
		epoch     cluster.Epoch
	}
	up, lost := period{60, "leader", true, 1}, period{33, "leader", false, 1}
	for name, c := range map[string]struct {
		history []period
		want    bool
	}{
		"a short silence":            {[]period{up, lost}, false},
		"two short silences":         {[]period{up, lost, {1, "leader", true, 1}, lost}, false},
		"a long silence":             {[]period{up, lost, lost}, true},
		"an election in between":     {[]period{up, {3, "leader", false, 1}, {3, "", false, 1}, lost}, true},
		"this member was cut off":    {[]period{up, {60, "", false, 1}, lost}, false},
		"the primary has been moved": {[]period{up, lost, {33, "leader", false, 2}}, false},
	} {
		s, now, got := silences{reports: map[string]lastReport{}}, time.Now(), false
		for _, p := range c.history {
			all := []fleet.Status{{Name: "a", Role: p.roleOfA, Reachable: true},
				{Name: "b", Reachable: p.reachable, Info: fleet.Info{Backends: []byte{0, 0, 0, 7}}}}
			for range p.seconds {
				now = now.Add(time.Second)
				got = len(s.orphaned(all, p.epoch, 2*time.Second, now)) > 0 || got
			}
		}
		if got != c.want {
			t.Errorf("%s: got %v", name, got)
		}
	}
}
