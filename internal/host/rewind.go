package host

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"github.com/pgherd/pgherd/internal/cluster"
)

// Rewind specifies how to rewind a diverged data directory.
type Rewind struct {
	Source cluster.Node // Source must have completed a checkpoint since the promotion.
	// Credentials must belong to a superuser, or to a role that can execute the functions that
	// pg_rewind calls.
	Credentials cluster.Credentials
	// Restore makes pg_rewind fetch missing WAL with the directory's restore_command.
	Restore bool
	// Progress is called with byte counts while files are copied. It may be nil.
	Progress func(done, total int64)
}

// ErrCannotRewind means that pg_rewind has given up before it changed anything, as it does if WAL is missing.
var ErrCannotRewind = errors.New("a rewind is impossible")

// Rewind runs pg_rewind on a stopped data directory, after crash recovery if that is needed. The
// source's configuration files replace the directory's own. If Rewind fails or ctx ends, the directory
// may be unusable, unless the error is ErrCannotRewind.
func (i *Instance) Rewind(ctx context.Context, r Rewind) error {
	if err := i.rewind(ctx, r); err != nil {
		return i.wrapError("could not rewind the data directory", err)
	}
	return nil
}

func (i *Instance) rewind(ctx context.Context, r Rewind) (err error) {
	if err := i.FinishCrashRecovery(ctx); err != nil {
		return err
	}
	if err := i.makeFilesWritable(ctx); err != nil {
		return err
	}
	if r.Restore {
		if err := i.ensureConfigFile(); err != nil {
			return err
		}
	}
	login := cluster.Credentials{User: r.Credentials.User}
	conninfo, cleanup, err := i.copyTLSFiles(r.Source.OwnConninfo(login))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, cleanup()) }()
	args := []string{"-D", i.node.DataDirectory, "--progress", "--no-ensure-shutdown",
		"--source-server", conninfo.With("dbname", r.Credentials.Database).With("connect_timeout", "10").String()}
	if r.Restore {
		args = append(args, "--restore-target-wal")
	}
	copying := false
	_, err = i.run(ctx, Command{
		Path: "pg_rewind",
		Args: args,
		Env:  []string{"PGPASSWORD=" + r.Credentials.PasswordFor(r.Source)}, // Any user can read a command line.
		Stderr: func(line string) {
			copying = copying || strings.Contains(line, "need to copy")
			r.reportProgress(line)
		},
	})
	if exit, ok := errors.AsType[*ExitError](err); ok && exit.Code == 1 && !copying && ctx.Err() == nil {
		if missingWAL.MatchString(exit.Stderr) {
			return fmt.Errorf("%w, because the node has removed WAL that it needs (see wal_keep_size): %w", ErrCannotRewind, err)
		}
		return fmt.Errorf("%w: %w", ErrCannotRewind, err)
	}
	return err
}

// FinishCrashRecovery is the first part of Rewind. It leaves the directory usable, even if it is interrupted.
func (i *Instance) FinishCrashRecovery(ctx context.Context) error {
	return errors.Join(i.removeStalePidFile(), i.runCrashRecovery(ctx))
}

// runCrashRecovery recovers the directory of a crashed primary, as pg_rewind would. Crash recovery
// normally ends by removing old WAL, but the rewind needs the WAL from the last checkpoint before the
// divergence, so runCrashRecovery retains all of it. Unlike pg_rewind, it leaves fsync on: the directory must
// survive a power failure before the rewind begins.
func (i *Instance) runCrashRecovery(ctx context.Context) (err error) {
	c, err := i.Control(ctx)
	if err != nil || c.CleanlyStopped() {
		return err
	}
	if i.startBlocked {
		if _, err := i.unblockStart(ctx); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, i.blockStart(context.WithoutCancel(ctx))) }()
	}
	args := append([]string{"--single", "-D", i.node.DataDirectory}, i.startOptions()...)
	_, err = i.run(ctx, Command{Path: "postgres", Args: append(args, "-c", "wal_keep_size=1TB", "template1"), Stdin: strings.NewReader("")})
	return err
}

// makeFilesWritable replaces files that the owner can only read, such as a key or a configuration file
// that belongs to root, with writable copies. pg_rewind overwrites every file that the source also has,
// and would otherwise fail halfway.
func (i *Instance) makeFilesWritable(ctx context.Context) error {
	const script = `for file; do
	cp -f -- "$file" "$file.pgherd" && chmod u+w -- "$file.pgherd" && sync -- "$file.pgherd" && mv -f -- "$file.pgherd" "$file" || exit
done`
	_, err := i.host.Run(ctx, Command{Path: "find", Args: []string{"-H", i.node.DataDirectory,
		"-type", "f", "-readable", "!", "-writable", "-exec", "sh", "-c", script, "sh", "{}", "+"}})
	return err
}

// ensureConfigFile creates an empty postgresql.conf if the data directory has none. pg_rewind looks up
// restore_command, which is in postgresql.auto.conf, through the configuration in the data directory,
// and reads nothing if postgresql.conf is missing. Before PostgreSQL 15 it has no option for another
// location.
func (i *Instance) ensureConfigFile() error {
	conf := i.file("postgresql.conf")
	if exists, err := i.host.Exists(conf); err != nil || exists {
		return err
	}
	return i.host.WriteFile(conf, nil, ServerFileMode)
}

var missingWAL = regexp.MustCompile(`could not (open|restore) file "[^"]*[0-9A-F]{24}"`)

var rewindProgress = regexp.MustCompile(`^\s*(\d+)/(\d+) kB \(\d+%\) copied`)

func (r Rewind) reportProgress(line string) {
	m := rewindProgress.FindStringSubmatch(line)
	if m == nil || r.Progress == nil {
		return
	}
	done, err1 := strconv.ParseInt(m[1], 10, 50)
	total, err2 := strconv.ParseInt(m[2], 10, 50)
	if err1 == nil && err2 == nil {
		r.Progress(done*1024, total*1024)
	}
}
