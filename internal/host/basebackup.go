package host

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/pgherd/pgherd/internal/auth/certs"
	"github.com/pgherd/pgherd/internal/cluster"
)

// BaseBackup specifies the source and the destination of a base backup.
type BaseBackup struct {
	Source          cluster.Node
	Credentials     cluster.Credentials // Credentials must belong to a role with REPLICATION.
	ApplicationName string              // ApplicationName is "" for pg_basebackup's default.
	Target          string              // Target is the destination, which must be missing or empty.
	Slot            string              // Slot is an existing physical slot, or "" for a temporary one.
	// NoSlot streams WAL without a slot, because with one the backup would acknowledge commits. The
	// caller must retain the WAL.
	NoSlot      bool
	Tablespaces []TablespaceMapping // Tablespaces lists those that get another path than on the source.
	// WALDirectory is a missing or empty directory for pg_wal, or "" to keep pg_wal in Target.
	WALDirectory string
	MaxRate      string // MaxRate is pg_basebackup's --max-rate, such as 32M, or "" for no limit.
	// Progress is called about once a second with byte counts. total is an estimate, which done may
	// exceed. Progress may be nil.
	Progress func(done, total int64)
}

// TablespaceMapping is pg_basebackup's --tablespace-mapping.
type TablespaceMapping struct {
	Old string // Old is the pg_tablespace_location on the source.
	New string // New is the destination, which must be missing or empty.
}

// BaseBackup runs pg_basebackup, streaming WAL while the files are copied, and then calls VerifyBackup.
// If it fails or ctx ends, the partial copy stays in the target. The copy has the source's settings,
// including the port. Tablespaces outside the data directory keep their paths unless they are mapped,
// so they must be mapped when both nodes are on one host.
func (i *Instance) BaseBackup(ctx context.Context, b BaseBackup) error {
	if err := i.createTargetDirs(b); err != nil {
		return i.wrapError("could not create the directories for the base backup", err)
	}
	conninfo, cleanup, err := i.copyTLSFiles(b.conninfo())
	if err != nil {
		return i.wrapError("could not copy TLS files for the base backup", err)
	}
	_, err = i.run(ctx, Command{
		Path:   "pg_basebackup",
		Args:   b.arguments(conninfo),
		Env:    []string{"PGPASSWORD=" + b.Credentials.PasswordFor(b.Source)}, // Any user can read a command line.
		Stderr: b.reportProgress,
	})
	if err == nil {
		err = i.copyDirectoryMode(ctx, b)
	}
	if err = errors.Join(err, cleanup()); err != nil {
		return i.wrapError(fmt.Sprintf("base backup from node %d failed", b.Source.ID), err)
	}
	return i.VerifyBackup(ctx, b.Target)
}

// createTargetDirs creates the backup's directories in advance, because the data directory's owner, who
// runs pg_basebackup, may lack permission to create them.
func (i *Instance) createTargetDirs(b BaseBackup) error {
	err := i.host.MkdirAll(b.Target, 0o700)
	if b.WALDirectory != "" {
		err = errors.Join(err, i.host.MkdirAll(b.WALDirectory, 0o700))
	}
	for _, t := range b.Tablespaces {
		err = errors.Join(err, i.host.MkdirAll(t.New, 0o700))
	}
	return err
}

// copyDirectoryMode gives the directories from createTargetDirs the same mode as the copied ones, which
// may allow group access (initdb -g).
func (i *Instance) copyDirectoryMode(ctx context.Context, b BaseBackup) error {
	created := []string{b.Target}
	if b.WALDirectory != "" {
		created = append(created, b.WALDirectory)
	}
	for _, t := range b.Tablespaces {
		created = append(created, t.New)
	}
	const script = `mode=$(stat -c %a "$0/base") && exec chmod "$mode" "$@"`
	_, err := i.host.Run(ctx, Command{Path: "sh", Args: append([]string{"-c", script, b.Target}, created...)})
	return err
}

