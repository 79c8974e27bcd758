package migration

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"gopkg.in/yaml.v3"

	"github.com/pgherd/pgherd/internal/config"
)

// authFileLine matches a line of auth_file. A quote inside a field is doubled.
var authFileLine = regexp.MustCompile(`^"((?:[^"]|"")+)"\s*"((?:[^"]|"")*)"`)

// readAuthFile reads auth_file as PgBouncer does: the last line for a user applies, and a malformed line
// ends the file.
func (c *pgbouncerConverter) readAuthFile() {
	c.secrets = map[string]string{}
	file := c.params.get("auth_file", "")
	if file == "" {
		return
	}
	path := c.resolve(expandVariables(file))
	data, err := readText(path)
	c.authFileFault = err != nil
	for i, line := range strings.Split(string(data), "\n") {
		line = strings.TrimSpace(line)
		if line == "" || line[0] == ';' {
			continue
		}
		m := authFileLine.FindStringSubmatch(line)
		if m == nil {
			c.warn(`%s:%d: PgBouncer stops reading at this line, because it is not of the form "user" "secret"; the users from `+
				"here on were not imported", path, i+1)
			return
		}
		c.secrets[strings.ReplaceAll(m[1], `""`, `"`)] = strings.ReplaceAll(m[2], `""`, `"`)
	}
}

func (c *pgbouncerConverter) convertAuth() {
	s := c.params["auth_type"]
	c.Origins["auth.type"] = s.location
	if hasVariable(s.value) {
		c.note("%s: auth_type was taken from the environment of this import", s.location)
	}
	switch kind := strings.ToLower(expandVariables(s.value)); kind {
	case "md5", "scram-sha-256":
		c.setPasswordMethod(kind)
	case "plain":
		c.setPasswordMethod("password")
		c.allowPlainPassword()
	case "pam":
		c.set("auth.type", "passthrough", "")
		c.allowPlainPassword()
		c.warn("%s: pgherd does not use PAM; it checks a client's password by logging in to a node with it", s.location)
	case "ldap":
		c.setHBA(c.everyClient("all", "all", "ldap "+c.params.get("auth_ldap_options", "")))
		c.allowPlainPassword()
	case "trust":
		c.setHBA(c.restrictToListedUsers(c.everyClient("all,replication", "all", "trust")))
	case "cert":
		c.setHBA(c.restrictToListedUsers([]hbaLine{{kind: "hostssl", databases: "all,replication", users: "all", address: "all", method: "cert"}}))
	case "any":
		c.convertAny()
	case "hba":
		c.convertHBA()
	default:
		c.refuse("%s: %q is not a valid value of auth_type", s.location, s.value)
	}
	switch {
	case c.authFileFault:
		c.set("auth.users_file", c.params["auth_file"].value, "") // The validation of the result reports the file.
	case len(c.secrets) > 0:
		c.setFile("auth.users_file", "users.txt", formatUsersFile(c.secrets))
		c.note("users.txt is a copy of auth_file; if a program maintains that file, point auth.users_file at the original")
	case c.looksUsersUp() && c.params.get("auth_user", "") == "":
		// Without a general query user, pgherd requires a users file. An empty secret admits nobody.
		for _, e := range c.databases {
			if user := c.authUserOf(e); user != "" {
				c.secrets[expandVariables(user)] = ""
			}
		}
		c.setFile("auth.users_file", "users.txt", formatUsersFile(c.secrets))
	}
	c.convertAuthQuery()
}

func (c *pgbouncerConverter) setPasswordMethod(method string) {
	if len(c.secrets) == 0 && !c.authFileFault && !c.looksUsersUp() {
		c.set("auth.type", "reject", "add auth.users_file or auth.query_user, and write "+method+" here")
		c.warnNoUsers()
		return
	}
	c.set("auth.type", method, "")
}

func (c *pgbouncerConverter) warnNoUsers() {
	c.warn("auth_file lists no user and auth_user is not set, so PgBouncer refused the clients that needed either, and so does pgherd")
}

func (d *draft) allowPlainPassword() {
	d.set("auth.allow_plain_password", true, d.Program+" accepted clear-text passwords without TLS")
}

