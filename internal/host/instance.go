package host

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/sleep"
	"github.com/pgherd/pgherd/internal/text"
)

// StopMode is how pg_ctl stops a server.
type StopMode int

const (
	Fast      StopMode = iota // Fast disconnects clients and writes a shutdown checkpoint.
	Immediate                 // Immediate aborts, with SIGKILL if needed. The next start runs crash recovery.
	// Handover is like Fast, but Stop returns as soon as the WAL is complete and has been sent. The archiver may
	// keep the server running; see AwaitExit.
	Handover
)

func (m StopMode) String() string { return [...]string{"fast", "immediate", "fast"}[m] }

// defaultPgCtlTimeout is the value of pg_ctl's -t if ctx has no deadline. The caller then decides when to give up.
const defaultPgCtlTimeout = 24 * time.Hour

// Instance is one PostgreSQL data directory and the programs that operate on it. Its methods must not
// be called concurrently, except for Running, Control, DiskWork, LogTail and EndSession.
type Instance struct {
	host         Host
	node         cluster.Node
	bin          string
	binErr       error  // binErr is why bin is unknown, or nil.
	startBlocked bool   // startBlocked is set between blockStart and unblockStart.
	logPath      string // logPath overrides LogFile with a path inside the data directory.

	lastRun atomic.Pointer[serverRun] // lastRun is nil until a running server has been inspected.
	warning atomic.Pointer[string]    // warning is the next result of TakeWarning.
}

// Open returns an Instance without accessing the host. bin is the directory of the PostgreSQL programs,
// as FindBinaries returns it.
func Open(h Host, node cluster.Node, bin string) *Instance {
	node.DataDirectory = filepath.Clean(node.DataDirectory)
	return &Instance{host: h, node: node, bin: bin}
}

func (i *Instance) Node() cluster.Node { return i.node }
func (i *Instance) Host() Host         { return i.host }

func (i *Instance) DataDirectory() string { return i.node.DataDirectory }

// Reach returns cluster.ErrHostUnreachable if the host does not answer, as early as that can be known.
func (i *Instance) Reach(ctx context.Context) error {
	if remote, ok := i.host.(*Remote); ok {
		return remote.Reach(ctx)
	}
	return nil
}

// Binaries returns the directory of the programs that the instance uses.
func (i *Instance) Binaries() string { return i.bin }

// FreeSpace returns the free bytes on the disk of the data directory, or on the WAL disk if that has
// fewer.
func (i *Instance) FreeSpace() (uint64, error) {
	data, err := i.host.FreeSpace(i.node.DataDirectory)
	if err != nil {
		return 0, err
	}
	wal, err := i.host.FreeSpace(i.file("pg_wal") + "/.")
	return min(data, wal), err
}

// LogFile returns the path of the log of a server that Start has started. It is <data directory>.log,
// outside the directory so that it survives Swap. If no file can be created there, the log is inside
// the data directory.
func (i *Instance) LogFile() string { return cmp.Or(i.logPath, i.node.DataDirectory+".log") }

func (i *Instance) file(name string) string { return filepath.Join(i.node.DataDirectory, name) }

// wrapError prefixes err with the node and a description of what failed.
func (i *Instance) wrapError(what string, err error) error {
	return fmt.Errorf("node %d: %s: %w", i.node.ID, what, err)
}

// run runs one of the instance's programs with untranslated messages.
func (i *Instance) run(ctx context.Context, c Command) ([]byte, error) {
	if i.binErr != nil {
		return nil, i.binErr
	}
	c.Path = filepath.Join(i.bin, c.Path)
	c.Env = append([]string{"LC_ALL=C"}, c.Env...)
	return i.host.Run(ctx, c)
}

// Start starts the server and waits until it accepts connections (or, for a standby, until it is
// consistent) or ctx ends. It returns nil if the server is already running. The error includes the end
// of the server log.
func (i *Instance) Start(ctx context.Context) error {
	if running, err := i.Running(); err != nil || running {
		return err
	}
	if err := i.removeStalePidFile(); err != nil {
		return i.wrapError("could not remove a stale postmaster.pid", err)
	}
	wasBlocked, err := i.unblockStart(ctx)
	if err != nil {
		return i.wrapError("could not restore the permissions of the data directory", err)
	}
	for attempt := 1; ; attempt++ {
		isLast := attempt == startAttempts
		err = i.startOnce(ctx, wasBlocked, isLast)
		mayPass := errors.Is(err, errUnitBusy) || errors.Is(err, cluster.ErrHostUnreachable)
		if isLast || !mayPass || !sleep.For(ctx, startRetryDelay) {
			return err
		}
	}
}

// A start is repeated if the unit is busy, or if the connection is lost, as when another command on it has timed out.
const (
	startAttempts   = 3
	startRetryDelay = 200 * time.Millisecond
)

