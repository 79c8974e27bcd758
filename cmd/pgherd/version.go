package main

import (
	"runtime/debug"
	"strings"
)

// release is the version number that the sources carry.
const release = "0.8.0"

// commit is set by the linker to what scripts/version.sh prints.
var commit string

// version is what `pgherd version`, SHOW POOL_VERSION, the metrics and the packages report.
var version = func() string {
	info, _ := debug.ReadBuildInfo()
	return buildVersion(commit, info)
}()

// buildVersion appends the commit's time and ID to the release number. Without them it uses the module
// version that `go install` and `go build` record, which is a tag or ends with the same two parts.
func buildVersion(commit string, info *debug.BuildInfo) string {
	if commit != "" {
		return release + "+" + commit
	}
	if info == nil || !strings.HasPrefix(info.Main.Version, "v") {
		return release + "+unknown"
	}
	module := strings.Replace(info.Main.Version, "+dirty", ".modified", 1)
	if untagged, found := strings.CutPrefix(module, "v0.0.0-"); found {
		return release + "+" + strings.Replace(untagged, "-", ".", 1)
	}
	return module[1:]
}
