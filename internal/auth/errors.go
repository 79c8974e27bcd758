package auth

import (
	"fmt"

	"github.com/pgherd/pgherd/internal/auth/hba"
	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
)

// Refusal is the error for a login that the Authenticator has refused and logged.
type Refusal struct {
	Response *wire.Error // Response is the error for the client.

	reason          string // reason is for the log only, because it may reveal whether a user exists.
	revealsPassword bool   // revealsPassword is set if the response tells the client whether a password is correct.
	lookupFailed    bool   // lookupFailed is set if a node or an LDAP server did not answer.
}

func (r *Refusal) Error() string { return r.Response.Message }

// Unwrap returns the error for the client.
func (r *Refusal) Unwrap() error { return r.Response }

func refuse(response *wire.Error, reason string) error {
	return &Refusal{Response: response, reason: reason}
}

// PasswordFailed is PostgreSQL's error for a wrong or expired password, and for an unknown user.
func PasswordFailed(user string) *wire.Error {
	return wire.Fatalf(sqlstate.InvalidPassword, "password authentication failed for user %q", user)
}

func errWrongPassword(user, reason string) error {
	return &Refusal{Response: PasswordFailed(user), reason: reason, revealsPassword: true}
}

func errNoLogin(user string) error {
	return &Refusal{Response: wire.Fatalf(sqlstate.InvalidAuthorization, "role %q is not permitted to log in", user), reason: "the role is NOLOGIN", revealsPassword: true}
}

func errNoDatabase(name string) error {
	return &Refusal{Response: wire.Fatalf(sqlstate.InvalidCatalogName, "database %q does not exist", name), reason: "the database does not exist", revealsPassword: true}
}

func errNoCertificate() error {
	return refuse(wire.Fatalf(sqlstate.InvalidAuthorization, "connection requires a valid client certificate"), "no client certificate")
}

func errCleartext(hint string) error {
	return refuse(wire.Fatalf(sqlstate.InvalidAuthorization, "a cleartext password is only accepted over TLS").WithHint(hint), "no TLS")
}

// errLookup reports a failed lookup. The response is the same whether or not the user exists.
func errLookup(cause error) error {
	response := wire.Fatalf(sqlstate.CannotConnectNow, "the user cannot be looked up at the moment").WithHint("See the pgherd log for the reason.")
	return &Refusal{Response: response, reason: "lookup failed: " + cause.Error(), lookupFailed: true}
}

func errThrottled(user string) error {
	return refuse(wire.Fatalf(sqlstate.TooManyConnections, "too many failed logins for user %q from this address", user).
		WithHint("This login has failed too. Check the password, and stop the clients that use a wrong one."), "too many failed logins")
}

// errHBAEntry uses PostgreSQL's wording for a missing or rejecting line of the HBA file.
func errHBAEntry(problem string, peer Peer, r Request, reason string) error {
	encryption := "no encryption"
	if peer.TLS != nil {
		encryption = "SSL encryption"
	}
	client := fmt.Sprintf("host %q, user %q, database %q, %s", peer.host(), r.User, r.Database, encryption)
	if r.Replication {
		client = fmt.Sprintf("replication connection from host %q, user %q, %s", peer.host(), r.User, encryption)
	}
	return refuse(wire.Fatalf(sqlstate.InvalidAuthorization, "%s %s", problem, client), reason)
}

func errRejected(rule hba.Rule, peer Peer, r Request) error {
	if rule.File == "" {
		return refuse(wire.Fatalf(sqlstate.InvalidAuthorization, "pgherd rejects all connections (auth.type: reject)"), "rejected")
	}
	return errHBAEntry("pg_hba.conf rejects connection for", peer, r, "rejected")
}
