package config

import (
	"crypto/tls"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// TLS configures the encryption of connections (PgBouncer's client_tls_* and server_tls_*).
type TLS struct {
	Client TLSSide   `yaml:"client"` // Client applies to connections from clients to pgherd.
	Server TLSServer `yaml:"server"` // Server applies to connections from pgherd to the nodes.
}

// TLSServer holds the settings for connections to the nodes.
type TLSServer struct {
	TLSSide
	SSLNegotiation SSLNegotiation `yaml:"sslnegotiation"`
}

// TLSSide holds the settings for either the client side or the node side. The files are in PEM format,
// and their paths are absolute or "".
type TLSSide struct {
	SSLMode SSLMode `yaml:"sslmode" pgbouncer:"*_tls_sslmode" pgpool:"client:~ssl"`
	// CertFile holds pgherd's own certificate, followed by the intermediate certificates.
	CertFile string `yaml:"cert_file" pgbouncer:"*_tls_cert_file" pgpool:"client:ssl_cert"`
	KeyFile  string `yaml:"key_file" pgbouncer:"*_tls_key_file" pgpool:"client:ssl_key"`
	// CAFile holds the authorities that are trusted to sign the peer's certificate.
	CAFile string `yaml:"ca_file" pgbouncer:"*_tls_ca_file" pgpool:"client:ssl_ca_cert"`
	// CRLFile holds the revocation lists of those authorities.
	CRLFile    string     `yaml:"crl_file" pgpool:"client:ssl_crl_file"`
	MinVersion TLSVersion `yaml:"min_version" pgbouncer:"~*_tls_protocols"`
	// Ciphers lists the allowed TLS 1.2 suites; an empty list allows all secure suites.
	Ciphers []string `yaml:"ciphers" pgbouncer:"~*_tls_ciphers" pgpool:"client:~ssl_ciphers"`
}

// SSLNegotiation determines how the TLS handshake starts, like libpq's sslnegotiation.
type SSLNegotiation int

const (
	NegotiationPostgres SSLNegotiation = iota // The handshake follows an SSLRequest message.
	NegotiationDirect                         // The handshake starts immediately (PostgreSQL 17 and later).
)

func (SSLNegotiation) Choices() []string { return []string{"postgres", "direct"} }

// String returns the value as it is written in the file.
func (n SSLNegotiation) String() string { return n.Choices()[n] }

// SSLMode is libpq's sslmode. The values are ordered from weakest to strictest.
type SSLMode int

const (
	SSLDisable    SSLMode = iota // TLS is never used.
	SSLAllow                     // TLS is used if the peer requires it.
	SSLPrefer                    // TLS is used if the peer supports it.
	SSLRequire                   // TLS is required, but the peer's certificate need not be verified.
	SSLVerifyCA                  // The peer's certificate must also be signed by an authority in ca_file.
	SSLVerifyFull                // A node's certificate must also match its host name.
)

func (SSLMode) Choices() []string {
	return []string{"disable", "allow", "prefer", "require", "verify-ca", "verify-full"}
}

// String returns the value as it is written in the file.
func (m SSLMode) String() string { return m.Choices()[m] }

// TLSVersion is the minimum protocol version. The names are those of PostgreSQL's
// ssl_min_protocol_version.
type TLSVersion int

const (
	TLS12 TLSVersion = iota
	TLS13
)

func (TLSVersion) Choices() []string { return []string{"TLSv1.2", "TLSv1.3"} }

// String returns the value as it is written in the file.
func (v TLSVersion) String() string { return v.Choices()[v] }

// FileMode is the permissions of a file, in octal (unix_socket_mode).
type FileMode uint32

// String returns the mode in the octal form that chmod accepts.
func (m FileMode) String() string { return fmt.Sprintf("%04o", uint32(m)) }

func parseFileMode(text string) (FileMode, error) {
	mode, err := strconv.ParseUint(text, 8, 32)
	if err == nil && mode > 0o777 {
		err = strconv.ErrRange
	}
	return FileMode(mode), err
}

func (r resolver) resolveTLS(c *Config) {
	for _, side := range []*TLSSide{&c.TLS.Client, &c.TLS.Server.TLSSide} {
		side.CertFile, side.KeyFile, side.CAFile = r.absPath(side.CertFile), r.absPath(side.KeyFile), r.absPath(side.CAFile)
		side.CRLFile = r.absPath(side.CRLFile)
	}
	for i := range c.Nodes {
		if !r.hasKey(fmt.Sprintf("nodes[%d].sslmode", i)) {
			c.Nodes[i].SSLMode = c.TLS.Server.SSLMode
		}
	}
}

func (v validator) checkTLS(c *Config) {
	client := c.TLS.Client
	if client.SSLMode != SSLDisable {
		v.checkRequired("tls.client.cert_file", client.CertFile, "the certificate that pgherd presents to clients")
		v.checkRequired("tls.client.key_file", client.KeyFile, "the private key for tls.client.cert_file")
	}
	v.checkCAFile("tls.client", client.SSLMode, client.CAFile)
	v.checkCRLFile("tls.client", client)
	v.checkCiphers("tls.client.ciphers", client.Ciphers)
	v.checkCiphers("tls.server.ciphers", c.TLS.Server.Ciphers)
	v.checkCAFile("tls.server", c.TLS.Server.SSLMode, c.TLS.Server.CAFile)
	v.checkCRLFile("tls.server", c.TLS.Server.TLSSide)
	for i, n := range c.Nodes {
		if c.TLS.Server.CRLFile != "" && n.SSLMode < SSLVerifyCA && !strings.HasPrefix(n.Host, "/") {
			v.failf("tls.server.crl_file", "requires sslmode verify-ca or verify-full, but nodes[%d] uses %s", i, n.SSLMode)
		}
		if n.SSLMode != c.TLS.Server.SSLMode {
			v.checkCAFile(fmt.Sprintf("nodes[%d]", i), n.SSLMode, c.TLS.Server.CAFile)
		}
		if c.TLS.Server.SSLNegotiation == NegotiationDirect && n.SSLMode < SSLRequire && !strings.HasPrefix(n.Host, "/") {
			v.failf("tls.server.sslnegotiation", "direct requires sslmode require or stricter, but nodes[%d] uses %s", i, n.SSLMode)
		}
	}
	if mode := c.TLS.Server.SSLMode; c.Discovery != nil {
		if c.TLS.Server.CRLFile != "" && mode < SSLVerifyCA {
			v.failf("tls.server.crl_file", "requires sslmode verify-ca or verify-full, but the nodes use %s", mode)
		}
		if c.TLS.Server.SSLNegotiation == NegotiationDirect && mode < SSLRequire {
			v.failf("tls.server.sslnegotiation", "direct requires sslmode require or stricter, but the nodes use %s", mode)
		}
	}
	if server := c.TLS.Server; (server.CertFile == "") != (server.KeyFile == "") {
		v.failf("tls.server", "cert_file and key_file must be set together; specify both or neither")
	}
}

func (v validator) checkCAFile(key string, mode SSLMode, file string) {
	if mode >= SSLVerifyCA && file == "" {
		v.failf(key+".sslmode", "%s requires ca_file, which lists the trusted certificate authorities", mode)
	}
}

func (v validator) checkCRLFile(key string, side TLSSide) {
	if side.CRLFile != "" && side.CAFile == "" {
		v.failf(key+".crl_file", "requires %s.ca_file, which lists the authorities that signed the revocation lists", key)
	}
}

// checkSocket checks a listen entry of the form directory:port.
func (v validator) checkSocket(key, directory, port string) {
	const maxPathLength = 107 // This is the size of sun_path without its terminating zero byte.
	path := filepath.Join(directory, ".s.PGSQL."+port)
	if n, err := strconv.ParseUint(port, 10, 16); err != nil || n == 0 {
		v.failf(key, "port %q is not between 1 and 65535", port)
	} else if len(path) > maxPathLength {
		v.failf(key, "%s is longer than %d bytes; choose a shorter directory", path, maxPathLength)
	}
}

// cipherSuitesByName returns the configurable TLS 1.2 cipher suites, each under both its IANA name and
// its OpenSSL name. TLS 1.3 suites are not configurable.
func cipherSuitesByName() map[string]uint16 {
	all := map[string]uint16{}
	for _, s := range tls.CipherSuites() {
		if slices.Contains(s.SupportedVersions, tls.VersionTLS12) {
			all[s.Name], all[opensslName(s.Name)] = s.ID, s.ID
		}
	}
	return all
}

// opensslName turns TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256 into
// ECDHE-RSA-AES128-GCM-SHA256.
func opensslName(name string) string {
	return strings.NewReplacer("TLS_", "", "_WITH_", "-", "AES_128", "AES128", "AES_256", "AES256",
		"_CBC_SHA", "-SHA", "POLY1305_SHA256", "POLY1305", "_", "-").Replace(name)
}

// CipherSuites returns the crypto/tls identifiers of Ciphers.
func (s TLSSide) CipherSuites() []uint16 {
	known := cipherSuitesByName()
	list := make([]uint16, len(s.Ciphers))
	for i, name := range s.Ciphers {
		list[i] = known[name]
	}
	return list
}

func (v validator) checkCiphers(key string, names []string) {
	known := cipherSuitesByName()
	for _, name := range names {
		if _, ok := known[name]; !ok {
			v.failf(key, "unknown cipher suite %q; list TLS 1.2 suites individually, such as ECDHE-RSA-AES256-GCM-SHA384 or "+
				"TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384", name)
		}
	}
}