// authUserOf returns the user that looks up the clients of a database, or "".
func (c *pgbouncerConverter) authUserOf(e *entry) string {
	return e.options.get("auth_user", c.params.get("auth_user", ""))
}

func (c *pgbouncerConverter) looksUsersUp() bool {
	return slices.ContainsFunc(c.databases, func(e *entry) bool { return c.authUserOf(e) != "" })
}

// everyClient returns the HBA lines that apply a method to Unix-domain sockets and to TCP.
func (c *pgbouncerConverter) everyClient(databases, users, method string) []hbaLine {
	return []hbaLine{{kind: "local", databases: databases, users: users, method: method},
		{kind: "host", databases: databases, users: users, address: "all", method: method}}
}

// convertAny converts auth_type = any, with which PgBouncer serves only databases that have a user of
// their own.
func (c *pgbouncerConverter) convertAny() {
	c.note("as with auth_type = any, clients need no password; the console admits only console.admin_users and console.stats_users")
	if !slices.ContainsFunc(c.databases, func(e *entry) bool { return e.options.get("user", "") == "" }) {
		c.set("auth.type", "trust", "every database has a user of its own")
		return
	}
	var lines, rest []hbaLine
	for _, e := range c.databases {
		method := "trust"
		if e.options.get("user", "") == "" {
			method = "reject"
			c.warn("%s: with auth_type = any, PgBouncer refused all clients of database %s because it sets no user, and so does pgherd; "+
				"see hba.conf", e.location, e.name)
		}
		if e.name == "*" {
			rest = c.everyClient("all", "all", method)
		} else {
			lines = append(lines, c.everyClient(quoteHBANames(e.name), "all", method)...)
		}
	}
	c.setHBA(slices.Concat(lines, c.everyClient("pgbouncer,pgpool", "all", "trust"), rest))
}

// convertHBA converts auth_hba_file. It leaves out the lines that PgBouncer ignores, because pgherd would
// apply them.
func (c *pgbouncerConverter) convertHBA() {
	c.set("auth.type", "hba", "")
	if file := c.params.get("auth_ident_file", ""); file != "" {
		if contents, ok := c.readNamedFile("auth.ident_file", file); ok {
			c.setFile("auth.ident_file", "ident.conf", contents)
		}
	}
	file := c.params.get("auth_hba_file", "")
	if file == "" {
		c.refuse("%s: auth_type = hba requires auth_hba_file", c.params["auth_type"].location)
		return
	}
	contents, ok := c.readNamedFile("auth.hba_file", file)
	if !ok {
		return
	}
	lines := slices.DeleteFunc(c.parseHBA(c.resolve(expandVariables(file)), contents), func(l hbaLine) bool {
		if !l.worksInPgBouncer() {
			c.warn("%s: PgBouncer does not support this line and ignores it, so it was not imported", l.location)
		}
		return !l.worksInPgBouncer()
	})
	c.setHBA(c.restrictToListedUsers(lines))
}

// restrictToListedUsers rewrites the lines whose method needs no secret. PgBouncer admits a user by such
// a line only if it knows the user, whereas pgherd would admit any.
func (c *pgbouncerConverter) restrictToListedUsers(lines []hbaLine) (all []hbaLine) {
	for _, l := range lines {
		if !slices.Contains([]string{"trust", "cert", "peer"}, l.method) || c.authFileFault {
			all = append(all, l)
			continue
		}
		if l.method == "cert" {
			c.warn("pgherd takes the user name only from the common name of a client certificate; PgBouncer also accepted its alternative names")
		}
		if c.looksUsersUp() {
			c.warn("with %s authentication, PgBouncer admitted only the users in auth_file and those that auth_query found; "+
				"pgherd does not require either, so restrict the users in hba.conf", l.method)
			all = append(all, l)
			continue
		}
		if len(c.secrets) == 0 {
			c.warnNoUsers()
		}
		c.note("hba.conf names the users of auth_file, because PgBouncer requires them to be listed even for %s; add new users there too", l.method)
		admitted, rejected := l, l
		admitted.users = quoteHBANames(slices.DeleteFunc(slices.Sorted(maps.Keys(c.secrets)), func(user string) bool { return !l.matchesUser(user) })...)
		rejected.method, rejected.options = "reject", ""
		if admitted.users != "" {
			all = append(all, admitted)
		}
		all = append(all, rejected)
	}
	return all
}

