package migration

import (
	"cmp"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// haproxyConverter holds the state of converting an HAProxy configuration.
type haproxyConverter struct {
	*draft
	sections proxies
	front    *proxy   // front is the section whose port pgherd takes over.
	servers  []string // servers are the nodes.
}

// convertHAProxy converts the section of an haproxy.cfg that leads to a PostgreSQL primary.
func convertHAProxy(path string, o Options) (*Result, error) {
	sections, err := readHAProxy(path)
	if err != nil {
		return nil, err
	}
	h := &haproxyConverter{draft: newDraft("HAProxy", path, o), sections: sections}
	h.chooseFront(o.Section)
	if len(h.refusals) > 0 {
		return h.finish()
	}
	h.servers = sections.clusterOf(h.front)
	h.identifyCluster(h.servers)
	h.set("listen", h.front.binds(), "")
	h.Origins["listen"] = h.front.location
	for _, address := range h.servers {
		h.addNode(&h.root, address)
	}
	h.generateMonitor(h.section("monitor"))
	h.leaveFailoverToOthers("HAProxy promotes no standby")
	h.lookUpPasswords()
	h.warn("PostgreSQL authenticated the clients behind HAProxy; pgherd now asks each client for the password of its role, and " +
		"offers TLS only if you configure tls.client")
	h.convertLimits()
	if len(h.servers) > 1 {
		h.keepReadsOnPrimary()
	}
	h.reportFront()
	h.reportOtherSections()
	return h.finish()
}

// These expressions match the names that people give to PostgreSQL servers, and to sections for reads.
var (
	postgresName = regexp.MustCompile(`(?i)postgres|patroni|(^|[^a-z])(pg|psql|pgsql)($|[^a-z])`)
	readerName   = regexp.MustCompile(`(?i)replica|standby|slave|read.?only|(^|[^a-z])(reads?|ro)($|[^a-z]($|[^w]))`)
)

// leadsToPostgres reports whether anything in the section suggests that its servers are PostgreSQL.
func (p *proxy) leadsToPostgres() bool {
	return postgresName.MatchString(p.name) || len(p.all("option", "pgsql-check")) > 0 ||
		slices.ContainsFunc(slices.Concat(p.all("server"), p.all("server-template"), p.all("default-server"), p.all("bind")), func(d directive) bool {
			text := strings.Join(d.words, " ") + " "
			return postgresName.MatchString(text) || strings.Contains(text, ":543") || strings.Contains(text, ":6432 ") || strings.Contains(text, " port 8008 ")
		})
}

// chooseFront chooses the section to import. name is Options.Section.
func (h *haproxyConverter) chooseFront(name string) {
	candidates := slices.DeleteFunc(h.sections.frontends(), func(p *proxy) bool {
		return (name == "" && !p.leadsToPostgres()) || (name != "" && p.name != name)
	})
	for _, unwanted := range []func(*proxy) bool{ // Each step narrows the choice, unless it would leave none.
		func(p *proxy) bool { return p.role() != primaryRole },
		func(p *proxy) bool { return p.role() == standbyRole || p.role() == anyRole },
		func(p *proxy) bool { return readerName.MatchString(p.name) },
	} {
		if rest := slices.DeleteFunc(slices.Clone(candidates), unwanted); len(rest) > 0 {
			candidates = rest
		}
	}
	var names []string
	for _, p := range candidates {
		names = append(names, p.name)
	}
	switch {
	case len(candidates) == 0 && name != "":
		h.refuse("%s: there is no frontend or listen section %q that passes TCP connections to servers", h.path, name)
	case len(candidates) == 0:
		h.refuse("%s: no section of this HAProxy configuration seems to lead to PostgreSQL; name one with --section", h.path)
	case len(candidates) > 1:
		h.refuse("%s: HAProxy tells the sections %s apart by their ports, but all ports of one pgherd lead to the same servers; "+
			"choose one with --section", h.path, strings.Join(names, ", "))
	default:
		h.front = candidates[0]
		h.checkFront()
	}
}

// checkFront refuses a section whose servers pgherd cannot take over.
func (h *haproxyConverter) checkFront() {
	p := h.front
	servers, err := p.servers()
	switch {
	case err != nil:
		h.refusals = append(h.refusals, err)
	case len(p.all("server-template")) > 0:
		h.refuse("%s: server-template cannot be imported; list the servers, or configure pgherd with nodes: {dns: NAME}", p.all("server-template")[0].location)
	case len(servers) == 0 || len(p.binds()) == 0:
		h.refuse("%s: section %s has no enabled server or no TCP address", p.location, p.name)
	case p.role() == standbyRole:
		h.refuse("%s: section %s leads only to standbys, but pgherd would accept writes on its port; import the section for the primary", p.location, p.name)
	case len(p.all("use_backend"))+min(1, len(p.all("default_backend"))) > 1:
		h.refuse("%s: section %s chooses among several backends by rules, which pgherd cannot do", p.location, p.name)
	}
}

func (h *haproxyConverter) convertLimits() {
	clients := h.front.value("maxconn")
	for _, p := range h.sections {
		if p.kind == "global" {
			clients = cmp.Or(clients, p.value("maxconn"))
		}
	}
	limit, err := strconv.Atoi(clients)
	if err != nil || limit <= 0 {
		limit = 2000 // This is the lowest default of any version.
	}
	size := limit
	for _, d := range slices.Concat(h.front.all("default-server"), h.front.all("server")) {
		if i := slices.Index(d.words, "maxconn"); i >= 0 {
			if n, err := strconv.Atoi(wordAt(d.words, i+1)); err == nil && n > 0 {
				size = min(size, n)
			}
		}
	}
	h.keepSessions(limit, size)
	for _, t := range []struct{ name, key string }{{"client", "pool.client_idle_timeout"}, {"connect", "pool.server_connect_timeout"}, {"queue", "pool.query_wait_timeout"}} {
		if value := h.front.value("timeout", t.name); value != "" && !isZero(value) {
			h.convertTo(parameterFor(t.key, "timeout "+t.name, time.Millisecond), setting{value: value, location: h.front.location})
		}
	}
	if h.front.value("timeout", "server") != "" {
		h.note("timeout server was not imported; to limit the duration of statements, set pool.query_timeout")
	}
}

// reportFront reports the lines of the imported section whose effect pgherd does not reproduce.
func (h *haproxyConverter) reportFront() {
	p := h.front
	if len(h.servers) > 1 && p.role() != primaryRole {
		h.warn("%s: the check of section %s does not select a primary; its servers must be one primary and its standbys, and pgherd "+
			"uses the primary among them, so every client can write", p.location, p.name)
	}
	if slices.ContainsFunc(h.servers, func(address string) bool { return strings.HasSuffix(address, ":6432") }) {
		h.warn("%s: the servers have PgBouncer's port, 6432, but pgherd must connect to PostgreSQL itself; correct the ports in nodes", p.location)
	}
	for _, d := range p.directives {
		has := func(prefix string) bool {
			return slices.ContainsFunc(d.words[1:], func(word string) bool { return strings.HasPrefix(word, prefix) })
		}
		switch keyword := d.words[0]; {
		case keyword == "tcp-request" && !has("inspect-delay"), keyword == "use-server", keyword == "use_backend" && len(d.words) > 2:
			h.warn("%s: the rule %s was not imported, so pgherd accepts clients from every address; restrict them with auth.hba_file", d.location, keyword)
		case keyword == "bind" && has("accept-proxy"):
			h.warn("%s: accept-proxy was not imported; move this address to proxy_protocol.listen", d.location)
		case keyword == "bind" && (strings.Contains(wordAt(d.words, 1), "/") || has("interface")):
			h.warn("%s: pgherd does not bind to this socket or interface; check listen", d.location)
		case (keyword == "server" || keyword == "default-server") && has("send-proxy"):
			h.warn("%s: send-proxy was not imported; pgherd does not send the PROXY protocol to the nodes", d.location)
		case slices.Contains(d.words, "ssl"):
			h.warn("%s: ssl was not imported; configure the tls section", d.location)
		}
	}
}

// reportOtherSections reports the ports on which pgherd does not listen.
func (h *haproxyConverter) reportOtherSections() {
	for _, p := range h.sections.frontends() {
		servers, _ := p.servers() // The section is reported in either case.
		switch binds := strings.Join(p.binds(), ", "); {
		case p.location == h.front.location:
		case overlap(servers, h.servers):
			h.warn("%s: pgherd does not listen on %s (section %s), because each of its ports accepts writes; move these clients to %s, "+
				"or keep HAProxy for them", p.location, binds, p.name, h.front.binds()[0])
		default:
			h.warn("%s: section %s on %s leads to other servers and was not imported; keep HAProxy for it", p.location, p.name, binds)
		}
	}
	h.note("HAProxy's statistics page has no counterpart on the same port; http.listen opens pgherd's web page")
}

// lookUpPasswords makes pgherd check clients against the passwords on the nodes.
func (d *draft) lookUpPasswords() {
	d.set("auth.type", "md5", "uses SCRAM for roles that have a SCRAM password")
	d.set("auth.query_user", monitorUser, "")
	d.set("console.admin_users", []string{"postgres"}, "")
	d.note("console.admin_users: the role postgres may run commands in pgherd's console")
}

// keepSessions gives each client a server connection of its own, as it had without a pooler.
func (d *draft) keepSessions(clients, serverConnections int) {
	d.set("pool.mode", "session", "transaction serves more clients, and keeps them connected in a failover")
	d.set("pool.size", serverConnections, "")
	d.set("pool.max_clients", clients, "")
}
