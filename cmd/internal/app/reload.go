package app

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/hashicorp/go-hclog"

	"github.com/pgherd/pgherd/cmd/internal/app/authfiles"
	"github.com/pgherd/pgherd/cmd/internal/app/member"
	"github.com/pgherd/pgherd/cmd/internal/app/wiring"
	"github.com/pgherd/pgherd/internal/config"
)

// reloadState holds the configurations that a reload compares the new one with.
type reloadState struct {
	mu         *sync.Mutex    // mu serializes reloads and guards the following fields.
	started    *config.Config // started is the configuration at startup, with the nodes that are in effect.
	roster     config.Roster  // roster has the same nodes by node number.
	current    *config.Config // current is the configuration as last read or set.
	read       *config.Config // read is current without the changes by Set, or nil if there are none.
	effective  *config.Config // effective is current without the changes that need a restart.
	applied    loadedConfig   // applied is the last argument of applyConfig.
	leadsFleet bool           // leadsFleet is set while this process decides the node list of its fleet.
}

func newReloadState(cfg *config.Config) reloadState {
	return reloadState{started: cfg, roster: config.NewRoster(cfg.Nodes), applied: loadedConfig{cfg: cfg}, current: cfg, effective: cfg, mu: &sync.Mutex{}}
}

func (r *reloadState) setLeader(leads bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.leadsFleet = leads
}

// adopt makes cfg the current configuration.
func (r *reloadState) adopt(cfg *config.Config) {
	r.current, r.effective = cfg, cfg.WithStartupValues(r.started)
	// A later change that needs a restart must not undo reloaded weights and priorities.
	r.setStartedNodes(r.effective.Nodes)
}

// setStartedNodes replaces started with a copy that has other nodes, because readers may share it.
func (r *reloadState) setStartedNodes(nodes []config.Node) {
	started := *r.started
	started.Nodes = nodes
	r.started = &started
}

// Config returns the configuration that is in effect for the cluster.
func (comp *components) Config() *config.Config {
	comp.reloads.mu.Lock()
	defer comp.reloads.mu.Unlock()
	return comp.reloads.effective
}

// PendingRestart returns the keys whose values in the file take effect only after a restart.
func (a *App) PendingRestart() []string {
	defer a.lockReloads()()
	var keys []string
	for _, c := range a.clusters() {
		keys = append(keys, c.fileKeys(c.reloads.effective.PendingRestart(c.reloads.current))...)
	}
	return keys
}

// lockReloads locks the reload state of all clusters, and returns the function that unlocks it.
func (a *App) lockReloads() (unlock func()) {
	for _, c := range a.clusters() {
		c.reloads.mu.Lock()
	}
	return func() {
		for _, c := range a.clusters() {
			c.reloads.mu.Unlock()
		}
	}
}

// fileKeys converts keys of the cluster's configuration to those in the file. For a further cluster, it
// omits the keys that all clusters share.
func (comp *components) fileKeys(keys []string) []string {
	if comp.name == config.DefaultCluster {
		return keys
	}
	return config.ClusterKeys(comp.name, keys)
}

// Reload reads the configuration file and the files that it names again. An invalid configuration
// changes nothing. The notes say what has changed and what needs a restart.
func (a *App) Reload() (notes []string, err error) {
	if a.fleet == nil {
		return a.reload()
	}
	before := a.nodeNumbers()
	if notes, err = a.reload(); err != nil {
		return nil, err
	}
	return append(notes, a.fleet.AwaitReload(before)...), nil
}

func (a *App) reload() (notes []string, err error) {
	defer a.lockReloads()()
	if a.logs != nil { // Reopen the log first, so that rotation works even if the configuration is invalid.
		if err := a.logs.Reopen(); err != nil {
			a.log.Error("could not reopen the log file; still writing to the old file", "error", err)
		}
	}
	next, err := a.rereadConfig()
	var nodes []string
	if err == nil {
		nodes, err = a.reloadNodes(next)
	}
	if err != nil {
		a.log.Error("could not reload the configuration", "error", err)
		return nil, err
	}
	changed, notes := describeChanges(a.reloads.current, next[0].cfg)
	notes = append(notes, nodes...)
	var waiting []string
	for i, c := range a.clusters() {
		started := c.reloads.started
		waiting = append(waiting, c.fileKeys(config.NeedRestart(config.Diff(started, next[i].cfg), started, next[i].cfg))...)
	}
	if len(waiting) > 0 {
		notes = append(notes, "these changes need a restart: "+strings.Join(waiting, ", "))
	}
	if slices.Contains(waiting, "nodes") {
		notes = append(notes, config.NodesRestartHint)
	}
	a.applyAll(next)
	a.reloads.read = nil
	a.log.Info("reloaded the configuration", "changed", strings.Join(changed, ", "))
	if len(waiting) > 0 {
		a.log.Warn("some changes need a restart", "keys", strings.Join(waiting, ", "))
	}
	return notes, nil
}

// reloadNodes reads the certificates again and applies the node lists. Only the default cluster can fail
// the reload with its node list. A further cluster keeps its nodes instead, and a note says why.
func (a *App) reloadNodes(next []loadedConfig) (notes []string, err error) {
	for _, c := range a.clusters() {
		if err := c.certs.Reload(); err != nil {
			return nil, err
		}
	}
	if notes, err = a.changeNodes(next[0].cfg); err != nil {
		return nil, err
	}
	for i, c := range a.further {
		changes, err := c.changeNodes(next[i+1].cfg)
		if err != nil {
			changes = []string{err.Error()}
		}
		for _, note := range changes {
			notes = append(notes, "clusters."+c.name+": "+note)
		}
	}
	return notes, nil
}

