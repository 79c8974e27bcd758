package cluster

import (
	"slices"
	"testing"
)

func TestParseHistory(t *testing.T) {
	got, err := ParseHistory("1\t0/250\tno recovery target specified\n\n# a comment\n2\t0/300\tx # y\n")
	if want := []Ancestor{{1, 0x250, false}, {2, 0x300, false}}; err != nil || !slices.Equal(got, want) {
		t.Errorf("got %v, %v, want %v", got, err, want)
	}
	for _, bad := range []string{"1", "x 0/1", "1 0", "2 0/1\n1 0/2", "1 0/5\n3 0/1\n2 0/6"} {
		if _, err := ParseHistory(bad); err == nil {
			t.Errorf("the history %q is accepted", bad)
		}
	}
}

func TestParseDescendingHistory(t *testing.T) {
	for content, want := range map[string][]Ancestor{
		"1 0/50\n2 0/30":                 {{1, 0x30, true}},
		"1 0/50\n2 0/90\n3 0/70\n4 0/80": {{1, 0x50, false}, {2, 0x70, true}, {4, 0x80, false}},
		"1 0/50\n2 0/90\n3 0/30":         {{1, 0x30, true}},
		"1 0/50\n2 0/50":                 {{1, 0x50, false}, {2, 0x50, false}},
	} {
		if got, err := ParseHistory(content); err != nil || !slices.Equal(got, want) {
			t.Errorf("%q: got %v, %v, want %v", content, got, err, want)
		}
	}
	ancestors, _ := ParseHistory("1 0/50\n2 0/30")
	restored := History{Timeline: 3, Ancestors: ancestors, End: 0x90}
	for what, c := range map[string]struct {
		standby History
		want    Relation
	}{
		"before both points":   {historyAt(0x20), Behind},
		"between them":         {historyAt(0x40), Diverged},
		"on the first restore": {historyAt(0x60, 0x50), Diverged},
	} {
		if got := Compare(c.standby, restored); got != c.want {
			t.Errorf("a standby %s: got %s, want %s", what, got, c.want)
		}
	}
}

func FuzzParseHistory(f *testing.F) {
	f.Add("1\t0/250\tno recovery target specified\n# comment\n2\t0/300\n")
	f.Fuzz(func(t *testing.T, content string) {
		all, err := ParseHistory(content)
		for i, a := range all {
			if err == nil && (a.Timeline == 0 || i > 0 && (a.Timeline <= all[i-1].Timeline || a.Switch < all[i-1].Switch)) {
				t.Errorf("%q: %+v", content, all)
			}
		}
	})
}
