package server

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"sync"
	"time"

	"github.com/pgherd/pgherd/internal/auth"
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/pool"
	"github.com/pgherd/pgherd/internal/sleep"
	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/routing"
	"github.com/pgherd/pgherd/server/internal/pgerr"
)

// An administrator shuts a user out with NOLOGIN or a new password, followed by pg_terminate_backend on the
// primary. On PostgreSQL that ends the user's sessions. Here they would go on with other server connections,
// on standbys and in the cache, so accountWatch ends them:
//
//   - A session of a closed role ends when pgherd has no connection of that role to the primary left.
//   - A session whose password is outdated lives as long as its pool has a connection to the primary that was
//     opened before the change. pgherd keeps one open, and all of them until a client has brought the new password.
//     The session ends between transactions when there is none, or when it waits for one that cannot be opened.
//
// As in PostgreSQL, a change to the role alone leaves sessions running, and so does a termination alone.

const (
	accountWatchPeriod = time.Second
	// recheckTimeout limits the lookups for one identity.
	recheckTimeout = 10 * time.Second
	// passwordMemory is how long the state of a password outlives its last session.
	passwordMemory = time.Minute
	// maxOutdatedWait is how long a session with an outdated password may queue in a pool that cannot grow.
	maxOutdatedWait = time.Second
)

// identity is what the sessions have in common that are shut out together.
type identity struct {
	user                 string
	database, serverUser string // database and serverUser are empty in the console.
	proof                auth.Proof
	listens              bool
}

// identity returns false for a session that has not authenticated, and for a replication client, whose own
// backend can be terminated.
func (s *session) identity() (identity, bool) {
	id := identity{user: s.User, proof: s.worker.sessions[s], listens: s.inbox.Subscribed()}
	if s.profile == nil {
		return id, s.authenticated
	}
	id.database, id.serverUser = s.Database, s.serverUser()
	return id, s.authenticated && s.profile.Replication == wire.NoReplication
}

// passwordState is what accountWatch knows about the login of an identity.
type passwordState struct {
	validAt time.Time   // validAt is the last time at which the login is known to have been valid.
	reason  *wire.Error // reason is why the login is no longer valid, or nil.
	seenAt  time.Time

	// The login is checked again when one of these changes.
	version            string
	connected, refused bool
}

// recentLogins has the time of each identity's last login since the last round of accountWatch.
type recentLogins struct {
	mu sync.Mutex // mu guards at.
	at map[identity]time.Time
}

// noteLogin records that the session's password was valid when the connections that exist now were opened.
func (s *session) noteLogin() {
	id, ok := s.identity()
	if !ok {
		return
	}
	r := &s.worker.gates.recentLogins
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.at == nil {
		r.at = map[identity]time.Time{}
	}
	r.at[id] = time.Now()
}

func (r *recentLogins) take() (at map[identity]time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	at, r.at = r.at, nil
	return at
}

// accountWatch keeps the known roles of a cluster current, and ends the sessions that have been shut out.
type accountWatch struct {
	*Server
	passwords map[identity]*passwordState // The keys of passwords do not listen.
	marked    bool                        // marked is set if a worker may have sessions in its outdated map.
}

// watchAccounts runs until ctx ends.
func (s *Server) watchAccounts(ctx context.Context) {
	w := accountWatch{Server: s, passwords: map[identity]*passwordState{}}
	for round := 0; sleep.Period(ctx, accountWatchPeriod); round++ {
		if s.auth.Users().LooksUpRoles() {
			w.runRound(ctx, round)
		} else {
			s.recentLogins.take()
		}
	}
}

func (w *accountWatch) runRound(ctx context.Context, round int) {
	lastID, present, inUse := w.lastSessionID.Load(), map[identity]bool{}, map[string]bool{}
	err := w.eachSession(ctx, func(s *session) {
		if id, ok := s.identity(); ok && !present[id] {
			present[id], inUse[id.user], inUse[cmp.Or(id.serverUser, id.user)] = true, true, true
		}
	})
	if err != nil {
		return // pgherd is stopping.
	}
	for id, at := range w.recentLogins.take() {
		if state := w.passwordOf(id); state.reason == nil && at.After(state.validAt) {
			state.validAt = at
		}
	}
	began, primary := time.Now(), w.cluster.topology.Current().CatalogNode()
	terminated, standings := w.cluster.pools.TakeTerminations(), w.cluster.pools.Standings(primary)
	counts, connected := w.cluster.pools.Connections(), map[string]bool{}
	for k, n := range counts { // The roles are read afterward, so that one that was opened again is not taken for closed.
		inUse[k.User] = inUse[k.User] || n > 0
		connected[k.User] = connected[k.User] || (k.Node == primary && n > 0)
	}
	maps.DeleteFunc(inUse, func(_ string, used bool) bool { return !used })
	admins := w.config().Console.AdminUsers
	for _, user := range admins {
		inUse[user] = true
	}
	w.auth.WatchRoles(ctx, round, inUse)
	defer w.auth.WatchSecrets(ctx, round, admins) // Closed accounts are more urgent.

	closed, outdated := map[identity]*wire.Error{}, map[identity]*wire.Error{}
	for id := range present {
		state, key := w.passwordOf(id), pool.Key{Node: primary, Database: id.database, User: id.serverUser}
		if terminated[id.user] {
			state.version = ""
		}
		if role := w.closedRole(id); role != "" && (!connected[role] || id.listens) { // A listener replaces its connection.
			closed[id] = errRoleClosed(role)
		} else if primary != cluster.NoNode { // Otherwise the session waits for a primary anyway.
			w.recheck(ctx, id, key, standings[key], began)
			if state.reason != nil && !keepOldConnection(id, key, standings, state.validAt) {
				outdated[id] = state.reason
			}
		}
	}
	maps.DeleteFunc(w.passwords, func(_ identity, state *passwordState) bool { return began.Sub(state.seenAt) > passwordMemory })
	w.endSessions(ctx, closed, outdated, lastID)
	w.serveOutdated(ctx, present, standings, primary)
}

