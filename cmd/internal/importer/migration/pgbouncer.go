package migration

import (
	"maps"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/pgherd/pgherd/internal/config"
)

// pgbouncerConverter holds the state of converting a PgBouncer configuration.
type pgbouncerConverter struct {
	*draft
	params                  parameters // params holds the [pgbouncer] section.
	databases, users, peers []*entry

	secrets       map[string]string // secrets holds the users of auth_file.
	authFileFault bool              // authFileFault is true if auth_file is set but cannot be read.
}

// entry is a line of [databases], [users] or [peers].
type entry struct {
	setting
	options parameters

	// The remaining fields apply to databases.
	addresses []string // addresses are the servers to which the database leads.
	role      role     // role is the kind of server that an HAProxy chose among the addresses.
	group     *group
}

// pgbouncerDefaults lists the defaults of PgBouncer that differ from pgherd's.
func pgbouncerDefaults() map[string]string {
	return map[string]string{"listen_port": "6432", "unix_socket_dir": "/tmp", "auth_type": "md5", "pool_mode": "session",
		"log_connections": "1", "log_disconnections": "1"}
}

// convertPgBouncer converts a pgbouncer.ini and the files that it names.
func convertPgBouncer(path string, o Options) (*Result, error) {
	settings, err := readINI(path)
	if err != nil {
		return nil, err
	}
	b := &pgbouncerConverter{draft: newDraft("PgBouncer", path, o), params: parameters{}}
	b.names = config.PgBouncer
	for _, s := range settings {
		b.addSetting(s)
	}
	if len(b.databases) == 0 && len(b.refusals) == 0 {
		b.refuse("%s: no database is defined in [databases], so there are no nodes to import", path)
	}
	b.params.addDefaults(b.Program, pgbouncerDefaults())
	b.maxClients = 100
	if n, err := strconv.Atoi(expandVariables(b.params.get("max_client_conn", ""))); err == nil {
		b.maxClients = n
	}
	b.readAuthFile()
	b.findServers(o.HAProxy)
	if len(b.refusals) > 0 {
		return b.finish()
	}
	b.setListen("listen", config.SplitList(b.params.get("listen_addr", "")), b.params["listen_port"].value, config.SplitList(b.params["unix_socket_dir"].value))
	b.Origins["listen"] = b.params["listen_port"].location
	clusterNames := b.convertClusters()
	b.leaveFailoverToOthers("PgBouncer promotes no standby")
	b.convertAuth()
	for _, name := range slices.Sorted(maps.Keys(b.params)) {
		b.convertParameter(b.params[name])
	}
	b.convertDatabases(clusterNames)
	b.convertUsers()
	b.convertPeers()
	b.note("pgbouncer_exporter, of the Prometheus community or of jbub, needs console.strict_compatibility: true; Debian's exporter needs the default")
	if b.usesMode(func(mode string) bool { return mode != "session" }) {
		b.noteTransactionMode()
	}
	return b.finish()
}

// addSetting stores a line of the file. A later line replaces an earlier one of the same name.
func (c *pgbouncerConverter) addSetting(s setting) {
	list, known := &c.databases, databaseOptions
	switch s.section {
	case "pgbouncer":
		c.params[s.name] = s
		return
	case "users":
		list, known = &c.users, userOptions
	case "peers":
		list, known = &c.peers, "host port pool_size"
	}
	options, err := parseConnString(s, strings.Fields(known))
	if err != nil {
		c.refusals = append(c.refusals, err)
		return
	}
	*list = slices.DeleteFunc(*list, func(e *entry) bool { return e.name == s.name })
	*list = append(*list, &entry{setting: s, options: options})
}

// convertParameter converts a parameter of [pgbouncer].
func (c *pgbouncerConverter) convertParameter(s setting) {
	if side, name, ok := strings.Cut(s.name, "_tls_"); ok && (side == "client" || side == "server") {
		c.convertTLS(side, name, s)
		return
	}
	switch s.name {
	case "listen_addr", "listen_port", "unix_socket_dir", "peer_id", "auth_type", "auth_file", "auth_hba_file", "auth_ident_file",
		"auth_ldap_options", "auth_user", "auth_query", "auth_dbname": // These are converted together with others.
	case "user":
		c.noEquivalent("user (set the operating system user in the service manager)")
	case "logfile":
		if s.value != "" {
			c.note("%s: logfile was not imported; pgherd logs to stderr (see journalctl -u pgherd) unless log.file names a file that it can write", s.location)
		}
	case "reserve_pool_size", "reserve_pool_timeout":
		if c.usesReserve() {
			c.convertGeneric(s)
		}
	default:
		c.reportDifference(s)
		c.convertGeneric(s)
	}
}

