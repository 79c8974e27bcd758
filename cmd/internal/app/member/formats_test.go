package member

import (
	"testing"

	"github.com/pgherd/pgherd/admin"
	"github.com/pgherd/pgherd/failover"
	"github.com/pgherd/pgherd/internal/fleet"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
	"github.com/pgherd/pgherd/server"
)

// TestFleetMessageFormats checks that the messages between members are compatible with earlier
// versions.
func TestFleetMessageFormats(t *testing.T) {
	t.Parallel()
	pgtest.AssertJSONCompatible(t, "testdata/messages.txt", map[string]any{"order": leaderCommand{}, "outcome": leaderResult{}, "command": remoteCommand{},
		"access": failover.AccessReport{}, "info": fleet.Info{}, "sibling": server.SiblingReply{},
		"console": admin.MemberAnswer{}})
}

// TestReleasedActions checks that the leader knows every command that a member of an earlier version sends.
func TestReleasedActions(t *testing.T) {
	t.Parallel()
	for _, name := range []action{"promote", "attach", "detach", "detach gracefully", "restart", "pause failover", "resume failover",
		"examine", "explain promote", "changes", "recover", "kill recovery", "explain recover", "check recovery", "jobs",
		"add member", "remove member", "change rule", "restart cluster", "explain restart", "upgrade",
		"explain upgrade", "vacate", "background job", "explain node"} {
		if actions[name] == nil {
			t.Errorf("the command %q is not declared", name)
		}
	}
}
