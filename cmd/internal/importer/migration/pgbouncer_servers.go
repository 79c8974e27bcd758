package migration

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/pgherd/pgherd/internal/config"
)

// findServers determines to which servers each database leads, and asks those servers who they are.
// haproxy is Options.HAProxy.
func (c *pgbouncerConverter) findServers(haproxy string) {
	proxies, err := readHAProxy(cmp.Or(haproxy, haproxyFile))
	if err != nil && haproxy != "" {
		c.refusals = append(c.refusals, err)
	}
	var targets []Target
	for _, e := range c.databases {
		for _, address := range c.addressesOf(e) {
			p := proxies.behind(address)
			if p == nil {
				e.addresses = appendNew(e.addresses, address)
				continue
			}
			c.note("nodes: pgherd connects directly to the servers behind HAProxy at %s, as listed in %s", address, cmp.Or(haproxy, haproxyFile))
			e.addresses, e.role = appendNew(e.addresses, proxies.clusterOf(p)...), p.role()
		}
		for _, address := range e.addresses {
			i := slices.IndexFunc(targets, func(t Target) bool { return t.Address == address })
			if i < 0 {
				i, targets = len(targets), append(targets, Target{Address: address, TLS: c.serverTLS()})
			}
			targets[i].Logins = append(targets[i].Logins, c.loginsFor(e)...)
		}
	}
	c.identify(targets)
	for _, e := range c.databases {
		if err := checkOneCluster(e.addresses, c.Servers); err != nil {
			c.refuse("%s: database %s: %v", e.location, e.name, err)
		}
	}
}

// addressesOf returns the addresses in the line of a database.
func (c *pgbouncerConverter) addressesOf(e *entry) (all []string) {
	hosts := config.SplitList(e.options.get("host", ""))
	if len(hosts) == 0 {
		hosts = []string{c.params["unix_socket_dir"].value}
		report := c.note
		if len(e.options) == 0 { // The line may be unfinished.
			report = c.warn
		}
		report("%s: database %s names no host, so it uses the server's socket in unix_socket_dir, %s", e.location, e.name, hosts[0])
	}
	port, more, _ := strings.Cut(e.options.get("port", "5432"), ",")
	if more != "" {
		c.note("%s: PgBouncer uses the first port of database %s for all hosts, and so does pgherd", e.location, e.name)
	}
	for _, host := range hosts {
		address, err := joinAddress(host, port)
		if err != nil {
			c.refuse("%s: database %s: %v", e.location, e.name, err)
			continue
		}
		all = append(all, address)
	}
	return all
}

func (c *pgbouncerConverter) serverTLS() TLS {
	file := func(name string) string {
		if value := c.params.get(name, ""); value != "" {
			return c.resolve(expandVariables(value))
		}
		return ""
	}
	return TLS{expandVariables(c.params.get("server_tls_sslmode", "")), file("server_tls_ca_file"), file("server_tls_cert_file"), file("server_tls_key_file")}
}

// loginsFor returns the accounts with which PgBouncer may log in to the servers of a database, the most
// promising first. A hash is of no use as a password, but the server may not ask for one.
func (c *pgbouncerConverter) loginsFor(e *entry) (all []Login) {
	database := e.options.get("dbname", e.name)
	if database == "*" {
		database = "postgres"
	}
	users := slices.Sorted(maps.Keys(c.secrets))
	hashed := slices.DeleteFunc(slices.Clone(users), func(user string) bool { return !isHash(c.secrets[user]) })
	users = slices.DeleteFunc(users, func(user string) bool { return isHash(c.secrets[user]) })
	for _, user := range slices.Concat([]string{e.options.get("user", ""), c.authUserOf(e)}, users[:min(2, len(users))], hashed[:min(1, len(hashed))]) {
		password := c.secrets[expandVariables(user)]
		if user == e.options.get("user", "") {
			password = e.options.get("password", password)
		}
		if isHash(password) {
			password = ""
		}
		if user != "" {
			all = append(all, Login{user, password, database})
		}
	}
	return all
}

