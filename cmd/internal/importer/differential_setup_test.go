//go:build differential

package importer

import (
	"cmp"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// These users are tried with every file. All but the last are roles on the servers.
const (
	listedUser   = "alice" // listedUser is in auth_file.
	unlistedUser = "bob"
	unknownUser  = "stranger"
)

func passwordOf(user string) string { return "password-of-" + user }

// servers are unrelated clusters that all files share. The first has a standby.
type servers struct {
	t          *testing.T
	authority  *pgtest.Authority
	roleScript string
	clusters   []*pgtest.TestCluster
}

// node returns a node of the nth cluster, which it starts if necessary.
func (s *servers) node(n int, id cluster.NodeID) cluster.Node {
	for len(s.clusters) <= n {
		options := []pgtest.Option{pgtest.WithShape(pgtest.Managed()), pgtest.WithTLS(s.authority, "127.0.0.1"),
			pgtest.WithFile("pg_hba.conf", "host all,replication all 127.0.0.1/32 md5\nlocal all,replication all trust\n")}
		standbys := 1
		if len(s.clusters) > 0 {
			standbys, options = 0, append(options, pgtest.WithNewSystem())
		}
		s.clusters = append(s.clusters, pgtest.Cluster(s.t, standbys, options...))
	}
	return s.clusters[n].Node(id)
}

// psql runs a script in a database of every cluster.
func (s *servers) psql(database, script string) {
	for _, c := range s.clusters {
		run(s.t, script, "psql", "-Xq", "-v", "ON_ERROR_STOP=1", "-v", "failover=off", c.Node(0).Conninfo(c.Credentials()).With("dbname", database).String())
	}
	s.clusters[0].AwaitCaughtUp(0, 1)
}

func (s *servers) setMonitorPassword(password string) {
	s.psql("postgres", s.roleScript+"ALTER ROLE pgherd PASSWORD '"+password+"';")
}

// setup is a pgbouncer.ini whose hosts and paths have been replaced with local ones.
type setup struct {
	*testing.T
	servers  *servers
	dir, ini string // dir holds all files and sockets, and ini is the path of the rewritten file.
	port     int

	users, databases, admins []string // These are the names that clients try.

	params        map[string]string
	hosts         []string // hosts lists the original host:port of each primary, by the number of its cluster.
	dbnames       []string // dbnames are the databases that must exist on the servers.
	roles, askers []string // roles must exist on the servers, and askers are those that are an auth_user.
}

var (
	assignment = regexp.MustCompile(`(\w+)\s*=\s*('(?:[^']|'')*'|\S+)`)
	reference  = regexp.MustCompile(`\$\{?([A-Z][A-Z0-9_]+)\}?`)
)

func newSetup(t *testing.T, servers *servers, file string) *setup {
	dir, err := os.MkdirTemp("", "diff") // The path of a socket must be short, and PgBouncer may run as another user.
	if err != nil || os.Chmod(dir, 0o777) != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	s := &setup{T: t, servers: servers, dir: dir, port: pgtest.FreePort(t), params: map[string]string{},
		users: []string{listedUser, unlistedUser, unknownUser}, roles: []string{listedUser, unlistedUser}, dbnames: []string{"unlisted"}}
	servers.node(0, 0)
	original, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	section, text := "", ""
	for line := range strings.Lines(string(original)) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), "=")
		name, value = strings.TrimSpace(name), strings.TrimSpace(value)
		switch {
		case strings.HasPrefix(name, "%"):
			t.Fatal("merge the included files first, so that their hosts can be replaced")
		case name == "" || strings.ContainsAny(name[:1], ";#-"):
		case name[0] == '[':
			section = name
		case section == "[databases]":
			text += "[databases]\n" + name + " = " + s.rewriteDatabase(name, value) + "\n"
		case section == "[users]":
			text += "[users]\n" + name + " = " + value + "\n"
		case section == "[pgbouncer]":
			s.params[name] = fillIn(name, value)
		}
	}
	s.databases = append(s.databases, "unlisted", "postgres")
	s.ini = s.write("pgbouncer.ini", text+s.rewriteParameters(filepath.Dir(file)))
	s.prepareServers()
	return s
}

