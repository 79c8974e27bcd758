package host

import (
	"os"
	"testing"
)

// TestReleasedRebuildMark checks that the mark of release 0.6.0 is recognized, and can be removed.
func TestReleasedRebuildMark(t *testing.T) {
	h, dir := newLocalHost(t)
	if err := os.CopyFS(dir, os.DirFS("testdata/marked-by-0.6.0")); err != nil {
		t.Fatal(err)
	}
	for _, want := range []bool{true, false} {
		if marked, err := MarkedForRebuild(t.Context(), h, dir); marked != want || err != nil {
			t.Errorf("marked is %v, want %v; %v", marked, want, err)
		}
		if err := UnmarkForRebuild(h, dir); err != nil {
			t.Fatal(err)
		}
	}
}