// reportDifference reports a parameter whose effect pgherd does not reproduce.
func (c *pgbouncerConverter) reportDifference(s setting) {
	on := s.value != "" && s.value != "0"
	switch {
	case s.name == "ignore_startup_parameters":
		if names := slices.DeleteFunc(config.SplitList(s.value), func(name string) bool { return name == "extra_float_digits" }); len(names) > 0 {
			c.warn("%s: PgBouncer ignored these startup parameters of clients, but pgherd applies them: %s", s.location, strings.Join(names, ", "))
		}
	case s.name == "disable_pqexec" && on:
		c.warn("%s: disable_pqexec was not imported; pgherd accepts simple queries", s.location)
	case s.name == "unix_socket_group" && on:
		c.warn("%s: unix_socket_group was not imported; the socket belongs to the group of pgherd's process", s.location)
	case s.name == "so_reuseport" && on:
		c.warn("%s: one pgherd replaces all PgBouncer processes on this port; multiply pool.size and pool.max_clients by their number", s.location)
	case s.name == "max_packet_size" && s.value != "2147483647":
		c.warn("%s: max_packet_size was not imported; pgherd passes larger messages", s.location)
	case s.name == "resolv_conf" && on:
		c.warn("%s: resolv_conf was not imported; pgherd uses the system's resolver", s.location)
	case s.name == "server_reset_query" && s.value == "" && c.usesMode(func(mode string) bool { return mode == "session" }):
		c.warn("%s: without server_reset_query, pgherd closes a server connection when its session ends, whereas PgBouncer reused it", s.location)
	}
}

// usesReserve reports whether reserve pools are enabled. A reserve_pool_timeout of 0 disables them.
func (c *pgbouncerConverter) usesReserve() bool {
	return !isZero(c.params.get("reserve_pool_timeout", "5"))
}

// usesMode reports whether the file uses a pool mode that matches.
func (c *pgbouncerConverter) usesMode(matches func(mode string) bool) bool {
	general := c.params["pool_mode"].value
	return slices.ContainsFunc(slices.Concat(c.databases, c.users), func(e *entry) bool {
		return matches(strings.ToLower(expandVariables(e.options.get("pool_mode", general))))
	})
}

// noteTransactionMode reports the defaults with which a pool has more or fewer connections than pool.size.
func (d *draft) noteTransactionMode() {
	d.note("a client that holds a temporary table or an advisory lock keeps its server connection, and up to pool.size such " +
		"connections do not count toward pool.size; set pool.max_pinned: 0 to count them")
	d.note("pgherd uses fewer server connections than pool.size while that makes transactions finish sooner; pool.adaptive: false turns this off")
}

// convertTLS converts client_tls_NAME or server_tls_NAME. It omits what the side's sslmode does not use.
func (c *pgbouncerConverter) convertTLS(side, name string, s setting) {
	mode := strings.ToLower(c.params.get(side+"_tls_sslmode", map[string]string{"client": "disable", "server": "prefer"}[side]))
	verifies := strings.HasPrefix(mode, "verify-") || hasVariable(mode)
	value := strings.ToLower(s.value)
	switch {
	case name == "sslmode":
		c.convertGeneric(s)
		if side == "server" && verifies && c.params.get("server_tls_ca_file", "") == "" {
			c.set("tls.server.ca_file", systemAuthorities(), "PgBouncer trusted the system's certificate authorities")
		}
	case mode == "disable", s.value == "", name == "ca_file" && side == "server" && !verifies:
	case name == "protocols" && value == "tlsv1.3":
		c.set("tls."+side+".min_version", "TLSv1.3", "")
	case name == "protocols":
		if value == "all" || value == "legacy" || strings.Contains(value, "tlsv1.0") || strings.Contains(value, "tlsv1.1") {
			c.warn("%s: %s allowed TLS versions before 1.2, which pgherd does not support", s.location, s.name)
		}
	case name == "ciphers":
		if !slices.Contains([]string{"secure", "default", "compat", "fast", "normal", "all", "legacy"}, value) {
			c.convertCiphers("tls."+side+".ciphers", s)
		}
	default:
		c.convertGeneric(s)
		if name == "key_file" {
			c.note("%s: the operating system user of pgherd must be able to read %s", s.location, s.value)
		}
	}
}

// systemAuthorities returns the file with the certificate authorities that this host trusts.
func systemAuthorities() string {
	const redHat, debian = "/etc/pki/tls/certs/ca-bundle.crt", "/etc/ssl/certs/ca-certificates.crt"
	if _, err := os.Stat(redHat); err == nil {
		return redHat
	}
	return debian
}

// convertPeers converts the other PgBouncer instances to which cancel requests are forwarded.
func (c *pgbouncerConverter) convertPeers() {
	var peers []string
	for _, e := range c.peers {
		switch host := e.options.get("host", "/"); {
		case e.name == c.params.get("peer_id", ""):
		case strings.HasPrefix(host, "/"), strings.HasPrefix(host, "@"):
			c.noEquivalent("peers on the same host")
		default:
			peers = appendNew(peers, net.JoinHostPort(host, e.options.get("port", "6432")))
		}
	}
	if len(peers) > 0 {
		c.set("peers", peers, "")
	}
}
