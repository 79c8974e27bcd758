package check

import (
	"errors"
	"fmt"
	"io"
	"io/fs"

	"github.com/pgherd/pgherd/cmd/internal/app/rules"
	"github.com/pgherd/pgherd/cmd/internal/app/wiring"
	"github.com/pgherd/pgherd/internal/cluster/statedir"
	"github.com/pgherd/pgherd/internal/config"
)

// checkStateDir returns an error if a file in state_dir would prevent a start. A file that this command
// may not read gets only a warning, because pgherd may run as another user.
func checkStateDir(cfg *config.Config, out io.Writer) (failure error) {
	if cfg.StateDir == "" {
		return nil
	}
	var found []error
	if cfg.Failover.By != config.FailoverByOthers {
		found = append(found, statedir.CheckStore(cfg.StateDir))
	}
	for _, name := range cfg.ClusterNames() {
		_, err := rules.Load(wiring.StateDir(cfg, name))
		found = append(found, err)
	}
	denied := false
	for _, err := range found {
		if errors.Is(err, fs.ErrPermission) {
			denied = true
		} else {
			failure = errors.Join(failure, err)
		}
	}
	if denied {
		fmt.Fprintf(out, "warning: state_dir: this user may not read the files in %s, so they were not checked\n", cfg.StateDir)
	}
	return failure
}
