package positions

import (
	"fmt"
	"testing"

	"github.com/pgherd/pgherd/internal/cluster"
)

// TestDatabaseListNeedsProof checks that only an unchanged snapshot or fingerprint confirms the list.
func TestDatabaseListNeedsProof(t *testing.T) {
	l := databaseList{list: &cluster.Databases{}, fingerprint: "7"}
	for _, poll := range []struct {
		snapshot, fingerprint string
		want                  bool
	}{{"5:5:", "", false}, {"5:5:", "", true}, {"5:7:5", "7", true}, {"7:7:", "", false}, {"8:8:", "9", false}} {
		if got := l.confirm(poll.snapshot, poll.fingerprint); got != poll.want {
			t.Errorf("%+v: got %v", poll, got)
		}
	}
	for _, pollsPerCommit := range []int{2, 10} {
		for i := range 40 {
			l.confirm(fmt.Sprint(i/pollsPerCommit), "7")
		}
		if got := l.oftenOutdated(); got != (pollsPerCommit == 2) {
			t.Errorf("with %d polls per commit, oftenOutdated is %v", pollsPerCommit, got)
		}
	}
}
