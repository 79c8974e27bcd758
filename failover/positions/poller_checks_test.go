package positions

import (
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
)

// TestTailCanWait follows the polls of a primary on which a transaction stays open and keeps writing.
func TestTailCanWait(t *testing.T) {
	t.Parallel()
	start, before := time.Unix(1000, 0), &cluster.Sample{}
	for _, c := range []struct {
		name              string
		at                time.Duration
		snapshot          string
		flushed, inserted cluster.LSN
		want              bool
	}{
		{"a commit has flushed everything", 0, "5:7:5", 500, 500, true},
		{"only the open transaction has written", 10 * time.Millisecond, "5:7:5", 500, 600, true},
		{"a commit may be in the tail", 20 * time.Millisecond, "5:8:5", 500, 700, false},
		{"it still may", 30 * time.Millisecond, "5:8:5", 500, 700, false},
		{"it has been flushed", 40 * time.Millisecond, "5:8:5", 700, 800, true},
		{"the commits have ceased", time.Second, "5:8:5", 700, 800, false},
	} {
		s := &cluster.Sample{Began: start.Add(c.at), Epoch: 1, LSN: c.inserted}
		s.SetFlushed(before, c.snapshot, c.flushed)
		s.SetQuietSince(before, s.Began)
		if got := tailCanWait(s); got != c.want {
			t.Errorf("%s: got %t", c.name, got)
		}
		before = s
	}
}
