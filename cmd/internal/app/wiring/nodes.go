package wiring

import (
	"context"
	"fmt"

	"github.com/pgherd/pgherd/cmd/internal/discovery"
	"github.com/pgherd/pgherd/internal/auth/certs"
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/config"
)

// Nodes returns the nodes by node number.
func Nodes(cfg *config.Config) []cluster.Node {
	nodes := make([]cluster.Node, len(cfg.Nodes))
	for i, n := range cfg.Nodes {
		nodes[i] = cluster.Node{ID: cluster.NodeID(i), Name: n.ApplicationName, Host: n.Host, Port: n.Port,
			DataDirectory: n.DataDirectory, Weight: n.Weight, SSL: SSL(cfg.TLS, n), Flag: cluster.Flag(n.Flag), Access: cluster.Access(n.Access),
			Removed: n.Host == ""} // An unused node number has no host.
		if cfg.Discovery != nil && n.SSLMode == config.SSLVerifyFull {
			nodes[i].ServerName = cfg.Discovery.ServerName()
		}
	}
	return nodes
}

// SSL returns the TLS settings for pgherd's own connections to a node.
func SSL(c config.TLS, n config.Node) cluster.SSL {
	return cluster.SSL{Mode: n.SSLMode.String(), Negotiation: c.Server.SSLNegotiation.String(), RootCert: c.Server.CAFile, Cert: c.Server.CertFile, Key: c.Server.KeyFile}
}

// TLSModes returns the sslmode of server connections by node number.
func TLSModes(cfg *config.Config) []certs.Mode {
	return perNode(cfg, func(n config.Node) certs.Mode { return certs.Mode(n.SSLMode) })
}

// Weights returns the nodes' weights by node number.
func Weights(cfg *config.Config) []float64 {
	return perNode(cfg, func(n config.Node) float64 { return n.Weight })
}

func perNode[T any](cfg *config.Config, value func(config.Node) T) []T {
	all := make([]T, len(cfg.Nodes))
	for i, n := range cfg.Nodes {
		all[i] = value(n)
	}
	return all
}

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
