package admin

import (
	"strings"
	"testing"

	"github.com/pgherd/pgherd/internal/report"
)

func TestExplainMissingLeader(t *testing.T) {
	t.Parallel()
	full := []report.Finding{{Problem: "no space left on device"}}
	for _, c := range []struct {
		answers map[string][]report.Finding
		hint    string
	}{
		{map[string][]report.Finding{"a": nil, "b": full, "c": full}, "free or repair that disk on b, c;"},
		{map[string][]report.Finding{"a": nil, "b": full}, "free or repair that disk on b;"},
		{map[string][]report.Finding{"a": full}, "start the other members;"},
		{map[string][]report.Finding{"a": nil}, "start the other members;"},
	} {
		if _, hint := explainMissingLeader(c.answers, 3); !strings.HasPrefix(hint, c.hint) {
			t.Errorf("%v: %s", c.answers, hint)
		}
	}
}
