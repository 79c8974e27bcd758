package recovery

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/host"
	"github.com/pgherd/pgherd/internal/node"
	"github.com/pgherd/pgherd/internal/sleep"
)

// A rebuild may get its copy from Config.CopyCommand. Unlike a base backup, that copy may be old or foreign, so
// it must prove that it can follow the primary before it replaces the data directory.

func (p jobPlan) copiesByCommand() bool { return p.procedure == Rebuild && p.facts.ByCommand }

// describeStep is Step.Description for a job that may use Config.CopyCommand.
func describeStep(s Step, byCommand bool) string {
	if s == StepBackup && byCommand {
		return "run recovery.copy_command for a new directory, and verify that the copy belongs to the primary's history"
	}
	return s.Description()
}

// copyError marks a failure that a copy of the primary might avoid.
type copyError struct {
	error
	primary cluster.NodeID
}

func (e *copyError) Unwrap() error { return e.error }

func (r *jobRunner) copyByCommand(ctx context.Context) error {
	c := host.CopyCommand{Line: r.engine.cfg.CopyCommand, Major: r.facts.PrimaryServer.Major, Target: r.work.path,
		Tablespaces: map[uint32]string{}, WALDirectory: walDirectory(r.work.tablespaces)}
	for _, sw := range r.work.tablespaces {
		if sw.OID != walOID {
			c.Tablespaces[sw.OID] = sw.New
		}
	}
	copying, done := context.WithCancel(ctx)
	var measuring sync.WaitGroup
	measuring.Go(func() { r.measureCopy(copying) })
	made, err := r.instance.CopyByCommand(ctx, c)
	done()
	measuring.Wait()
	if err != nil {
		return err
	}
	primary, err := r.engine.queryServer(ctx, r.primary, r.profile.slotName(r.node)) // The copy may have taken hours.
	if err != nil {
		return err
	}
	if err := checkCopyHistory(made.History, primary); err != nil {
		return err
	}
	if err := r.checkCopyTablespaces(ctx, c, made); err != nil {
		return err
	}
	if r.restoreForCopy, err = r.chooseRestoreCommand(ctx, made, primary); err != nil {
		return err
	}
	return r.copyHistoryFiles(ctx, made.History.Timeline, primary)
}

// measureCopy reports the size of the new directory until ctx ends. It spends at most a tenth of the time on that.
func (r *jobRunner) measureCopy(ctx context.Context) {
	for wait := progressInterval; sleep.For(ctx, wait); {
		began := time.Now()
		if size, err := r.instance.Host().DirSize(r.work.path); err == nil {
			r.job.reportProgress(int64(size), r.facts.PrimaryServer.Bytes)
		}
		wait = max(progressInterval, 10*time.Since(began))
	}
}

// checkCopyHistory returns an error unless the copy is an earlier state of the primary.
func checkCopyHistory(c cluster.History, primary *ServerFacts) error {
	const foreign = "the copy does not belong to the primary's history: "
	fork, _ := cluster.Fork(c, cluster.History{Timeline: primary.Timeline, Ancestors: primary.History})
	isAncestor := slices.ContainsFunc(primary.History, func(a cluster.Ancestor) bool { return a.Timeline == c.Timeline })
	switch {
	case primary.ReplicationError != "":
		return errors.New("could not read the primary's history: " + primary.ReplicationError)
	case c.SystemID != primary.SystemIdentifier:
		return fmt.Errorf("the copy belongs to another cluster (system identifier %s, but the primary has %s)", c.SystemID, primary.SystemIdentifier)
	case c.Timeline != primary.Timeline && !isAncestor:
		return fmt.Errorf(foreign+"it is on timeline %d, on which the primary has never been", c.Timeline)
	case c.End > fork:
		return fmt.Errorf(foreign+"it continues to %s on timeline %d, from which the primary diverged at %s", c.End, c.Timeline, fork)
	case c.End > primary.Position:
		return fmt.Errorf(foreign+"it continues to %s, but the primary is only at %s", c.End, primary.Position)
	}
	return nil
}

