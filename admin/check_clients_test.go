package admin

import (
	"context"
	"strings"
	"testing"
	"time"
)

// failingRoleLookups is a Traffic whose lookups of roles have failed since a time.
type failingRoleLookups struct {
	*fakeEngines
	since time.Time
}

func (f failingRoleLookups) RoleLookupFailure() (time.Time, error) {
	return f.since, context.DeadlineExceeded
}

// TestCheckRoleLookups checks that failing lookups of roles are reported only if that lasts.
func TestCheckRoleLookups(t *testing.T) {
	for ago, want := range map[time.Duration]bool{-time.Hour: false, roleLookupWarning: true} {
		c := newChecker(Deps{Topology: testTopology(), Traffic: failingRoleLookups{since: time.Now().Add(-ago)}})
		c.checkRoleLookups()
		if got := len(c.findings) == 1 && strings.HasPrefix(c.findings[0].problem, "roles cannot be looked up"); got != want {
			t.Errorf("after %v the findings are %+v", ago, c.findings)
		}
	}
}
