package cluster

import "testing"

// historyAt returns a history that ends at end and has switched timelines at each of switches.
func historyAt(end LSN, switches ...LSN) History {
	h := History{SystemID: "7", Timeline: Timeline(len(switches) + 1), End: end}
	for i, at := range switches {
		h.Ancestors = append(h.Ancestors, Ancestor{Timeline: Timeline(i + 1), Switch: at})
	}
	return h
}

func TestCompare(t *testing.T) {
	t.Parallel()
	opposite := map[Relation]Relation{Unknown: Unknown, Same: Same, Behind: Ahead, Ahead: Behind, Diverged: Diverged, Foreign: Foreign}
	for name, c := range map[string]struct {
		a, b History
		want Relation
	}{
		"equal":                       {historyAt(500), historyAt(500), Same},
		"less of one timeline":        {historyAt(400), historyAt(500), Behind},
		"before the switch point":     {historyAt(400), historyAt(900, 500), Behind},
		"at the switch point":         {historyAt(500), historyAt(900, 500), Behind},
		"after the switch point":      {historyAt(600), historyAt(900, 500), Diverged},
		"more bytes, older timeline":  {historyAt(1000), historyAt(900, 500), Diverged},
		"two timelines of one number": {historyAt(900, 400), historyAt(900, 500), Diverged},
		"two switches behind":         {historyAt(400), historyAt(900, 500, 700), Behind},
		"a sibling timeline":          {historyAt(600, 500), History{Timeline: 3, Ancestors: []Ancestor{{Timeline: 1, Switch: 500}}, End: 900}, Diverged},
		"another cluster":             {History{SystemID: "8", Timeline: 1, End: 500}, historyAt(500), Foreign},
		"no position":                 {historyAt(0), historyAt(500), Unknown},
		"may have more":               {History{Timeline: 1, End: 400, Open: true}, historyAt(500), Unknown},
		"has more already":            {History{Timeline: 1, End: 600, Open: true}, historyAt(500), Ahead},
		"no history file":             {historyAt(400), History{Timeline: 2, End: 900, Resumed: 500}, Unknown},
		"no history file, but beyond": {historyAt(600), History{Timeline: 2, End: 900, Resumed: 500}, Diverged},
	} {
		if got, back := Compare(c.a, c.b), Compare(c.b, c.a); got != c.want || back != opposite[c.want] {
			t.Errorf("%s: got %s, and %s the other way; want %s", name, got, back, c.want)
		}
	}
}

func TestLacks(t *testing.T) {
	t.Parallel()
	mark := History{Timeline: 1, End: 500, Started: 1}
	for name, c := range map[string]struct {
		h    History
		want bool
	}{
		"it has advanced":                 {History{Timeline: 1, End: 900, Started: 1, Resumed: 100}, false},
		"it has restarted":                {History{Timeline: 1, End: 900, Started: 2, Resumed: 500}, false},
		"an old copy":                     {History{Timeline: 1, End: 400, Started: 2}, true},
		"an old copy has passed the mark": {History{Timeline: 1, End: 900, Started: 2, Resumed: 400}, true},
		"promoted with everything":        {historyAt(900, 500), false},
		"restored to an earlier point":    {historyAt(900, 400), true},
	} {
		if got := c.h.Lacks(mark); got != c.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}

func TestUpTo(t *testing.T) {
	t.Parallel()
	for end, want := range map[LSN]Timeline{400: 1, 500: 1, 600: 2, 800: 3} {
		if got := historyAt(900, 500, 700).UpTo(end); got.Timeline != want || len(got.Ancestors) != int(want)-1 || got.End != end {
			t.Errorf("up to %d: got %+v, want timeline %d", end, got, want)
		}
	}
}
