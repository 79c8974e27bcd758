package host

import (
	"context"
	"errors"
	"path/filepath"
	"regexp"
	"strings"
)

// StartMode says how a stopped server would start.
type StartMode struct {
	Standby    bool // Standby is set if the data directory has standby.signal.
	FromBackup bool // FromBackup is set if it has backup_label or recovery.signal, as a restored backup does.
	Restoring  bool // Restoring is set if it has recovery.signal, as during a point-in-time recovery.
	Rebuilding bool // Rebuilding is the result of MarkedForRebuild.
	Disabled   bool // Disabled is set if Debian's start.conf forbids any start of the cluster.
}

var startDisabled = regexp.MustCompile(`(?m)^\s*disabled\s*(#.*)?$`)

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
		case rebuildMark:
			if m.Rebuilding, err = MarkedForRebuild(context.Background(), i.host, i.node.DataDirectory); err != nil {
				return m, i.wrapError("could not read the mark of a rebuild", err)
			}
		case "backup_label":
			m.FromBackup = true
		case "recovery.signal":
			m.FromBackup, m.Restoring = true, true
		}
	}
	if config := i.ConfigFile(); config != "" {
		text, _ := i.host.ReadFile(filepath.Join(filepath.Dir(config), "start.conf")) // Only Debian has the file.
		m.Disabled = startDisabled.Match(text)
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