// fillIn replaces the environment variables in the value of a template.
func fillIn(name, value string) string {
	return reference.ReplaceAllStringFunc(value, func(match string) string {
		switch {
		case name == "pool_mode":
			return "transaction"
		case strings.HasSuffix(name, "size"), strings.HasPrefix(name, "max_"), name == "port":
			return "50"
		}
		return strings.ToLower(strings.Trim(match, "${}"))
	})
}

// rewriteDatabase points a line of [databases] at local servers.
func (s *setup) rewriteDatabase(name, value string) (result string) {
	options := map[string]string{}
	for _, m := range assignment.FindAllStringSubmatch(value, -1) {
		options[m[1]] = fillIn(m[1], m[2])
		if !slices.Contains([]string{"host", "port", "password"}, m[1]) {
			result += m[1] + "=" + options[m[1]] + " "
		}
	}
	if name != "*" {
		s.databases = append(s.databases, name)
	}
	if dbname := cmp.Or(options["dbname"], name); dbname != "*" {
		s.dbnames = append(s.dbnames, dbname)
	}
	if user := options["user"]; user != "" {
		s.roles, result = append(s.roles, user), result+"password="+passwordOf(user)+" "
	}
	if user := options["auth_user"]; user != "" {
		s.askers = append(s.askers, user)
	}
	return result + s.rewriteHosts(options["host"], cmp.Or(options["port"], "5432"))
}

// rewriteHosts gives each host a cluster of its own. A list of hosts becomes the first cluster, and a
// host whose name suggests a standby becomes that cluster's standby.
func (s *setup) rewriteHosts(host, port string) string {
	switch {
	case strings.Contains(host, ","): // The hosts of a list share one port, which only sockets allow on one address.
		primary, standby := filepath.Join(s.dir, "a"), filepath.Join(s.dir, "b")
		s.forward(primary, port, s.servers.node(0, 0))
		s.forward(standby, port, s.servers.node(0, 1))
		return fmt.Sprintf("host=%s,%s port=%s", primary, standby, port)
	case regexp.MustCompile(`standby|replica|slave`).MatchString(host):
		return "host=127.0.0.1 port=" + strconv.Itoa(s.servers.node(0, 1).Port)
	}
	if !slices.Contains(s.hosts, host+":"+port) {
		s.hosts = append(s.hosts, host+":"+port)
	}
	node := s.servers.node(slices.Index(s.hosts, host+":"+port), 0)
	if host == "" {
		s.forward(s.dir, port, node)
		return "port=" + port
	}
	return "host=127.0.0.1 port=" + strconv.Itoa(node.Port)
}

// forward makes a socket in dir lead to a node, unless it exists already.
func (s *setup) forward(dir, port string, node cluster.Node) {
	path := filepath.Join(dir, ".s.PGSQL."+port)
	if _, err := os.Stat(path); err == nil {
		return
	}
	_ = os.Mkdir(dir, 0o755) // It may exist.
	listener, err := net.Listen("unix", path)
	if err != nil || os.Chmod(path, 0o777) != nil {
		s.Fatal(err)
	}
	pgtest.Relay{Listener: listener, Dial: pgtest.DialTCP(node.Address())}.Start(s)
}

