package host

import (
	"context"
	"errors"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
)

// readSetting returns the value that the configuration files and start options give a parameter. The
// server need not be running.
func (i *Instance) readSetting(ctx context.Context, name string) (string, error) {
	args := append(append([]string{"-D", i.node.DataDirectory}, i.startOptions()...), "-C", name)
	out, err := i.run(ctx, Command{Path: "postgres", Args: args})
	if err != nil {
		return "", i.wrapError("could not read parameter "+name, err)
	}
	return strings.TrimSuffix(string(out), "\n"), nil
}

const (
	archiveReady = ".ready" // archiveReady marks a file in pg_wal/archive_status as not archived yet.
	archiveDone  = ".done"
)

// ArchivePendingWAL archives the WAL files that a stopped server had completed but not archived, as its
// archiver would (archive_command, archive_mode). It returns the files that it archived and stops at
// the first failure.
func (i *Instance) ArchivePendingWAL(ctx context.Context) (done []string, err error) {
	files, err := i.pendingArchiveFiles()
	if err != nil || len(files) == 0 {
		return nil, err
	}
	command, err := i.archiveCommand(ctx)
	if err != nil || command == "" {
		return nil, err
	}
	status := i.file(filepath.Join("pg_wal", "archive_status"))
	for _, name := range files {
		switch exists, err := i.host.Exists(i.file(filepath.Join("pg_wal", name))); {
		case err != nil:
			return done, i.wrapError("could not archive "+name, err)
		case !exists: // A crash can leave the status of a file that was archived and removed. The archiver skips it too.
			continue
		}
		if err := i.archiveFile(ctx, command, name); err != nil {
			return done, i.wrapError("could not archive "+name, err)
		}
		if err := i.host.Rename(filepath.Join(status, name+archiveReady), filepath.Join(status, name+archiveDone)); err != nil {
			return done, i.wrapError("could not archive "+name, err)
		}
		done = append(done, name)
	}
	return done, nil
}

// pendingArchiveFiles lists the files that wait to be archived, in the archiver's order: timeline
// history files first, then segments from the oldest.
func (i *Instance) pendingArchiveFiles() ([]string, error) {
	entries, err := i.host.ReadDir(i.file(filepath.Join("pg_wal", "archive_status")))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	var histories, segments []string
	for _, e := range entries {
		name, ready := strings.CutSuffix(e.Name(), archiveReady)
		switch {
		case !ready:
		case strings.HasSuffix(name, ".history"):
			histories = append(histories, name)
		default:
			segments = append(segments, name)
		}
	}
	slices.Sort(histories)
	slices.Sort(segments)
	return append(histories, segments...), err
}

// archiveCommand returns the server's archive_command, or "" if archive_mode is off.
func (i *Instance) archiveCommand(ctx context.Context) (string, error) {
	mode, err := i.readSetting(ctx, "archive_mode")
	if err != nil || mode == "off" {
		return "", err
	}
	command, err := i.readSetting(ctx, "archive_command")
	if err == nil && command == "" {
		err = i.wrapError("cannot archive WAL", errors.New("archive_mode is enabled, but archive_command is not set"))
	}
	return command, err
}

func (i *Instance) archiveFile(ctx context.Context, command, name string) error {
	commandLine := strings.NewReplacer("%%", "%", "%p", "pg_wal/"+name, "%f", name).Replace(command)
	_, err := i.host.Run(ctx, Command{Path: "/bin/sh", Args: []string{"-c", commandLine}, Dir: i.node.DataDirectory})
	return err
}
