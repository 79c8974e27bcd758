package recovery

import (
	"fmt"
	"slices"

	"github.com/pgherd/pgherd/internal/cluster"
)

// WALState describes the end of a node's WAL and the related state of its data directory.
type WALState struct {
	Timeline    cluster.Timeline
	History     []cluster.Ancestor // History lists the ancestors of Timeline.
	End         cluster.LSN        // End has the same meaning as in host.WALEnd.
	SegmentSize uint64             // SegmentSize is in bytes.
	RedoLSN     cluster.LSN        // RedoLSN is the latest checkpoint's redo point. Earlier changes are on disk.
	// OldestActiveXID is a transaction ID. All older transactions had ended by the latest checkpoint.
	OldestActiveXID string
	WasStandby      bool // WasStandby is set if the node last ran as a standby.
	CleanShutdown   bool // CleanShutdown is set if the node was shut down cleanly.
	HintsLogged     bool // HintsLogged is set if the node has checksums or had wal_log_hints on.
	Checksums       bool // Checksums is set if the node has data checksums.
}

func (w *WALState) history() cluster.History {
	return cluster.History{Timeline: w.Timeline, Ancestors: w.History, End: w.End}
}

// afterRewind returns w without the WAL that a rewind discards.
func (w WALState) afterRewind(s *ServerFacts) *WALState {
	w.End = findDivergence(s, &w).lsn
	return &w
}

func (s *ServerFacts) history() cluster.History {
	return cluster.History{Timeline: s.Timeline, Ancestors: s.History, End: s.Position}
}

// Diagnose returns the cheapest procedure that can recover the node, and the reason for it. The main
// question is whether the node's WAL is a prefix of the source's. Plan checks for other obstacles, such
// as a lack of disk space.
func Diagnose(s *ServerFacts, t *Target) (Procedure, string) {
	switch {
	case t.Directory == DirOutdated:
		return Rebuild, "the node has the data from before the major upgrade"
	case t.Unused:
		return Rebuild, "the node has an unused cluster"
	case t.Directory != DirReadable:
		return Rebuild, "the node has no usable data directory"
	case t.Incomplete != "":
		return Rebuild, t.Incomplete
	case t.WAL == nil:
		return Rebuild, "could not find the end of the node's WAL: " + t.WALError
	}
	l := t.WAL
	forkLSN := findDivergence(s, l).lsn
	relation := cluster.Compare(l.history(), s.history())
	hasOwnWAL := relation == cluster.Ahead || relation == cluster.Diverged
	switch {
	case t.Forked:
		return Rebuild, "the node's WAL differs from the primary's although their timelines match"
	case !sharesOverruled(s.History, l.History) || !sharesOverruled(l.History, s.History):
		return Rebuild, "a restore to an earlier timeline separates the node from the primary, and neither streaming nor pg_rewind finds that switch point"
	case relation == cluster.Diverged && l.Timeline == s.Timeline: // pg_rewind compares only the timeline numbers.
		return Rebuild, fmt.Sprintf("the node's timeline %d has a different history than the primary's", l.Timeline)
	case hasOwnWAL && l.Timeline == s.Timeline:
		return Rebuild, fmt.Sprintf("the node's WAL ends at %s on timeline %d, but the primary's ends at %s", l.End, l.Timeline, forkLSN)
	case !l.WasStandby && l.Timeline == s.Timeline:
		return Rebuild, fmt.Sprintf("the node wrote timeline %d as a primary, and the current primary has a different "+
			"timeline with the same number", l.Timeline)
	case l.Timeline != s.Timeline && !slices.ContainsFunc(s.History, func(a cluster.Ancestor) bool { return a.Timeline == l.Timeline }):
		return chooseRewindOrRebuild(s, t, fmt.Sprintf("the node's timeline %d is not an ancestor of the primary's timeline %d", l.Timeline, s.Timeline))
	case hasOwnWAL && len(l.History) > 0 && forkLSN <= l.History[len(l.History)-1].Switch:
		return chooseRewindOrRebuild(s, t, fmt.Sprintf("the node's timeline %d has a different history than the primary's", l.Timeline))
	case hasOwnWAL:
		return chooseRewindOrRebuild(s, t, fmt.Sprintf("the node's WAL continues to %s on timeline %d, which the primary left at %s", l.End, l.Timeline, forkLSN))
	case len(t.MissingFiles) > 0:
		return Rebuild, fmt.Sprintf("%d table or index files are missing on the node, such as %s", len(t.MissingFiles), t.MissingFiles[0])
	case len(t.TruncatedFiles) > 0:
		return Rebuild, fmt.Sprintf("%d table or index files are truncated on the node, such as %s", len(t.TruncatedFiles), t.TruncatedFiles[0])
	case primaryLacksWAL(s, l) && t.WALStore.firstMissing(s, l) == "":
		return Follow, fmt.Sprintf("the primary's WAL begins at %s, and the WAL store has the WAL from %s", s.OldestWAL, l.End)
	case primaryLacksWAL(s, l) && t.Archive.firstMissing(s, l) != "":
		return Rebuild, fmt.Sprintf("the primary's WAL begins at %s, but the node needs WAL from %s", s.OldestWAL, l.End) + archiveReason(s, t)
	case primaryLacksWAL(s, l):
		return Follow, fmt.Sprintf("the primary's WAL begins at %s, and the archive has the WAL from %s", s.OldestWAL, l.End)
	}
	return Follow, fmt.Sprintf("the node's WAL up to %s on timeline %d is part of the primary's history", l.End, l.Timeline)
}

