package auth

import (
	"context"
	"time"
)

const (
	// unchangedRoleAge is how old the state of a role may be if the caller has seen that the role is unchanged.
	unchangedRoleAge = 2 * time.Second
	// sameLoginAge is how long one login relies on its own lookup. A client may take long to send its password.
	sameLoginAge = 100 * time.Millisecond
)

// checkRole applies NOLOGIN and VALID UNTIL of the role with the user's name, if there is one. If the lookup
// fails or is slow, the last known state applies.
//
// If nothing is known, a client of a forced user waits, because nothing else would check its role. Any other
// client of a database is checked by the node that it logs in to, and the console must stay usable in an outage.
func (a *attempt) checkRole() error {
	if a.SkipRoleLookup {
		return nil
	}
	a.refreshRole()
	role, checkedAt := a.users.KnownRole(a.User)
	if checkedAt.IsZero() && a.Forced && a.users.LooksUpRoles() {
		err := a.lookUpOnNodes(func(ctx context.Context) error { return a.users.LookUpRoles(ctx, a.User) })
		if err != nil {
			return errLookup(err)
		}
		role, _ = a.users.KnownRole(a.User)
	}
	switch {
	case role.Expired(time.Now()) && a.proof.Source == bySecret:
		return errWrongPassword(a.User, "the password has expired")
	case role.NoLogin:
		return errNoLogin(a.User)
	}
	a.proof.HadRole = role.Exists
	return nil
}

// refreshRole tries to update the known state of the user's role.
func (a *attempt) refreshRole() {
	if a.SkipRoleLookup || !a.users.LooksUpRoles() || time.Since(a.roleRefreshedAt) < sameLoginAge {
		return
	}
	role, checkedAt := a.users.KnownRole(a.User)
	open := !role.NoLogin && !role.Expired(time.Now())
	if open && time.Since(checkedAt) < unchangedRoleAge && a.Unchanged != nil && a.Unchanged() {
		return
	}
	a.client.Await(func() { _ = a.users.RefreshRole(a.User) }) // WatchRoles logs failures.
	a.roleRefreshedAt = time.Now()
}

const (
	// Up to maxAlwaysWatched roles are looked up in each round. Of more roles, those without sessions are looked
	// up in one of idleRounds.
	maxAlwaysWatched = 500
	idleRounds       = 10
)

// WatchRoles does one round of the work that keeps the known roles current, and forgets the accounts that are
// gone or unused. It should be called once a second, with the users that have sessions or server connections. It
// blocks.
func (a *Authenticator) WatchRoles(ctx context.Context, round int, inUse map[string]bool) {
	var watched []string
	if all := a.users.Accounts(); len(all) <= maxAlwaysWatched || round%idleRounds == 0 {
		watched = all
	}
	for user := range inUse {
		watched = append(watched, user)
	}
	if len(watched) > 0 {
		err := a.users.LookUpRoles(ctx, watched...)
		if failing := err != nil; a.roleLookupsFail.Swap(failing) != failing && failing && ctx.Err() == nil {
			a.log.Warn("could not look up roles; their last known state applies", "error", err)
		}
	}
	if round%idleRounds == 0 {
		now := time.Now()
		a.users.Forget(inUse, now)
		a.failures.forget(now)
		a.verifications.forget(now)
	}
}

const (
	// watchSecretsTimeout is short, because the next round of WatchRoles waits.
	watchSecretsTimeout = time.Second
	// brokenQueryRounds is the pause after an error in auth.query, which is logged each time.
	brokenQueryRounds = 60
)

// WatchSecrets keeps the secrets of the console's administrators known, so that they can log in for the first time while
// no node answers. It follows a call of WatchRoles that counts them as in use. It blocks.
func (a *Authenticator) WatchSecrets(ctx context.Context, round int, admins []string) {
	if a.roleLookupsFail.Load() || int64(round) < a.nextSecretRound.Load() {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, watchSecretsTimeout)
	defer cancel()
	for _, user := range admins {
		if err := a.users.KeepSecretKnown(ctx, user); err != nil && !unavailable(err) {
			a.nextSecretRound.Store(int64(round + brokenQueryRounds))
		}
	}
}
