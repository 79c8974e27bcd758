package users

import (
	"bytes"
	"crypto/sha256"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/pgherd/pgherd/internal/wire"
)

// Learned holds the credentials that logins have revealed, by user: SCRAM client keys, and passwords
// that an LDAP server or a node has verified. They give access to the nodes, so they are passed only in
// memory, to the new process in a takeover. A name that is valid in only one database has the form of
// nameIn.
type Learned struct {
	Keys      map[string][]byte
	Passwords map[string]string
	// Digests has the Secret.Digests of each secret that was looked up, by the digest of its text. The new process may
	// know more or fewer passwords, and must still recognize the sessions' logins.
	Digests map[Digest][]Digest
}

// learnedStore holds the credentials that are not stored in a Secret: verified passwords, and keys
// inherited from the old process.
type learnedStore struct {
	mu sync.Mutex // mu guards the following fields.
	Learned
	verifiedAt map[string]time.Time // verifiedAt is when a node last accepted an entry of Passwords.
}

// nameIn returns the name of a user of one database. No user name contains the separator.
func nameIn(database, user string) string { return user + "\x00" + database }

// userOf returns the user of a name in Learned.
func userOf(name string) string {
	user, _, _ := strings.Cut(name, "\x00")
	return user
}

// learnedName returns the name under which a takeover passes on the client key of a user.
func (k lookupKey) learnedName() string {
	if k.scope.Database == "" {
		return k.user
	}
	return nameIn(k.scope.Database, k.user)
}

// RememberPassword stores a password that an external service, such as LDAP, has verified for the user.
func (d *Directory) RememberPassword(user, password string) {
	d.roles.use(userOf(user), time.Now())
	d.learned.mu.Lock()
	defer d.learned.mu.Unlock()
	if d.learned.Passwords == nil {
		d.learned.Passwords = map[string]string{}
	}
	d.learned.Passwords[user] = password
}

// RememberedPassword returns the password that RememberPassword has last stored.
func (d *Directory) RememberedPassword(user string) (password string, ok bool) {
	d.learned.mu.Lock()
	defer d.learned.mu.Unlock()
	password, ok = d.learned.Passwords[user]
	return password, ok
}

// Learned returns a copy of all learned credentials.
func (d *Directory) Learned() Learned {
	d.learned.mu.Lock()
	all := Learned{Keys: map[string][]byte{}, Passwords: maps.Clone(d.learned.Passwords), Digests: map[Digest][]Digest{}}
	maps.Copy(all.Keys, d.learned.Keys)
	d.learned.mu.Unlock()
	add := func(user string, s *Secret) {
		if s != nil && s.key.Load() != nil {
			all.Keys[user] = *s.key.Load()
		}
	}
	for user, s := range d.file.Load().secrets {
		add(user, s)
	}
	if d.lookups != nil {
		maps.Copy(all.Digests, d.lookups.inherited)
		d.lookups.each(func(key lookupKey, s *Secret) {
			add(key.learnedName(), s)
			if s != nil {
				all.Digests[s.textDigest()] = distinct(s.Digests())
			}
		})
	}
	return all
}

func distinct(digests []Digest) []Digest {
	slices.SortFunc(digests, func(a, b Digest) int { return bytes.Compare(a[:], b[:]) })
	return slices.Compact(digests)
}

// Inherit installs the credentials that the old process had learned. It must be called before the first
// client connects.
func (d *Directory) Inherit(all Learned) {
	d.learned.Learned = all
	if d.lookups != nil {
		d.lookups.inherited = all.Digests
	}
	d.roles.mu.Lock()
	defer d.roles.mu.Unlock()
	for name := range all.Keys {
		d.roles.useLocked(userOf(name), time.Now()).inherited = true
	}
	for name := range all.Passwords {
		d.roles.useLocked(userOf(name), time.Now())
	}
}

// applyInheritedKey gives s the key that was inherited for its user, if the key matches the verifier of
// s.
func (d *Directory) applyInheritedKey(user string, s *Secret) {
	if s.kind != SCRAM || s.key.Load() != nil {
		return
	}
	scoped, _ := d.lookupKey(user)
	d.learned.mu.Lock()
	defer d.learned.mu.Unlock()
	for _, name := range []string{scoped.learnedName(), user} {
		if key, ok := d.learned.Keys[name]; ok && keyMatchesVerifier(key, s.verifier.Load()) {
			s.RememberKey(key)
		}
	}
}

func keyMatchesVerifier(key []byte, v *wire.Verifier) bool {
	stored := sha256.Sum256(key)
	return string(stored[:]) == string(v.StoredKey)
}
