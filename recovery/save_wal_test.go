package recovery

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/host"
)

// TestLostCommitsAreKept checks when an old primary keeps its directory, when its WAL, and when nothing.
func TestLostCommitsAreKept(t *testing.T) {
	t.Parallel()
	at := time.Unix(1000, 0)
	for name, c := range map[string]struct {
		limit  Procedure
		change func(*Facts)
		want   Procedure
		saves  bool
	}{
		"automatic rebuild":       {Rebuild, func(*Facts) {}, Rebuild, false},
		"no room for it":          {Rebuild, func(f *Facts) { f.Target.Volume.free = 0 }, Undecided, false},
		"automatic rewind":        {Rewind, func(*Facts) {}, Rewind, true},
		"by command":              {Undecided, func(*Facts) {}, Rewind, true},
		"no commits":              {Rebuild, func(f *Facts) { f.Target.NoOwnCommits = true }, Rewind, false},
		"lossless":                {Rebuild, func(f *Facts) { f.Switches[0].Lossless = true }, Rewind, false},
		"late commits":            {Undecided, func(f *Facts) { f.Switches[0].Lossless, f.Target.LastCommit = true, at.Add(time.Hour) }, Rewind, true},
		"no failover":             {Undecided, func(f *Facts) { f.Switches = nil }, Rewind, true},
		"a kept directory inside": {Undecided, func(f *Facts) { f.Target.KeptInside = "kept" }, Rebuild, false},
	} {
		f := brokenStandby()
		f.Options.Limit, f.Options.Procedure = c.limit, Undecided
		f.PrimaryServer.Timeline, f.PrimaryServer.Position, f.PrimaryServer.History = 2, 900, []cluster.Ancestor{{Timeline: 1, Switch: 500}}
		f.Target.WAL, f.Target.LastCommit = &WALState{Timeline: 1, End: 600, SegmentSize: 16 << 20, HintsLogged: true}, at
		f.Switches = []cluster.Switch{{LSN: 500, Timeline: 1, Cause: cluster.Cause{Kind: "failover", At: at}}}
		c.change(&f)
		got, obstacles := Plan(f)
		r := jobRunner{jobPlan: jobPlan{facts: f, procedure: got}}
		if saves := got != Undecided && r.mustSaveWAL(); got != c.want || saves != c.saves {
			t.Errorf("%s: got %v, saves WAL: %v, obstacles: %v", name, got, saves, obstacles)
		}
	}
}

func TestSegmentsAfter(t *testing.T) {
	t.Parallel()
	w := WALState{Timeline: 3, End: 0x5000000, SegmentSize: 16 << 20,
		History: []cluster.Ancestor{{Timeline: 1, Switch: 0x2000010}, {Timeline: 2, Switch: 0x3000010}}}
	want := []string{"000000020000000000000002", "000000020000000000000003", "000000030000000000000003", "000000030000000000000004"}
	if got := w.segmentsAfter(0x2000010); !slices.Equal(got, want) {
		t.Errorf("got %v", got)
	}
}

// nearlyFullHost panics at anything but FreeSpace.
type nearlyFullHost struct{ host.Host }

func (nearlyFullHost) FreeSpace(string) (uint64, error) { return 20 << 20, nil }

func TestSavedWALFillsNoDisk(t *testing.T) {
	t.Parallel()
	_, err := copySegments(t.Context(), nearlyFullHost{}, "from", "to", []string{"segment"}, 16<<20)
	if err == nil || !strings.Contains(err.Error(), "free space") {
		t.Errorf("got %v", err)
	}
}

// TestRebuildOfMountPointSavesWAL covers a node that cannot be rewound, as at PostgreSQL's defaults.
func TestRebuildOfMountPointSavesWAL(t *testing.T) {
	t.Parallel()
	f := brokenStandby()
	f.Options.Limit, f.Options.Procedure, f.Target.InPlace = Undecided, Undecided, true
	r := jobRunner{jobPlan: jobPlan{facts: f, procedure: Rebuild}, engine: &Engine{}, examined: examinedLoss{loss: cluster.LostCommits}}
	if !r.mustSaveWAL() {
		t.Error("the only copy of the lost commits is erased")
	}
}
