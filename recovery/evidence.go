package recovery

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/host"
	"github.com/pgherd/pgherd/sql"
)

// A node that does not stream is not thereby broken. An administrator may be using it or restoring it, or
// its host may be booting. An automatic recovery therefore acts only on these nodes:
//
//   - a stopped server whose data directory is intact
//   - a former primary
//   - a running standby that is proven to be stuck
//   - a new node, and a directory that pgherd itself has left incomplete

// Evidence holds the facts that only an automatic recovery needs.
type Evidence struct {
	Start          host.StartMode
	RecoveryTarget string // RecoveryTarget is the one that the node's configuration sets, or "".
	WaitsForWAL    bool   // WaitsForWAL is set if a running standby has replayed all WAL that it can get.
	WrittenFile    string // WrittenFile is a file that is being written although no server runs, or "".
	// AbsentVolume is a mount point or a tablespace of the node that is not there, or "".
	AbsentVolume string
	HadData      bool // HadData is set if pgherd has seen the node with this cluster's data.
	CopyBegun    bool // CopyBegun is set if a rebuild has left an unfinished copy.
	SwapBegun    bool // SwapBegun is set if that rebuild had begun to replace the data directory.
}

// reasonToWait returns what keeps an automatic recovery from acting on the node, or "".
func reasonToWait(f Facts, e Evidence) string {
	t := f.Target
	switch {
	case e.AbsentVolume != "":
		return e.AbsentVolume + " is missing or not mounted"
	case e.Start.Disabled:
		return "start.conf disables its cluster"
	case e.WrittenFile != "":
		return "another program is writing " + e.WrittenFile
	case e.SwapBegun:
		return ""
	case t.Directory == DirMissing && e.HadData && !e.CopyBegun:
		return "its data directory is missing or empty, as it is while a volume is not mounted"
	case t.Directory == DirMissing, t.Incomplete == reasonRewinding:
		return ""
	case e.RecoveryTarget != "":
		return "it has a recovery target (" + e.RecoveryTarget + ")"
	case e.Start.Restoring:
		return "it has recovery.signal, so a backup is being restored there"
	case t.Running && e.Start.Standby:
		return reasonToLeaveRunning(f, e)
	}
	return reasonNotIntact(t)
}

// reasonToLeaveRunning returns why a running standby is not proven to be stuck, or "".
func reasonToLeaveRunning(f Facts, e Evidence) string {
	switch n := f.Node; {
	case n.PGUp && !n.Stuck:
		return "its server is running, and is not known to be stuck"
	case !e.WaitsForWAL:
		return "its server is running, and is still replaying or restoring WAL"
	case awaitsArchive(f):
		return "its server is running, and gets the WAL from its archive"
	}
	return ""
}

// awaitsArchive reports whether a standby with a restore_command lacks only WAL that the primary may not
// have archived yet: the current segment, and the one before.
func awaitsArchive(f Facts) bool {
	l := f.Target.WAL
	if !f.Target.OwnArchive || l == nil || f.Target.Forked || findDivergence(f.PrimaryServer, l).bytes > 0 {
		return false
	}
	return uint64(f.PrimaryServer.Position)/l.SegmentSize <= uint64(l.End)/l.SegmentSize+1
}

// reasonNotIntact describes the damage of a data directory, or returns "". A restore in progress looks
// just like a damaged directory. A former primary may have failed because of its damage.
func reasonNotIntact(t *Target) string {
	switch damaged := slices.Concat(t.MissingFiles, t.TruncatedFiles); {
	case t.Directory != DirReadable:
		return "its data directory has no readable control file, as during a restore"
	case t.Incomplete != "":
		return t.Incomplete
	case t.WAL == nil:
		return "the end of its WAL is unknown: " + t.WALError
	case len(damaged) > 0 && t.WAL.WasStandby:
		return fmt.Sprintf("its data directory lacks all or part of %s, as during a restore", damaged[0])
	}
	return ""
}

