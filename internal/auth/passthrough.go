package auth

import (
	"context"
	"crypto/sha256"
	"errors"
	"strings"
	"time"

	"github.com/pgherd/pgherd/internal/auth/users"
	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
)

// Verifier checks passwords by logging in to a node.
type Verifier interface {
	// Verify returns nil if a node has asked for the user's password and accepted it. database is the name
	// that the client gave, or "" if the login leads to no database. A refusal is a *wire.Error of class 28.
	// SQLSTATE 3D000 means that the password is right, but the database does not exist. Any other error says
	// nothing about the password; if it has a method Unreachable that returns true, a later call may succeed.
	// Verify blocks.
	Verify(ctx context.Context, database, user, password string) error
}

// SetVerifier enables pass-through authentication. It must be called before the first client connects.
func (a *Authenticator) SetVerifier(v Verifier) {
	a.verifier = v
	a.verifications.init()
}

// checkPassthrough lets a node check the client's password, unless pgherd has the user's secret itself.
func (a *attempt) checkPassthrough() error {
	if _, listed := a.users.Listed(a.User); listed || !a.Password.IsZero() {
		return a.checkSecret()
	}
	password, err := a.client.cleartext()
	switch {
	case err != nil:
		return err
	case len(a.User) > users.MaxNameLength || strings.Contains(a.User+password, "\x00"): // A node would check another name or password.
		return errWrongPassword(a.User, "the user name is too long, or it or the password contains a zero byte")
	case password == "" || wire.IsMD5Secret(password): // A hash must not stand in for the password.
		return errWrongPassword(a.User, "the password is empty or an md5 hash")
	}
	directory := a.directory()
	a.proof = proofOfPassword(byNode, password)
	a.refreshRole() // If the role has changed, this makes a verified password expire.
	if a.recentlyVerified(directory, password) {
		return nil
	}
	err = a.lookUpOnNodes(func(ctx context.Context) error {
		err := a.verify(ctx, directory, password)
		if a.Console && unavailable(err) && directory.IsLastVerified(a.User, password) {
			return nil
		}
		return err
	})
	answer, answered := errors.AsType[*wire.Error](err)
	switch {
	case err == nil:
		return nil
	case refusedByNode(err):
		if directory.IsLastVerified(a.User, password) {
			directory.Invalidate(a.User)
		}
		return errWrongPassword(a.User, err.Error())
	case answered && answer.Code == sqlstate.InvalidCatalogName:
		return errNoDatabase(a.Database)
	}
	return errLookup(err)
}

// recentlyVerified reports whether a node need not be asked again. After VALID UNTIL it must be, because only
// the node knows whether its method is one to which that applies.
func (a *attempt) recentlyVerified(directory *users.Directory, password string) bool {
	role, _ := a.users.KnownRole(a.User)
	return !role.Expired(time.Now()) && directory.VerifiedSince(a.User, password, time.Now().Add(-a.policy.VerifiedTTL))
}

// verify asks a node, and remembers a password that it accepts. It blocks.
func (a *attempt) verify(ctx context.Context, directory *users.Directory, password string) error {
	if a.verifier == nil {
		return errors.New("this command does not connect to the nodes to check passwords")
	}
	v := verification{user: a.User, password: sha256.Sum256([]byte(password))}
	if a.ToDatabase {
		v.database = a.Database
	}
	role, checkedAt := a.users.KnownRole(a.User)
	last, _ := directory.VerifiedPassword(a.User)
	hints := likelihood{noRole: !checkedAt.IsZero() && !role.Exists, acceptedBefore: wire.EqualSecrets(password, last)}
	return a.verifications.run(ctx, v, a.peer.host(), hints, func() error {
		if a.recentlyVerified(directory, password) { // Another client of this user was ahead in the queue.
			return nil
		}
		began := time.Now()
		err := a.verifier.Verify(ctx, v.database, a.User, password)
		if err == nil {
			directory.RememberVerified(a.User, password, began)
		}
		return err
	})
}

// refusedByNode reports whether an error of the Verifier means that the user may not log in with the password.
func refusedByNode(err error) bool {
	answer, answered := errors.AsType[*wire.Error](err)
	return answered && strings.HasPrefix(answer.Code, "28")
}
