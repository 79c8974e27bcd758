package wiring

import (
	"time"

	"github.com/pgherd/pgherd/internal/auth"
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/recovery"
	"github.com/pgherd/pgherd/recovery/walsender"
)

// Monitor returns the account that pgherd uses on the nodes.
func Monitor(cfg *config.Config) cluster.Credentials {
	m := cfg.Monitor
	return cluster.Credentials{User: m.User, Database: m.Database, Password: m.Password.Reveal(),
		Source: cfg.PasswordSource(m.PasswordFile, m.PasswordCommand)}
}

// Scripts returns the settings for recovery scripts. It leaves Clients unset, because the server does
// not exist yet.
func Scripts(cfg *config.Config) recovery.Scripts {
	r := cfg.Recovery
	login := cluster.Credentials{User: r.User, Password: r.Password.Reveal(), Database: r.Database}
	if login.User == "" {
		login = Monitor(cfg)
		login.Database = r.Database
	}
	return recovery.Scripts{Credentials: login, FirstStage: r.FirstStage, SecondStage: r.SecondStage,
		IdleLimit: time.Duration(r.ClientIdleLimit) * time.Second}
}

// StreamAccess lets the monitor stream WAL, because standbys log in as that user by default, and
// the users that receivers returns.
func StreamAccess(cfg *config.Config, authenticator *auth.Authenticator, receivers func() []string) walsender.Access {
	monitor := Monitor(cfg)
	if cfg.Monitor.PasswordCommand != "" { // A token that is issued for a node is no password for pgherd.
		monitor.Source = nil
	}
	password := func() config.Secret { return config.NewSecret(monitor.PasswordFor(cluster.Node{})) } // A file has one password for all hosts.
	return walsender.Access{Auth: authenticator, LoginTimeout: cfg.Pool.ClientLoginTimeout,
		Monitor: cfg.Monitor.User, MonitorPassword: password, Receivers: receivers}
}
