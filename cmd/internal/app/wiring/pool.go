package wiring

import (
	"github.com/pgherd/pgherd/internal/auth/certs"
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/pool"
	"github.com/pgherd/pgherd/internal/reactor"
)

// Pool returns the configuration of the pools.
func Pool(cfg *config.Config, nodes []cluster.Node, loops int, nodeCerts *certs.NodeTLS) pool.Config {
	return pool.Config{Nodes: nodes, Limits: func(k pool.Key) pool.Limits { return limitsOf(cfg, k) },
		ConnectTimeout: cfg.Pool.ServerConnectTimeout, IdleTimeout: cfg.Pool.ServerIdleTimeout,
		LoginRetry: cfg.Pool.ServerLoginRetry, TCP: reactor.TCP(cfg.TCP), Loops: loops, AllowPlainPassword: cfg.Auth.AllowPlainPassword,
		TLS: pool.TLS{Certs: nodeCerts, Modes: TLSModes(cfg), Direct: cfg.TLS.Server.SSLNegotiation == config.NegotiationDirect}}
}

// limitsOf returns the limits of one pool. k.User is the user that logs in to the node.
func limitsOf(cfg *config.Config, k pool.Key) pool.Limits {
	scope := cfg.Scope(k.Database, k.User)
	p, d := scope.Effective(), scope.Database
	l := pool.Limits{Size: p.Size, MinSize: p.MinSize, ReserveSize: p.ReserveSize, ReserveTimeout: p.ReserveTimeout,
		Adaptive:  p.Adaptive && p.Mode != config.PoolSession, // Session mode holds connections too long.
		MaxPinned: p.MaxPinned, MaxDatabase: p.MaxDBConnections, MaxUser: p.MaxUserConnections, Lifetime: p.ServerLifetime,
		CheckQuery: p.CheckQuery(), CheckDelay: p.ServerCheckDelay,
		Login: pool.LoginOptions{Database: d.DBName, Query: d.ConnectQuery}}
	if d.User == k.User {
		l.Login.Password, l.Login.Source = d.Password.Reveal(), cfg.PasswordSource(d.PasswordFile, d.PasswordCommand)
	}
	for _, param := range [][2]string{{"client_encoding", d.ClientEncoding}, {"datestyle", d.DateStyle},
		{"timezone", d.TimeZone}, {"application_name", d.ApplicationName}} {
		if param[1] != "" {
			l.Login.Params = append(l.Login.Params, param[0], param[1])
		}
	}
	if cfg.Fleet.Name != "" {
		// A node ends the idle backends of a failed host after 45 s, so that the other members' clients get their locks.
		// tcp_user_timeout would also end the backend of a client that reads a large result slowly.
		l.Login.Params = append(l.Login.Params,
			"tcp_keepalives_idle", "5", "tcp_keepalives_interval", "5", "tcp_keepalives_count", "8")
	}
	return l
}
