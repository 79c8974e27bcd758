package users

import (
	"context"
	"sync"
	"time"
)

// Lookup finds the secrets of users that are not in users_file.
type Lookup interface {
	// Secret looks up a user. An error says nothing about whether the user exists.
	Secret(ctx context.Context, scope Scope, user string) (LookupResult, error)
}

// LookupResult is what a Lookup has found for a user.
type LookupResult struct {
	Secret  string // Secret has one of pg_authid's formats. It is empty if the user does not exist or has no password.
	NoLogin bool   // NoLogin is set if the role is NOLOGIN.
}

const (
	lookupTimeout = 10 * time.Second
	// maxUnknown limits the cached results for names without a secret. Real users are never evicted for them.
	maxUnknown    = 10000
	minRefetchAge = time.Second // A failed login does not invalidate a result that is younger than minRefetchAge.
)

// lookupKey identifies a lookup. The same name in another scope is another user.
type lookupKey struct {
	scope Scope
	user  string
}

// lookupCache caches the results of a Lookup. Concurrent fetches for the same user share one lookup.
type lookupCache struct {
	lookup Lookup
	ttl    time.Duration
	known  PasswordSource // known may be nil.
	// inherited is Learned.Digests of the old process in a takeover.
	inherited map[Digest][]Digest

	mu      sync.Mutex // mu guards entries and unknown.
	entries map[lookupKey]*cacheEntry
	unknown []lookupKey // unknown has the names that had no secret when they were first looked up.
}

// cacheEntry is the result, or the pending result, of the lookup for one user.
type cacheEntry struct {
	secret    *Secret // secret is nil if no password is accepted. secret and err are set before done is closed.
	previous  *Secret // previous is the result of the lookup before.
	err       error
	done      chan struct{} // done is closed when the lookup has finished.
	fetchedAt time.Time     // fetchedAt is when the lookup finished. lookupCache.mu guards it.
	stale     bool          // stale forces a new lookup. lookupCache.mu guards it.
	outdated  bool          // outdated is set if the role has changed since the last successful lookup. lookupCache.mu guards it.
}

func newLookupCache(l Lookup, ttl time.Duration) *lookupCache {
	return &lookupCache{lookup: l, ttl: ttl, entries: map[lookupKey]*cacheEntry{}}
}

// cached returns the user's secret if the cache has a fresh result.
func (l *lookupCache) cached(key lookupKey, now time.Time) (s *Secret, known bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	a := l.entries[key]
	if a == nil || !l.isFresh(a, now) {
		return nil, false
	}
	return a.secret, true
}

func (l *lookupCache) isFresh(a *cacheEntry, now time.Time) bool {
	return !a.pending() && a.err == nil && !a.stale && now.Sub(a.fetchedAt) < l.ttl
}

func (e *cacheEntry) pending() bool { return e.fetchedAt.IsZero() }

// fetch looks up a user, or waits for a lookup of the same user that is in progress. If the lookup fails, it
// returns the last known secret together with the error.
func (l *lookupCache) fetch(ctx context.Context, key lookupKey) (*Secret, error) {
	a, previous := l.joinOrStart(key)
	if previous != nil {
		l.run(ctx, key, a, previous.secret)
	}
	select {
	case <-a.done:
		return a.secret, a.err
	case <-ctx.Done():
		return a.previous, ctx.Err()
	}
}

// joinOrStart returns the entry to wait for. If before is not nil, the caller must run the lookup, and
// before is the previous entry or an empty one.
func (l *lookupCache) joinOrStart(key lookupKey) (a, before *cacheEntry) {
	l.mu.Lock()
	defer l.mu.Unlock()
	a = l.entries[key]
	if a != nil && (a.pending() || l.isFresh(a, time.Now())) {
		return a, nil
	}
	before = a
	if before == nil {
		before = &cacheEntry{}
	}
	a = &cacheEntry{previous: before.secret, outdated: before.outdated, done: make(chan struct{})}
	l.entries[key] = a
	return a, before
}

