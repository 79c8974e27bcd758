package admin

import (
	"context"

	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
)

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
