package succession

import (
	"strings"
	"sync"
	"testing"

	"github.com/hashicorp/go-hclog"
)

// TestRefusalIsReported checks that a refused takeover leaves advice, and that a look for a predecessor does not.
func TestRefusalIsReported(t *testing.T) {
	t.Parallel()
	dir, log := t.TempDir(), hclog.NewNullLogger()
	if HasPredecessor(dir) {
		t.Error("an empty directory has a predecessor")
	}
	s := NewSuccessors(Process{Version: "1.2.3", Log: log}, nil)
	var accepting sync.WaitGroup
	accepting.Go(s.Listen(t.Context(), Resources{StateDir: dir, Busy: func() string { return "node 1 is being recovered" }}))
	t.Cleanup(accepting.Wait)
	if found := HasPredecessor(dir); !found || s.OverdueRestart() != nil {
		t.Errorf("found: %v, advice: %v", found, s.OverdueRestart())
	}
	if _, err := FindPredecessor(t.Context(), dir, "1.2.4", "", log); err == nil {
		t.Fatal("the takeover was not refused")
	}
	advice := s.OverdueRestart()
	if len(advice) != 1 || !advice[0].Minor || !strings.Contains(advice[0].Problem, "is being recovered), so the old version 1.2.3 runs") {
		t.Errorf("the advice is %+v", advice)
	}
}
