package host

import (
	"context"
	"path/filepath"
	"strings"
)

// SavedWALSuffix follows SavedWALPrefix in the path of WAL that a recovery has saved.
const SavedWALSuffix = ".lost-wal-"

// SavedWALPrefix returns dataDir if files can be created next to it, and otherwise a path in its owner's home directory.
// pg_rewind removes whatever is kept inside a data directory.
func SavedWALPrefix(ctx context.Context, h Host, dataDir string) string {
	const script = `[ ! -w "$1" ] && [ -w "$HOME" ] && cd && pwd -P`
	out, err := h.Run(ctx, Command{Path: "sh", Args: []string{"-c", script, "pgherd", filepath.Dir(dataDir)}})
	home := strings.TrimSuffix(string(out), "\n")
	if err != nil || !filepath.IsAbs(home) || strings.HasPrefix(home+"/", dataDir+"/") {
		return dataDir
	}
	return filepath.Join(home, "pgherd"+strings.ReplaceAll(dataDir, "/", "-"))
}

// SavedWAL lists the directories with such WAL.
func (i *Instance) SavedWAL() ([]string, error) {
	ctx := context.Background()
	dataDir := ResolveDataDir(ctx, i.host, i.node.DataDirectory)
	return PathsWithSuffix(i.host, SavedWALPrefix(ctx, i.host, dataDir), SavedWALSuffix)
}