// startOnce tries the systemd unit, Debian's pg_ctlcluster, a supervisor and pg_ctl, in this order.
func (i *Instance) startOnce(ctx context.Context, wasBlocked, bypassBusyUnit bool) error {
	options, err := i.readStartOptions()
	if errors.Is(err, cluster.ErrHostUnreachable) {
		return i.wrapError("could not read the options of the server's last start", err)
	}
	u, unitErr := i.lookUpUnit(ctx, 0, configFile(options))
	if u.name != "" && !i.wasStartedByHand() {
		unitErr = i.startByUnit(ctx, u)
		if unitErr == nil {
			return nil
		}
	}
	awaitsUnit := errors.Is(unitErr, errUnitBusy) && !bypassBusyUnit
	if awaitsUnit || errors.Is(unitErr, cluster.ErrHostUnreachable) {
		return i.wrapError("could not start the server", unitErr)
	}

	// The server must start even if systemd refuses, or does not answer.
	started := i.startDebianCluster(ctx, options)
	if !started {
		if wasBlocked && i.awaitExternalStart(ctx, supervisorStartTimeout) {
			return nil
		}
		if err := i.startByPgCtl(ctx, options); err != nil {
			return err
		}
	}
	i.warnOfStartOutside(ctx, u, unitErr)
	return nil
}

func (i *Instance) startByPgCtl(ctx context.Context, options []string) error {
	if i.binErr != nil {
		return i.binErr
	}
	if err := i.prepareLog(); err != nil {
		return i.wrapError("could not create the server log file", err)
	}
	// Without -p, pg_ctl first runs the server's program only to ask for its version.
	args := append(i.pgCtlArgs(ctx, "start"), "-s", "-l", i.LogFile(), "-p", filepath.Join(i.bin, "postgres"))
	if len(options) > 0 {
		args = append(args, "-o", quoteWords(options)) // pg_ctl passes the options to a shell.
	}
	err := i.runInEnvironment(ctx, filepath.Join(i.bin, "pg_ctl"), args)
	// Since PostgreSQL 18, pg_ctl reports success if a standby that was shut down cleanly exits at once.
	if running, unknown := i.Running(); err == nil && !running {
		err = cmp.Or(unknown, errors.New("the server exited while it was starting"))
	}
	if err != nil && !i.awaitExternalStart(ctx, 0) {
		return i.wrapError("could not start the server", fmt.Errorf("%w\nlast lines of %s:\n%s", err, i.LogFile(), i.LogTail(20)))
	}
	return nil
}

// pgCtlArgs returns the arguments that start and stop have in common. They make pg_ctl wait until about
// the deadline of ctx.
func (i *Instance) pgCtlArgs(ctx context.Context, action string) []string {
	wait := defaultPgCtlTimeout
	if deadline, ok := ctx.Deadline(); ok {
		wait = max(time.Until(deadline), time.Second)
	}
	return []string{action, "-D", i.node.DataDirectory, "-w", "-t", strconv.Itoa(int(wait.Seconds()) + 1)}
}

// removeStalePidFile removes the postmaster.pid of a killed server if a process with that PID exists,
// because PostgreSQL would mistake the process for a running postmaster. The process is either a
// zombie, which stays forever in a container whose PID 1 does not reap, or it has reused the PID, for
// example after a power failure. PostgreSQL still detects orphaned backends through their shared
// memory.
func (i *Instance) removeStalePidFile() error {
	p, err := i.readPidFile()
	if p.blank {
		return i.removeBlankPidFile()
	}
	if err != nil || p.pid == 0 {
		return err
	}
	processExists, err := i.host.Exists(filepath.Join("/proc", strconv.Itoa(p.pid)))
	if err != nil || !processExists {
		return err
	}
	if running, err := i.Running(); err != nil || running {
		return err
	}
	return i.host.RemoveAll(i.file("postmaster.pid"))
}

// removeBlankPidFile removes a postmaster.pid whose contents were lost in a power failure, because PostgreSQL refuses
// to start with it. A server that is about to write the file already runs in the data directory.
func (i *Instance) removeBlankPidFile() error {
	if pids, err := i.host.ServerProcesses(i.node.DataDirectory); err != nil || len(pids) > 0 {
		return err
	}
	return i.host.RemoveAll(i.file("postmaster.pid"))
}

// prepareLog creates the server log file in advance, because the data directory's owner may lack
// permission to create files in the parent directory.
func (i *Instance) prepareLog() error {
	exists, err := i.host.Exists(i.LogFile())
	if err != nil || exists {
		return err
	}
	err = i.host.WriteFile(i.LogFile(), nil, 0o600)
	if errors.Is(err, fs.ErrPermission) && i.logPath == "" {
		i.logPath = SwapPrefix(i.node.DataDirectory, true) + ".log"
		return i.prepareLog()
	}
	return err
}

// passwordPattern matches a password in the server log. The server logs the new value of every changed
// parameter, including primary_conninfo.
var passwordPattern = regexp.MustCompile(`(?i)(password\s*=\s*)('+(?:\\.|[^'\\])*'*|[^\s'"]+)`)

// libpqSyntaxError matches the errors in which libpq quotes a part of a connection string that it cannot parse.
var libpqSyntaxError = regexp.MustCompile(`(invalid connection string syntax:|invalid percent-encoded token:|` +
	`in percent-encoded value:|unexpected spaces found in|URI query parameter:|in URI:|invalid integer value) .*`)

func redact(output string) string {
	output = libpqSyntaxError.ReplaceAllString(output, "${1} ***")
	return passwordPattern.ReplaceAllString(text.RedactURIs(output), "${1}***")
}

// LogTail returns the last n lines of the server log with passwords redacted, or "" if there is no log.
func (i *Instance) LogTail(n int) string {
	data, err := i.host.Tail(i.LogFile(), 64<<10)
	if err != nil {
		return ""
	}
	all := strings.Split(strings.TrimRight(string(data), "\n"), "\n")
	return redact(strings.Join(all[max(0, len(all)-n):], "\n"))
}
