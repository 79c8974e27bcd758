package main

import (
	"os"
	"path/filepath"
	"regexp"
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

// TestImageTags checks that the chart, the examples and the manual name this release.
func TestImageTags(t *testing.T) {
	t.Parallel()
	tag := regexp.MustCompile(`(?m)(?:pgherd:|^version: |^appVersion: ")(\d+\.\d+\.\d+)`)
	for _, pattern := range []string{"packaging/helm/Chart.yaml", "packaging/Dockerfile", "packaging/*.yaml", "docs/*.md"} {
		files, _ := filepath.Glob("../../" + pattern)
		found := 0
		for _, file := range files {
			text, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			for _, m := range tag.FindAllStringSubmatch(string(text), -1) {
				found++
				if m[1] != release {
					t.Errorf("%s has %q, but the release is %s", file, m[0], release)
				}
			}
		}
		if found == 0 {
			t.Errorf("%s names no release", pattern)
		}
	}
}
