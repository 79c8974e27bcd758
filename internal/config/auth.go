package config

import (
	"strings"
	"time"
)

func (v validator) checkAuth(a Auth) {
	switch a.Type {
	case AuthScramSHA256, AuthMD5, AuthPassword:
		if a.QueryUser == "" && !v.hasAuthUser() {
			v.checkRequired("auth.users_file", a.UsersFile, "the file with the users' secrets, or set auth.query_user or auth.type: trust")
		}
	case AuthHBA:
		v.checkRequired("auth.hba_file", a.HBAFile, "a file in the format of pg_hba.conf")
	}
	if a.Type != AuthHBA && a.HBAFile != "" {
		v.failf("auth.hba_file", "is only allowed with auth.type: hba")
	}
	checkRange(v, "auth.scram_iterations", a.ScramIterations, 1, 10_000_000)
	v.checkAuthQuery(a)
	if a.PasswordsDir != "" && a.QueryUser == "" && !v.hasAuthUser() {
		v.failf("auth.passwords_dir", "applies only to users that are looked up; set auth.query_user")
	}
}

// hasAuthUser reports whether the file sets auth_user for a database.
func (v validator) hasAuthUser() bool {
	for key := range v.lines {
		if strings.HasPrefix(key, "databases.") && strings.HasSuffix(key, ".auth_user") {
			return true
		}
	}
	return false
}

// LooksUpUsers reports whether the users of any database are looked up on the nodes.
func (c *Config) LooksUpUsers() bool {
	for _, d := range c.Databases {
		if d.AuthUser != "" {
			return true
		}
	}
	return c.Auth.QueryUser != ""
}

func (v validator) checkAuthQuery(a Auth) {
	v.checkTakesUserName("auth.query", a.Query)
	v.checkNotEmpty("auth.database", a.Database)
	checkMin(v, "auth.query_ttl", a.QueryTTL, 0)
}

func (v validator) checkTakesUserName(key, query string) {
	if !v.hasError(key) && !strings.Contains(query, "$1") {
		v.failf(key, "must contain the parameter $1, which is the user name")
	}
}

// Auth configures how clients authenticate to pgherd.
type Auth struct {
	Type AuthType `yaml:"type" pgbouncer:"auth_type" pgpool:"~enable_pool_hba"`
	// UsersFile is an absolute path; see LoadUsers. It may be "" if Type needs no password or QueryUser
	// is set.
	UsersFile string `yaml:"users_file" pgbouncer:"auth_file" pgpool:"~pool_passwd"`
	// HBAFile is an absolute path if Type is AuthHBA, and "" otherwise.
	HBAFile   string `yaml:"hba_file" pgbouncer:"auth_hba_file"`
	IdentFile string `yaml:"ident_file" pgbouncer:"auth_ident_file"` // IdentFile is an absolute path, or "".
	// AllowPlainPassword allows clear-text passwords without TLS, both from clients and to nodes.
	AllowPlainPassword bool `yaml:"allow_plain_password" pgpool:"allow_clear_text_frontend_auth"`
	// ScramIterations is the SCRAM iteration count for users whose stored secret is a clear-text
	// password.
	ScramIterations int `yaml:"scram_iterations" is:"restart" pgbouncer:"="`

	// QueryUser is the user that runs Query (PgBouncer's auth_user); "" disables the query.
	QueryUser string `yaml:"query_user" is:"restart" pgbouncer:"auth_user"`
	// Query takes the user name as its only parameter, and returns the user name and the secret.
	Query string `yaml:"query" is:"restart" pgbouncer:"auth_query"`
	// Database is the database in which Query runs (PgBouncer's auth_dbname), or ClientDatabase.
	Database string        `yaml:"database" is:"restart" pgbouncer:"auth_dbname"`
	QueryTTL time.Duration `yaml:"query_ttl" is:"restart"` // QueryTTL is how long the results of Query are cached.
	// PasswordsDir is the absolute path of a directory with passwords of the users that Query finds, or "".
	PasswordsDir string `yaml:"passwords_dir" is:"restart"`
}

// ClientDatabase is the value of auth.database that stands for the database that the client asks for.
const ClientDatabase = "*"

// authQuery is PgBouncer's default auth_query with every name qualified.
const authQuery = "SELECT rolname, CASE WHEN rolvaliduntil < pg_catalog.now() THEN NULL ELSE rolpassword END " +
	"FROM pg_catalog.pg_authid WHERE rolname = $1 AND rolcanlogin"
