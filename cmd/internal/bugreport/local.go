package bugreport

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/pgherd/pgherd/internal/cluster/statedir"
	"github.com/pgherd/pgherd/internal/crash"
)

// collectLocally adds what this host knows about a pgherd that hangs or has exited.
func (r *report) collectLocally(ctx context.Context, stateDir string, timeout time.Duration) {
	const traces = "crashes.txt and stacks.txt"
	if stateDir == "" {
		r.miss(traces, "state_dir is not known, so the trace of a crash is only in the output of the process")
		return
	}
	if _, err := os.ReadDir(stateDir); err != nil {
		r.miss(traces, fmt.Sprintf("%v; run the command on pgherd's host, as root or as pgherd's user", err))
		return
	}
	if crashes, err := crash.Crashes(stateDir); err != nil {
		r.miss("crashes.txt", err)
	} else if crashes != "" {
		r.files["crashes.txt"] = []byte(crashes)
	}
	pid := statedir.LockHolderPID(stateDir)
	switch {
	case pid == 0:
		r.miss("stacks.txt", "pgherd is not running")
		return
	case !hasFileIn(pid, stateDir): // The ID may be from another container, and the signal would end a stranger.
		r.miss("stacks.txt", "pgherd's process is not visible from here; run the command in its container, as root or as pgherd's user")
		return
	}
	r.files["process.txt"] = describeProcess(pid)
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if stacks, err := crash.RequestStacks(ctx, stateDir, pid); err != nil {
		r.miss("stacks.txt", err)
	} else {
		r.files["stacks.txt"] = []byte(stacks)
	}
}

// hasFileIn reports whether a process has a file of the directory open.
func hasFileIn(pid int, dir string) bool {
	var files []os.FileInfo
	entries, _ := os.ReadDir(dir) // An error leaves no file to match.
	for _, e := range entries {
		if info, err := e.Info(); err == nil && info.Mode().IsRegular() {
			files = append(files, info)
		}
	}
	descriptors, _ := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", pid))
	return slices.ContainsFunc(descriptors, func(path string) bool {
		open, err := os.Stat(path)
		return err == nil && slices.ContainsFunc(files, func(f os.FileInfo) bool { return os.SameFile(f, open) })
	})
}

// describeProcess returns what the kernel says about a process and its threads, even if the process cannot run.
func describeProcess(pid int) (text []byte) {
	dir := fmt.Sprintf("/proc/%d/", pid)
	waits, _ := filepath.Glob(dir + "task/*/wchan")
	for _, path := range append([]string{dir + "status", dir + "limits"}, waits...) {
		if data, err := os.ReadFile(path); err == nil {
			text = fmt.Appendf(text, "%s:\n%s\n\n", path, strings.TrimSpace(string(data)))
		}
	}
	return text
}
