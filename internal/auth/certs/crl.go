package certs

import (
	"bytes"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"time"
)

// loadCRLs reads the certificate revocation lists in a file, one from each PEM block.
func loadCRLs(path string) (lists []*x509.RevocationList, err error) {
	text, err := readPEM(path)
	if err != nil {
		return nil, fmt.Errorf("crl_file: %w", err)
	}
	for {
		block, rest := pem.Decode(text)
		switch {
		case block == nil && len(lists) == 0:
			return nil, fmt.Errorf("crl_file: no revocation list found in %s", path)
		case block == nil:
			return lists, nil
		case block.Type == "X509 CRL":
			list, err := x509.ParseRevocationList(block.Bytes)
			if err != nil {
				return nil, fmt.Errorf("crl_file: %s: %w", path, err)
			}
			lists = append(lists, list)
		}
		text = rest
	}
}

// checkRevocation returns an error unless at least one of the chains has no revoked certificate. As
// with PostgreSQL's ssl_crl_file, each CA in the chain must have a revocation list that has not
// expired.
func (l *loadedFiles) checkRevocation(chains [][]*x509.Certificate, now time.Time) error {
	var err error
	for _, chain := range chains {
		if err = l.checkChainRevocation(chain, now); err == nil {
			return nil
		}
	}
	return err
}

func (l *loadedFiles) checkChainRevocation(chain []*x509.Certificate, now time.Time) error {
	for i, c := range chain[:len(chain)-1] {
		list := l.newestCRL(chain[i+1])
		switch {
		case list == nil:
			return fmt.Errorf("crl_file has no revocation list from %s", chain[i+1].Subject)
		case now.After(list.NextUpdate):
			return fmt.Errorf("the revocation list from %s in crl_file expired at %s", chain[i+1].Subject, list.NextUpdate)
		}
		for _, e := range list.RevokedCertificateEntries {
			if e.SerialNumber.Cmp(c.SerialNumber) == 0 {
				return fmt.Errorf("the certificate of %s has been revoked", c.Subject)
			}
		}
	}
	return nil
}

// newestCRL returns the newest revocation list that issuer has signed, or nil if there is none.
func (l *loadedFiles) newestCRL(issuer *x509.Certificate) (newest *x509.RevocationList) {
	for _, list := range l.crls {
		if bytes.Equal(list.RawIssuer, issuer.RawSubject) && list.CheckSignatureFrom(issuer) == nil &&
			(newest == nil || list.ThisUpdate.After(newest.ThisUpdate)) {
			newest = list
		}
	}
	return newest
}
