package auth

import (
	"context"
	"crypto/sha256"
	"errors"
	"slices"

	"github.com/pgherd/pgherd/internal/auth/users"
)

// Proof identifies what a session has authenticated with. It is small, because every session keeps one, and it
// does not contain the password. A takeover transfers it, so its fields and values must keep their meaning.
type Proof struct {
	Source  Source
	HadRole bool    // HadRole is set if a role with the user's name existed at the login.
	Digest  [6]byte // Digest tells the password from later ones.
}

// Source says what has checked a password.
type Source uint8

const (
	unrecorded Source = iota // The session comes from a version of pgherd that kept no Proof.
	noPassword
	bySecret // The secret came from the users file or auth.query.
	byNode
	byLDAP
)

func proofOf(source Source, digest [sha256.Size]byte) Proof {
	return Proof{Source: source, Digest: [6]byte(digest[:])}
}

func proofOfPassword(source Source, password string) Proof {
	return proofOf(source, sha256.Sum256([]byte(password)))
}

// fits reports whether the login has used the password of a secret, which may be nil.
func (p Proof) fits(secret *users.Secret) bool {
	return secret != nil && slices.ContainsFunc(secret.Digests(), func(d users.Digest) bool { return proofOf(bySecret, d).Digest == p.Digest })
}

// MayBePassword reports whether a new password can make the proof obsolete.
func (p Proof) MayBePassword() bool { return p.Source != noPassword }

// RoleClosed reports whether the role of a session's user was last seen to be NOLOGIN, or has been dropped since
// the login. It does not block.
func (a *Authenticator) RoleClosed(user string, p Proof) bool {
	role, known := a.users.ConfirmedRole(user)
	return known && (role.NoLogin || (p.HadRole && !role.Exists))
}

// PasswordVersion returns a text that changes when the password of a user may have changed. It does not block.
func (a *Authenticator) PasswordVersion(user, database string) string {
	role, _ := a.users.ConfirmedRole(user)
	var listed [sha256.Size]byte
	if secret, _ := a.users.Listed(user); secret != nil {
		listed = secret.Digest()
	}
	remembered, _ := a.users.RememberedPassword(user)
	verified, _ := a.users.In(database).VerifiedPassword(user)
	sum := sha256.Sum256([]byte(remembered + "\x00" + verified + string(listed[:])))
	return role.Version + string(sum[:8])
}

// PasswordReplaced reports whether the password with which a session has logged in is no longer the user's.
// database is "" if the login led to none. After an error, the answer is unknown. It blocks.
func (a *Authenticator) PasswordReplaced(ctx context.Context, user, database string, p Proof) (bool, error) {
	directory := a.users.In(database)
	switch p.Source {
	case bySecret:
		secret, err := directory.Refresh(ctx, user)
		if errors.Is(err, users.ErrNoDatabase) {
			return false, nil
		}
		return err == nil && !p.fits(secret), err
	case byLDAP:
		password, _ := a.users.RememberedPassword(user)
		return proofOfPassword(byLDAP, password).Digest != p.Digest, nil
	case byNode:
		password, _ := directory.VerifiedPassword(user)
		if proofOfPassword(byNode, password).Digest != p.Digest {
			return true, nil
		}
		err := a.verifier.Verify(ctx, database, user, password)
		if refusedByNode(err) {
			directory.Invalidate(user)
			return true, nil
		}
		return false, err
	}
	return false, nil
}
