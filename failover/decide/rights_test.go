package decide

import (
	"slices"
	"strings"
	"testing"

	"github.com/pgherd/pgherd/internal/node/privilege"
)

// TestHintsWithAlterSystemDisabled checks the hints for allow_alter_system = off. They must not suggest
// a superuser or a grant, because neither would help.
func TestHintsWithAlterSystemDisabled(t *testing.T) {
	t.Parallel()
	before := privilege.All(16)
	off := slices.DeleteFunc(privilege.All(17), func(r privilege.Right) bool { return slices.Contains(before, r) })
	for _, hint := range []string{rightsHintWithoutPrimary(off), off.Remedy("mon", "postgres")} {
		if !strings.Contains(hint, "et allow_alter_system = on in postgresql.conf") || strings.Contains(hint, "superuser") || strings.Contains(hint, "in database") {
			t.Errorf("%s", hint)
		}
	}
	if hint := rightsHintWithoutPrimary(before); !strings.Contains(hint, "superuser") {
		t.Errorf("%s", hint)
	}
}
