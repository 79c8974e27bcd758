package member

import (
	"testing"

	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// TestFleetMessageFormats checks that the messages between members are compatible with earlier
// versions.
func TestFleetMessageFormats(t *testing.T) {
	t.Parallel()
	pgtest.AssertJSONCompatible(t, "testdata/messages.txt", map[string]any{"order": leaderCommand{}, "outcome": leaderResult{}, "command": remoteCommand{}})
}
