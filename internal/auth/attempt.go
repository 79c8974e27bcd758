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
func (t *attempt) run() error {
	err := t.check()
	refusal, refused := errors.AsType[*Refusal](err)
	if err == nil || (refused && refusal.revealsPassword) {
		if throttleErr := t.throttleLogin(t.client.Sleep, t.peer, t.User, refused); throttleErr != nil {
			err = throttleErr
		}
	}
	if refusal, refused = errors.AsType[*Refusal](err); refused {
		t.log.Warn("authentication failed", "user", users.SanitizeName(t.User), "database", users.SanitizeName(t.Database),
			"client", t.peer.host(), "method", t.rule.Method.String(), "hba", t.rule.Location(), "reason", refusal.reason)
	}
	return err
}

func (t *attempt) check() (err error) {
	if err := t.checkTransport(); err != nil {
		return err
	}
	if t.rule, err = t.findRule(); err != nil {
		return err
	}
	if err := checkCertificate(t.rule, t.peer.certificate(), t.User, t.policy.Ident); err != nil {
		return err
	}
	t.proof = Proof{Source: noPassword}
	switch t.rule.Method {
	case hba.Trust, hba.Cert:
	case hba.Reject:
		err = errRejected(t.rule, t.peer, t.Request)
	case hba.Peer:
		name := ""
		t.client.Await(func() { name = t.peer.systemUser() })
		err = checkPeer(t.rule, name, t.User, t.policy.Ident)
	case hba.LDAP:
		err = t.checkLDAP()
	case hba.Passthrough:
		err = t.checkPassthrough()
	default:
		err = t.checkSecret()
	}
	if err != nil {
		return err
	}
	return t.checkRole()
}

// lookUp runs f away from the event loop, with a deadline.
func (t *attempt) lookUp(f func(context.Context)) { t.lookUpWithin(t.timeout, f) }

// lookUpOnNodes runs a lookup that the login depends on, and returns its error. While no node is available, it
// repeats the lookup until the request's deadline, or until the client disconnects.
func (t *attempt) lookUpOnNodes(f func(context.Context) error) (err error) {
	for waiting := false; ; waiting = true {
		timeout := t.timeout
		if !t.Deadline.IsZero() {
			timeout = min(timeout, time.Until(t.Deadline))
		}
		t.lookUpWithin(timeout, func(ctx context.Context) { err = f(ctx) })
		if err == nil || !unavailable(err) || time.Until(t.Deadline) < 2*retryDelay {
			return err
		}
		if !waiting && t.BeginWait != nil {
			defer t.BeginWait()()
		}
		if t.client.Sleep(retryDelay) != nil {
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

func (t *attempt) lookUpWithin(timeout time.Duration, f func(context.Context)) {
	t.client.Await(func() {
		ctx, cancel := context.WithTimeout(context.Background(), timeout)
		defer cancel()
		f(ctx)
	})
}

// checkLDAP verifies the password with an LDAP server. pgherd keeps the password to log the user in to
// the nodes.
func (t *attempt) checkLDAP() error {
	password, err := t.client.cleartext()
	if err != nil {
		return err
	}
	t.lookUp(func(ctx context.Context) { err = ldap.Check(ctx, t.rule.LDAP, t.User, password) })
	if err != nil {
		return &Refusal{Response: wire.Fatalf(sqlstate.InvalidAuthorization, "LDAP authentication failed for user %q", t.User),
			reason: err.Error(), revealsPassword: !ldap.Unavailable(err), lookupFailed: ldap.Unavailable(err)}
	}
	t.users.RememberPassword(t.User, password)
	t.directory().ForgetVerified(t.User)
	t.proof = proofOfPassword(byLDAP, password)
	return nil
}

// directory returns the users that may log in to what the client has asked for.
func (t *attempt) directory() *users.Directory {
	if t.ToDatabase {
		return t.users.In(t.Database)
	}
	return t.users
}

// checkSecret checks the client's password against the users file or auth.query.
func (t *attempt) checkSecret() error {
	directory := t.directory()
	if secret, _ := directory.FindCached(t.User); secret != nil && t.Pooled && directory.UsesLookup(t.User) {
		t.refreshRole() // If the role has changed, this discards the cached secret.
	}
	secret, err := t.findSecret(directory)
	noDatabase := errors.Is(err, users.ErrNoDatabase)
	if noDatabase { // As in PostgreSQL, only a client that knows its password is told so.
		directory = t.users
		if secret, err = t.findSecret(directory); err != nil { // The user then counts as unknown.
			secret, err = nil, nil
		}
	}
	if err != nil {
		return errLookup(err)
	}
	t.secret = secret
	if secret == nil {
		secret = directory.MockSecret(t.User)
	}
	err = t.client.prove(t.rule.Method, secret)
	if err == nil && secret.NoLogin {
		err = errNoLogin(t.User)
	}
	if err == nil && noDatabase {
		return errNoDatabase(t.Database)
	}
	if err == nil {
		directory.ForgetVerified(t.User)
		t.proof = proofOf(bySecret, secret.Digest())
	}
	if refusal, refused := errors.AsType[*Refusal](err); refused {
		directory.NoteFailedLogin(t.User, time.Now())
		if t.secret == nil && refusal.revealsPassword {
			refusal.reason = "the user does not exist, has no password, or has an expired password"
		}
		if noDatabase && refusal.revealsPassword {
			refusal.reason = "the database does not exist"
		}
	}
	return err
}

// findSecret returns nil for a user that cannot log in with any password.
func (t *attempt) findSecret(directory *users.Directory) (secret *users.Secret, err error) {
	secret, known := directory.FindCached(t.User)
	looksUp := directory.UsesLookup(t.User)
	switch {
	case (secret == nil || looksUp) && !t.Password.IsZero():
		return users.SecretOf(t.Password), nil
	case !known:
		err = t.lookUpOnNodes(func(ctx context.Context) (err error) {
			secret, err = directory.Fetch(ctx, t.User)
			return err
		})
	case looksUp && !t.SkipRoleLookup && !t.Pooled:
		t.lookUpWithin(refreshTimeout, func(ctx context.Context) {
			if fresh, failure := directory.Refresh(ctx, t.User); failure == nil {
				secret = fresh
			}
		})
	}
	return secret, err
}

// checkCleartext compares a password with a secret, which may take milliseconds of CPU time.
func (t *attempt) checkCleartext(secret *users.Secret) error {
	password, err := t.client.cleartext()
	if err != nil {
		return err
	}
	matches := false
	t.client.Await(func() {
		t.users.RunPBKDF2(t.User, func() { matches = password != "" && secret.Check(t.User, password) })
	})
	if !matches {
		return errWrongPassword(t.User, "wrong password")
	}
	return nil
}
