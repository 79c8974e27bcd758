package main

import (
	"os"
	"runtime/debug"
	"strings"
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

// TestImageTags checks that the examples name the image of this release.
func TestImageTags(t *testing.T) {
	t.Parallel()
	for file, want := range map[string]string{"helm/Chart.yaml": `appVersion: "` + release + `"`, "Dockerfile": "-t pgherd:" + release + " ",
		"kubernetes.yaml": "image: pgherd:" + release, "compose.yaml": "image: pgherd:" + release, "../docs/containers.md": "-t pgherd:" + release + " "} {
		if text, _ := os.ReadFile("../../packaging/" + file); !strings.Contains(string(text), want) {
			t.Errorf("%s lacks %q", file, want)
		}
	}
}
