package admin

import (
	"cmp"
	"context"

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
