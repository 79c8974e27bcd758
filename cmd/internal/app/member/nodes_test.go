package member

import (
	"slices"
	"testing"

	"github.com/pgherd/pgherd/internal/fleet"
)

// TestMembersWithOtherNodes checks which members block a change of the node list: reachable members
// with a different list, and older versions that report none. A witness has no list.
func TestMembersWithOtherNodes(t *testing.T) {
	t.Parallel()
	all := []fleet.Status{
		{Name: "a", Reachable: true, Info: fleet.Info{Nodes: "x:1, y:1"}}, {Name: "b", Reachable: true, Info: fleet.Info{Nodes: "x:1"}},
		{Name: "c", Info: fleet.Info{Nodes: "x:1"}}, {Name: "d", Reachable: true, Info: fleet.Info{Version: "1"}}, {Name: "w", Role: "witness", Reachable: true},
	}
	if got := membersWithOtherNodes(all, "x:1, y:1"); !slices.Equal(got, []string{"b", "d (pgherd 1 does not report its node list; upgrade it)"}) {
		t.Errorf("got %q", got)
	}
}
