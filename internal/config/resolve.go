package config

import (
	"path/filepath"
	"strconv"
)

// resolver fills in the values that depend on other keys, on environment variables or on files.
type resolver struct {
	*report
	environment
}

func defaultName(node int) string { return "node" + strconv.Itoa(node) }

func (r resolver) resolveConfig(c *Config) {
	for i := range c.Nodes {
		n := &c.Nodes[i]
		if n.ApplicationName == "" {
			n.ApplicationName = defaultName(i)
		}
		r.resolveSSH(n)
	}
	if c.Failover.By == FailoverByOthers { // Only defaults give way. checkFailoverBy rejects an explicit auto: true.
		c.Failover.Auto = c.Failover.Auto && r.hasKey("failover.auto")
		if !r.hasKey("state_dir") {
			c.StateDir = ""
		}
	}
	r.resolveMember(c)
	r.resolveMonitorPassword(&c.Monitor)
	c.PCP.UsersFile = r.absPath(c.PCP.UsersFile)
	c.HTTP.CertFile, c.HTTP.KeyFile = r.absPath(c.HTTP.CertFile), r.absPath(c.HTTP.KeyFile)
	c.Auth.UsersFile = r.absPath(c.Auth.UsersFile)
	c.Auth.PasswordsDir = r.absPath(c.Auth.PasswordsDir)
	c.Auth.HBAFile = r.absPath(c.Auth.HBAFile)
	c.Auth.IdentFile = r.absPath(c.Auth.IdentFile)
	r.resolveTLS(c)
	c.Recovery.Password = r.expandPassword("recovery.recovery_password", c.Recovery.Password)
	r.resolveDatabasePasswords(c)
}

// resolveMember resolves the keys that every fleet member needs, including a witness.
func (r resolver) resolveMember(c *Config) {
	c.StateDir = r.absPath(c.StateDir)
	if c.Fleet.Name == "" {
		c.Fleet.Name = c.Fleet.memberAt(r.isOwnHost)
	}
	c.Fleet.SecretFile = r.absPath(c.Fleet.SecretFile)
	c.Log.File = r.absPath(c.Log.File)
	c.Monitor.PasswordFile = r.absPath(c.Monitor.PasswordFile)
}

// resolveWALStore resolves the additional keys that a witness with a WAL store needs.
func (r resolver) resolveWALStore(c *Config) {
	r.resolveMonitorPassword(&c.Monitor)
	r.resolveTLS(c)
}

// absPath makes path absolute. An empty path stays empty.
func (r resolver) absPath(path string) string {
	if path == "" || filepath.IsAbs(path) {
		return path
	}
	return filepath.Join(r.dir, path)
}
