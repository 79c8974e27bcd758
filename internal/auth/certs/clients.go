package certs

import (
	"crypto/tls"
	"errors"
	"sync/atomic"
	"time"
)

// ClientTLS holds the TLS configuration for connections from clients.
type ClientTLS struct {
	*Store
	mode       Mode
	minVersion uint16
	ciphers    []uint16
	config     atomic.Pointer[clientConfig]
}

// clientConfig is the configuration that all connections share until the files change.
type clientConfig struct {
	*tls.Config
	from *loadedFiles
}

// LoadClientTLS reads the files. minVersion is a crypto/tls version constant. ciphers lists the cipher
// suites for TLS 1.2; if it is empty, crypto/tls chooses.
func LoadClientTLS(mode Mode, files Files, minVersion uint16, ciphers ...uint16) (*ClientTLS, error) {
	s, err := Load(files)
	if err == nil && files.Cert == "" {
		err = errors.New("TLS for clients requires a certificate: set cert_file and key_file")
	}
	return &ClientTLS{Store: s, mode: mode, minVersion: minVersion, ciphers: ciphers}, err
}

// cipherSuitesOrDefault returns nil for an empty list, which makes crypto/tls use its defaults.
func cipherSuitesOrDefault(ciphers []uint16) []uint16 {
	if len(ciphers) == 0 {
		return nil
	}
	return ciphers
}

// Required reports whether clients without encryption are refused.
func (c *ClientTLS) Required() bool { return c.mode >= Require }

// NeedsCertificate reports whether every client must present a certificate.
func (c *ClientTLS) NeedsCertificate() bool { return c.mode >= VerifyCA }

// Config returns the configuration for a new connection. It has exactly one certificate, with Leaf set,
// and must not be modified. Config does not block.
func (c *ClientTLS) Config() *tls.Config {
	m := c.current.Load()
	if cached := c.config.Load(); cached != nil && cached.from == m {
		return cached.Config
	}
	config := &tls.Config{
		Certificates: m.certificates, ClientCAs: m.cas, ClientAuth: c.clientAuthType(m), MinVersion: c.minVersion, CipherSuites: cipherSuitesOrDefault(c.ciphers),
		NextProtos:             []string{alpnProtocol},
		SessionTicketsDisabled: true, // PostgreSQL disables them too, and its clients do not use them.
		// Each write goes out in as few records as possible.
		DynamicRecordSizingDisabled: true,
	}
	if len(m.crls) > 0 {
		config.VerifyConnection = func(s tls.ConnectionState) error { return m.checkRevocation(s.VerifiedChains, time.Now()) }
	}
	c.config.Store(&clientConfig{config, m})
	return config
}

// clientAuthType returns the policy for client certificates. If a CA is configured, a certificate that
// a client presents is always verified, because "cert" authentication depends on that.
func (c *ClientTLS) clientAuthType(m *loadedFiles) tls.ClientAuthType {
	switch {
	case m.cas == nil:
		return tls.NoClientCert
	case c.mode >= VerifyCA:
		return tls.RequireAndVerifyClientCert
	}
	return tls.VerifyClientCertIfGiven
}

// Mode is libpq's sslmode, which sets the security that a connection requires.
type Mode int

// The modes are ordered by strictness. For connections from clients, Allow is the same as Prefer, and
// VerifyFull the same as VerifyCA.
const (
	Disable    Mode = iota // Disable never encrypts.
	Allow                  // Allow encrypts only if the peer requires it.
	Prefer                 // Prefer encrypts if the peer supports it.
	Require                // Require always encrypts, but does not verify the peer.
	VerifyCA               // VerifyCA also requires a certificate from a trusted CA.
	VerifyFull             // VerifyFull also requires the certificate to match the host.
)

// String returns libpq's name for the mode.
func (m Mode) String() string {
	return [...]string{"disable", "allow", "prefer", "require", "verify-ca", "verify-full"}[m]
}
