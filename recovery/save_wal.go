package recovery

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/host"
	"github.com/pgherd/pgherd/internal/report"
)

// spareSegments is the room, in WAL segments, that saved WAL leaves for the rewind and the server.
const spareSegments = 4

// saveWALScript copies the files that its input names to the directory $1. It skips those that the server has
// recycled, and leaves no partial file. It prints nothing if $1 has no file.
const saveWALScript = `set -e
umask 077
trap 'rm -f -- "$1/partial"; rmdir -- "$1" 2>/dev/null || :' EXIT
mkdir -p -- "$1"
while read -r name; do
	[ -e "$name" ] || continue
	cp -- "$name" "$1/partial"
	sync -- "$1/partial"
	mv -- "$1/partial" "$1/$name"
done
sync -- "$1" "$1/.."
ls -- "$1" | head -n 1`

// mustSaveWAL reports whether the job may discard an acknowledged commit. The commits from before a lossless failover
// were still waiting for a standby. A requested rebuild saves nothing, so that it works whatever the old directory has.
func (r *jobRunner) mustSaveWAL() bool {
	t := r.facts.Target
	if r.procedure == Rebuild {
		chosenByPgherd := r.facts.Options.Procedure == Undecided
		return chosenByPgherd && r.examined.loss == cluster.LostCommits && !r.keepsOldDirectory()
	}
	if r.procedure == Follow || t.NoOwnCommits {
		return false
	}
	w, abandoned := r.facts.abandoningSwitch()
	return !abandoned || !w.ProvenLossless() || t.committedAfter(w)
}

// saveWAL copies the WAL that only the node has out of its data directory. Another attempt uses the same place.
func (r *jobRunner) saveWAL(ctx context.Context) error {
	l := *r.facts.Target.WAL
	fork := findDivergence(r.facts.PrimaryServer, &l).lsn
	if end, err := r.instance.ExactEnd(ctx, l.Timeline, l.End); err == nil { // The last record may continue in the next segment.
		l.End = max(l.End, end)
	}
	prefix := host.SavedWALPrefix(ctx, r.instance.Host(), r.node.DataDirectory)
	to := fmt.Sprintf("%s%s%d-%X", prefix, host.SavedWALSuffix, l.Timeline, uint64(fork))
	saved, err := copySegments(ctx, r.instance.Host(), filepath.Join(r.node.DataDirectory, "pg_wal"), to, l.segmentsAfter(fork), l.SegmentSize)
	if err != nil {
		return fmt.Errorf("could not save the WAL of the commits that only node %d has: %w; "+
			"provide room and permission for %s, or discard them with RECOVER NODE %d REBUILD", r.node.ID, err, to, r.node.ID)
	}
	if saved {
		r.job.reportMessage("the WAL that only the node has is saved in " + to)
		r.recordLoss(ctx, to)
	}
	return nil
}

// copySegments copies WAL segments durably if there is room for all, and reports whether any existed.
func copySegments(ctx context.Context, h host.Host, from, to string, names []string, size uint64) (bool, error) {
	free, err := h.FreeSpace(to)
	if err != nil {
		return false, err
	}
	if need := uint64(len(names)+spareSegments) * size; free < need {
		return false, fmt.Errorf("the copy needs %s of free space, but there is only %s", report.FormatSize(int64(need)), report.FormatSize(int64(free)))
	}
	out, err := h.Run(ctx, host.Command{Path: "sh", Dir: from, Args: []string{"-c", saveWALScript, "pgherd", to},
		Stdin: strings.NewReader(strings.Join(names, "\n") + "\n")})
	return len(out) > 0, err
}

// segmentsAfter names the files with the node's WAL after from, which may lie on an earlier timeline.
func (w *WALState) segmentsAfter(from cluster.LSN) (names []string) {
	size := cluster.LSN(w.SegmentSize)
	for _, part := range append(slices.Clone(w.History), cluster.Ancestor{Timeline: w.Timeline, Switch: w.End}) {
		if part.Switch <= from {
			continue
		}
		for at := from - from%size; at < part.Switch; at += size {
			names = append(names, part.Timeline.SegmentFile(at, w.SegmentSize))
		}
		from = part.Switch
	}
	return names
}
