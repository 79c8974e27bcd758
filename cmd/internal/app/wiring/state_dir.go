package wiring

import (
	"path/filepath"

	"github.com/pgherd/pgherd/internal/config"
)

// StateDir returns the directory for the files of a cluster, or "" if pgherd keeps none.
func StateDir(cfg *config.Config, name string) string {
	if name == config.DefaultCluster || cfg.StateDir == "" {
		return cfg.StateDir
	}
	return filepath.Join(cfg.StateDir, "clusters", name)
}
