package auth

import (
	"context"
	"errors"
	"time"

	"github.com/pgherd/pgherd/internal/auth/hba"
	"github.com/pgherd/pgherd/internal/auth/ldap"
	"github.com/pgherd/pgherd/internal/auth/users"
	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
)

const (
	// lookupTimeout limits a lookup in DNS, in LDAP or on a node that the login depends on.
	lookupTimeout = 10 * time.Second

	// refreshTimeout limits a lookup that the login can do without. It is short because the console,
	// the web page and wal.listen are needed most while the nodes do not answer.
	refreshTimeout = 500 * time.Millisecond

	// retryDelay is the time between the lookups of a login that waits for a node.
	retryDelay = 200 * time.Millisecond
)

// client is the protocol-specific part of a login.
type client interface {
	Await(f func())
	Sleep(d time.Duration) error

	// cleartext returns the client's password, or refuses if the connection cannot protect it.
	cleartext() (string, error)

	// prove returns nil if the client shows, by the given method, that it knows the secret.
	prove(method hba.Method, secret *users.Secret) error
}

// attempt is one login. It applies the policy in the same order for every port.
type attempt struct {
	*Authenticator
	Request
	policy  *Policy
	peer    Peer
	client  client
	timeout time.Duration // timeout limits each lookup.

	rule   hba.Rule
	secret *users.Secret // secret is nil unless the rule's method needs one.
	proof  Proof

	roleRefreshedAt time.Time // roleRefreshedAt is when refreshRole last ran.
}

// run returns nil, a *Refusal, or an error of the connection.
func (a *attempt) run() error {
	err := a.check()
	refusal, refused := errors.AsType[*Refusal](err)
	if err == nil || (refused && refusal.revealsPassword) {
		if throttleErr := a.throttleLogin(a.client.Sleep, a.peer, a.User, refused); throttleErr != nil {
			err = throttleErr
		}
	}
	refusal, refused = errors.AsType[*Refusal](err)
	if refused {
		a.log.Warn("authentication failed", "user", users.SanitizeName(a.User), "database", users.SanitizeName(a.Database),
			"client", a.peer.host(), "method", a.rule.Method.String(), "hba", a.rule.Location(), "reason", refusal.reason)
	}
	return err
}

func (a *attempt) check() (err error) {
	if err := a.checkTransport(); err != nil {
		return err
	}
	if a.rule, err = a.findRule(); err != nil {
		return err
	}
	if err := checkCertificate(a.rule, a.peer.certificate(), a.User, a.policy.Ident); err != nil {
		return err
	}
	a.proof = Proof{Source: noPassword}
	switch a.rule.Method {
	case hba.Trust, hba.Cert:
	case hba.Reject:
		err = errRejected(a.rule, a.peer, a.Request)
	case hba.Peer:
		name := ""
		a.client.Await(func() { name = a.peer.systemUser() })
		err = checkPeer(a.rule, name, a.User, a.policy.Ident)
	case hba.LDAP:
		err = a.checkLDAP()
	case hba.Passthrough:
		err = a.checkPassthrough()
	default:
		err = a.checkSecret()
	}
	if err != nil {
		return err
	}
	return a.checkRole()
}

// lookUp runs f away from the event loop, with a deadline.
func (a *attempt) lookUp(f func(context.Context)) { a.lookUpWithin(a.timeout, f) }

// lookUpOnNodes runs a lookup that the login depends on, and returns its error. While no node is available, it
// repeats the lookup until the request's deadline, or until the client disconnects.
func (a *attempt) lookUpOnNodes(f func(context.Context) error) (err error) {
	for waiting := false; ; waiting = true {
		timeout := a.timeout
		if !a.Deadline.IsZero() {
			timeout = min(timeout, time.Until(a.Deadline))
		}
		a.lookUpWithin(timeout, func(ctx context.Context) { err = f(ctx) })
		if err == nil || !unavailable(err) || time.Until(a.Deadline) < 2*retryDelay {
			return err
		}
		if !waiting && a.BeginWait != nil {
			defer a.BeginWait()()
		}
		if a.client.Sleep(retryDelay) != nil {
			return err
		}
	}
}

// unavailable reports whether an error of the Directory or the Verifier means that no node could answer.
func unavailable(err error) bool {
	var dial interface{ Unreachable() bool }
	if errors.As(err, &dial) {
		answer, answered := errors.AsType[*wire.Error](err)
		return dial.Unreachable() || (answered && answer.Code == sqlstate.TooManyConnections)
	}
	return users.Unavailable(err)
}