// checkCopyTablespaces returns an error if the server would use a tablespace directory that is not the node's.
func (r *jobRunner) checkCopyTablespaces(ctx context.Context, c host.CopyCommand, made host.Copy) error {
	h := r.instance.Host()
	links, err := tablespaceLinks(ctx, h, c.Target)
	if err != nil {
		return err
	}
	delete(links, walOID)
	inCopy := slices.AppendSeq(made.Tablespaces, maps.Keys(links))
	for _, oid := range inCopy {
		if c.Tablespaces[oid] == "" {
			return fmt.Errorf("the copy has tablespace %d, which the primary no longer has", oid)
		}
		if names, err := host.Contents(h, c.Tablespaces[oid]); err != nil || len(names) == 0 {
			return cmp.Or(err, fmt.Errorf("recovery.copy_command did not put tablespace %d into $PGHERD_TABLESPACE_%[1]d", oid))
		}
	}
	for _, dir := range r.facts.Target.TablespaceDirs {
		if dir.OID != walOID && dir.Path != dir.Location && !slices.Contains(inCopy, dir.OID) {
			return fmt.Errorf("tablespace %s is newer than the copy, so replay would create it in %s instead of %s", dir.Name, dir.Location, dir.Path)
		}
	}
	return nil
}

// missingWAL returns the first and the last segment that the copy needs and that neither it nor the primary has.
func missingWAL(c host.Copy, primary *ServerFacts) []string {
	oldest := uint64(primary.OldestWAL) / c.SegmentSize
	for n := uint64(c.Start) / c.SegmentSize; n < oldest; n++ {
		// Files beyond the end of the copy's WAL are only preallocated.
		if name := segmentName(primary, n, c.SegmentSize); !c.WALFiles[name] || n >= uint64(c.History.End)/c.SegmentSize {
			return slices.Compact([]string{name, segmentName(primary, oldest-1, c.SegmentSize)})
		}
	}
	return nil
}

// chooseRestoreCommand returns a restore_command for the WAL since the copy, or "" if the node needs no other
// than its own.
func (r *jobRunner) chooseRestoreCommand(ctx context.Context, c host.Copy, primary *ServerFacts) (string, error) {
	own, _ := r.instance.RestoreCommand(ctx) // A node whose configuration is unreadable has no archive.
	values, err := r.engine.querySettingValues(ctx, &r.jobPlan, "restore_command")
	if err != nil {
		return "", err
	}
	commands := []string{own, c.RestoreCommand, values["restore_command"]}
	if dir := r.engine.cfg.ArchiveDir; dir != "" {
		commands = append(commands, restoreCommand(dir))
	}
	missing := missingWAL(c, primary) // Even if there is none, the primary may remove WAL from before the node's slot.
	for _, command := range commands {
		lacks := func(name string) bool { return !r.instance.ArchiveHasForCopy(ctx, r.work.path, command, name) }
		switch {
		case command == "" || slices.ContainsFunc(missing, lacks):
		case command == own:
			return "", nil
		default:
			command, _, _ = strings.Cut(command, host.RestoreCommandMarker)
			return command, nil
		}
	}
	if len(missing) > 0 {
		return "", fmt.Errorf("the copy needs WAL that the primary has removed (%s), and no restore_command can fetch it", strings.Join(missing, " to "))
	}
	return "", nil
}

// copyHistoryFiles gives the copy the primary's timeline history. Without it, the server might replay archived
// WAL of its own timeline beyond the point at which the primary left that.
func (r *jobRunner) copyHistoryFiles(ctx context.Context, from cluster.Timeline, primary *ServerFacts) error {
	purpose := forRecovery
	purpose.Replication = node.PhysicalReplication
	conn, err := node.Connect(ctx, r.primary, r.engine.cfg.Monitor, purpose)
	if err != nil {
		return err
	}
	defer node.Close(conn)
	for t := max(from, 2); t <= primary.Timeline; t++ {
		text, err := node.HistoryFile(ctx, conn.PgConn(), t)
		if t < primary.Timeline && errors.As(err, new(*pgconn.PgError)) {
			continue // The primary may never have known this timeline.
		}
		if err == nil {
			err = r.instance.Host().WriteFile(filepath.Join(r.work.path, "pg_wal", t.HistoryFile()), []byte(text), host.ServerFileMode)
		}
		if err != nil {
			return fmt.Errorf("could not copy %s from node %d: %w", t.HistoryFile(), r.primary.ID, err)
		}
	}
	return nil
}
