package authfiles

import (
	"errors"
	"fmt"
	"slices"

	"github.com/hashicorp/go-hclog"

	"github.com/pgherd/pgherd/cmd/internal/app/wiring"
	"github.com/pgherd/pgherd/cmd/internal/ports/pcp"
	"github.com/pgherd/pgherd/internal/auth"
	"github.com/pgherd/pgherd/internal/auth/hba"
	"github.com/pgherd/pgherd/internal/auth/users"
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/config"
)

// Files holds the contents of the files that the auth section of the configuration names.
type Files struct {
	secrets    map[string]config.Secret
	users      *users.Directory
	hba        *hba.Rules          // hba is nil without auth.hba_file.
	ident      *hba.Maps           // ident is nil without auth.ident_file.
	queryLogin cluster.Credentials // queryLogin is the account that runs auth.query.
	monitor    cluster.Credentials
	databases  map[string]config.Database

	monitorUsesCommand bool // monitorUsesCommand is set if the monitor's password comes from monitor.password_command.
}

// Load reads the users, HBA and ident files. Its errors name the file and the line.
func Load(cfg *config.Config) (*Files, error) {
	a := &Files{monitor: wiring.Monitor(cfg), databases: cfg.Databases, monitorUsesCommand: cfg.Monitor.PasswordCommand != ""}
	if cfg.WAL.Listen != "" && cfg.Monitor.PasswordCommand != "" {
		return nil, errors.New("monitor.password_command: cannot be combined with wal.listen, where the nodes log in with the " +
			"monitor's password; use monitor.password_file")
	}
	var err error
	if path := cfg.Auth.UsersFile; path != "" {
		if a.secrets, err = config.LoadUsers(path); err != nil {
			return nil, fmt.Errorf("auth.users_file: %w", err)
		}
	}
	if path := cfg.Auth.HBAFile; path != "" {
		if a.hba, err = hba.Load(path); err != nil {
			return nil, fmt.Errorf("auth.hba_file: %w", err)
		}
	}
	if path := cfg.Auth.IdentFile; path != "" {
		if a.ident, err = hba.LoadMaps(path); err != nil {
			return nil, fmt.Errorf("auth.ident_file: %w", err)
		}
	}
	if err := a.checkHasUsers(cfg); err != nil {
		return nil, err
	}
	a.users = users.New(a.secrets, cfg.Auth.ScramIterations)
	a.users.SetDatabases(cfg.Databases)
	if cfg.Auth.QueryUser == "" {
		a.queryLogin = a.monitor
	} else if a.queryLogin, err = queryCredentials(cfg.Auth.QueryUser, a.users, a.monitor); err != nil {
		return nil, fmt.Errorf("auth.query_user: %w", err)
	}
	a.queryLogin.Database = cfg.Auth.Database
	if cfg.Auth.QueryUser == "" || cfg.Auth.Database == config.ClientDatabase {
		a.queryLogin.Database = cfg.Monitor.Database
	}
	return a, nil
}

// checkHasUsers rejects an empty users file if password logins depend on that file alone. The file may
// be empty only because another process is rewriting it.
func (f *Files) checkHasUsers(cfg *config.Config) error {
	needsPassword := slices.ContainsFunc([]hba.Method{hba.SCRAM, hba.MD5, hba.Password}, func(m hba.Method) bool { return f.findMethod(cfg, m, "") != "" })
	if path := cfg.Auth.UsersFile; path != "" && len(f.secrets) == 0 && !cfg.LooksUpUsers() && needsPassword {
		return fmt.Errorf("auth.users_file: %s:1: the file contains no users, so no client could log in with a password", path)
	}
	return nil
}

// Reload is like Load, but refuses to replace the current users with an empty file, as PostgreSQL does
// for pg_hba.conf. Those users would lose their passwords whether or not auth.query_user is set.
func Reload(cfg *config.Config, current *users.Directory) (*Files, error) {
	a, err := Load(cfg)
	if path := cfg.Auth.UsersFile; err == nil && path != "" && len(a.secrets) == 0 && current.ListedCount() > 0 {
		return nil, fmt.Errorf("auth.users_file: %s:1: the file contains no users; keeping the current users (remove "+
			"auth.users_file from the configuration to drop them)", path)
	}
	return a, err
}