func (b BaseBackup) conninfo() cluster.Conninfo {
	login := cluster.Credentials{User: b.Credentials.User}
	return b.Source.OwnConninfo(login).With("application_name", b.ApplicationName).With("connect_timeout", "10")
}

func (b BaseBackup) arguments(conninfo cluster.Conninfo) []string {
	args := []string{
		"-d", conninfo.String(), "-D", b.Target, "-X", "stream", "-c", "fast", "-P", "-v", "--no-password",
	}
	switch {
	case b.NoSlot:
		args = append(args, "--no-slot")
	case b.Slot != "":
		args = append(args, "-S", b.Slot)
	}
	for _, t := range b.Tablespaces {
		args = append(args, "-T", escapeMappedPath(t.Old)+"="+escapeMappedPath(t.New))
	}
	if b.WALDirectory != "" {
		args = append(args, "--waldir", b.WALDirectory)
	}
	if b.MaxRate != "" {
		args = append(args, "-r", b.MaxRate)
	}
	return args
}

// escapeMappedPath escapes "=", which separates the two paths of a tablespace mapping.
func escapeMappedPath(path string) string { return strings.ReplaceAll(path, "=", `\=`) }

func (b BaseBackup) reportProgress(line string) {
	if done, total, ok := parseProgress(line); ok && b.Progress != nil {
		b.Progress(done, total)
	}
}

var progressLine = regexp.MustCompile(`^\s*(\d+)/(\d+) kB \(\d+%\)`)

// parseProgress parses a line of pg_basebackup -P such as "12345/67890 kB (18%), 0/1 tablespace (...)".
// The results are in bytes.
func parseProgress(line string) (done, total int64, ok bool) {
	m := progressLine.FindStringSubmatch(line)
	if m == nil {
		return 0, 0, false
	}
	done, err1 := strconv.ParseInt(m[1], 10, 64)
	total, err2 := strconv.ParseInt(m[2], 10, 64)
	const maxKB = (1<<63 - 1) / 1024
	if errors.Join(err1, err2) != nil || done > maxKB || total > maxKB {
		return 0, 0, false
	}
	return done * 1024, total * 1024, true
}

// VerifyBackup checks dir against its backup manifest. No server may have been started on dir.
func (i *Instance) VerifyBackup(ctx context.Context, dir string) error {
	_, err := i.run(ctx, Command{Path: "pg_verifybackup", Args: []string{"-e", "-q", dir}})
	if err != nil {
		return i.wrapError("base backup does not match its manifest", err)
	}
	return nil
}

// copyTLSFiles lets programs on the node's host log in the way pgherd does. The certificate and key
// files in conninfo belong to pgherd, may be on another host, and are not readable by the owner of the
// data directory. copyTLSFiles copies them next to the data directory and returns a conninfo that names
// the copies. cleanup removes the copies.
func (i *Instance) copyTLSFiles(conninfo cluster.Conninfo) (copied cluster.Conninfo, cleanup func() error, err error) {
	dir := i.node.DataDirectory + ".keys-pgherd"
	cleanup = func() error { return i.host.RemoveAll(dir) }
	copied = conninfo.Without("sslnegotiation") // Clients before version 17 reject it, and no server requires it.
	files, err := certs.ReadFiles(conninfo)
	if err != nil {
		return nil, nil, err
	}
	for _, key := range slices.Sorted(maps.Keys(files)) {
		err := i.host.MkdirAll(dir, 0o700)
		if err == nil {
			err = i.host.WriteFile(filepath.Join(dir, key), files[key], 0o600)
		}
		if err != nil {
			_ = cleanup() // The first error is the one to report.
			return nil, nil, fmt.Errorf("%s: %w", key, err)
		}
		copied = copied.Set(key, filepath.Join(dir, key))
	}
	return copied, cleanup, nil
}