// convertClusters groups the servers into clusters, writes them, and returns the name of each.
func (c *pgbouncerConverter) convertClusters() map[*group]string {
	lists := make([][]string, len(c.databases))
	for i, e := range c.databases {
		lists[i] = e.addresses
	}
	for i, g := range groupServers(lists, c.Servers) {
		c.databases[i].group = g
	}
	names := map[*group]string{c.defaultGroup(): config.DefaultCluster}
	c.writeCluster(c.defaultGroup())
	for _, e := range c.databases {
		if names[e.group] == "" {
			names[e.group] = clusterName(e.name, slices.Collect(maps.Values(names)))
			c.writeCluster(e.group, "clusters", names[e.group])
		}
		c.reportServers(e, len(names) > 1)
	}
	c.convertReadRouting()
	return names
}

// defaultGroup returns the cluster for the top-level keys: the first with a primary, or else the first.
func (c *pgbouncerConverter) defaultGroup() *group {
	return c.databases[max(0, slices.IndexFunc(c.databases, func(e *entry) bool { return e.group.primary != "" }))].group
}

func (c *pgbouncerConverter) writeCluster(g *group, path ...string) {
	for _, address := range g.addresses {
		c.addNode(c.section(path...), address)
	}
	c.generateMonitor(c.section(append(path, "monitor")...))
}

var notInClusterName = regexp.MustCompile(`[^A-Za-z0-9]+`)

// clusterName names a cluster after its first database.
func clusterName(database string, taken []string) string {
	base := cmp.Or(strings.Trim(notInClusterName.ReplaceAllString(database, "_"), "_"), "others")
	base = base[:min(len(base), 50)]
	name := base
	for n := 2; slices.Contains(taken, name); n++ {
		name = fmt.Sprintf("%s_%d", base, n)
	}
	return name
}

// reportServers reports what the grouping means for a database. several is true if there are several clusters.
func (c *pgbouncerConverter) reportServers(e *entry, several bool) {
	unknown := slices.ContainsFunc(e.addresses, func(address string) bool { return c.Servers[address].SystemID == "" })
	list := strings.Join(e.addresses, ", ")
	switch {
	case e.role == standbyRole:
		c.warn("%s: HAProxy kept database %s on the standbys; in pgherd its transactions are read-only by default, but a client that "+
			"sets default_transaction_read_only to off can write", e.location, e.name)
	case e.role == primaryRole: // pgherd finds the same server as HAProxy's check did.
	case unknown && len(e.addresses) > 1:
		c.warn("%s: database %s uses %s, which could not all be identified; they must be one primary and its standbys, and pgherd "+
			"sends every write to that primary; run pgherd check --connect to verify this", e.location, e.name, list)
	case len(e.addresses) > 1 && e.group.primary != "":
		c.warn("%s: database %s used any of %s; pgherd uses the primary among them, so every client can write", e.location, e.name, list)
	case unknown && several:
		c.note("servers that could not be identified were put into separate clusters; import again when they can be reached, " +
			"to join a primary and its standbys")
	case !unknown && e.group.primary == "":
		c.note("%s: database %s stays read-only, because its cluster has only the standbys that it used: %s", e.location, e.name, list)
	}
}

// convertReadRouting keeps reads on the kind of server that they had.
func (c *pgbouncerConverter) convertReadRouting() {
	var preferences []string
	rest := ".*:primary"
	for _, e := range c.databases {
		switch name := strings.ReplaceAll(regexp.QuoteMeta(e.name), ",", `\,`); {
		case e.name == "*" && e.role == standbyRole:
			rest = ".*:standby"
		case e.role == standbyRole:
			preferences = append(preferences, "^"+name+"$:standby")
		case e.name != "*":
			preferences = append(preferences, "^"+name+"$:primary")
		}
	}
	switch {
	case slices.ContainsFunc(c.databases, func(e *entry) bool { return e.role == standbyRole }):
		c.set("routing.database_redirect_preference_list", strings.Join(append(preferences, rest), ","), "")
		if c.usesMode(func(mode string) bool { return mode == "session" }) {
			c.warn("pgherd serves a session in session mode on the primary, even in a database that HAProxy kept on the standbys; " +
				"set pool_mode: transaction for such a database")
		}
		if slices.ContainsFunc(c.databases, func(e *entry) bool { return e.group != c.defaultGroup() && len(e.group.addresses) > 1 }) {
			c.warn("in the clusters other than the default one, pgherd sends the reads of all databases to the standbys if they are recent enough")
		}
	case slices.ContainsFunc(c.databases, func(e *entry) bool { return len(e.group.addresses) > 1 }):
		c.keepReadsOnPrimary()
	}
}
