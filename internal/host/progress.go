package host

import (
	"context"
	"regexp"
	"strconv"

	"github.com/pgherd/pgherd/internal/cluster"
)

var walFileLine = regexp.MustCompile(`(?m)^[0-9A-F]{8}([0-9A-F]{8})([0-9A-F]{8})\n`)

// ReplayWork divides DiskWork into the start of the WAL file that the server replays or waits for, and the rest. at is
// 0 if the server names no file. It needs no connection, which a server refuses until it is consistent.
func (i *Instance) ReplayWork(ctx context.Context, segmentSize int) (at cluster.LSN, rest string) {
	work := i.DiskWork(ctx)
	if m := walFileLine.FindStringSubmatch(work); m != nil {
		high, _ := strconv.ParseUint(m[1], 16, 32) // The expression allows only digits.
		segment, _ := strconv.ParseUint(m[2], 16, 32)
		at = cluster.LSN(high<<32 + segment*uint64(segmentSize))
	}
	return at, walFileLine.ReplaceAllString(work, "")
}

// ArchiveWork returns a text that changes while ArchivePendingWAL advances, and "" if that is unknown.
func (i *Instance) ArchiveWork(context.Context) string {
	files, err := i.pendingArchiveFiles()
	if err != nil {
		return ""
	}
	return strconv.Itoa(len(files))
}
