package authfiles

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/pgherd/pgherd/internal/auth/hba"
	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/wire"
)

// Warnings describes authentication settings that are valid but probably unintended, because they let
// clients in without a password or lock users out.
func (f *Files) Warnings(cfg *config.Config) []string {
	return slices.Concat(f.trustWarnings(cfg), f.md5HashWarnings(cfg), f.authUserWarnings(cfg),
		passwordsDir(cfg.Auth.PasswordsDir).warnings())
}

// authUserWarnings reports databases whose auth_user cannot log in, or whose other keys for the lookup
// have no effect.
func (f *Files) authUserWarnings(cfg *config.Config) (warnings []string) {
	for _, name := range slices.Sorted(maps.Keys(cfg.Databases)) {
		d := cfg.Databases[name]
		if _, err := queryCredentials(d.AuthUser, f.users, f.monitor); err != nil {
			warnings = append(warnings, fmt.Sprintf("databases.%s.auth_user: %v", name, err))
		}
		if d.Cluster == "" && d.AuthUser == "" && cfg.Auth.QueryUser == "" && d.AuthQuery+d.AuthDBName != "" {
			warnings = append(warnings, fmt.Sprintf("databases.%s: no user is looked up, because neither auth_user nor auth.query_user is set", name))
		}
	}
	return warnings
}

// trustWarnings reports trust authentication if a user name alone would give access to the nodes or to
// admin commands.
func (f *Files) trustWarnings(cfg *config.Config) []string {
	where := f.findMethod(cfg, hba.Trust, "")
	var exposed []string
	if cfg.LooksUpUsers() {
		exposed = append(exposed, "any user of the nodes, because pgherd gets that user's secret through auth.query")
	} else if len(f.secrets) > 0 {
		exposed = append(exposed, "any user in auth.users_file, because that file has the secrets for the nodes")
	}
	if admins := cfg.Console.AdminUsers; len(admins) > 0 {
		exposed = append(exposed, admins[0]+", who may run admin commands (console.admin_users)")
	}
	if where == "" || len(exposed) == 0 {
		return nil
	}
	return []string{fmt.Sprintf("%s: trust asks for no password, so any client that can connect can log in as %s; use md5 "+
		"instead, which asks for a password and uses SCRAM where possible", where, strings.Join(exposed, ", and as "))}
}

// md5HashWarnings reports users who must authenticate with SCRAM but have only an MD5 hash.
func (f *Files) md5HashWarnings(cfg *config.Config) []string {
	var names []string
	where := ""
	for _, name := range slices.Sorted(maps.Keys(f.secrets)) {
		if !wire.IsMD5Secret(f.secrets[name].Reveal()) {
			continue
		}
		if at := f.findMethod(cfg, hba.SCRAM, name); at != "" {
			names, where = append(names, name), cmp.Or(where, at)
		}
	}
	if len(names) == 0 {
		return nil
	}
	affected := names[0]
	if len(names) > 1 {
		affected += fmt.Sprintf(" and %d others", len(names)-1)
	}
	return []string{fmt.Sprintf("%s: scram-sha-256 cannot be verified against an md5 hash, and %s has only an md5 hash for "+
		"%s, who cannot log in; use md5 instead, which uses SCRAM where possible", where, cfg.Auth.UsersFile, affected)}
}

// findMethod returns the first place in the configuration that applies an authentication method to
// user, or "" if there is none. An empty user matches every rule.
func (f *Files) findMethod(cfg *config.Config, method hba.Method, user string) string {
	if cfg.Auth.Type.String() == method.String() {
		return "auth.type"
	}
	for _, rule := range f.hba.All() {
		if rule.Method == method && (user == "" || rule.MayMatchUser(user)) {
			return rule.Location()
		}
	}
	return ""
}
