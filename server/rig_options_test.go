package server

import (
	"time"

	"github.com/pgherd/pgherd/internal/auth"
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/pool"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// rigConfig has the settings of a rig. Only those of its server and its authenticator can change after the start.
type rigConfig struct {
	Config
	auth.Policy

	promises       Promises
	pools          pool.Config
	changeNodes    func([]cluster.Node) // changeNodes, if set, changes how the pools reach the nodes.
	loops          int                  // loops is the number of event loops.
	standbys       int
	clusterOptions []pgtest.Option
}

// rigOption changes the settings of a new rig. A later option overrides an earlier one.
type rigOption func(*rigConfig)

// newRigConfig applies options to the defaults: no standby, one event loop, and five connections in each pool.
func newRigConfig(options []rigOption) rigConfig {
	c := rigConfig{Config: Config{Config: *config.Defaults(), ConsoleDatabases: []string{"pgpool"}}, loops: 1,
		pools: pool.Config{Size: 5, ConnectTimeout: 20 * time.Second, IdleTimeout: time.Minute}}
	c.Pool.MaxClients, c.Pool.MaxPreparedStatements = 200, 50
	// On a busy host, standbys lag, and a notice about a long wait would surprise tests that expect exact replies.
	c.Routing.CatchupWait, c.Pool.QueryWaitNotify, c.Pool.QueryWaitTimeout = 2*time.Second, 0, time.Minute
	withAll(options)(&c)
	return c
}

func withStandbys(n int) rigOption { return func(c *rigConfig) { c.standbys = n } }
func withPoolSize(n int) rigOption { return func(c *rigConfig) { c.pools.Size = n } }
func withLoops(n int) rigOption    { return func(c *rigConfig) { c.loops = n } }

func withCluster(options ...pgtest.Option) rigOption {
	return func(c *rigConfig) { c.clusterOptions = options }
}

func withAll(options []rigOption) rigOption {
	return func(c *rigConfig) {
		for _, apply := range options {
			apply(c)
		}
	}
}

func trust(s *rigConfig) { s.Auth = config.AuthTrust }

func (r *rig) reconfigure(change func(*rigConfig)) {
	c := rigConfig{Config: *r.server.config(), Policy: r.server.auth.Policy()}
	change(&c)
	r.server.Configure(c.Config)
	r.server.auth.Reload(c.Policy)
}

// switchProfile applies a profile to all sessions, so that a short timeout covers only the step that should
// exceed it.
func (r *rig) switchProfile(p Profile) {
	r.Helper()
	r.reconfigure(func(c *rigConfig) { c.setProfile(p) })
	r.syncLoops()
}
