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
func (d *Directory) RememberVerified(user, password string, at time.Time) {
	name := nameIn(d.database, user)
	d.RememberPassword(name, password)
	d.learned.mu.Lock()
	defer d.learned.mu.Unlock()
	if d.learned.verifiedAt == nil {
		d.learned.verifiedAt = map[string]time.Time{}
	}
	d.learned.verifiedAt[name] = at
}

// VerifiedSince reports whether a node has accepted the password after the given time.
func (d *Directory) VerifiedSince(user, password string, since time.Time) bool {
	name := nameIn(d.database, user)
	d.learned.mu.Lock()
	defer d.learned.mu.Unlock()
	at, ok := d.learned.verifiedAt[name]
	return ok && at.After(since) && wire.EqualSecrets(password, d.learned.Passwords[name])
}

// ForgetVerified discards the verified password of a user who has authenticated in another way.
func (d *Directory) ForgetVerified(user string) {
	name := nameIn(d.database, user)
	d.learned.mu.Lock()
	defer d.learned.mu.Unlock()
	delete(d.learned.verifiedAt, name)
	delete(d.learned.Passwords, name)
}

// expireVerified makes the next login of the user ask a node again.
func (d *Directory) expireVerified(user string) {
	d.learned.mu.Lock()
	defer d.learned.mu.Unlock()
	delete(d.learned.verifiedAt, nameIn(d.database, user))
}

// expireVerifiedOf is expireVerified for several users, in all databases.
func (d *Directory) expireVerifiedOf(users map[string]bool) {
	d.learned.mu.Lock()
	defer d.learned.mu.Unlock()
	maps.DeleteFunc(d.learned.verifiedAt, func(name string, _ time.Time) bool { return users[userOf(name)] })
}

// VerifiedPassword returns the password that a node last accepted, unless users_file now lists the user.
func (d *Directory) VerifiedPassword(user string) (password string, ok bool) {
	if _, listed := d.Listed(user); listed {
		return "", false
	}
	return d.RememberedPassword(nameIn(d.database, user))
}

func (d *Directory) hasVerified(user string) bool {
	_, ok := d.VerifiedPassword(user)
	return ok
}