// serveOutdated keeps the connections that pgherd has no password to replace, and ends the sessions for which they do not suffice.
func (w *accountWatch) serveOutdated(ctx context.Context, present map[identity]bool, standings map[pool.Key]pool.Standing, primary cluster.NodeID) {
	reasons, irreplaceable := map[identity]*wire.Error{}, map[pool.Key]bool{}
	for id := range present {
		if reason := w.passwordOf(id).reason; reason != nil && id.user == id.serverUser {
			reasons[id], irreplaceable[pool.Key{Database: id.database, User: id.user}] = reason, true
		}
	}
	if len(reasons) == 0 {
		return
	}
	for id := range present {
		refused := standings[pool.Key{Node: primary, Database: id.database, User: id.user}].Refused
		if reasons[id] == nil && id.user == id.serverUser && id.proof.MayBePassword() && !refused {
			delete(irreplaceable, pool.Key{Database: id.database, User: id.user})
		}
	}
	w.cluster.pools.KeepAll(irreplaceable)
	_ = w.eachSession(ctx, func(s *session) { // An error means that pgherd is stopping.
		id, _ := s.identity()
		ex := s.exchange
		if reasons[id] == nil || ex == nil || !ex.leasing.inQueue {
			return
		}
		if ex.meter.Waited(s.now()) >= maxOutdatedWait && s.poolOn(ex.leasing.route.Node).CannotGrow() {
			s.terminate(reasons[id])
		}
	})
}

func (w *accountWatch) passwordOf(id identity) *passwordState {
	id.listens = false
	state := cmp.Or(w.passwords[id], &passwordState{})
	w.passwords[id], state.seenAt = state, time.Now()
	return state
}

// closedRole returns the session's own role or its forced user, if that is NOLOGIN or has been dropped.
func (w *accountWatch) closedRole(id identity) string {
	switch {
	case w.auth.RoleClosed(id.user, id.proof):
		return id.user
	case id.serverUser != "" && w.auth.RoleClosed(id.serverUser, auth.Proof{HadRole: true}):
		return id.serverUser
	}
	return ""
}

// recheck finds out whether the login of an identity is still valid, if there is a reason to doubt the last
// answer. began is the start of the round. After a failure, the next round tries again.
func (w *accountWatch) recheck(ctx context.Context, id identity, key pool.Key, standing pool.Standing, began time.Time) {
	state, version, connected := w.passwordOf(id), w.auth.PasswordVersion(id.user, id.database), !standing.Oldest.IsZero()
	replaced := connected && state.reason == nil && standing.Oldest.After(state.validAt)
	poolChanged := replaced || connected != state.connected || standing.Refused != state.refused
	if poolChanged || version != state.version {
		if time.Since(began) > recheckTimeout {
			state.version = ""
			return
		}
		// The node may know better than the users file, and has rules of its own.
		askNode := id.serverUser != "" && (!connected || standing.Refused) && !w.cluster.pools.Paused(id.database)
		reason, err := w.whyInvalid(ctx, id, key, askNode)
		if err != nil {
			state.version = ""
			return
		}
		state.reason, state.version, state.connected, state.refused = reason, version, connected, standing.Refused
	}
	if state.reason == nil && began.After(state.validAt) {
		state.validAt = began
	}
}

// whyInvalid returns why the login of an identity would no longer succeed, or nil. After an error, that is unknown.
func (w *accountWatch) whyInvalid(ctx context.Context, id identity, key pool.Key, askNode bool) (*wire.Error, error) {
	ctx, cancel := context.WithTimeout(ctx, recheckTimeout)
	defer cancel()
	replaced, err := w.auth.PasswordReplaced(ctx, id.user, id.database, id.proof)
	if replaced {
		return whyPasswordFails(ctx, w.auth, id), nil
	}
	if err != nil || !askNode {
		return nil, err
	}
	switch refusal, answered := errors.AsType[*wire.Error](w.cluster.pools.TryLogin(key)); {
	case !answered:
	case refusal.Code == sqlstate.InvalidPassword && id.user == id.serverUser && id.proof.MayBePassword():
		return whyPasswordFails(ctx, w.auth, id), nil
	case refusal.Code == sqlstate.InvalidAuthorization || refusal.Code == sqlstate.InsufficientPrivilege: // pg_hba.conf or CONNECT no longer admits the role.
		return errRoleClosed(id.serverUser), nil
	}
	return nil, nil
}

