package failover

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/pgherd/pgherd/failover/decide"
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/host"
)

// launchTimeout is how long an automatic start waits for the server to accept connections. A crash
// recovery may take much longer, and the health check follows it from then on.
const launchTimeout = 10 * time.Second

// launch starts a server that refuses connections.
func (r *runner) launch(ctx context.Context, i Instance, a decide.Action) error {
	o := decide.OptionsOf[decide.LaunchOptions](a)
	if running, err := i.Running(); err != nil || (running && !o.Requested) {
		return err
	}
	if err := r.checkLaunch(ctx, i, a); err != nil {
		return err
	}
	if o.Requested {
		_, err := r.restart(ctx, i, a)
		return err
	}
	if running, err := i.Running(); err != nil || running { // A service manager may have been faster.
		return err
	}
	wait, cancel := context.WithTimeout(ctx, launchTimeout)
	defer cancel()
	_, err := r.start(wait, i, a)
	if err != nil && wait.Err() != nil {
		if running, _ := i.Running(); running {
			return nil
		}
	}
	return err
}

// checkLaunch returns an error if starting the server could create a second primary, or disturb an
// administrator who is replacing its data directory.
func (r *runner) checkLaunch(ctx context.Context, i Instance, a decide.Action) error {
	o := decide.OptionsOf[decide.LaunchOptions](a)
	c, err := i.Control(ctx)
	if err != nil {
		return err
	}
	mode, err := i.StartMode()
	switch {
	case err != nil:
		return err
	case o.Role == cluster.Standby && !mode.Standby:
		return decide.Refuse(fmt.Sprintf("Run RECOVER NODE %d to make it a standby.", a.Node),
			"node %d has no standby.signal, so it would start as a second primary", a.Node)
	case o.Requested:
		return nil
	case o.History.SystemID != "" && c.SystemIdentifier != o.History.SystemID:
		return decide.Refuse("Correct data_directory, or start the server yourself.", "the data directory of node %d belongs to another cluster", a.Node)
	case mode.Disabled:
		return decide.Refuse("Change start.conf, or start another node.", "start.conf disables the cluster of node %d", a.Node)
	case mode.Rebuilding:
		return decide.Refuse(fmt.Sprintf("If its data is sound, run RESTART NODE %d.", a.Node),
			"a rebuild of node %d has not finished, and its old data directory may be damaged", a.Node)
	case mode.FromBackup:
		return decide.Refuse(fmt.Sprintf("When the restore is complete, run RESTART NODE %d.", a.Node),
			"the data directory of node %d is being restored from a backup", a.Node)
	}
	if mode.Standby { // The server might reach its target and promote itself.
		if target, err := i.RecoveryTarget(ctx); err != nil || target != "" {
			return cmp.Or[error](err, decide.Refuse("Start the server yourself.", "node %d has a recovery target (%s)", a.Node, target))
		}
	}
	return r.checkNoLaterTimeline(ctx, a, max(c.NewestTimeline(), o.History.Timeline), c)
}

// checkNoLaterTimeline returns an error if an unseen node was promoted after the given timeline
// began. A host that cannot be reached does not count, because it may never return.
func (r *runner) checkNoLaterTimeline(ctx context.Context, a decide.Action, timeline cluster.Timeline, own host.Control) error {
	o := decide.OptionsOf[decide.LaunchOptions](a)
	found := make([]error, len(o.Unseen))
	var group sync.WaitGroup
	for at, id := range o.Unseen {
		group.Go(func() {
			i, err := r.instances(id)
			if err != nil {
				return
			}
			if c, err := i.Control(ctx); err == nil && c.SystemIdentifier == own.SystemIdentifier && c.NewestTimeline() > timeline {
				found[at] = fmt.Errorf("node %d is on a later timeline, so it was promoted outside pgherd: start the node whose "+
					"history you want to keep", id)
			}
		})
	}
	group.Wait()
	return errors.Join(found...)
}
