package host

import (
	"context"
	"errors"
	"strings"
)

// StartMode says how a stopped server would start.
type StartMode struct {
	Standby    bool // Standby is set if the data directory has standby.signal.
	FromBackup bool // FromBackup is set if it has backup_label or recovery.signal, as a restored backup does.
}

// StartMode reads the files that determine how the server starts.
func (i *Instance) StartMode() (m StartMode, err error) {
	entries, err := i.host.ReadDir(i.node.DataDirectory)
	if err != nil {
		return m, i.wrapError("could not list the data directory", err)
	}
	for _, e := range entries {
		switch e.Name() {
		case "standby.signal":
			m.Standby = true
		case "backup_label", "recovery.signal":
			m.FromBackup = true
		}
	}
	return m, nil
}

// ExitedInRecovery reports whether the server that was started after ConfigureStandby has exited because of its
// data or WAL. PostgreSQL writes postmaster.opts once it has its configuration, sockets and shared
// memory. After that it only reads pg_hba.conf before it begins recovery. Its messages may be
// translated or go to another file, so they cannot tell more.
func (i *Instance) ExitedInRecovery(ctx context.Context) (bool, error) {
	if running, err := i.Running(); err != nil || running {
		return false, err
	}
	_, err := i.host.Run(ctx, Command{Path: "test", Args: []string{i.file("postmaster.opts"), "-nt", i.file("standby.signal")}})
	if exit, ok := errors.AsType[*ExitError](err); ok && exit.Code == 1 {
		return false, nil
	}
	return err == nil && !strings.Contains(i.LogTail(3), "pg_hba.conf"), err
}
