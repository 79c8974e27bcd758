package main

import (
	"runtime/debug"
	"testing"
)

func TestVersionNamesTheCommit(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ commit, module, want string }{
		{"20261226120000.0123456789ab", "(devel)", release + "+20261226120000.0123456789ab"},
		{"", "v0.0.0-20261226120000-0123456789ab", release + "+20261226120000.0123456789ab"},
		{"", "v0.0.0-20261226120000-0123456789ab+dirty", release + "+20261226120000.0123456789ab.modified"},
		{"", "v1.2.3", "1.2.3"},
		{"", "(devel)", release + "+unknown"},
	} {
		if got := buildVersion(c.commit, &debug.BuildInfo{Main: debug.Module{Version: c.module}}); got != c.want {
			t.Errorf("commit %q, module %q: got %s, want %s", c.commit, c.module, got, c.want)
		}
	}
}
