package privilege

import (
	"slices"
	"strings"
	"testing"
)

// TestBeforeGrantsOnParameters checks that before PostgreSQL 15, some features are reported as needing
// a superuser.
func TestBeforeGrantsOnParameters(t *testing.T) {
	missing := All(14).For(Monitoring, Failover)
	if text := missing.Problem("w"); !strings.Contains(text, `role "w" lacks pg_monitor; REPLICATION; EXECUTE on pg_promote(boolean, integer), `) ||
		!strings.HasSuffix(text, "; SUPERUSER (needed for ALTER SYSTEM and CHECKPOINT)") {
		t.Error(text)
	}
	if grants := missing.Grants("w"); slices.ContainsFunc(grants, func(s string) bool { return strings.Contains(s, "PARAMETER") }) {
		t.Error(grants)
	}
	if left := missing.Without(Failover).Problem("w"); left != `role "w" lacks pg_monitor; REPLICATION` {
		t.Error(left)
	}
}
