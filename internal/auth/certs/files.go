package certs

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"
	"time"
)

// alpnProtocol is the ALPN name of the PostgreSQL protocol (since PostgreSQL 17).
const alpnProtocol = "postgresql"

// Files holds the paths of PEM files. An empty path means no file. Cert and Key must be set together.
type Files struct {
	Cert, Key string
	CA        string
	CRL       string
}

// loadedFiles holds the parsed contents of Files. It is not modified once a Store has published it.
type loadedFiles struct {
	certPEM, keyPEM []byte
	certificates    []tls.Certificate   // certificates holds pgherd's own certificate, if there is one.
	chain           []*x509.Certificate // chain holds that certificate and those that follow it in its file.

	caPEM       []byte
	cas         *x509.CertPool // cas is nil if there is no CA file.
	authorities []*x509.Certificate

	crls []*x509.RevocationList
}

// load returns old with the present contents of the files. The key pair, the CA file and the revocation
// lists each stay as in old if they are invalid, which the error reports.
func (f Files) load(old loadedFiles, now time.Time) (*loadedFiles, error) {
	m := &old
	var pairErr, caErr, crlErr error
	if f.Cert != "" {
		pairErr = m.loadKeyPair(f, now)
	}
	if f.CA != "" {
		caErr = m.loadAuthorities(f.CA, now)
	}
	if f.CA != "" && f.CRL != "" {
		var lists []*x509.RevocationList
		lists, crlErr = loadCRLs(f.CRL)
		if crlErr == nil {
			m.crls = lists
		}
	}
	return m, errors.Join(pairErr, caErr, crlErr)
}

// loadKeyPair reads the certificate and its private key.
func (l *loadedFiles) loadKeyPair(f Files, now time.Time) error {
	cert, err := readPEM(f.Cert)
	if err != nil {
		return fmt.Errorf("cert_file: %w", err)
	}
	key, err := readPEM(f.Key)
	if err != nil {
		return fmt.Errorf("key_file: %w", err)
	}
	keyPair, err := tls.X509KeyPair(cert, key)
	if err != nil {
		return fmt.Errorf("could not load certificate %s with key %s: %w", f.Cert, f.Key, err)
	}
	chain := parseCertificates(cert)
	if len(l.chain) > 0 {
		if err := checkReplacement(l.chain[:1], []*x509.Certificate{keyPair.Leaf}, cert, l.certPEM, now); err != nil {
			return fmt.Errorf("cert_file: %s: %w", f.Cert, err)
		}
	}
	l.certPEM, l.keyPEM, l.certificates, l.chain = cert, key, []tls.Certificate{keyPair}, chain
	return nil
}

// loadAuthorities reads the CA file.
func (l *loadedFiles) loadAuthorities(path string, now time.Time) error {
	text, err := readPEM(path)
	if err != nil {
		return fmt.Errorf("ca_file: %w", err)
	}
	authorities := parseCertificates(text)
	if len(authorities) == 0 {
		return fmt.Errorf("ca_file: no certificate found in %s", path)
	}
	if err := checkReplacement(l.authorities, authorities, text, l.caPEM, now); err != nil {
		return fmt.Errorf("ca_file: %s: %w", path, err)
	}
	l.caPEM, l.cas, l.authorities = text, x509.NewCertPool(), authorities
	for _, c := range authorities {
		l.cas.AddCert(c)
	}
	return nil
}

// parseCertificates returns the certificates in a PEM file. It skips those that Go cannot parse, which
// the bundles of some operating systems contain.
func parseCertificates(text []byte) (all []*x509.Certificate) {
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		if c, err := x509.ParseCertificate(block.Bytes); err == nil && block.Type == "CERTIFICATE" {
			all = append(all, c)
		}
	}
	return all
}

// checkReplacement returns an error if a file's new text is worse than its old one: it is incomplete, or
// none of its certificates is valid now although one of the old ones is. A certificate that was just
// issued is not valid yet if the issuer's clock is ahead.
func checkReplacement(old, next []*x509.Certificate, text, oldText []byte, now time.Time) error {
	valid := func(c *x509.Certificate) bool { return !now.Before(c.NotBefore) && !now.After(c.NotAfter) }
	switch {
	case oldText != nil && isTruncated(text) && !isTruncated(oldText):
		return errTruncated
	case !slices.ContainsFunc(old, valid) || slices.ContainsFunc(next, valid):
		return nil
	case now.Before(next[0].NotBefore):
		return fmt.Errorf("the certificate is not valid before %s", formatTime(next[0].NotBefore))
	}
	return fmt.Errorf("the certificate expired at %s", formatTime(next[0].NotAfter))
}

// equal reports whether l and other were loaded from the same contents.
func (l *loadedFiles) equal(other *loadedFiles) bool {
	return bytes.Equal(l.certPEM, other.certPEM) && bytes.Equal(l.keyPEM, other.keyPEM) && bytes.Equal(l.caPEM, other.caPEM) &&
		slices.EqualFunc(l.crls, other.crls, func(a, b *x509.RevocationList) bool { return bytes.Equal(a.Raw, b.Raw) })
}

func formatTime(t time.Time) string { return t.UTC().Format("2006-01-02 15:04:05 MST") }
