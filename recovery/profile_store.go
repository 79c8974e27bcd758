package recovery

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/host"
	"github.com/pgherd/pgherd/internal/host/durable"
)

// A node that loses its disk also loses its profile, including the location of its configuration.
// pgherd therefore saves a copy of every profile.

// profileStore saves profiles under state_dir, in one file for each node address.
type profileStore struct{ dir string }

// savedProfile is the content of a profile file. It does not apply to a node that has since been given
// another data directory.
type savedProfile struct {
	DataDirectory string  `json:"data_directory"`
	Profile       profile `json:"profile"`
}

func (s profileStore) path(n cluster.Node) string {
	return filepath.Join(s.dir, url.PathEscape(n.Address())+".json")
}

// load returns the saved profile of a node, or an empty profile if there is none.
func (s profileStore) load(n cluster.Node) (p profile, err error) {
	if s.dir == "" {
		return p, nil
	}
	text, err := os.ReadFile(s.path(n))
	if errors.Is(err, fs.ErrNotExist) {
		return p, nil
	}
	var k savedProfile
	if err == nil {
		err = json.Unmarshal(text, &k)
	}
	if err != nil || k.DataDirectory != filepath.Clean(n.DataDirectory) {
		return profile{}, err
	}
	return k.Profile, nil
}

// save replaces the node's file if the profile has changed.
func (s profileStore) save(n cluster.Node, p profile) error {
	text, err := json.MarshalIndent(savedProfile{filepath.Clean(n.DataDirectory), p}, "", "\t")
	if err != nil {
		return err
	}
	if old, err := os.ReadFile(s.path(n)); err == nil && bytes.Equal(old, text) {
		return nil
	}
	if err := os.MkdirAll(s.dir, 0o700); err != nil {
		return err
	}
	return durable.WriteFile(s.path(n), text)
}

// profileRefreshInterval is the maximum age of a saved profile while the node's status does not change.
const profileRefreshInterval = 10 * time.Minute

// RunProfiles keeps the saved profiles of the nodes up to date until ctx ends.
func (e *Engine) RunProfiles(ctx context.Context) {
	lastRead := map[cluster.NodeID]time.Time{}
	ticker := time.NewTicker(autoCheckInterval)
	defer ticker.Stop()
	for {
		e.refreshDueProfiles(ctx, lastRead, time.Now())
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
	}
}

// refreshDueProfiles refreshes the profiles that are due. It reads them in parallel, because a disk may
// be lost soon after startup.
func (e *Engine) refreshDueProfiles(ctx context.Context, lastRead map[cluster.NodeID]time.Time, now time.Time) {
	var readers sync.WaitGroup
	anyDue := false
	for _, n := range e.topology.Current().ConfiguredNodes() {
		readable := n.Access.HasHostAccess() && n.Status != cluster.Recovering && !n.Foreign
		if last := lastRead[n.ID]; readable && (n.Since.After(last) || now.Sub(last) > profileRefreshInterval) {
			lastRead[n.ID], anyDue = now, true
			readers.Go(func() { e.tryRefreshProfile(ctx, n.Node) })
		}
	}
	if anyDue {
		readers.Go(func() { e.RememberParameters(ctx) })
	}
	readers.Wait()
}

// tryRefreshProfile saves the current profile of a node and logs any error. If nothing can be read, the
// saved profile stays. So does the node's last primary_conninfo, because a primary has none.
func (e *Engine) tryRefreshProfile(ctx context.Context, n cluster.Node) {
	i, err := e.openInstance(ctx, n.ID)
	if err == nil {
		err = e.refreshProfile(ctx, i, n)
	}
	if err != nil && ctx.Err() == nil {
		e.log.Warn("could not save the configuration of a node for use after a disk loss", "node", n.ID, "error", err)
	}
}

func (e *Engine) refreshProfile(ctx context.Context, i Instance, n cluster.Node) error {
	current := readProfile(ctx, i, n.DataDirectory)
	if !current.hasConfig() || ctx.Err() != nil {
		return nil
	}
	rewinding, err := i.Host().Exists(configFilesCopy(host.ResolveDataDir(ctx, i.Host(), n.DataDirectory)))
	if running, _ := i.Running(); err != nil || (rewinding && !running) { // The files may be those of the rewind's source.
		return err
	}
	p, err := current.withoutSecrets(n.DataDirectory)
	if err != nil {
		return err
	}
	if old, err := e.profiles.load(n); err == nil && p.Conninfo == "" {
		p.Conninfo, p.Password = old.Conninfo, old.Password
	}
	return e.profiles.save(n, p)
}
