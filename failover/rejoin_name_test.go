package failover

import (
	"strings"
	"testing"

	"github.com/pgherd/pgherd/failover/decide"
)

func TestOldPrimaryRejoinsWithAwaitedName(t *testing.T) {
	t.Parallel()
	for setting, want := range map[string]string{`ANY 1 ("node0", "node1")`: "node1", "": "own", "*": "own", "own, node1": "own", "other": "own"} {
		got := withAwaitedName("host=a application_name=own", decide.FollowOptions{AppName: "node1", SyncNames: setting})
		if !strings.Contains(got, want) {
			t.Errorf("%q: got %s", setting, got)
		}
	}
}
