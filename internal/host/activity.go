package host

import (
	"context"
	"fmt"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/pgherd/pgherd/internal/sleep"
)

// This file finds out what goes on in a data directory whose server cannot be asked.

// WrittenFile watches the data directory for a second, and returns a file that was written meanwhile, or
// "". It looks at the change time, because backup tools restore the modification time. Log files do not count,
// because other programs write or rotate them while the server is stopped.
func (i *Instance) WrittenFile(ctx context.Context) (string, error) {
	const script = `since=$(date +%s.%N) && sleep 1 && find -L "$1" -ignore_readdir_race -mindepth 1 \
		\( -name log -o -name pg_log -o -name '*.log' \) -prune -o -type f -newerct "@$since" -print -quit 2>/dev/null; true`
	out, err := i.host.Run(ctx, Command{Path: "sh", Args: []string{"-c", script, "sh", i.node.DataDirectory}})
	return strings.TrimSpace(string(out)), err
}

// DiskWork returns a text that changes while the server replays WAL, or writes or flushes a checkpoint, and ""
// if that is unknown. Writes count in whole megabytes, so that log messages are not progress. A process that
// waits for the disk advances if it has been woken since the last call.
func (i *Instance) DiskWork(ctx context.Context) string {
	const script = childrenScript + `read -r postmaster <"$1" && children "$postmaster" || exit
for pid in $list; do
	titled "$pid" '(checkpointer|startup)( .*)?' || continue
	grep -aoE '[0-9A-F]{24}' "/proc/$pid/cmdline"
	written=$(sed -n 's/^wchar: //p' "/proc/$pid/io")
	echo $((${written:-0} >> 20))
	if grep -q '^State:.D' "/proc/$pid/status"; then grep ^voluntary "/proc/$pid/status"; fi
done`
	out, err := i.host.Run(ctx, Command{Path: "sh", Args: []string{"-c", script, "pgherd", i.file("postmaster.pid")}})
	if err != nil {
		return ""
	}
	return string(out)
}

// UnmountedVolume returns a mount point of /etc/fstab that would hold dir but has nothing mounted, or "".
func UnmountedVolume(ctx context.Context, h Host, dir string) string {
	fstab, _ := h.ReadFile("/etc/fstab") // A host without the file mounts nothing at boot.
	for _, point := range mountPointsAbove(string(fstab), dir) {
		if !IsMountPoint(ctx, h, point) {
			return point
		}
	}
	return ""
}

// mountPointsAbove returns the mount points in the text of an fstab that contain dir, except the root.
func mountPointsAbove(fstab, dir string) (points []string) {
	for line := range strings.Lines(fstab) {
		fields := strings.Fields(line)
		if len(fields) < 2 || strings.HasPrefix(fields[0], "#") {
			continue
		}
		point := filepath.Clean(strings.ReplaceAll(fields[1], `\040`, " "))
		if filepath.IsAbs(point) && strings.HasPrefix(dir+"/", point+"/") {
			points = append(points, point)
		}
	}
	return points
}

// startupSample describes the startup process of a server at one moment.
type startupSample struct {
	title string // title names the WAL file that the process replays or waits for.
	ticks int    // ticks is the CPU time that the process has used.
	// asleep is set if the process waits neither for the disk nor for restore_command, and no WAL receiver streams.
	asleep bool
}

// StartupWaitsForWAL reports whether a standby that accepts no connections yet stands still at one WAL file.
// It watches the startup process for two seconds. Crash recovery uses the CPU or the disk in that time, and
// a standby that reads an archive runs restore_command.
func (i *Instance) StartupWaitsForWAL(ctx context.Context) (bool, error) {
	first, err := i.sampleStartup()
	if err != nil || !first.asleep {
		return false, err
	}
	for range 2 {
		if !sleep.For(ctx, time.Second) {
			return false, ctx.Err()
		}
		now, err := i.sampleStartup()
		if err != nil || !now.asleep || now.title != first.title || now.ticks > first.ticks+1 {
			return false, err
		}
	}
	return true, nil
}

var (
	startupTitle  = regexp.MustCompile(`startup +(recovering|waiting for) [0-9A-F]{24}[ \x00]*$`)
	receiverTitle = regexp.MustCompile(`walreceiver +streaming`)
)

func (i *Instance) sampleStartup() (s startupSample, err error) {
	pids, err := i.host.ServerProcesses(i.node.DataDirectory)
	for _, pid := range pids {
		read := func(name string) string {
			text, _ := i.host.ReadFile(fmt.Sprintf("/proc/%d/%s", pid, name)) // The process may have exited.
			return string(text)
		}
		switch title := read("cmdline"); {
		case receiverTitle.MatchString(title):
			return startupSample{}, nil
		case startupTitle.MatchString(title):
			state, ticks := parseProcessStat(read("stat"))
			s = startupSample{title, ticks, state == "S" && read(fmt.Sprintf("task/%d/children", pid)) == ""}
		}
	}
	return s, err
}

// parseProcessStat returns the state and the CPU time in the text of /proc/<pid>/stat. See proc_pid_stat(5).
func parseProcessStat(text string) (state string, ticks int) {
	fields := strings.Fields(text[strings.LastIndexByte(text, ')')+1:])
	if len(fields) < 13 {
		return "", 0
	}
	user, _ := strconv.Atoi(fields[11]) // The kernel prints numbers here.
	system, _ := strconv.Atoi(fields[12])
	return fields[0], user + system
}