// Users returns the directory of the users in auth.users_file.
func (f *Files) Users() *users.Directory { return f.users }

// ReplaceUsers replaces the listed users of an earlier directory with those in auth.users_file, and
// updates how each database looks up the other users.
func (f *Files) ReplaceUsers(d *users.Directory) {
	d.Replace(f.secrets)
	d.SetDatabases(f.databases)
}

// queryCredentials returns the account of a user that runs auth.query.
func queryCredentials(user string, directory *users.Directory, monitor cluster.Credentials) (cluster.Credentials, error) {
	secret, listed := directory.Listed(user)
	if !listed && user == monitor.User {
		return monitor, nil
	}
	password, ok := secret.Password()
	if !ok {
		return cluster.Credentials{}, fmt.Errorf("auth.users_file has a hash for user %q, but pgherd needs the plain password "+
			"to log in to the nodes", user)
	}
	return cluster.Credentials{User: user, Password: password}, nil
}

// NewAuthQuery makes the user directory query the nodes for the users that auth.query_user or a
// database's auth_user looks up.
func (f *Files) NewAuthQuery(c config.Auth, topology *cluster.Topology, log hclog.Logger) *users.AuthQuery {
	q := users.NewAuthQuery(c.Query, f.queryLogin, topology, log)
	q.SetOtherLogins(func(user string) (cluster.Credentials, error) { return queryCredentials(user, f.users, f.monitor) })
	lookup, known := users.Lookup(q), passwordsDir(c.PasswordsDir).passwordsOf
	if !f.monitorUsesCommand {
		fallback := &monitorFallback{Lookup: q, monitor: f.monitor, topology: topology, iterations: c.ScramIterations}
		lookup, known = fallback, fallback.addPassword(known)
	}
	f.users.ConfigureLookup(lookup, c)
	f.users.SetKnownPasswords(known)
	return q
}

// NewRoleQuery makes the user directory query the nodes for the state of roles.
func (f *Files) NewRoleQuery(topology *cluster.Topology) *users.RoleQuery {
	q := users.NewRoleQuery(f.monitor, topology)
	f.users.SetRoleLookup(q)
	return q
}

// Policy returns the rules that all ports authenticate by.
func (f *Files) Policy(cfg *config.Config, tlsCerts Certificates) auth.Policy {
	return auth.Policy{Auth: cfg.Auth.Type, HBA: f.hba, Ident: f.ident, TLS: tlsCerts.Clients, AllowPlainPassword: cfg.Auth.AllowPlainPassword,
		VerifiedTTL: cfg.Auth.QueryTTL}
}

// LoadAll reads every file that the configuration names.
func LoadAll(cfg *config.Config) (*Files, Certificates, error) {
	files, tlsCerts, err := LoadWithCertificates(cfg)
	if err == nil && cfg.Fleet.Name != "" {
		_, err = wiring.Fleet(cfg)
	}
	if err == nil && len(cfg.PCP.Listen) > 0 {
		_, err = PCPUsers(cfg.PCP)
	}
	if err == nil {
		tlsCerts.HTTP, err = HTTPCertificate(cfg.HTTP)
	}
	return files, tlsCerts, err
}

// LoadWithCertificates reads the files of the auth and tls sections.
func LoadWithCertificates(cfg *config.Config) (files *Files, tlsCerts Certificates, err error) {
	if files, err = Load(cfg); err == nil {
		tlsCerts, err = LoadCertificates(cfg.TLS)
	}
	return files, tlsCerts, err
}

// PCPUsers reads pcp.users_file.
func PCPUsers(c config.PCP) (pcp.Users, error) {
	users, err := pcp.LoadUsers(c.UsersFile)
	return users, prefixError("pcp.users_file", err)
}
