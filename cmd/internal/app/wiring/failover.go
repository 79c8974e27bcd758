package wiring

import (
	"github.com/pgherd/pgherd/failover/decide"
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/config"
)

// Failover returns the configuration of the failover engine.
func Failover(cfg *config.Config, nodes []cluster.Node) decide.Config {
	f := cfg.Failover
	return decide.Config{Nodes: nodes, Monitor: Monitor(cfg), Functions: Scripts(cfg).Credentials,
		ByOthers: f.ByOthers(), OnlyStandbys: f.OnlyStandbys, Auto: f.Auto, AutoRecover: f.AutoRecover != config.AutoRecoverOff,
		AutoRewind: f.AutoRecover == config.AutoRecoverRewind, ReadsOnStandbys: cfg.Routing.LoadBalanceMode,
		HealthCheck:     cfg.HealthCheck,
		FailoverTimeout: f.Timeout, SwitchoverTimeout: f.SwitchoverTimeout, CatchupTimeout: f.CatchupTimeout,
		// The engine would replace 0 with its default.
		StallTimeout: f.StallTimeout, RestartGrace: max(f.RestartGrace, 1), MaximumLag: max(uint64(f.MaximumLag), 1),
		Synchronous: f.Synchronous, SyncStrict: f.SynchronousStrict,
		PoolSize: largestPool(cfg.Pool), Priorities: perNode(cfg, func(n config.Node) int { return n.FailoverPriority }),
		ManualFailback: !f.AutoFailback, FailbackInterval: f.AutoFailbackInterval, KeepFalsePrimary: !f.DetachFalsePrimary,
		Hooks: decide.Hooks{Failover: f.FailoverCommand, Failback: f.FailbackCommand,
			FollowPrimary: f.FollowPrimaryCommand, Timeout: f.CommandTimeout}}
}

// largestPool returns how many connections one pool may have to a node.
func largestPool(p config.Pool) int {
	size := p.Size
	for _, limit := range []int{p.MaxDBConnections, p.MaxUserConnections} {
		if limit > 0 {
			size = min(size, limit)
		}
	}
	return size
}