// sharesOverruled reports whether other has every overruled switch point of history. A node that had to cross
// one would be sent the abandoned WAL after it, and pg_rewind would keep the changes of that WAL.
func sharesOverruled(history, other []cluster.Ancestor) bool {
	return !slices.ContainsFunc(history, func(a cluster.Ancestor) bool { return a.Overruled && !slices.Contains(other, a) })
}

// rewindSourceProblem returns the reason why s cannot be the source of a rewind, or "" if it can.
func rewindSourceProblem(s *ServerFacts, l *WALState) string {
	switch {
	case s.Checksums && !l.Checksums:
		return "pg_rewind would leave pages without checksums in a data directory that has checksums enabled"
	case s.SocketInDataDir:
		return "pg_rewind would fail on a socket file in the source's data directory: see unix_socket_directories on the source"
	}
	return ""
}

// chooseRewindOrRebuild returns Rewind if pg_rewind can work. Otherwise it returns Rebuild and appends
// the cause to reason.
func chooseRewindOrRebuild(s *ServerFacts, t *Target, reason string) (Procedure, string) {
	l := t.WAL
	switch rewound := l.afterRewind(s); {
	case !l.HintsLogged:
		return Rebuild, reason + "; pg_rewind requires data checksums or wal_log_hints"
	case rewindSourceProblem(s, l) != "":
		return Rebuild, reason + "; " + rewindSourceProblem(s, l)
	case l.WasStandby && !l.CleanShutdown && !t.Running: // A running server is shut down first.
		return Rebuild, reason + "; the node is a standby that crashed, which pg_rewind cannot recover"
	case rewound.End > 0 && primaryLacksWAL(s, rewound) && !t.canRestoreAfterRewind(s):
		return Rebuild, fmt.Sprintf("%s; after a rewind the node would need WAL from %s, but the primary's WAL begins at %s", reason, rewound.End, s.OldestWAL)
	}
	for _, p := range unlinkedDirs(t.TablespaceDirs) {
		if p.Path != p.Location { // Replaying CREATE TABLESPACE recreates the link with the original path.
			return Rebuild, fmt.Sprintf("%s; after a rewind, tablespace %s would be at %s", reason, p.Name, p.Location)
		}
	}
	return Rewind, reason
}
