package walreceiver

import (
	"slices"
	"testing"

	"github.com/pgherd/pgherd/internal/cluster"
)

// TestDivergedTimelines checks that a directory keeps the timelines that are in the server's history,
// and moves aside those of an abandoned primary.
func TestDivergedTimelines(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		what    string
		here    map[string]string
		server  []cluster.Ancestor
		newest  cluster.Timeline
		abandon []cluster.Timeline
	}{
		{"nothing has happened", map[string]string{"000000010000000000000001": ""}, nil, 1, nil},
		{"it missed a failover", map[string]string{"000000010000000000000001": ""}, []cluster.Ancestor{{Timeline: 1, Switch: 70}}, 2, nil},
		{"it has followed", map[string]string{"000000010000000000000001": "", "000000020000000000000001": "", "00000002.history": "1\t0/46\twhy\n"},
			[]cluster.Ancestor{{Timeline: 1, Switch: 70}}, 2, nil},
		{"another node has created timeline 2", map[string]string{"000000010000000000000001": "", "000000020000000000000001": "", "00000002.history": "1\t0/45\twhy\n"},
			[]cluster.Ancestor{{Timeline: 1, Switch: 70}}, 2, []cluster.Timeline{2}},
		{"timeline 2 was abandoned, and the server is on 3", map[string]string{"000000010000000000000001": "", "000000020000000000000001": "", "00000002.history": "1\t0/45\twhy\n"},
			[]cluster.Ancestor{{Timeline: 1, Switch: 70}}, 3, []cluster.Timeline{2}},
		{"timeline 2 was abandoned, and the server is still on 1", map[string]string{"000000020000000000000001": "", "00000002.history": "1\t0/45\twhy\n"}, nil, 1, []cluster.Timeline{2}},
	} {
		path := t.TempDir()
		for name, text := range c.here {
			write(t, path, name, text)
		}
		d := directory(t, path)
		d.segmentSize = smallSegment
		got, err := d.divergedTimelines(c.server, c.newest)
		if err != nil || !slices.Equal(got, c.abandon) {
			t.Errorf("%s: %v, %v, want %v", c.what, got, err, c.abandon)
		}
		if err := d.setAside(got); err != nil {
			t.Errorf("%s: %v", c.what, err)
		}
		if again, err := d.divergedTimelines(c.server, c.newest); err != nil || len(again) > 0 {
			t.Errorf("%s: still %v, %v", c.what, again, err)
		}
	}
}

// TestResumeAfterSecondRestore checks where streaming resumes if the server's history has descending positions.
func TestResumeAfterSecondRestore(t *testing.T) {
	ancestors, err := cluster.ParseHistory("1 0/580\n2 0/380\n")
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		timeline, wantTimeline cluster.Timeline
		start, want            cluster.LSN
	}{{1, 1, 0x200, 0x200}, {1, 3, 0x300, 0x300}, {1, 3, 0x500, 0x300}, {2, 3, 0x700, 0x300}, {3, 3, 0x400, 0x400}} {
		if timeline, start, err := positionInHistory(ancestors, 3, c.timeline, c.start, 0x100); timeline != c.wantTimeline || start != c.want || err != nil {
			t.Errorf("%+v: got timeline %d at %s, %v", c, timeline, start, err)
		}
	}
}
