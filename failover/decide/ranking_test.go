package decide

import (
	"testing"

	"github.com/pgherd/pgherd/internal/cluster"
)

func TestRanking(t *testing.T) {
	t.Parallel()
	const end, much, little = 1 << 30, 148 << 20, 1 << 20
	at := func(received, backlog cluster.LSN) candidate {
		return candidate{Result: Result{Received: received, Replayed: received - backlog}}
	}
	for name, test := range map[string]struct {
		winner, loser candidate // They are nodes 1 and 2. Node 0 is the old primary.
		config        Config
	}{
		"WAL before speed":         {at(end+1, much), at(end, 0), Config{}},
		"WAL before the zone":      {at(end+1, 0), at(end, 0), Config{Zones: []string{"a", "b", "a"}}},
		"speed before priority":    {at(end, 0), at(end, much), Config{Priorities: []int{1, 1, 9}}},
		"speed before the zone":    {at(end, 0), at(end, much), Config{Zones: []string{"a", "b", "a"}}},
		"priority if about ready":  {at(end, little), at(end, 0), Config{Priorities: []int{1, 2, 1}}},
		"priority if both lag":     {at(end, much+little), at(end, much), Config{Priorities: []int{1, 2, 1}}},
		"priority before the zone": {at(end, 0), at(end, 0), Config{Priorities: []int{1, 2}, Zones: []string{"a", "b", "a"}}},
		"the zone if about ready":  {at(end, little), at(end, 0), Config{Zones: []string{"a", "a", "b"}}},
		"no zone is not a zone":    {at(end, 0), at(end, little), Config{Zones: []string{"", "b", ""}}},
	} {
		test.winner.Node, test.loser.Node = 1, 2
		for _, all := range [][]candidate{{test.winner, test.loser}, {test.loser, test.winner}} {
			if got := newRanking(test.config, 0).best(all); got.Node != 1 {
				t.Errorf("%s: chose node %d", name, got.Node)
			}
		}
	}
}
