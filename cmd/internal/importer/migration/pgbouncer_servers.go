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
func (b *pgbouncerConverter) findServers(haproxy string) {
	proxies, err := readHAProxy(cmp.Or(haproxy, haproxyFile))
	if err != nil && haproxy != "" {
		b.refusals = append(b.refusals, err)
	}
	var targets []Target
	for _, e := range b.databases {
		for _, address := range b.addressesOf(e) {
			p := proxies.behind(address)
			if p == nil {
				e.addresses = appendNew(e.addresses, address)
				continue
			}
			b.note("nodes: pgherd connects directly to the servers behind HAProxy at %s, as listed in %s", address, cmp.Or(haproxy, haproxyFile))
			e.addresses, e.role = appendNew(e.addresses, proxies.clusterOf(p)...), p.role()
		}
		for _, address := range e.addresses {
			i := slices.IndexFunc(targets, func(t Target) bool { return t.Address == address })
			if i < 0 {
				i, targets = len(targets), append(targets, Target{Address: address, TLS: b.serverTLS()})
			}
			targets[i].Logins = append(targets[i].Logins, b.loginsFor(e)...)
		}
	}
	b.identify(targets)
	for _, e := range b.databases {
		if err := checkOneCluster(e.addresses, b.Servers); err != nil {
			b.refuse("%s: database %s: %v", e.location, e.name, err)
		}
	}
}

// addressesOf returns the addresses in the line of a database.
func (b *pgbouncerConverter) addressesOf(e *entry) (all []string) {
	hosts := splitList(e.options.get("host", ""))
	if len(hosts) == 0 {
		hosts = []string{b.params["unix_socket_dir"].value}
		report := b.note
		if len(e.options) == 0 { // The line may be unfinished.
			report = b.warn
		}
		report("%s: database %s names no host, so it uses the server's socket in unix_socket_dir, %s", e.location, e.name, hosts[0])
	}
	port, more, _ := strings.Cut(e.options.get("port", "5432"), ",")
	if more != "" {
		b.note("%s: PgBouncer uses the first port of database %s for all hosts, and so does pgherd", e.location, e.name)
	}
	for _, host := range hosts {
		address, err := joinAddress(host, port)
		if err != nil {
			b.refuse("%s: database %s: %v", e.location, e.name, err)
			continue
		}
		all = append(all, address)
	}
	return all
}

func (b *pgbouncerConverter) serverTLS() TLS {
	file := func(name string) string {
		if value := b.params.get(name, ""); value != "" {
			return b.resolve(expandVariables(value))
		}
		return ""
	}
	return TLS{expandVariables(b.params.get("server_tls_sslmode", "")), file("server_tls_ca_file"), file("server_tls_cert_file"), file("server_tls_key_file")}
}

// loginsFor returns the accounts with which PgBouncer may log in to the servers of a database, the most
// promising first. A hash is of no use as a password, but the server may not ask for one.
func (b *pgbouncerConverter) loginsFor(e *entry) (all []Login) {
	database := e.options.get("dbname", e.name)
	if database == "*" {
		database = "postgres"
	}
	users := slices.Sorted(maps.Keys(b.secrets))
	hashed := slices.DeleteFunc(slices.Clone(users), func(user string) bool { return !isHash(b.secrets[user]) })
	users = slices.DeleteFunc(users, func(user string) bool { return isHash(b.secrets[user]) })
	for _, user := range slices.Concat([]string{e.options.get("user", ""), b.authUserOf(e)}, users[:min(2, len(users))], hashed[:min(1, len(hashed))]) {
		password := b.secrets[expandVariables(user)]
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
func (b *pgbouncerConverter) convertClusters() map[*group]string {
	lists := make([][]string, len(b.databases))
	for i, e := range b.databases {
		lists[i] = e.addresses
	}
	for i, g := range groupServers(lists, b.Servers) {
		b.databases[i].group = g
	}
	names := map[*group]string{b.defaultGroup(): config.DefaultCluster}
	b.writeCluster(b.defaultGroup())
	for _, e := range b.databases {
		if names[e.group] == "" {
			names[e.group] = clusterName(e.name, slices.Collect(maps.Values(names)))
			b.writeCluster(e.group, "clusters", names[e.group])
		}
		b.reportServers(e, len(names) > 1)
	}
	b.convertReadRouting()
	return names
}

// defaultGroup returns the cluster for the top-level keys: the first with a primary, or else the first.
func (b *pgbouncerConverter) defaultGroup() *group {
	return b.databases[max(0, slices.IndexFunc(b.databases, func(e *entry) bool { return e.group.primary != "" }))].group
}

func (b *pgbouncerConverter) writeCluster(g *group, path ...string) {
	for _, address := range g.addresses {
		b.addNode(b.section(path...), address)
	}
	b.generateMonitor(b.section(append(path, "monitor")...))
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
func (b *pgbouncerConverter) reportServers(e *entry, several bool) {
	unknown := slices.ContainsFunc(e.addresses, func(address string) bool { return b.Servers[address].SystemID == "" })
	list := strings.Join(e.addresses, ", ")
	switch {
	case e.role == standbyRole:
		b.warn("%s: HAProxy kept database %s on the standbys; in pgherd its transactions are read-only by default, but a client that "+
			"sets default_transaction_read_only to off can write", e.location, e.name)
	case e.role == primaryRole: // pgherd finds the same server as HAProxy's check did.
	case unknown && len(e.addresses) > 1:
		b.warn("%s: database %s uses %s, which could not all be identified; they must be one primary and its standbys, and pgherd "+
			"sends every write to that primary; run pgherd check --connect to verify this", e.location, e.name, list)
	case len(e.addresses) > 1 && e.group.primary != "":
		b.warn("%s: database %s used any of %s; pgherd uses the primary among them, so every client can write", e.location, e.name, list)
	case unknown && several:
		b.note("servers that could not be identified were put into separate clusters; import again when they can be reached, " +
			"to join a primary and its standbys")
	case !unknown && e.group.primary == "":
		b.note("%s: database %s stays read-only, because its cluster has only the standbys that it used: %s", e.location, e.name, list)
	}
}

// convertReadRouting keeps reads on the kind of server that they had.
func (b *pgbouncerConverter) convertReadRouting() {
	var preferences []string
	rest := ".*:primary"
	for _, e := range b.databases {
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
	case slices.ContainsFunc(b.databases, func(e *entry) bool { return e.role == standbyRole }):
		b.set("routing.database_redirect_preference_list", strings.Join(append(preferences, rest), ","), "")
		if b.usesMode(func(mode string) bool { return mode == "session" }) {
			b.warn("pgherd serves a session in session mode on the primary, even in a database that HAProxy kept on the standbys; " +
				"set pool_mode: transaction for such a database")
		}
		if slices.ContainsFunc(b.databases, func(e *entry) bool { return e.group != b.defaultGroup() && len(e.group.addresses) > 1 }) {
			b.warn("in the clusters other than the default one, pgherd sends the reads of all databases to the standbys if they are recent enough")
		}
	case slices.ContainsFunc(b.databases, func(e *entry) bool { return len(e.group.addresses) > 1 }):
		b.keepReadsOnPrimary()
	}
}