// describeChanges returns the keys that differ and a note for each.
func describeChanges(before, after *config.Config) (keys, notes []string) {
	keys = config.Diff(before, after)
	for _, key := range keys {
		if key != "nodes" { // changeNodes describes those changes.
			notes = append(notes, config.Describe(before, after, key))
		}
	}
	return keys, notes
}

// Set changes one key until the next Reload.
func (a *App) Set(key, value string) (notes []string, err error) {
	return a.change(func(current *config.Config) (*config.Config, error) { return current.With(key, value) })
}

// Reset gives a key the value that it had when the file was last read.
func (a *App) Reset(key string) (notes []string, err error) {
	return a.change(func(current *config.Config) (*config.Config, error) {
		return current.WithValueOf(cmp.Or(a.reloads.read, current), key)
	})
}

// Overridden returns the keys to which Set has given another value than the file has.
func (a *App) Overridden() []string {
	defer a.lockReloads()()
	if a.reloads.read == nil {
		return nil
	}
	return slices.DeleteFunc(config.Diff(a.reloads.read, a.reloads.current), func(key string) bool { return key == "nodes" })
}

func (a *App) change(edit func(current *config.Config) (*config.Config, error)) (notes []string, err error) {
	defer a.lockReloads()()
	before := a.reloads.current
	next, err := edit(before)
	if err != nil {
		return nil, err
	}
	loaded, err := a.loadFiles(next)
	if err != nil {
		return nil, err
	}
	changed, notes := describeChanges(before, next)
	a.applyAll(loaded)
	a.reloads.read = cmp.Or(a.reloads.read, before)
	if a.fleet != nil {
		notes = append(notes, member.SettingsNotes(before, next)...)
	}
	a.log.Info("setting changed until the next reload", "changed", strings.Join(changed, ", "))
	return notes, nil
}

// CheckConfig validates the configuration as Reload does, without applying it. It also rereads the
// certificates, which pgherd would do within a second anyway.
func (a *App) CheckConfig() error {
	_, err := a.rereadConfig()
	for _, c := range a.clusters() {
		err = cmp.Or(err, c.certs.Reload())
	}
	return err
}

// loadedConfig is everything that a reload reads. Every step that can fail happens while it is built,
// so that an error in any file changes nothing.
type loadedConfig struct {
	cfg       *config.Config
	authFiles *authfiles.Files
}

func (a *App) rereadConfig() ([]loadedConfig, error) {
	cfg, err := config.Load(a.file)
	if err != nil {
		return nil, err
	}
	cfg.Passwords = a.passwords
	return a.loadFiles(cfg)
}

// loadFiles reads the files that cfg names, for each of a.clusters. A cluster that cfg no longer has
// keeps its own sections until pgherd restarts.
func (a *App) loadFiles(cfg *config.Config) (all []loadedConfig, err error) {
	for _, c := range a.clusters() {
		own := cfg.ForCluster(c.name)
		if own == nil {
			kept := *cfg
			kept.Clusters = a.startedClusters
			own = kept.ForCluster(c.name)
		}
		files, err := authfiles.Reload(own, c.users)
		if err != nil && c != a.components {
			err = fmt.Errorf("clusters.%s: %w", c.name, err)
		}
		if err != nil {
			return nil, err
		}
		all = append(all, loadedConfig{own, files})
	}
	return all, nil
}

// applyAll makes the results of loadFiles the configuration of the process and of each cluster.
func (a *App) applyAll(loaded []loadedConfig) {
	cfg := loaded[0].cfg
	a.log.SetLevel(hclog.LevelFromString(cfg.Log.Level.String()))
	a.walUsers.Store(&cfg.WAL.Users)
	a.peers.SetPeers(cfg.Peers)
	a.console.SetUsers(cfg.Console.AdminUsers, cfg.Console.StatsUsers)
	for i, c := range a.clusters() {
		c.applyConfig(loaded[i])
		c.reloads.adopt(loaded[i].cfg)
	}
}

// applyConfig passes a loaded configuration to the cluster's components. Every component that supports
// reloading is updated here, and the update must not fail.
func (comp *components) applyConfig(r loadedConfig) {
	comp.reloads.applied = r
	r.authFiles.ReplaceUsers(comp.users)
	comp.auth.Reload(r.authFiles.Policy(r.cfg, comp.certs))
	comp.pools.Configure(wiring.Pool(r.cfg, nil, 0, comp.certs.Nodes))
	comp.server.Configure(comp.serverConfig(r.cfg))
	effective := r.cfg.WithStartupValues(comp.reloads.started)
	effective.Nodes = comp.reloads.roster.Nodes
	if comp.fleet != nil {
		comp.fleet.SetFileSettings(effective)
		comp.fleet.Promises.Allow(!effective.SeesOutsideWrites())
	}
	comp.failover.Configure(context.Background(), comp.fleet.WithSettings(wiring.Failover(effective, nil)))
	comp.failover.SetWeights(context.Background(), wiring.Weights(effective))
	comp.recovery.SetAutoLimit(wiring.AutoRecoverLimit(r.cfg.Failover.AutoRecover))
}

// RotateLog reopens the log file and returns its name, or "" if the log goes to stderr.
func (a *App) RotateLog() (file string, err error) {
	if a.logs == nil || a.logs.Path() == "" {
		return "", nil
	}
	if err := a.logs.Reopen(); err != nil {
		a.log.Error("could not reopen the log file", "error", err)
		return a.logs.Path(), err
	}
	a.log.Info("log file reopened", "file", a.logs.Path())
	return a.logs.Path(), nil
}
