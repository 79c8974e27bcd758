package migration

import (
	"cmp"
	"fmt"
	"net"
	"regexp"
	"slices"
	"strings"

	"github.com/pgherd/pgherd/internal/config"
)

// haproxyFile is the default location of HAProxy's configuration file.
const haproxyFile = "/etc/haproxy/haproxy.cfg"

// proxy is a section of an HAProxy configuration.
type proxy struct {
	kind, name string // kind is the section's keyword, such as listen.
	location   string
	// directives holds the section's lines, after those of the defaults section that applies.
	directives []directive
}

// directive is a line of a section.
type directive struct {
	words    []string
	location string
}

// proxies are the sections of an HAProxy configuration.
type proxies []*proxy

var (
	haproxySections = strings.Fields("global defaults frontend backend listen resolvers peers userlist mailers cache program ring http-errors log-forward crt-store")
	haproxyWord     = regexp.MustCompile(`(?:"[^"]*"|'[^']*'|\\.|[^\s"'#\\])+|#.*`)
)

// readHAProxy returns the sections of an HAProxy configuration.
func readHAProxy(file string) (all proxies, err error) {
	lines, err := readLines(file, "#")
	if err != nil {
		return nil, err
	}
	defaults := &proxy{}
	for _, l := range lines {
		var words []string
		for _, word := range haproxyWord.FindAllString(l.text, -1) {
			if !strings.HasPrefix(word, "#") {
				words = append(words, expandVariables(normalizeVariables(strings.NewReplacer(`"`, "", "'", "").Replace(word))))
			}
		}
		switch {
		case len(words) == 0:
		case strings.HasPrefix(words[0], "."):
			return nil, fmt.Errorf("%s: conditional blocks are not supported; keep only the lines that apply", l.location)
		case slices.Contains(haproxySections, words[0]):
			p := &proxy{kind: words[0], name: wordAt(words, 1), location: l.location}
			all = append(all, p)
			if p.kind == "defaults" {
				defaults = p
			} else if i := slices.IndexFunc(all, func(d *proxy) bool { return d.kind == "defaults" && d.name == wordAt(words, 3) }); wordAt(words, 2) == "from" && i >= 0 {
				p.directives = slices.Clone(all[i].directives)
			} else if p.kind != "global" {
				p.directives = slices.Clone(defaults.directives)
			}
			if strings.Contains(wordAt(words, 2), ":") { // Old versions take the address on this line.
				p.directives = append(p.directives, directive{[]string{"bind", words[2]}, l.location})
			}
		case len(all) == 0:
			return nil, fmt.Errorf("%s: the line comes before the first section, such as global or listen", l.location)
		default:
			p := all[len(all)-1]
			p.directives = append(p.directives, directive{words, l.location})
		}
	}
	return all, nil
}

func wordAt(words []string, i int) string {
	if i < len(words) {
		return words[i]
	}
	return ""
}

// all returns the section's lines that begin with the given words.
func (p *proxy) all(prefix ...string) []directive {
	return slices.DeleteFunc(slices.Clone(p.directives), func(d directive) bool {
		return len(d.words) < len(prefix) || !slices.Equal(d.words[:len(prefix)], prefix)
	})
}

// value returns the word after the given words in the last line that begins with them, or "".
func (p *proxy) value(prefix ...string) string {
	if found := p.all(prefix...); len(found) > 0 {
		return wordAt(found[len(found)-1].words, len(prefix))
	}
	return ""
}

var addressFamily = regexp.MustCompile(`^(ipv4|ipv6|tcp[46]?|unix)@`)

// splitHAProxyAddress splits an address at its last colon, because IPv6 addresses need no brackets.
func splitHAProxyAddress(address string) (host, port string) {
	address = addressFamily.ReplaceAllString(address, "")
	i := strings.LastIndexByte(address, ':')
	if i < 0 {
		return address, ""
	}
	return strings.Trim(address[:i], "[]"), address[i+1:]
}

// binds returns the host:port addresses on which the section listens. The host is "" for all addresses.
func (p *proxy) binds() (all []string) {
	for _, d := range p.all("bind") {
		for _, address := range config.SplitList(wordAt(d.words, 1)) {
			host, port := splitHAProxyAddress(address)
			if host == "*" || host == "::" {
				host = ""
			}
			if port != "" {
				all = appendNew(all, net.JoinHostPort(host, port))
			}
		}
	}
	return all
}

