package recovery

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/host"
	"github.com/pgherd/pgherd/internal/sleep"
)

// Archive lists the WAL files that a node can get from the directory of pgherd receivewal or from the
// WAL store.
type Archive struct {
	Files map[string]bool // Files has the complete segments and history files. It is nil without an archive.
	Error string          // Error is the reason why the archive is unusable, or "".
}

// readArchive lists dir. It also tests that one file is readable, because the server may run as a
// different user than the archive's owner.
func readArchive(ctx context.Context, h host.Host, dir string) (a Archive) {
	if dir == "" {
		return a
	}
	entries, err := h.ReadDir(dir)
	a.Files = map[string]bool{}
	for _, e := range entries {
		a.Files[e.Name()] = true
	}
	if len(entries) > 0 {
		oldest := filepath.Join(dir, entries[0].Name())
		_, err = h.Run(ctx, host.Command{Path: "test", Args: []string{"-r", oldest}})
	}
	if err != nil {
		return Archive{Error: fmt.Sprintf("the WAL archive %s is not readable by the owner of the data directory: %v", dir, err)}
	}
	return a
}

// primaryLacksWAL reports whether the primary has removed the WAL that the node needs next.
func primaryLacksWAL(s *ServerFacts, l *WALState) bool {
	return l.End-l.End%cluster.LSN(l.SegmentSize) < s.OldestWAL
}

// firstMissing returns the first file that the archive lacks, from the node's last segment up to the
// primary's oldest one, or "" if it lacks none. The timeline history file is required too. Without it,
// the node would replay the archived WAL of an old timeline beyond the switch point.
func (a Archive) firstMissing(s *ServerFacts, l *WALState) string {
	if history := s.Timeline.HistoryFile(); s.Timeline != l.Timeline && !a.Files[history] {
		return history
	}
	for n := uint64(l.End) / l.SegmentSize; n < uint64(s.OldestWAL)/l.SegmentSize; n++ {
		if name := segmentName(s, n, l.SegmentSize); !a.Files[name] {
			return name
		}
	}
	return ""
}

// segmentName returns the file that a standby requests for segment n on its way to the source's
// timeline. It is the file of the newest timeline that has WAL in that segment.
func segmentName(s *ServerFacts, n, size uint64) string {
	timeline := s.Timeline
	for i := len(s.History) - 1; i >= 0 && n < uint64(s.History[i].Switch)/size; i-- {
		timeline = s.History[i].Timeline
	}
	return timeline.SegmentFile(cluster.LSN(n*size), size)
}

// archiveReason explains why neither the WAL store nor the archive can supply the missing WAL. The text
// is appended to the reason for a rebuild.
func archiveReason(s *ServerFacts, t *Target) string {
	return t.WALStore.describeGap("the WAL store", s, t.WAL) + t.Archive.describeGap("the archive", s, t.WAL)
}

func (a Archive) describeGap(name string, s *ServerFacts, l *WALState) string {
	switch {
	case a.Error != "":
		return "; " + a.Error
	case a.Files == nil:
		return ""
	}
	return "; " + name + " lacks " + a.firstMissing(s, l)
}

// restoreCommand returns a restore_command that copies a segment from the archive. The server
// substitutes %f and %p and runs the command in a shell.
func restoreCommand(dir string) string {
	quoted := "'" + strings.NewReplacer("'", `'\''`, "%", "%%").Replace(filepath.Clean(dir)) + "'"
	return "cp " + quoted + `/%f "%p"`
}

// canRestoreAfterRewind reports whether a rewound node may get WAL that the primary has removed.
func (t *Target) canRestoreAfterRewind(s *ServerFacts) bool {
	return t.OwnArchive || (t.Archive.Files != nil && t.Archive.firstMissing(s, t.WAL.afterRewind(s)) == "")
}

// enableArchiveRestore sets restore_command if the node needs WAL from the archive to follow the
// primary.
func (r *jobRunner) enableArchiveRestore(ctx context.Context) error {
	if r.restoreForCopy != "" {
		return r.instance.ReplaceRestoreCommand(ctx, r.restoreForCopy)
	}
	if r.procedure == Rebuild || r.needsWALStore() {
		return nil
	}
	s, t, l := r.facts.PrimaryServer, r.facts.Target, r.facts.Target.WAL
	if r.procedure == Rewind {
		l = l.afterRewind(s)
	}
	if !primaryLacksWAL(s, l) || t.Archive.firstMissing(s, l) != "" {
		return nil
	}
	return r.instance.ReplaceRestoreCommand(ctx, restoreCommand(r.engine.cfg.ArchiveDir))
}

// enableArchiveForRewind sets restore_command so that pg_rewind can fetch WAL from before the
// divergence, which the node may have removed since. It tries pgherd's archive and the node's own. Even the
// node's own command is set, because pg_rewind reads no configuration outside the data directory. The
// node's configuration is restored after the rewind.
func (r *jobRunner) enableArchiveForRewind(ctx context.Context) (restore bool, err error) {
	var commands []string
	if r.facts.Target.Archive.Files != nil {
		commands = append(commands, restoreCommand(r.engine.cfg.ArchiveDir))
	}
	own, _ := r.instance.RestoreCommand(ctx) // A node whose configuration is unreadable has no archive.
	if original, temporary := host.OwnRestoreCommand(own); temporary {
		own = original
	}
	if own != "" && !strings.Contains(own, "%r") { // pg_rewind rejects %r.
		commands = append(commands, own)
	}
	if len(commands) == 0 {
		return false, nil
	}
	return true, r.instance.ReplaceRestoreCommand(ctx, strings.Join(commands, " && exit; "))
}

// resetRestoreCommand gives the node its own restore_command back once it is streaming. After a failover,
// the archive may hold WAL of the old timeline that the new primary never received. If the job fails
// before this, the failover engine does the same later.
func (r *jobRunner) resetRestoreCommand(ctx context.Context) {
	if r.engine.cfg.ArchiveDir == "" && r.restoreForCopy == "" {
		return
	}
	current, err := r.instance.RestoreCommand(ctx)
	switch own, temporary := host.OwnRestoreCommand(current); {
	case own != "":
		_, err = r.instance.AlterSystem(ctx, map[string]string{"restore_command": own})
	case temporary, current == restoreCommand(r.engine.cfg.ArchiveDir): // Earlier releases wrote no marker.
		_, err = r.instance.AlterSystem(ctx, nil, "restore_command")
	}
	if err != nil {
		r.warn(fmt.Sprintf("could not reset restore_command: %v", err))
	}
}

// archivePendingWAL archives the segments that the node had completed but not archived. A rewind or a
// rebuild removes them, a standby does not archive them, and there may be no other copy. A failure is only a warning, because the node
// must be recoverable even when the archive is broken.
func (r *jobRunner) archivePendingWAL(ctx context.Context) {
	staysStandby := r.procedure == Follow && r.facts.Target.WAL.WasStandby
	if staysStandby || r.facts.Target.Directory != DirReadable {
		return
	}
	ctx, cancel := sleep.WhileAdvancing(ctx, r.engine.cfg.Timeout, r.instance.ArchiveWork)
	defer cancel()
	done, err := r.instance.ArchivePendingWAL(ctx)
	if len(done) > 0 {
		r.job.reportMessage("archived " + strings.Join(done, ", "))
	}
	if err != nil {
		r.warn(fmt.Sprintf("could not archive the node's WAL: %v", err))
	}
}
