package users

import (
	"maps"
	"time"

	"github.com/pgherd/pgherd/internal/wire"
)

// This file has the passwords of pass-through authentication. They are kept for each database, because a
// node's pg_hba.conf may check another password for each. A password admits clients only briefly, but
// opens server connections until it is replaced, because its clients stay connected.

// RememberVerified stores a password that a node has accepted at the given time.
func (u *Directory) RememberVerified(user, password string, at time.Time) {
	name := nameIn(u.database, user)
	u.RememberPassword(name, password)
	u.learned.mu.Lock()
	defer u.learned.mu.Unlock()
	if u.learned.verifiedAt == nil {
		u.learned.verifiedAt = map[string]time.Time{}
	}
	u.learned.verifiedAt[name] = at
}

// VerifiedSince reports whether a node has accepted the password after the given time.
func (u *Directory) VerifiedSince(user, password string, since time.Time) bool {
	name := nameIn(u.database, user)
	u.learned.mu.Lock()
	defer u.learned.mu.Unlock()
	at, ok := u.learned.verifiedAt[name]
	return ok && at.After(since) && wire.EqualSecrets(password, u.learned.Passwords[name])
}

// ForgetVerified discards the verified password of a user who has authenticated in another way.
func (u *Directory) ForgetVerified(user string) {
	name := nameIn(u.database, user)
	u.learned.mu.Lock()
	defer u.learned.mu.Unlock()
	delete(u.learned.verifiedAt, name)
	delete(u.learned.Passwords, name)
}

// expireVerified makes the next login of the user ask a node again.
func (u *Directory) expireVerified(user string) {
	u.learned.mu.Lock()
	defer u.learned.mu.Unlock()
	delete(u.learned.verifiedAt, nameIn(u.database, user))
}

// expireVerifiedOf is expireVerified for several users, in all databases.
func (u *Directory) expireVerifiedOf(users map[string]bool) {
	u.learned.mu.Lock()
	defer u.learned.mu.Unlock()
	maps.DeleteFunc(u.learned.verifiedAt, func(name string, _ time.Time) bool { return users[userOf(name)] })
}

// VerifiedPassword returns the password that a node last accepted, unless users_file now lists the user.
func (u *Directory) VerifiedPassword(user string) (password string, ok bool) {
	if _, listed := u.Listed(user); listed {
		return "", false
	}
	return u.RememberedPassword(nameIn(u.database, user))
}

func (u *Directory) hasVerified(user string) bool {
	_, ok := u.VerifiedPassword(user)
	return ok
}
