package host

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/pgherd/pgherd/internal/cluster"
)

// CopyCommand is an administrator's shell command that fills a new data directory, usually from a backup.
type CopyCommand struct {
	Line         string
	Major        int               // Major is the version that the copy must have.
	Target       string            // Target is the destination, which must be missing or empty.
	Tablespaces  map[uint32]string // Tablespaces has the destination of each tablespace, by OID.
	WALDirectory string            // WALDirectory is the destination of pg_wal, or "" to keep that in Target.
}

// Copy describes the result of a CopyCommand.
type Copy struct {
	History     cluster.History // History ends at the latest position that the copy is known to have reached.
	Start       cluster.LSN     // Start is where its replay begins.
	SegmentSize uint64
	WALFiles    map[string]bool // WALFiles has the names in its pg_wal.
	Tablespaces []uint32        // Tablespaces has the OIDs in its tablespace_map.
	// RestoreCommand is the one in its postgresql.auto.conf, where pgBackRest writes one, or "".
	RestoreCommand string
}

// CopyByCommand runs the command, and makes its result look like a base backup. If it fails or ctx ends, the
// partial copy stays in the target.
func (i *Instance) CopyByCommand(ctx context.Context, c CopyCommand) (Copy, error) {
	env := []string{"PGHERD_TARGET=" + c.Target, "PGHERD_NODE=" + strconv.Itoa(int(i.node.ID))}
	dirs := BaseBackup{Target: c.Target, WALDirectory: c.WALDirectory}
	for oid, path := range c.Tablespaces {
		env = append(env, fmt.Sprintf("PGHERD_TABLESPACE_%d=%s", oid, path))
		dirs.Tablespaces = append(dirs.Tablespaces, TablespaceMapping{New: path})
	}
	if err := i.createTargetDirs(dirs); err != nil {
		return Copy{}, i.wrapError("could not create the directories for the copy", err)
	}
	// Backup tools print errors on either stream. Their exit status must not pass for that of ssh.
	const script = `sh -c "$0" >&2; status=$?; exit $((status == 255 ? 1 : status))`
	if _, err := i.host.Run(ctx, Command{Path: "sh", Args: []string{"-c", script, c.Line}, Env: env}); err != nil {
		if exit, ok := errors.AsType[*ExitError](err); ok {
			exit.Program, exit.Stderr = "recovery.copy_command failed", redact(exit.Stderr)
			return Copy{}, exit
		}
		// An error of ssh quotes the command's output too. The console hides what follows this form from stats users.
		return Copy{}, fmt.Errorf("recovery.copy_command failed: it did not run to its end: %w", err)
	}
	made, err := i.adoptCopy(ctx, c)
	if err != nil {
		return Copy{}, fmt.Errorf("the result of recovery.copy_command is unusable: %w", err)
	}
	return made, nil
}

// tidyCopyScript removes what belongs to the copied server, puts pg_wal into its place, and flushes the files.
// Its arguments are the copy, the WAL directory or "", and the tablespaces.
const tidyCopyScript = `for dir in "$1" "$1/pg_wal" "$1/pg_replslot" "$1/base" "$1/global"; do
	[ ! -L "$dir" ] || { echo "$dir is a symbolic link" >&2; exit 1; }
done
cd "$1"
umask 077
rm -rf postmaster.pid postmaster.opts recovery.signal tablespace_map pg_replslot/*
mkdir -p pg_wal/archive_status
if [ -n "$2" ]; then
	find pg_wal -mindepth 1 -maxdepth 1 -exec mv -t "$2" {} +
	rmdir pg_wal
	ln -s "$2" pg_wal
fi
[ "$(stat -c %a base)" = 750 ] && mode=750 || mode=700
for dir; do [ -z "$dir" ] || { chmod $mode "$dir"; sync -f "$dir"; }; done`

func (i *Instance) adoptCopy(ctx context.Context, c CopyCommand) (Copy, error) {
	switch major, err := MajorVersion(i.host, c.Target); {
	case errors.Is(err, fs.ErrNotExist):
		return Copy{}, errors.New("$PGHERD_TARGET has no PG_VERSION, so it is not a data directory")
	case err != nil:
		return Copy{}, err
	case major != c.Major:
		return Copy{}, fmt.Errorf("it is from PostgreSQL %d, but the primary has PostgreSQL %d", major, c.Major)
	}
	node := i.node
	node.DataDirectory = c.Target
	copied := Open(i.host, node, i.bin)
	made, err := copied.describeCopy(ctx)
	if err != nil {
		return Copy{}, err
	}
	args := slices.AppendSeq([]string{"-ec", tidyCopyScript, "pgherd", c.Target, c.WALDirectory}, maps.Values(c.Tablespaces))
	if _, err = i.host.Run(ctx, Command{Path: "sh", Args: args}); err != nil {
		return Copy{}, err
	}
	if strings.Contains(made.RestoreCommand, c.Target) { // The directory will be renamed.
		made.RestoreCommand = strings.ReplaceAll(made.RestoreCommand, c.Target, i.node.DataDirectory)
		_, err = copied.editAutoConf(nil, []string{"restore_command"})
	}
	return made, err
}

var (
	backupStart      = regexp.MustCompile(`(?m)^START WAL LOCATION: (\S+)`)
	mappedTablespace = regexp.MustCompile(`(?m)^(\d+) /`)
)

func (i *Instance) describeCopy(ctx context.Context) (Copy, error) {
	control, err := i.readControlFile(ctx)
	if err != nil {
		return Copy{}, err
	}
	c := Copy{Start: control.RedoLSN, SegmentSize: uint64(control.WALSegmentSize), WALFiles: map[string]bool{},
		History:        cluster.History{SystemID: control.SystemIdentifier, Timeline: control.NewestTimeline(), End: max(control.CheckpointLSN+1, control.MinRecoveryEnd)},
		RestoreCommand: ReadSettings(i.host, i.file("postgresql.auto.conf"))["restore_command"]}
	if c.SegmentSize == 0 {
		return Copy{}, errors.New("its control file is damaged")
	}
	// A copy may lack all of these. Most backup tools leave the WAL in their archive.
	label, labelErr := i.host.ReadFile(i.file("backup_label"))
	mapped, mapErr := i.host.ReadFile(i.file("tablespace_map"))
	files, walErr := i.host.ReadDir(i.file("pg_wal"))
	c.History.Ancestors, err = i.readHistory(c.History.Timeline)
	for _, err := range []error{labelErr, mapErr, walErr, err} {
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return Copy{}, err
		}
	}
	for _, file := range files {
		c.WALFiles[file.Name()] = true
	}
	if end, err := i.WALEnd(ctx); err == nil && end.Timeline >= c.History.Timeline {
		c.History.Timeline, c.History.Ancestors, c.History.End = end.Timeline, end.History, max(c.History.End, end.End)
	}
	for _, m := range mappedTablespace.FindAllSubmatch(mapped, -1) {
		oid, _ := strconv.ParseUint(string(m[1]), 10, 32) // A number that is too large matches no tablespace.
		c.Tablespaces = append(c.Tablespaces, uint32(oid))
	}
	if m := backupStart.FindSubmatch(label); m != nil {
		c.Start, err = cluster.ParseLSN(string(m[1]))
		return c, err
	}
	return c, nil
}
