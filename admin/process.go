package admin

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
)

// Process is the console's interface to the pgherd process.
type Process interface {
	// Reload reads the configuration file again. The notes describe the changes. After an error,
	// nothing has changed.
	Reload() (notes []string, err error)
	// PendingRestart returns the keys that were changed in the file but take effect only when pgherd
	// starts (like pg_settings.pending_restart).
	PendingRestart() []string
	// CheckConfig validates the configuration file without applying it.
	CheckConfig() error
	// Set changes one key until the next Reload. value has the syntax of the configuration file. The
	// results are as for Reload.
	Set(key, value string) (notes []string, err error)
	// Reset undoes Set for one key or section, and Overridden returns the keys for which that would change something.
	Reset(key string) (notes []string, err error)
	Overridden() []string
	// RotateLog reopens the log file and returns its name, or "" if pgherd logs to stderr. After an
	// error, logging continues in the file that was already open.
	RotateLog() (file string, err error)
	// Shutdown starts to shut pgherd down and returns immediately. It may be called again with a mode
	// that waits less.
	Shutdown(mode ShutdownMode)
}

func reload(p Process) command {
	return command{
		words: []string{"RELOAD"},
		help:  "reload the configuration file; if it has an error, nothing is changed",
		tag:   "RELOAD",
		parse: noArgs(func(_ context.Context, progress func(string)) ([][]any, error) {
			notes, err := p.Reload()
			for _, note := range notes {
				progress(note)
			}
			if err != nil {
				err = wire.NewError(sqlstate.ConfigFileError, "could not reload the configuration: %s", err.Error()).
					WithHint(cmp.Or(asSQLError(err).Hint, "nothing has changed: fix the file and run RELOAD again"))
			}
			return nil, err
		}),
	}
}

// logRotate returns the command that reopens the log file after it has been renamed. It fails if pgherd
// logs to stderr, which its reader (systemd, a container runtime, a shell) must rotate.
func logRotate(p Process) command {
	return command{
		words: []string{"LOG", "ROTATE"},
		help:  "reopen the log file (log.file) after it has been moved",
		tag:   "LOG ROTATE",
		parse: noArgs(func(_ context.Context, progress func(string)) ([][]any, error) {
			file, err := p.RotateLog()
			if err != nil {
				return nil, wire.NewError(sqlstate.SystemError, "%s", err.Error()).WithHint("logging continues in the file that was already open")
			}
			if file == "" {
				return nil, wire.NewError(sqlstate.NotInPrerequisiteState, "pgherd logs to stderr and has no file to rotate").
					WithHint("rotate the log in the program that captures stderr (systemd, a container runtime), or set " +
						"log.file and restart pgherd")
			}
			progress("logging continues in " + file)
			return nil, nil
		}),
	}
}

// ShutdownMode says what pgherd waits for when it shuts down.
type ShutdownMode int

const (
	ShutdownFast   ShutdownMode = iota // ShutdownFast gives transactions a limited time to end, as SIGTERM does.
	WaitForServers                     // WaitForServers waits for transactions to end, without a time limit.
	WaitForClients                     // WaitForClients refuses new clients and waits until the others disconnect.
)

func (m ShutdownMode) String() string {
	return [...]string{"SHUTDOWN", "SHUTDOWN WAIT_FOR_SERVERS", "SHUTDOWN WAIT_FOR_CLIENTS"}[m]
}

func shutdown(d Deps) command {
	return command{
		words: []string{"SHUTDOWN"},
		usage: "[WAIT_FOR_SERVERS | WAIT_FOR_CLIENTS]",
		help: "shut pgherd down: refuse new clients and give transactions 30 s to end; WAIT_FOR_SERVERS waits for them " +
			"without a limit, and WAIT_FOR_CLIENTS waits until all clients disconnect",
		tag: "SHUTDOWN",
		parse: func(a *args) (runFunc, error) {
			mode := ShutdownFast
			if a.try("WAIT_FOR_SERVERS") {
				mode = WaitForServers
			} else if a.try("WAIT_FOR_CLIENTS") {
				mode = WaitForClients
			}
			return func(_ context.Context, progress func(string)) ([][]any, error) {
				isSocket := func(address string) bool { return strings.HasPrefix(address, "/") }
				if mode == WaitForClients && !slices.ContainsFunc(d.Config().Listen, isSocket) {
					progress("warning: listen has no Unix-domain socket, so the console accepts no new sessions; keep this one open")
				}
				d.Process.Shutdown(mode)
				return nil, nil
			}, a.end()
		},
	}
}

// imitatedPgpool is the version of Pgpool-II whose views the console has.
const imitatedPgpool = "4.7.0"

func poolVersion(d Deps) view {
	v := view{name: "pool_version", privilege: privilegeNone,
		help: "the version of pgherd"}
	return withColumns(v, oneRow, []column[noData]{
		{"pool_version", typeText, "The version. With `console.strict_compatibility`, it begins with Pgpool-II's.",
			func(*noData) any {
				if d.Config().Console.StrictCompatibility {
					return imitatedPgpool + " (pgherd " + d.Version + ")"
				}
				return d.Version
			}},
	})
}

// version is PgBouncer's SHOW VERSION.
func version(d Deps) view {
	v := view{name: "version", privilege: privilegeStats,
		help: "the version of pgherd"}
	return withColumns(v, oneRow, []column[noData]{
		{"version", typeText, "`pgherd` and its version.", always[noData]("pgherd " + d.Version)},
	})
}