func (a *attempt) lookUpWithin(timeout time.Duration, f func(context.Context)) {
	a.client.Await(func() {
		ctx, cancel := context.WithTimeout(context.Background(), timeout)
		defer cancel()
		f(ctx)
	})
}

// checkLDAP verifies the password with an LDAP server. pgherd keeps the password to log the user in to
// the nodes.
func (a *attempt) checkLDAP() error {
	password, err := a.client.cleartext()
	if err != nil {
		return err
	}
	a.lookUp(func(ctx context.Context) { err = ldap.Check(ctx, a.rule.LDAP, a.User, password) })
	if err != nil {
		return &Refusal{Response: wire.Fatalf(sqlstate.InvalidAuthorization, "LDAP authentication failed for user %q", a.User),
			reason: err.Error(), revealsPassword: !ldap.Unavailable(err), lookupFailed: ldap.Unavailable(err)}
	}
	a.users.RememberPassword(a.User, password)
	a.directory().ForgetVerified(a.User)
	a.proof = proofOfPassword(byLDAP, password)
	return nil
}

// directory returns the users that may log in to what the client has asked for.
func (a *attempt) directory() *users.Directory {
	if a.ToDatabase {
		return a.users.In(a.Database)
	}
	return a.users
}

// checkSecret checks the client's password against the users file or auth.query.
func (a *attempt) checkSecret() error {
	directory := a.directory()
	if secret, _ := directory.FindCached(a.User); secret != nil && a.Pooled && directory.UsesLookup(a.User) {
		a.refreshRole() // If the role has changed, this discards the cached secret.
	}
	secret, err := a.findSecret(directory)
	noDatabase := errors.Is(err, users.ErrNoDatabase)
	if noDatabase { // As in PostgreSQL, only a client that knows its password is told so.
		directory = a.users
		if secret, err = a.findSecret(directory); err != nil { // The user then counts as unknown.
			secret, err = nil, nil
		}
	}
	if err != nil {
		return errLookup(err)
	}
	a.secret = secret
	if secret == nil {
		secret = directory.MockSecret(a.User)
	}
	err = a.client.prove(a.rule.Method, secret)
	if err == nil && secret.NoLogin {
		err = errNoLogin(a.User)
	}
	if err == nil && noDatabase {
		return errNoDatabase(a.Database)
	}
	if err == nil {
		directory.ForgetVerified(a.User)
		a.proof = proofOf(bySecret, secret.Digest())
	}
	if refusal, refused := errors.AsType[*Refusal](err); refused {
		directory.NoteFailedLogin(a.User, time.Now())
		if a.secret == nil && refusal.revealsPassword {
			refusal.reason = "the user does not exist, has no password, or has an expired password"
		}
		if noDatabase && refusal.revealsPassword {
			refusal.reason = "the database does not exist"
		}
	}
	return err
}

// findSecret returns nil for a user that cannot log in with any password.
func (a *attempt) findSecret(directory *users.Directory) (secret *users.Secret, err error) {
	secret, known := directory.FindCached(a.User)
	looksUp := directory.UsesLookup(a.User)
	switch {
	case (secret == nil || looksUp) && !a.Password.IsZero():
		return users.SecretOf(a.Password), nil
	case !known:
		err = a.lookUpOnNodes(func(ctx context.Context) (err error) {
			secret, err = directory.Fetch(ctx, a.User)
			if last := directory.LastKnownSecret(a.User); last != nil && a.Console && unavailable(err) {
				secret, err = last, nil
			}
			return err
		})
	case looksUp && !a.SkipRoleLookup && !a.Pooled:
		a.lookUpWithin(refreshTimeout, func(ctx context.Context) {
			if fresh, failure := directory.Refresh(ctx, a.User); failure == nil {
				secret = fresh
			}
		})
	}
	return secret, err
}

// checkCleartext compares a password with a secret, which may take milliseconds of CPU time.
func (a *attempt) checkCleartext(secret *users.Secret) error {
	password, err := a.client.cleartext()
	if err != nil {
		return err
	}
	matches := false
	a.client.Await(func() {
		a.users.RunPBKDF2(a.User, func() { matches = password != "" && secret.Check(a.User, password) })
	})
	if !matches {
		return errWrongPassword(a.User, "wrong password")
	}
	return nil
}
