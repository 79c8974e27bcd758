package users

import (
	"maps"
	"time"
)

const (
	// keepUnused is how long an account outlives its last use, unless auth.query_ttl is longer.
	keepUnused = 10 * time.Minute
	// keepWithoutRole replaces keepUnused if the role does not exist, and pgherd has no secret to keep. It covers
	// a login in progress.
	keepWithoutRole = 10 * time.Second
)

func (t *roleTable) use(user string, now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.useLocked(user, now)
}

// useLocked returns a user's account, and renews its lifetime.
func (t *roleTable) useLocked(user string, now time.Time) *account {
	a := t.accounts[user]
	if a == nil {
		a = &account{}
		t.accounts[user] = a
	}
	a.usedAt = now
	return a
}

// Accounts returns the users whose roles are worth watching: those in users_file, and those that Forget has kept.
func (d *Directory) Accounts() (users []string) {
	listed := d.file.Load().secrets
	for user := range listed {
		users = append(users, user)
	}
	d.roles.mu.Lock()
	defer d.roles.mu.Unlock()
	for user := range d.roles.accounts {
		if _, ok := listed[user]; !ok {
			users = append(users, user)
		}
	}
	return users
}

// Forget discards the secrets, passwords and keys of the users whose roles were dropped, or who have not been seen
// for a long time. The users in inUse have sessions or server connections, and lose nothing. The state of a role
// is kept longer only if it is closed or its user is in users_file, because it applies while no node answers.
func (d *Directory) Forget(inUse map[string]bool, now time.Time) {
	lifetime, listed := keepUnused, d.file.Load().secrets
	if d.lookups != nil {
		lifetime = max(lifetime, d.lookups.ttl)
	}
	hasSecret := d.usersWithSecrets()
	ended, kept := map[string]bool{}, map[string]bool{}
	t := &d.roles
	t.mu.Lock() // A login that renews an account now waits, and stores its password afterward.
	defer t.mu.Unlock()
	for user := range inUse {
		t.useLocked(user, now)
	}
	t.accounts = without(t.accounts, func(user string, a *account) bool {
		unused := now.Sub(a.usedAt)
		noRole := !a.role.Exists && ((a.existed && a.fromPrimary) || !hasSecret[user])
		if unused <= lifetime && !(noRole && unused > keepWithoutRole) {
			kept[user] = true
			return false
		}
		ended[user] = true
		_, isListed := listed[user]
		return !isListed && !a.state().NoLogin && !a.state().Expired(now)
	})
	if d.lookups != nil { // A name that has not logged in has a lookup but no account.
		d.lookups.forget(func(user string, fetchedAt time.Time) bool {
			age := now.Sub(fetchedAt)
			return (ended[user] && age > keepWithoutRole) || (!kept[user] && age > lifetime)
		})
	}
	l := &d.learned
	l.mu.Lock()
	defer l.mu.Unlock()
	l.Passwords = without(l.Passwords, func(name, _ string) bool { return ended[userOf(name)] })
	l.Keys = without(l.Keys, func(name string, _ []byte) bool { return ended[userOf(name)] })
	l.verifiedAt = without(l.verifiedAt, func(name string, _ time.Time) bool { return ended[userOf(name)] })
}

// usersWithSecrets returns the users for whom a secret was looked up or learned.
func (d *Directory) usersWithSecrets() map[string]bool {
	users, learned := map[string]bool{}, d.Learned()
	for name := range learned.Keys {
		users[userOf(name)] = true
	}
	for name := range learned.Passwords {
		users[userOf(name)] = true
	}
	if d.lookups != nil {
		d.lookups.each(func(key lookupKey, s *Secret) { users[key.user] = users[key.user] || s != nil })
	}
	return users
}

// without deletes entries from m. If there were any, it returns a new map, because a map never shrinks.
func without[K comparable, V any](m map[K]V, unwanted func(K, V) bool) map[K]V {
	before := len(m)
	maps.DeleteFunc(m, unwanted)
	if len(m) == before {
		return m
	}
	return maps.Collect(maps.All(m))
}
