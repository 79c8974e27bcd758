package certs

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"time"
)

// NodeTLS holds the TLS configuration for connections to the nodes.
type NodeTLS struct {
	*Store
	minVersion uint16
	ciphers    []uint16
}

// LoadNodeTLS reads the files, and makes them known to ConnConfig. minVersion and ciphers have the
// same meaning as in LoadClientTLS.
func LoadNodeTLS(files Files, minVersion uint16, ciphers ...uint16) (*NodeTLS, error) {
	s, err := Load(files)
	if err == nil {
		registerNodeStore(s)
	}
	return &NodeTLS{Store: s, minVersion: minVersion, ciphers: ciphers}, err
}

// Config returns the configuration for one connection to host, which is a name or an address.
func (n *NodeTLS) Config(mode Mode, host string) *tls.Config {
	m := n.current.Load()
	c := &tls.Config{
		ServerName: host, RootCAs: m.cas, MinVersion: n.minVersion, CipherSuites: cipherSuitesOrDefault(n.ciphers), NextProtos: []string{alpnProtocol},
		InsecureSkipVerify:          mode != VerifyFull,
		DynamicRecordSizingDisabled: true,
	}
	if len(m.certificates) > 0 {
		c.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &m.certificates[0], nil }
	}
	switch {
	case mode == VerifyCA:
		c.VerifyConnection = m.verifyCA
	case mode == VerifyFull && len(m.crls) > 0:
		c.VerifyConnection = func(s tls.ConnectionState) error { return m.checkNodeRevocation(s, s.VerifiedChains) }
	}
	return c
}

// verifyCA checks that the node's certificate is signed by a trusted CA, valid and not revoked. It does
// not check the host name.
func (l *loadedFiles) verifyCA(s tls.ConnectionState) error {
	if len(s.PeerCertificates) == 0 {
		return errors.New("the node did not present a certificate")
	}
	chains, err := l.verify(s.PeerCertificates, time.Now())
	if err != nil {
		return &tls.CertificateVerificationError{UnverifiedCertificates: s.PeerCertificates, Err: err}
	}
	return l.checkNodeRevocation(s, chains)
}

// verify returns the chains that lead from the certificates that a node has presented to a trusted CA.
func (l *loadedFiles) verify(presented []*x509.Certificate, now time.Time) ([][]*x509.Certificate, error) {
	intermediates := x509.NewCertPool()
	for _, c := range presented[1:] {
		intermediates.AddCert(c)
	}
	return presented[0].Verify(x509.VerifyOptions{Roots: l.cas, Intermediates: intermediates, CurrentTime: now})
}

// checkNodeRevocation checks a node's certificate against the revocation lists, if there are any.
func (l *loadedFiles) checkNodeRevocation(s tls.ConnectionState, chains [][]*x509.Certificate) error {
	if len(l.crls) == 0 {
		return nil
	}
	if err := l.checkRevocation(chains, time.Now()); err != nil {
		return &tls.CertificateVerificationError{UnverifiedCertificates: s.PeerCertificates, Err: err}
	}
	return nil
}
