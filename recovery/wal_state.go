package recovery

import (
	"bytes"
	"context"
	"errors"
	"io/fs"
	"path/filepath"
	"strconv"

	"github.com/pgherd/pgherd/sql"

	"github.com/jackc/pgx/v5"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/host"
	"github.com/pgherd/pgherd/internal/node"
	"github.com/pgherd/pgherd/internal/node/privilege"
)

// queryHistory opens a replication connection and reads the system identifier, the timeline and its
// history (PostgreSQL documentation, "Streaming Replication Protocol").
func (e *Engine) queryHistory(ctx context.Context, source cluster.Node, s *ServerFacts) error {
	purpose := forRecovery
	purpose.Replication = node.PhysicalReplication
	conn, err := node.Connect(ctx, source, e.cfg.Monitor, purpose)
	if err != nil {
		return err
	}
	defer node.Close(conn)
	h, err := node.History(ctx, conn.PgConn())
	s.SystemIdentifier, s.Timeline, s.History, s.Position = h.SystemID, h.Timeline, h.Ancestors, h.End
	return err
}

// queryOldestWAL returns the start of the server's oldest WAL segment, or 0 if the role lacks
// permission because it is not a member of pg_monitor.
func queryOldestWAL(ctx context.Context, conn *pgx.Conn) (cluster.LSN, error) {
	var at int64
	err := conn.QueryRow(ctx, sql.OldestWAL).Scan(&at)
	if privilege.IsDenied(err) {
		return 0, nil
	}
	return cluster.LSN(at), err
}

// rewindMarker returns the path of a file that exists next to a data directory from the start of a
// rewind until the directory can be started as a standby. A directory with this marker is unusable.
func rewindMarker(dataDirectory string) string {
	return filepath.Clean(dataDirectory) + ".rewind" + markerSuffix
}

// incompleteReason returns the reason why a directory is unusable although it has a control file, or ""
// if it may be usable. The result of a rewind or a base backup has a backup_label until a server has
// started on it. A base backup writes its manifest last.
func incompleteReason(h host.Host, dir string) (reason string, err error) {
	if exists, err := h.Exists(rewindMarker(dir)); err != nil || exists {
		return reasonRewinding, err
	}
	label, err := h.ReadFile(filepath.Join(dir, "backup_label"))
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	if err != nil || bytes.Contains(label, []byte("BACKUP METHOD: pg_rewind")) {
		return "", err
	}
	if complete, err := h.Exists(filepath.Join(dir, "backup_manifest")); err != nil || complete {
		return "", err
	}
	if !bytes.Contains(label, []byte("LABEL: pg_basebackup base backup")) {
		return reasonRestored, nil
	}
	return "the data directory is an incomplete base backup", nil
}

// reasonRewinding describes a directory that has the rewind marker.
const reasonRewinding = "a rewind of the data directory was interrupted"

// reasonRestored describes a directory that a backup tool has restored. Only that tool knows whether
// the directory is complete, and the WAL that it needs is in the tool's archive.
const reasonRestored = "the data directory was restored from a backup, and its server has not been started since"

// inspectWAL gathers the facts about a data directory that Diagnose needs.
func inspectWAL(ctx context.Context, i Instance, dir string, t *Target) (err error) {
	if t.Running, err = i.Running(); err != nil {
		return err
	}
	if t.Incomplete, err = incompleteReason(i.Host(), dir); err != nil {
		return err
	}
	c, err := i.Control(ctx)
	if err == nil {
		t.WAL, err = readWALState(ctx, i)
	}
	if err != nil {
		t.WALError = err.Error()
		return nil
	}
	t.WAL.RedoLSN = c.RedoLSN
	t.WAL.OldestActiveXID = strconv.FormatUint(uint64(c.OldestActiveXID), 10)
	t.WAL.SegmentSize, t.WAL.CleanShutdown = uint64(c.WALSegmentSize), c.CleanlyStopped()
	t.WAL.Checksums, t.WAL.HintsLogged = c.Checksums, c.Checksums || c.WALLogHints
	// A copy that has not been started yet still has the control file of its source.
	copied, err := i.Host().Exists(filepath.Join(dir, "backup_label"))
	t.WAL.WasStandby = copied || c.State == "in archive recovery" || c.State == "shut down in recovery"
	return err
}

func readWALState(ctx context.Context, i Instance) (*WALState, error) {
	end, err := i.WALEnd(ctx)
	if err != nil {
		return nil, err
	}
	return &WALState{Timeline: end.Timeline, History: end.History, End: end.End}, nil
}