// convertAuthQuery converts the general auth_user, auth_query and auth_dbname.
func (c *pgbouncerConverter) convertAuthQuery() {
	if !c.looksUsersUp() {
		return
	}
	if s := c.params["auth_user"]; s.value != "" {
		c.set("auth.query_user", c.queryUser(s), "")
	}
	if s := c.params["auth_query"]; s.value != "" {
		c.set("auth.query", c.qualifyQuery(s), "")
		c.Origins["auth.query"] = s.location
	}
	if s := c.params["auth_dbname"]; s.value != "" {
		c.set("auth.database", c.authDatabase(s, c.databases), "")
	} else {
		c.set("auth.database", config.ClientDatabase, "as in PgBouncer, auth.query runs in the database that the client asks for")
	}
}

// convertDatabaseAuth converts the auth_user, auth_query and auth_dbname of a database.
func (c *pgbouncerConverter) convertDatabaseAuth(m *yaml.Node, e *entry) {
	if c.authUserOf(e) == "" {
		return
	}
	if s, ok := e.options["auth_user"]; ok {
		c.put(m, "auth_user", c.queryUser(s), "")
	}
	if s, ok := e.options["auth_query"]; ok {
		c.put(m, "auth_query", c.qualifyQuery(s), "")
	}
	if s, ok := e.options["auth_dbname"]; ok {
		c.put(m, "auth_dbname", c.authDatabase(s, []*entry{e}), "")
	}
}

// queryUser returns the role that takes the place of an auth_user.
func (c *pgbouncerConverter) queryUser(s setting) string {
	if !isHash(c.secrets[expandVariables(s.value)]) {
		return s.value
	}
	c.warn("%s: pgherd cannot log in with the hash that auth_file has for the auth_user %s, so the role %s runs auth.query; grant it the "+
		"same privileges, or put the password of %[2]s into users.txt and name that user again", s.location, s.value, monitorUser)
	return monitorUser
}

// authDatabase returns the name on the nodes of an auth_dbname, which is a name in [databases]. clients
// are the databases to which the setting may apply.
func (c *pgbouncerConverter) authDatabase(s setting, clients []*entry) string {
	source := cmp.Or(c.database(s.value), c.database("*"))
	if source == nil {
		c.refuse("%s: auth_dbname is %s, but [databases] has no such database", s.location, s.value)
		return s.value
	}
	for _, e := range clients {
		sameData := e.group == source.group || (c.Servers[e.addresses[0]].SystemID != "" && c.Servers[e.addresses[0]].SystemID == c.Servers[source.addresses[0]].SystemID)
		if !sameData && c.authUserOf(e) != "" && e.options.get("auth_dbname", s.value) == s.value {
			c.warn("%s: PgBouncer looked up the users of database %s on %s, but pgherd looks them up on %s", s.location, e.name,
				source.addresses[0], e.addresses[0])
		}
	}
	return source.options.get("dbname", s.value)
}

// querySource matches the table or function after FROM or JOIN, if it has no schema.
var querySource = regexp.MustCompile(`(?i)\b((?:from|join)\s+)([a-z_]\w*|"[^"]+")(\s*(?:[^\w\s.$]|$)|\s+\w)`)

// qualifyQuery adds the schema public to the tables and functions of an auth_query that have none,
// because pgherd runs the query with only pg_catalog in its search path.
func (c *pgbouncerConverter) qualifyQuery(s setting) string {
	return querySource.ReplaceAllStringFunc(s.value, func(match string) string {
		m := querySource.FindStringSubmatch(match)
		isCommonTable := regexp.MustCompile(`(?i)(^|\W)` + regexp.QuoteMeta(m[2]) + `\s+as\s*\(`).MatchString(s.value)
		if name := strings.ToLower(strings.Trim(m[2], `"`)); strings.HasPrefix(name, "pg_") || name == "lateral" || isCommonTable {
			return match
		}
		c.warn("%s: auth_query names %s without a schema, and pgherd uses no search path for it; the import wrote public.%[2]s, so "+
			"correct that if the schema is another", s.location, m[2])
		return fmt.Sprintf("%spublic.%s%s", m[1], m[2], m[3])
	})
}
