package auth

import (
	"context"
	"crypto/x509"
	"fmt"
	"net"
	"net/netip"
	"os/user"
	"slices"
	"strconv"
	"strings"

	"github.com/pgherd/pgherd/internal/auth/certs"
	"github.com/pgherd/pgherd/internal/auth/hba"
	"github.com/pgherd/pgherd/internal/auth/users"
	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
)

// findRule returns the rule that says how the client must authenticate.
func (a *attempt) findRule() (hba.Rule, error) {
	if a.policy.Auth != config.AuthHBA {
		return ruleOf(a.policy.Auth), nil
	}
	facts := hba.Client{Transport: a.peer.transport(), Addr: a.peer.Addr.Addr(), User: a.User, Database: a.Database, Replication: a.Replication}
	var rule *hba.Rule
	if a.policy.HBA.MayBeSlow(facts) {
		_ = a.lookUpOnNodes(func(ctx context.Context) error { // The rule has the error.
			facts.Resolver = &hbaResolver{ctx: ctx, users: a.users, console: a.Console}
			rule = a.policy.HBA.Match(facts)
			if rule == nil {
				return nil
			}
			return rule.LookupErr
		})
	} else {
		rule = a.policy.HBA.Match(facts)
	}
	switch {
	case rule == nil:
		return hba.Rule{}, errHBAEntry("no pg_hba.conf entry for", a.peer, a.Request, "no line of the HBA file matches")
	case rule.LookupErr != nil:
		return *rule, errLookup(rule.LookupErr)
	}
	return *rule, nil
}

func ruleOf(t config.AuthType) hba.Rule {
	switch t {
	case config.AuthTrust:
		return hba.Rule{Method: hba.Trust}
	case config.AuthPassword:
		return hba.Rule{Method: hba.Password}
	case config.AuthPassthrough:
		return hba.Rule{Method: hba.Passthrough}
	case config.AuthMD5:
		return hba.Rule{Method: hba.MD5}
	case config.AuthScramSHA256:
		return hba.Rule{Method: hba.SCRAM}
	case config.AuthCert:
		return hba.Rule{Method: hba.Cert, ClientCert: hba.VerifyFull}
	case config.AuthPeer:
		return hba.Rule{Method: hba.Peer}
	}
	return hba.Rule{Method: hba.Reject}
}

func (p Peer) transport() hba.Transport {
	switch {
	case p.Local:
		return hba.UnixSocket
	case p.TLS != nil:
		return hba.TLS
	}
	return hba.Plain
}

// certificate returns the client's certificate if TLS has verified one.
func (p Peer) certificate() *x509.Certificate {
	if p.TLS == nil || len(p.TLS.VerifiedChains) == 0 {
		return nil
	}
	return p.TLS.VerifiedChains[0][0]
}

// checkCertificate applies the options clientcert, clientname and map of a rule.
func checkCertificate(rule hba.Rule, cert *x509.Certificate, name string, ident *hba.Maps) error {
	switch {
	case rule.ClientCert == hba.NoCert:
		return nil
	case cert == nil:
		return errNoCertificate()
	case rule.ClientCert == hba.VerifyCA:
		return nil
	}
	owner := certs.CommonName(cert)
	if rule.ClientName == hba.DistinguishedName {
		owner = certs.DistinguishedName(cert)
	}
	if owner == "" || !ident.Allow(rule.Map, owner, name) {
		return refuse(wire.Fatalf(sqlstate.InvalidAuthorization, "certificate authentication failed for user %q", name),
			fmt.Sprintf("the certificate belongs to %q", owner))
	}
	return nil
}

// checkPeer compares the operating system's user with the requested user.
func checkPeer(rule hba.Rule, system, name string, ident *hba.Maps) error {
	if system == "" || !ident.Allow(rule.Map, system, name) {
		return refuse(wire.Fatalf(sqlstate.InvalidAuthorization, "Peer authentication failed for user %q", name),
			fmt.Sprintf("the operating system user is %q", system))
	}
	return nil
}

// systemUser returns the name of a local client's user, or "" if there is none. It reads files.
func (p Peer) systemUser() string {
	if !p.Local {
		return ""
	}
	u, err := user.LookupId(strconv.Itoa(p.UID))
	if err != nil {
		return ""
	}
	return u.Username
}

// hbaResolver implements hba.Resolver for one login. Its methods block.
type hbaResolver struct {
	ctx     context.Context
	users   *users.Directory
	console bool // console makes the last known memberships apply while no node answers.

	resolved bool
	host     string
}

func (r *hbaResolver) IsMember(user, role string) (bool, error) {
	is, err := r.users.IsMember(r.ctx, user, role)
	if r.console && unavailable(err) {
		if last, _ := r.users.KnownRole(user); last.MemberOf != nil {
			return slices.Contains(last.MemberOf, role), nil
		}
	}
	return is, err
}

// HostName returns a name only if it resolves back to the address, because the owner of an
// address controls its reverse lookup.
func (r *hbaResolver) HostName(addr netip.Addr) string {
	if r.resolved || !addr.IsValid() {
		return r.host
	}
	r.resolved = true
	names, err := net.DefaultResolver.LookupAddr(r.ctx, addr.String())
	if err != nil || len(names) == 0 {
		return ""
	}
	addresses, err := net.DefaultResolver.LookupNetIP(r.ctx, "ip", names[0])
	if err != nil {
		return ""
	}
	for _, a := range addresses {
		if a.Unmap().WithZone("") == addr {
			r.host = strings.TrimSuffix(names[0], ".")
		}
	}
	return r.host
}

// checkTransport applies tls.client.sslmode verify-ca and verify-full. On the PostgreSQL ports the
// handshake does that, but the HTTP port also serves monitoring systems without certificates.
func (a *attempt) checkTransport() error {
	if a.policy.TLS != nil && a.policy.TLS.NeedsCertificate() && !a.peer.Local && a.peer.certificate() == nil {
		return errNoCertificate()
	}
	return nil
}
