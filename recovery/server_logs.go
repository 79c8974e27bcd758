package recovery

import (
	"context"
	_ "embed" // This import is needed for server_logs.sh.
	"path/filepath"
	"strings"

	"github.com/pgherd/pgherd/internal/host"
)

//go:embed server_logs.sh
var serverLogsScript string

// saveServerLogs copies the newest server logs out of the data directory. They say why the node has failed, and both a
// rebuild and a rewind replace them with those of another node. A failure does not stop the recovery.
//
// inPlace keeps the copies inside a data directory that is a mount point. Only a rebuild leaves them there.
func (r *jobRunner) saveServerLogs(ctx context.Context, inPlace bool) {
	if r.rewound || r.facts.Target.Directory == DirMissing {
		return
	}
	dir := r.node.DataDirectory
	logs, err := r.instance.ReadSetting(ctx, "log_directory")
	logs = filepath.Clean(strings.TrimPrefix(logs, dir+"/"))
	if err != nil || !filepath.IsLocal(logs) || logs == "." {
		logs = "log"
	}
	out, err := r.instance.Host().Run(ctx, host.Command{Path: "sh", Dir: dir, Env: []string{"LC_ALL=C"},
		Args: []string{"-c", serverLogsScript, "pgherd", logs, host.SwapPrefix(dir, inPlace) + ".logs", host.SwapPrefix(dir, true) + ".logs"}})
	switch {
	case err != nil && ctx.Err() == nil:
		r.warn("could not save the server logs of the data directory: " + err.Error())
	case len(out) > 0:
		r.job.reportMessage("the newest server logs are saved in " + string(out))
	}
}
