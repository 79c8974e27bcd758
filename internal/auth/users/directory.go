package users

import (
	"context"
	"crypto/rand"
	"runtime"
	"sync/atomic"
	"time"

	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/wire"
)

// Directory holds the secrets of the users in users_file and of those that a Lookup finds. It is safe
// for concurrent use.
//
// The Directory that New returns serves logins that lead to no database, such as those to the console.
// In returns the one for a database.
type Directory struct {
	*store
	database string // database is the name that the client asks for, or "".
}

// store is what the Directories of all databases share.
type store struct {
	seed        []byte // seed is the random seed for mock secrets.
	iterations  int    // iterations is the SCRAM iteration count for mock secrets and cleartext passwords.
	file        atomic.Pointer[userList]
	lookups     *lookupCache // lookups is nil if there is no Lookup.
	scopes      scopeRules
	pbkdf2Slots *Slots // pbkdf2Slots limits the PBKDF2 computations in progress.

	learned learnedStore
	roles   roleTable
}

// userList holds the contents of users_file.
type userList struct {
	secrets    map[string]*Secret // secrets has a nil value for a user that cannot log in with any password.
	commonKind Kind               // commonKind is the most frequent kind of secret, which mock secrets imitate.
}

// New returns a Directory with the secrets that config.LoadUsers has read. iterations is
// auth.scram_iterations.
func New(secrets map[string]config.Secret, iterations int) *Directory {
	u := &Directory{store: &store{seed: make([]byte, 32), iterations: iterations, pbkdf2Slots: NewSlots(max(1, runtime.NumCPU()/2), max(1, runtime.NumCPU()/4))}}
	u.roles.accounts, u.roles.wake = map[string]*account{}, make(chan struct{}, 1)
	_, _ = rand.Read(u.seed) // rand.Read never fails.
	u.file.Store(&userList{})
	u.Replace(secrets)
	return u
}

// Replace replaces all secrets from users_file. A secret that has not changed keeps its derived
// verifier and its remembered key.
func (d *Directory) Replace(secrets map[string]config.Secret) {
	before := d.file.Load().secrets
	list := &userList{secrets: make(map[string]*Secret, len(secrets))}
	var count [Plain + 1]int
	for name, given := range secrets {
		s := before[name]
		if s == nil || s.text != given.Reveal() {
			s = newSecret(given.Reveal())
		}
		list.secrets[name] = s
		if s != nil {
			count[s.kind]++
		}
	}
	for kind := range count {
		if count[kind] > count[list.commonKind] {
			list.commonKind = Kind(kind)
		}
	}
	d.file.Store(list)
}

// ListedCount returns the number of users in users_file.
func (d *Directory) ListedCount() int { return len(d.file.Load().secrets) }

// Listed returns the secret of a user in users_file. ok is false if the file does not list the user.
func (d *Directory) Listed(user string) (s *Secret, ok bool) {
	s, ok = d.file.Load().secrets[user]
	return s, ok
}

// UsesLookup reports whether a user's secret comes from the Lookup.
func (d *Directory) UsesLookup(user string) bool {
	_, ok := d.lookupKey(user)
	return ok
}

// Caches reports whether a login of the user may be decided by a cached answer of the nodes, which
// Invalidate discards.
func (d *Directory) Caches(user string) bool { return d.UsesLookup(user) || d.hasVerified(user) }

// FindCached returns a user's secret without running a lookup. A nil secret accepts no password. If
// known is false, the caller must use Fetch.
func (d *Directory) FindCached(user string) (s *Secret, known bool) {
	if key, ok := d.lookupKey(user); ok {
		return d.lookups.cached(key, time.Now())
	}
	s, _ = d.Listed(user)
	return s, true
}

// Fetch is like FindCached, but runs a lookup if necessary and waits until ctx ends. An error comes
// from the Lookup and says nothing about whether the user exists. The last known secret may come with it.
func (d *Directory) Fetch(ctx context.Context, user string) (*Secret, error) {
	if key, ok := d.lookupKey(user); ok {
		return d.lookups.fetch(ctx, key)
	}
	s, _ := d.Listed(user)
	return s, nil
}

// Refresh is like Fetch, but looks the user up again although a result is cached. If that fails, the
// cached result stays valid.
func (d *Directory) Refresh(ctx context.Context, user string) (*Secret, error) {
	if key, ok := d.lookupKey(user); ok {
		return d.lookups.refresh(ctx, key)
	}
	return d.Fetch(ctx, user)
}

// NoteFailedLogin records a failed login. The password may have been changed, so the next login looks
// the user up again, unless the cached result is very recent.
func (d *Directory) NoteFailedLogin(user string, now time.Time) {
	if key, ok := d.lookupKey(user); ok {
		d.lookups.invalidateUnlessRecent(key, now)
	}
}

// Invalidate records that the user's password may have changed, so that the next login asks the nodes
// again.
func (d *Directory) Invalidate(user string) {
	d.expireVerified(user)
	if key, ok := d.lookupKey(user); ok {
		d.lookups.invalidate(key)
	}
}

// MockSecret returns the secret against which an unknown user is checked. No password matches it. It
// has the kind that most users have, and is the same for every login with that name.
func (d *Directory) MockSecret(user string) *Secret {
	return mockSecret(d.file.Load().commonKind, user, d.seed, d.iterations)
}

// DeriveVerifier computes the SCRAM verifier of a user's secret if that is a cleartext password. It blocks.
// The error says what is wrong with the password.
func (d *Directory) DeriveVerifier(user string, s *Secret) (err error) {
	d.RunPBKDF2(user, func() { err = s.derive(d.iterations) })
	return err
}

// RunPBKDF2 runs f, which computes PBKDF2 for a user, once a slot is free. This limits such work to half of
// the CPUs, and the users take turns. It blocks.
func (d *Directory) RunPBKDF2(user string, f func()) {
	release, _ := d.pbkdf2Slots.Acquire(context.Background(), user) // The context never ends.
	defer release()
	f()
}

// secretForNode fetches a user's secret for a connection to a node, which checks it anyway. If the lookup
// fails, it therefore returns the last known secret. It returns nil if there is none.
func (d *Directory) secretForNode(user string) *Secret {
	ctx, cancel := context.WithTimeout(context.Background(), lookupTimeout)
	defer cancel()
	s, _ := d.Fetch(ctx, user)
	return s
}

// ServerSecret returns the cleartext password or md5 hash with which user can log in to the nodes.
func (d *Directory) ServerSecret(user string) (string, bool) {
	if password, ok := d.VerifiedPassword(user); ok {
		return password, true
	}
	s := d.secretForNode(user)
	if s != nil && s.password != "" {
		return s.password, true
	}
	if s == nil || s.kind == SCRAM {
		return d.RememberedPassword(user)
	}
	return s.text, true
}

// ServerKeys returns the SCRAM keys from the user's own login to pgherd, if they match the node's salt
// and iteration count.
func (d *Directory) ServerKeys(user string, salt []byte, iterations int) (k wire.ClientKeys, ok bool) {
	if s := d.secretForNode(user); s != nil {
		d.applyInheritedKey(user, s)
		return s.keys(salt, iterations)
	}
	return k, false
}

// SecretFor is ServerSecret for a database. It implements pool.Secrets.
func (d *Directory) SecretFor(database, user string) (string, bool) {
	return d.In(database).ServerSecret(user)
}

// KeysFor is ServerKeys for a database. It implements pool.Secrets.
func (d *Directory) KeysFor(database, user string, salt []byte, iterations int) (wire.ClientKeys, bool) {
	return d.In(database).ServerKeys(user, salt, iterations)
}
