package wiring

import (
	"context"
	"fmt"

	"github.com/pgherd/pgherd/cmd/internal/discovery"
	"github.com/pgherd/pgherd/internal/config"
)

// WithDiscoveredNodes returns cfg with the current addresses of nodes.dns as its nodes, for commands that
// connect to the nodes only once. It returns cfg itself if that lists its nodes.
func WithDiscoveredNodes(ctx context.Context, cfg *config.Config) (*config.Config, error) {
	if cfg.Discovery == nil {
		return cfg, nil
	}
	hosts, err := discovery.Lookup(ctx, nil, cfg.Discovery.DNS)
	if err != nil {
		return nil, fmt.Errorf("nodes.dns: could not look up %s: %w", cfg.Discovery.DNS, err)
	}
	if len(hosts) > config.MaxNodes {
		return nil, fmt.Errorf("nodes.dns: %s has too many addresses (%d); the maximum is %d", cfg.Discovery.DNS, len(hosts), config.MaxNodes)
	}
	var roster config.Roster
	for number, host := range hosts {
		roster = roster.WithDiscovered(number, host, cfg)
	}
	found := *cfg
	found.Nodes = roster.Nodes
	return &found, nil
}