// run performs the lookup and completes a. After an error, the previous secret stays cached as stale.
func (l *lookupCache) run(ctx context.Context, key lookupKey, a *cacheEntry, before *Secret) {
	found, err := l.lookup.Secret(ctx, key.scope, key.user)
	a.secret, a.err = before, err
	if err == nil {
		a.secret = l.toSecret(key.user, found, before)
	}
	l.mu.Lock()
	a.fetchedAt = time.Now()
	a.outdated = a.outdated && (err != nil || a.stale)
	if err != nil && before != nil {
		l.entries[key] = &cacheEntry{secret: before, fetchedAt: a.fetchedAt, stale: true, outdated: a.outdated}
	} else if a.secret == nil {
		l.noteUnknown(key)
	}
	l.mu.Unlock()
	close(a.done)
}

// refresh looks up a user without making other logins wait for the result, so that its short deadline
// cannot fail them.
func (l *lookupCache) refresh(ctx context.Context, key lookupKey) (*Secret, error) {
	found, err := l.lookup.Secret(ctx, key.scope, key.user)
	if err != nil {
		return nil, err
	}
	secret := l.toSecret(key.user, found, l.last(key))
	l.mu.Lock()
	defer l.mu.Unlock()
	switch known := l.entries[key]; {
	case known == nil:
	case known.pending():
		return secret, nil
	case secret.isSame(known.secret): // Another lookup was faster, and a login may have left its key there.
		secret = known.secret
	}
	a := &cacheEntry{secret: secret, fetchedAt: time.Now(), done: make(chan struct{})}
	close(a.done)
	l.entries[key] = a
	return a.secret, nil
}

// last returns the secret that the last finished lookup has found, or nil.
func (l *lookupCache) last(key lookupKey) *Secret {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch a := l.entries[key]; {
	case a == nil:
		return nil
	case a.pending():
		return a.previous
	default:
		return a.secret
	}
}

// invalidateUnlessRecent makes the next login look the user up again, unless the result is younger than
// minRefetchAge. The limit keeps password guessing from loading the nodes.
func (l *lookupCache) invalidateUnlessRecent(key lookupKey, now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if a := l.entries[key]; a != nil && !a.pending() && now.Sub(a.fetchedAt) > minRefetchAge {
		a.stale = true
	}
}

// invalidate makes the next login look the user up again, whatever the age of the result.
func (l *lookupCache) invalidate(key lookupKey) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if a := l.entries[key]; a != nil && !a.pending() {
		a.stale = true
	}
}

// invalidateUsers is invalidate for several users, in all scopes.
func (l *lookupCache) invalidateUsers(users map[string]bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for key, a := range l.entries {
		if users[key.user] { // A pending lookup may have read the role before the change.
			a.stale, a.outdated = true, true
		}
	}
}

// forget removes the finished lookups for which unwanted returns true.
func (l *lookupCache) forget(unwanted func(user string, fetchedAt time.Time) bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.entries = without(l.entries, func(key lookupKey, a *cacheEntry) bool { return !a.pending() && unwanted(key.user, a.fetchedAt) })
	if len(l.entries) == 0 {
		l.unknown = nil
	}
}

// each calls f for every user whose lookup has finished.
func (l *lookupCache) each(f func(key lookupKey, s *Secret)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for key, a := range l.entries {
		if !a.pending() {
			f(key, a.secret)
		}
	}
}

// noteUnknown keeps invented names from filling the memory. Entries with a secret stay until
// Directory.Forget removes them, because open sessions need their keys.
func (l *lookupCache) noteUnknown(key lookupKey) {
	if len(l.unknown) == maxUnknown {
		for _, name := range l.unknown {
			if a := l.entries[name]; a != nil && !a.pending() && a.secret == nil && name != key {
				delete(l.entries, name)
			}
		}
		l.unknown = nil
	}
	l.unknown = append(l.unknown, key)
}