// whyPasswordFails tells a new password from a role that has been dropped since the roles were last read. It blocks.
func whyPasswordFails(ctx context.Context, a *auth.Authenticator, id identity) *wire.Error {
	_ = a.Users().LookUpRoles(ctx, id.user) // After an error, the last known state applies.
	role, known := a.Users().ConfirmedRole(id.user)
	if known && id.proof.HadRole && !role.Exists {
		return errRoleClosed(id.user)
	}
	return errPasswordReplaced(id.user)
}

// keepOldConnection reports whether a connection from before validAt lets an identity's sessions live, and keeps
// it open. A session in the console or behind a forced user relies on any connection of its own role.
func keepOldConnection(id identity, own pool.Key, standings map[pool.Key]pool.Standing, validAt time.Time) bool {
	keep := func(s pool.Standing) bool {
		old := !s.Oldest.IsZero() && s.Oldest.Before(validAt)
		if old {
			s.KeepOldest()
		}
		return old
	}
	if id.user == id.serverUser {
		return keep(standings[own])
	}
	kept := false
	for key, s := range standings {
		if key.User == id.user && keep(s) {
			kept = true
		}
	}
	return kept
}

// endSessions ends the sessions that had connected when lastID was the newest: those of closed roles at once, and
// those with outdated logins between transactions.
func (w *accountWatch) endSessions(ctx context.Context, closed, outdated map[identity]*wire.Error, lastID uint64) {
	if len(closed)+len(outdated) == 0 && !w.marked {
		return
	}
	w.marked = len(outdated) > 0
	_ = w.eachWorker(ctx, func(w *worker) { clear(w.outdated) })
	_ = w.eachSession(ctx, func(s *session) { // An error means that pgherd is stopping.
		id, ok := s.identity()
		switch reason := cmp.Or(closed[id], outdated[id]); {
		case !ok || reason == nil || s.id > lastID:
		case s.worker.stopConsole[s] != nil:
			s.logError("client terminated", reason)
			s.worker.stopConsole[s]()
		case closed[id] != nil, s.exchange == nil && s.Tx.Status() == wire.TxIdle:
			s.terminate(reason)
		default:
			s.worker.outdated[s] = reason
		}
	})
}

// outdatedLogin returns the error that ends a session whose login is no longer valid, if its next batch begins a
// transaction, or would take one that has only read to the primary.
func (ex *exchange) outdatedLogin(need routing.Need) error {
	s := ex.session
	if len(s.worker.outdated) == 0 {
		return nil
	}
	between := s.server == nil || (s.Tx.Status() == wire.TxIdle && ex.pipeline.Idle())
	leavesStandby := s.Tx.Movable() && need == routing.Write && s.leasedNode.role != cluster.Primary
	if reason := s.worker.outdated[s]; reason != nil && (between || leavesStandby) {
		s.logError("client terminated", reason)
		s.terminateErr = reason
		return reason
	}
	return nil
}

// handleRefusedLogin is handleAcquireError for a node that has answered. If pgherd lacks the key for a new password, a
// session that has the old one ends, because all its statements would fail. Any other tries once more: the key may have
// arrived with its own login, or with this lookup.
func (l *leaseSearch) handleRefusedLogin(err error) error {
	s := l.session
	if !pool.LacksKey(err) || l.rechecked || s.serverUser() != s.User {
		return pgerr.AsClientError(err)
	}
	l.rechecked = true
	id := identity{user: s.User, database: s.Database, proof: s.worker.sessions[s]}
	var reason *wire.Error
	l.ahead.progress.yielded = true
	l.wait.task.Await(func() {
		ctx, cancel := context.WithTimeout(context.Background(), recheckTimeout)
		defer cancel()
		replaced, _ := s.worker.auth.PasswordReplaced(ctx, id.user, id.database, id.proof) // After an error, it is false.
		if replaced {
			reason = whyPasswordFails(ctx, s.worker.auth, id)
		}
	})
	if reason != nil {
		return reason
	}
	return l.wait.checkInterrupted()
}

// RoleLookupFailure returns the error of the last lookup of roles, or nil, and since when the lookups fail.
func (s *Server) RoleLookupFailure() (since time.Time, err error) {
	return s.auth.Users().RoleLookupFailure()
}

func errRoleClosed(role string) *wire.Error {
	return wire.Fatalf(sqlstate.InvalidAuthorization, "terminating connection because role %q may no longer log in", role)
}

func errPasswordReplaced(role string) *wire.Error {
	return wire.Fatalf(sqlstate.AdminShutdown, "terminating connection because the password of role %q has changed", role).
		WithHint("Connect again with the new password. Setting the same password again counts as a change, " +
			"unless pgherd has it in auth.passwords_dir (the Helm chart's users.passwordSecrets).")
}