// requireEvidence returns a *RefusedError unless an automatic recovery may act on the node.
func (e *Engine) requireEvidence(ctx context.Context, p *jobPlan) error {
	seen, err := e.gatherEvidence(ctx, p)
	if err != nil {
		return &preflightError{p.node.ID, err}
	}
	if reason := reasonToWait(p.facts, seen); reason != "" {
		return &RefusedError{p.node.ID, oneObstacle(fmt.Sprintf("it waits for RECOVER NODE %d, because %s", p.node.ID, reason),
			fmt.Sprintf("run RECOVER NODE %d if nobody is working on the node", p.node.ID))}
	}
	return nil
}

func (e *Engine) gatherEvidence(ctx context.Context, p *jobPlan) (seen Evidence, err error) {
	i, t := p.instance, p.facts.Target
	seen.HadData, seen.AbsentVolume = e.hadData(p), absentVolume(ctx, p)
	seen.CopyBegun, seen.SwapBegun, err = findUnfinishedRebuild(i.Host(), p.node.DataDirectory)
	if err != nil || t.Directory == DirMissing {
		return seen, err
	}
	if seen.Start, err = i.StartMode(); err != nil {
		return seen, err
	}
	if seen.RecoveryTarget, err = i.RecoveryTarget(ctx); err != nil {
		return seen, err
	}
	switch {
	case !t.Running:
		seen.WrittenFile, err = i.WrittenFile(ctx)
	case seen.Start.Standby && p.facts.Node.PGUp:
		waits, askErr := e.waitsForWAL(ctx, p.node)
		seen.WaitsForWAL = waits || isDamageError(askErr)
	case seen.Start.Standby:
		seen.WaitsForWAL, err = i.StartupWaitsForWAL(ctx)
	}
	if err == nil && !t.Running { // The host's service manager may have started the server meanwhile.
		t.Running, err = i.Running()
		if t.Running {
			seen.WrittenFile = ""
		}
	}
	return seen, err
}

// hadData reports whether anything shows that the node has been part of the cluster.
func (e *Engine) hadData(p *jobPlan) bool {
	n := p.facts.Node
	saved, _ := e.profiles.load(n.Node) // loadProfile has logged any error.
	wasPrimary := slices.ContainsFunc(p.facts.Switches, func(w cluster.Switch) bool { return w.Cause.Kind != "" && w.Cause.From == n.ID })
	answered := n.Major != 0 && !n.Foreign
	return answered || wasPrimary || saved.hasConfig() || p.facts.PrimaryServer.HasSlot
}

// absentVolume returns a mount point above the data directory, or a tablespace, that is not there, or "".
func absentVolume(ctx context.Context, p *jobPlan) string {
	h, t := p.instance.Host(), p.facts.Target
	if t.Directory == DirMissing {
		return host.UnmountedVolume(ctx, h, p.node.DataDirectory)
	}
	for _, path := range slices.Sorted(maps.Values(t.Links)) {
		if names, err := host.Contents(h, path); err == nil && len(names) == 0 {
			return path
		}
	}
	return ""
}

// findUnfinishedRebuild reports whether an interrupted rebuild has left a copy, and whether it had begun
// its swap.
func findUnfinishedRebuild(h host.Host, dataDirectory string) (copied, swapping bool, err error) {
	paths, err := unfinishedCopies(h, dataDirectory)
	for _, path := range paths {
		j, _ := workdir{host: h, path: path}.readJournal() // An unreadable marker proves no swap.
		swapping = swapping || j.SwapStarted
	}
	return len(paths) > 0, swapping, err
}

// waitsForWAL asks a standby whether its replay waits for more WAL, and not for a delay, a query, a pause or
// its restore_command.
func (e *Engine) waitsForWAL(ctx context.Context, n cluster.Node) (bool, error) {
	var at, event string
	err := e.withConn(ctx, n, func(conn *pgx.Conn) error { return conn.QueryRow(ctx, sql.ReplayProgress).Scan(&at, &event) })
	return event == "RecoveryRetrieveRetryInterval" || event == "RecoveryWalStream", err
}

// isDamageError reports whether a server has refused a connection because it cannot read its own files.
func isDamageError(err error) bool {
	pg, ok := errors.AsType[*pgconn.PgError](err)
	return ok && (strings.HasPrefix(pg.Code, "58") || strings.HasPrefix(pg.Code, "XX")) // These are the classes of system and internal errors.
}
