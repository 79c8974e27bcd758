package cluster

import (
	"path"
	"strconv"
	"strings"
)

// SSL configures the encryption of pgherd's connections to a node. The fields are libpq's sslmode,
// sslnegotiation, sslrootcert, sslcert and sslkey; the last three are paths on pgherd's host. The zero
// value uses the client library's defaults.
type SSL struct {
	Mode        string `json:"Mode"`
	Negotiation string `json:"Negotiation"`
	RootCert    string `json:"RootCert"`
	Cert        string `json:"Cert"`
	Key         string `json:"Key"`
}

// ownConnOptions is libpq's options parameter for pgherd's own connections. It overrides the settings
// of roles and databases, because a timeout must not look like a failed node, a standby refuses
// serializable transactions, and a database owner must not control how names are resolved. The
// keepalives end a backend that has missed the abort of its connection, and may hold the failover lock.
const ownConnOptions = `-c statement_timeout=0 -c lock_timeout=0 -c default_transaction_isolation=read\ committed` +
	` -c search_path=pg_catalog,pg_temp -c standard_conforming_strings=on -c tcp_keepalives_idle=30 -c tcp_keepalives_interval=10`

// ServerNameParameter carries Node.ServerName in a Conninfo. libpq has no such parameter; certs.ConnConfig
// removes and applies it.
const ServerNameParameter = "pgherd_tls_server_name"

// OverriddenParameters returns the names of the parameters that OwnConninfo sets.
func OverriddenParameters() (names []string) {
	for _, option := range strings.Split(ownConnOptions, "-c ")[1:] {
		name, _, _ := strings.Cut(option, "=")
		names = append(names, name)
	}
	return names
}

// OwnConninfo is like Conninfo, but adds the options and TLS settings for pgherd's own connections.
func (n Node) OwnConninfo(c Credentials) Conninfo {
	info := n.Conninfo(c).With("options", ownConnOptions).With("sslmode", n.SSL.Mode)
	if n.SSL.Negotiation == "direct" && !n.UsesUnixSocket() {
		info = info.With("sslnegotiation", n.SSL.Negotiation)
	}
	if strings.HasPrefix(n.SSL.Mode, "verify-") { // Given a root certificate, libpq would treat require as verify-ca.
		info = info.With("sslrootcert", n.SSL.RootCert)
	}
	return info.With(ServerNameParameter, n.ServerName).With("sslcert", n.SSL.Cert).With("sslkey", n.SSL.Key)
}

// UsesUnixSocket reports whether the node is reached through a Unix-domain socket. As in libpq, Host is
// then the socket's directory.
func (n Node) UsesUnixSocket() bool { return strings.HasPrefix(n.Host, "/") }

// DialAddress returns the arguments with which net.Dial connects to the node.
func (n Node) DialAddress() (network, address string) {
	if n.UsesUnixSocket() {
		return "unix", path.Join(n.Host, ".s.PGSQL."+strconv.Itoa(n.Port))
	}
	return "tcp", n.Address()
}