// servers returns the addresses of the section's enabled servers. A server without a port has the port
// on which the section listens.
func (p *proxy) servers() (all []string, err error) {
	for _, d := range p.all("server") {
		if slices.Contains(d.words[min(3, len(d.words)):], "disabled") {
			continue
		}
		host, port := splitHAProxyAddress(wordAt(d.words, 2))
		if binds := p.binds(); port == "" && len(binds) > 0 {
			_, port = splitHAProxyAddress(binds[0])
		}
		address, err := joinAddress(host, port)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", d.location, err)
		}
		all = appendNew(all, address)
	}
	return all, nil
}

// role is the kind of server that a section's health check accepts.
type role int

const (
	unknownRole role = iota
	primaryRole
	standbyRole
	anyRole // anyRole accepts the primary and the standbys.
)

// These expressions match the paths of Patroni's REST API, and the words that other checks expect.
var (
	primaryCheck = regexp.MustCompile(`(?i)[/ ](primary|master|leader|read-write|standby.leader)\b|^option httpchk( (get|head|options))?( /)?( http/.*)?$`)
	standbyCheck = regexp.MustCompile(`(?i)[/ ](replica|standby|slave|secondary|a?sync|a?synchronous|quorum)($|[^\w-])`)
	anyCheck     = regexp.MustCompile(`(?i)/(read-only|health|readiness|liveness)\b`)
)

func (p *proxy) role() (found role) {
	for _, d := range slices.Concat(p.all("option", "httpchk"), p.all("http-check"), p.all("tcp-check", "expect")) {
		switch text := strings.Join(d.words, " "); {
		case standbyCheck.MatchString(text):
			found = standbyRole
		case anyCheck.MatchString(text):
			found = anyRole
		case primaryCheck.MatchString(text):
			found = primaryRole
		}
	}
	return found
}

// frontends returns the sections that accept TCP connections and pass them to servers. A frontend is
// returned together with the lines of its backend.
func (ps proxies) frontends() (all proxies) {
	for _, p := range ps {
		if (p.kind != "frontend" && p.kind != "listen") || len(p.all("bind")) == 0 || p.value("mode") == "http" || len(p.all("disabled")) > 0 {
			continue
		}
		joined := *p
		name := cmp.Or(p.value("default_backend"), p.value("use_backend"))
		for _, b := range ps {
			if b != p && b.name == name && (b.kind == "backend" || b.kind == "listen") {
				backend := slices.DeleteFunc(slices.Clone(b.directives), func(d directive) bool { return d.words[0] == "bind" })
				// The frontend decides about clients, and the backend about checks, whatever their defaults say.
				joined.directives = slices.Concat(p.directives, backend, p.all("maxconn"), p.all("timeout", "client"))
			}
		}
		if len(joined.all("server"))+len(joined.all("server-template")) > 0 {
			all = append(all, &joined)
		}
	}
	return all
}

// behind returns the section that receives connections to address, if HAProxy listens there on this
// host, or else nil. PgBouncer often reaches the primary through HAProxy, so its own configuration does
// not name the nodes.
func (ps proxies) behind(address string) *proxy {
	host, port, _ := net.SplitHostPort(expandVariables(address))
	isLocal := func(host string) bool { return host == "localhost" || net.ParseIP(host).IsLoopback() }
	for _, p := range ps.frontends() {
		servers, _ := p.servers() // A section whose servers cannot be read is left in place.
		for _, bind := range p.binds() {
			bindHost, bindPort, _ := net.SplitHostPort(bind)
			acceptsLocal := bindHost == "" || bindHost == "0.0.0.0" || isLocal(bindHost)
			sameHost := bindHost == host || (isLocal(host) && acceptsLocal)
			if len(servers) > 0 && bindPort == port && sameHost {
				return p
			}
		}
	}
	return nil
}

// clusterOf returns the servers of p. If p selects its servers by their role, the result includes the
// servers of other such sections that share a server with it, because they describe the same cluster.
func (ps proxies) clusterOf(p *proxy) []string {
	cluster, _ := p.servers() // The callers have checked p.
	for size := 0; size < len(cluster) && p.role() != unknownRole; {
		size = len(cluster)
		for _, other := range ps.frontends() {
			if servers, _ := other.servers(); other.role() != unknownRole && overlap(cluster, servers) {
				cluster = appendNew(cluster, servers...)
			}
		}
	}
	return cluster
}

func overlap(a, b []string) bool {
	return slices.ContainsFunc(a, func(item string) bool { return slices.Contains(b, item) })
}
