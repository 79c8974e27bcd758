package certs

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
)

const (
	// noticePeriod is how long before its end a certificate is reported.
	noticePeriod = 14 * 24 * time.Hour
	// urgentPeriod is how long before its end a certificate needs attention, unless that is more than a
	// fifth of its lifetime. Automatic renewals come earlier: CloudNativePG renews seven days before the
	// end, and cert-manager when a third of the lifetime remains.
	urgentPeriod = 5 * 24 * time.Hour
)

// Warning is a refused file, or a certificate or revocation list in use that expires soon.
type Warning struct {
	Text, Hint string
	Urgent     bool // Urgent is false while a routine renewal may still be pending.
	Expired    bool
}

const renewHint = "replace the file with a renewed one; pgherd rereads it by itself"

// expiryWarning returns a warning if something that is valid from start to end expires soon.
func expiryWarning(what string, start, end, now time.Time, hint string) []Warning {
	left, verb := end.Sub(now), "expires"
	if left > noticePeriod {
		return nil
	} else if left < 0 {
		verb = "expired"
	}
	return []Warning{{Text: fmt.Sprintf("%s %s at %s", what, verb, formatTime(end)), Hint: hint, Urgent: left < min(urgentPeriod, end.Sub(start)/5), Expired: left < 0}}
}

func fileWarning(c *x509.Certificate, path string, now time.Time) []Warning {
	return expiryWarning(fmt.Sprintf("the certificate %q in %s", c.Subject, path), c.NotBefore, c.NotAfter, now, renewHint)
}

// Warnings reports refused files, and the expiry of pgherd's own certificates and the revocation lists.
func (s *Store) Warnings(now time.Time) (all []Warning) {
	if err := *s.refusal.Load(); err != nil {
		all = append(all, Warning{Text: "pgherd keeps using the previous contents of a file: " + strings.ReplaceAll(err.Error(), "\n", "; "),
			Hint: "fix the file, because pgherd cannot start with it; pgherd rereads it by itself", Urgent: true})
	}
	m := s.current.Load()
	for _, c := range m.chain {
		all = append(all, fileWarning(c, s.files.Cert, now)...)
	}
	for _, list := range m.crls {
		replaced := slices.ContainsFunc(m.crls, func(other *x509.RevocationList) bool {
			return bytes.Equal(other.RawIssuer, list.RawIssuer) && other.ThisUpdate.After(list.ThisUpdate)
		})
		// Revocation lists are valid for days, so only one that is overdue is worth a warning.
		w := expiryWarning(fmt.Sprintf("the revocation list from %q in %s", list.Issuer, s.files.CRL), list.ThisUpdate, list.NextUpdate, now, renewHint)
		if !replaced && len(w) > 0 && w[0].Urgent {
			all = append(all, w...)
		}
	}
	return all
}

func byExpiry(a, b *x509.Certificate) int { return a.NotAfter.Compare(b.NotAfter) }

// Warnings adds the CAs of the clients to Store.Warnings. It omits a CA that the file also has in a
// renewed form, and one that has expired while another is valid.
func (c *ClientTLS) Warnings(now time.Time) []Warning {
	all, authorities := c.Store.Warnings(now), c.current.Load().authorities
	for _, ca := range authorities {
		replaced := slices.ContainsFunc(authorities, func(other *x509.Certificate) bool {
			return other.NotAfter.After(ca.NotAfter) && (bytes.Equal(other.RawSubject, ca.RawSubject) || now.After(ca.NotAfter))
		})
		if !replaced {
			all = append(all, fileWarning(ca, c.files.CA, now)...)
		}
	}
	return all
}

// Warnings adds to Store.Warnings what the verification of the nodes depends on: the certificates that
// they have presented recently, and the CAs that these lead to. A CA file may be a bundle with many CAs
// that no node uses, so the others count only if all of them expire.
func (n *NodeTLS) Warnings(now time.Time, nodes []cluster.Node) []Warning {
	all, m := n.Store.Warnings(now), n.current.Load()
	add := func(found []Warning) {
		if len(found) > 0 && !slices.Contains(all, found[0]) {
			all = append(all, found...)
		}
	}
	for _, node := range nodes {
		if m.cas == nil || !strings.HasPrefix(node.SSL.Mode, "verify-") {
			continue
		}
		add(fileWarning(slices.MaxFunc(m.authorities, byExpiry), n.files.CA, now))
		for _, c := range m.longestChain(presented.latest(node.Address(), now), now) {
			if slices.ContainsFunc(m.authorities, c.Equal) {
				add(fileWarning(c, n.files.CA, now))
			} else {
				add(expiryWarning(fmt.Sprintf("the certificate %q of node %d", c.Subject, node.ID), c.NotBefore, c.NotAfter, now,
					"renew the certificate on that node, and reload PostgreSQL"))
			}
		}
	}
	return all
}

// longestChain returns the verified chain of a node that stays valid for the longest time. If no chain
// is valid, it returns the certificates as the node has presented them.
func (l *loadedFiles) longestChain(presented []*x509.Certificate, now time.Time) []*x509.Certificate {
	if len(presented) == 0 {
		return nil
	}
	chains, err := l.verify(presented, now)
	if err != nil {
		return presented
	}
	// Compare only the CAs, because all chains share the node's own certificate.
	issuers := func(chain []*x509.Certificate) []*x509.Certificate { return chain[min(1, len(chain)-1):] }
	return slices.MaxFunc(chains, func(a, b []*x509.Certificate) int {
		return byExpiry(slices.MinFunc(issuers(a), byExpiry), slices.MinFunc(issuers(b), byExpiry))
	})
}

// presentedLifetime is how long a node is assumed to still have the certificate that it has presented.
// The periodic examination of the nodes connects more often than that.
const presentedLifetime = 5 * time.Minute

// presented holds the certificates of the nodes, as the connections of ConnConfig have seen them.
var presented = presentations{byAddress: map[string]presentation{}}

type presentations struct {
	mu        sync.Mutex // mu guards byAddress.
	byAddress map[string]presentation
}

type presentation struct {
	certificates []*x509.Certificate
	at           time.Time
}

// recorder returns a function for tls.Config.VerifyConnection, which runs after the verification.
func (p *presentations) recorder(address string) func(tls.ConnectionState) error {
	return func(s tls.ConnectionState) error {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.byAddress[address] = presentation{s.PeerCertificates, time.Now()}
		return nil
	}
}

// latest returns the certificates of the node at an address, or nil if they are not known.
func (p *presentations) latest(address string, now time.Time) []*x509.Certificate {
	p.mu.Lock()
	defer p.mu.Unlock()
	maps.DeleteFunc(p.byAddress, func(_ string, old presentation) bool { return now.Sub(old.at) > presentedLifetime })
	return p.byAddress[address].certificates
}