// rewriteParameters returns the section [pgbouncer] with local addresses and files. An HBA file of the
// same name in the directory from is used, if there is one.
func (s *setup) rewriteParameters(from string) string {
	p := s.params
	s.admins = strings.Fields(strings.ReplaceAll(p["admin_users"]+","+p["stats_users"], ",", " "))
	if p["auth_user"] != "" {
		s.askers = append(s.askers, p["auth_user"])
	}
	users := ""
	for _, user := range slices.Concat([]string{listedUser}, s.askers, s.admins) {
		users += fmt.Sprintf("%q %q\n", user, passwordOf(user))
	}
	rules, err := os.ReadFile(filepath.Join(from, filepath.Base(p["auth_hba_file"])))
	if err != nil {
		rules = []byte("host unlisted all 127.0.0.1/32 reject\nhost all all 127.0.0.1/32 md5\nlocal all all trust\n")
	}
	if regexp.MustCompile(`ldap|pam`).MatchString(p["auth_type"] + string(rules)) {
		s.Fatal("LDAP and PAM cannot be compared, because they depend on other services")
	}
	certificate := s.servers.authority.Issue("pooler", "127.0.0.1")
	local := map[string]string{"listen_addr": "127.0.0.1", "auth_file": s.write("userlist.txt", users), "auth_hba_file": s.write("rules.hba", string(rules)),
		"client_tls_cert_file": s.copy(certificate.Cert), "client_tls_key_file": s.copy(certificate.Key),
		"client_tls_ca_file": s.copy(s.servers.authority.CAFile()), "server_tls_ca_file": s.copy(s.servers.authority.CAFile())}
	text := fmt.Sprintf("[pgbouncer]\nlisten_port = %d\nunix_socket_dir = %s\n", s.port, s.dir)
	if os.Geteuid() == 0 {
		text += "user = postgres\n" // PgBouncer refuses to run as root.
	}
	for name, value := range p {
		if !slices.Contains([]string{"listen_port", "unix_socket_dir", "unix_socket_group", "user", "logfile", "pidfile", "syslog", "peer_id"}, name) {
			text += name + " = " + cmp.Or(local[name], value) + "\n"
		}
	}
	if p["auth_type"] != "any" { // With any, only PgBouncer opens its console to everyone, which the import reports.
		s.admins = append(s.admins, listedUser)
	}
	return text
}

// prepareServers creates the roles and databases. The function of an auth_query is created only where
// PgBouncer calls it.
func (s *setup) prepareServers() {
	script := ""
	for _, role := range slices.Concat(s.roles, s.askers) {
		script += fmt.Sprintf(`SELECT 'CREATE ROLE "%[1]s"' WHERE NOT EXISTS (SELECT FROM pg_roles WHERE rolname = '%[1]s') \gexec
			ALTER ROLE "%[1]s" LOGIN PASSWORD '%[2]s';`+"\n", role, passwordOf(role))
	}
	for _, name := range s.dbnames {
		script += fmt.Sprintf(`SELECT 'CREATE DATABASE "%[1]s"' WHERE NOT EXISTS (SELECT FROM pg_database WHERE datname = '%[1]s') \gexec`+"\n", name)
	}
	function := regexp.MustCompile(`(?i)from\s+((?:(\w+)\.)?\w+)\s*\(`).FindStringSubmatch(s.params["auth_query"])
	if function == nil {
		for _, role := range s.askers {
			script += `ALTER ROLE "` + role + `" SUPERUSER;`
		}
	}
	s.servers.psql("postgres", script)
	if function == nil {
		return
	}
	where := s.dbnames
	if name := s.params["auth_dbname"]; name != "" {
		where = []string{name}
	}
	for _, database := range where {
		s.servers.psql(database, fmt.Sprintf(`CREATE SCHEMA IF NOT EXISTS %[1]s; GRANT USAGE ON SCHEMA %[1]s TO PUBLIC;
			CREATE OR REPLACE FUNCTION %[2]s(text) RETURNS TABLE (name name, secret text) LANGUAGE sql SECURITY DEFINER
			AS 'SELECT usename, passwd FROM pg_shadow WHERE usename = $1';`, cmp.Or(function[2], "public"), function[1]))
	}
}

func (s *setup) write(name, text string) string {
	path := filepath.Join(s.dir, name)
	if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
		s.Fatal(err)
	}
	return path
}

func (s *setup) read(name string) string {
	text, err := os.ReadFile(filepath.Join(s.dir, name))
	if err != nil {
		s.Fatal(err)
	}
	return string(text)
}

// copy copies a file to where PgBouncer can read it.
func (s *setup) copy(path string) string {
	text, err := os.ReadFile(path)
	if err != nil {
		s.Fatal(err)
	}
	return s.write(strings.ReplaceAll(filepath.Base(path), " ", "-"), string(text))
}
