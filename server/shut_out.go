package server

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/pgherd/pgherd/internal/auth"
	"github.com/pgherd/pgherd/internal/auth/users"
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/pool"
	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
)

// An administrator shuts a user out with NOLOGIN or a new password, followed by pg_terminate_backend on the
// primary. On PostgreSQL that ends the user's sessions. Here they would go on with other server connections,
// on standbys and in the cache, so accountWatch ends them:
//
//   - when their role is closed and pgherd has no connection of that role to the primary left, or
//   - when backends of their role have been terminated, and their login would no longer succeed.
//
// As in PostgreSQL, a change to the role alone leaves sessions running, and so does a termination alone.

const (
	accountWatchPeriod = time.Second
	// terminationSpread is how long the backends that one statement terminates may take to end.
	terminationSpread = 250 * time.Millisecond
	// terminationPatience is how long pgherd tries to find out which sessions a termination concerns.
	terminationPatience = 10 * time.Minute
	// recheckTimeout limits the lookups for one termination.
	recheckTimeout = 10 * time.Second
	// maxKeptConnections limits the connections that stay open only so that they can be terminated.
	maxKeptConnections = 20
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
	return id, s.authenticated && !s.conn.Closed()
}

// accountWatch keeps the known roles of a cluster current, and ends the sessions that have been shut out.
type accountWatch struct {
	*Server
	pending []pool.Termination // pending holds the terminations whose consequences are not known yet.
}

// watchAccounts runs until ctx ends.
func (s *Server) watchAccounts(ctx context.Context) {
	w := accountWatch{Server: s}
	tick := time.NewTicker(accountWatchPeriod)
	defer tick.Stop()
	for round := 0; ; round++ {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		terminations := s.cluster.pools.TakeTerminations(time.Now().Add(-terminationSpread))
		if s.auth.Users().LooksUpRoles() {
			w.pending = append(w.pending, terminations...)
			w.runRound(ctx, round)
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
	primary := w.cluster.topology.Current().CatalogNode()
	counts, connected := w.cluster.pools.Connections(), map[string]bool{}
	for k, n := range counts { // The roles are read afterward, so that one that was opened again is not taken for closed.
		inUse[k.User] = inUse[k.User] || n > 0
		connected[k.User] = connected[k.User] || k.Node == primary && n > 0
	}
	maps.DeleteFunc(inUse, func(_ string, used bool) bool { return !used })
	w.auth.WatchRoles(ctx, round, inUse)

	reasons := map[identity]*wire.Error{}
	for id := range present {
		if role := w.closedRole(id); role != "" && (!connected[role] || id.listens) { // A listener replaces its connection.
			reasons[id] = errRoleClosed(role)
		}
	}
	stopAt := time.Now().Add(accountWatchPeriod)
	w.pending = slices.DeleteFunc(w.pending, func(t pool.Termination) bool {
		return time.Now().Before(stopAt) && w.settle(ctx, t, present, reasons)
	})
	w.endSessions(ctx, reasons, lastID)
	w.keepConnections(present, reasons, counts, primary)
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

// settle adds to reasons the sessions that a termination has shut out. It returns false if it must be called again.
func (w *accountWatch) settle(ctx context.Context, t pool.Termination, present map[identity]bool, reasons map[identity]*wire.Error) bool {
	var concerned []identity
	for id := range present {
		if reasons[id] == nil && (id.user == t.User || id.serverUser == t.User) {
			concerned = append(concerned, id)
		}
	}
	switch snap := w.cluster.topology.Current(); {
	case t.Isolated || len(concerned) == 0 || snap.CatalogNode() != t.Node && snap.CatalogNode() != cluster.NoNode:
		return true
	case !snap.OnlyStandbys && snap.WritableNode() != t.Node: // A switchover may have terminated the backends.
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, recheckTimeout)
	defer cancel()
	answer, err := w.auth.Users().LookUpRoles(ctx, t.User)
	switch {
	case err != nil:
	case !answer.Current:
		err = errors.New("the primary does not answer")
	case answer.Started.Differs(t.Started): // A shutdown has ended the backends.
		return true
	default:
		err = w.recheck(ctx, t.Node, concerned, reasons)
	}
	if err != nil && time.Since(t.At) > terminationPatience {
		w.log.Warn("could not find out whether the sessions of a terminated user may continue", "user", users.SanitizeName(t.User), "error", err)
		return true
	}
	return err == nil
}

// recheck adds to reasons the sessions whose login would no longer succeed.
func (w *accountWatch) recheck(ctx context.Context, primary cluster.NodeID, sessions []identity, reasons map[identity]*wire.Error) (unknown error) {
	testLogins := map[pool.Key]error{}
	for _, id := range sessions {
		if role := w.closedRole(id); role != "" {
			reasons[id] = errRoleClosed(role)
			continue
		}
		replaced, err := w.auth.PasswordReplaced(ctx, id.user, id.database, id.proof)
		if unknown = cmp.Or(unknown, err); replaced {
			reasons[id] = errPasswordReplaced(id.user)
		}
		if replaced || id.serverUser == "" {
			continue
		}
		// The node may know better than the users file, and has rules of its own.
		key := pool.Key{Node: primary, Database: id.database, User: id.serverUser}
		if _, tried := testLogins[key]; !tried {
			testLogins[key] = w.cluster.pools.TryLogin(key)
		}
		switch refusal, answered := errors.AsType[*wire.Error](testLogins[key]); {
		case !answered || strings.HasPrefix(refusal.Code, "5") && refusal.Code != sqlstate.NotInPrerequisiteState:
			unknown = cmp.Or(unknown, testLogins[key])
		case refusal.Code == sqlstate.InvalidPassword && id.user == id.serverUser && id.proof.MayBePassword():
			reasons[id] = errPasswordReplaced(id.user)
		case refusal.Code == sqlstate.InvalidAuthorization || refusal.Code == sqlstate.InsufficientPrivilege: // pg_hba.conf or CONNECT no longer admits the role.
			reasons[id] = errRoleClosed(id.serverUser)
		}
	}
	return unknown
}

// endSessions ends the sessions that have a reason and had connected when lastID was the newest.
func (w *accountWatch) endSessions(ctx context.Context, reasons map[identity]*wire.Error, lastID uint64) {
	if len(reasons) == 0 {
		return
	}
	_ = w.eachSession(ctx, func(s *session) { // An error means that pgherd is stopping.
		id, ok := s.identity()
		switch reason := reasons[id]; {
		case !ok || reason == nil || s.id > lastID:
		case s.worker.stopConsole[s] != nil:
			s.logError("client terminated", reason)
			s.worker.stopConsole[s]()
		default:
			s.end(reason)
		}
	})
}

// keepConnections keeps a connection to the primary open for sessions that have logged in with a password. Without
// one, pg_terminate_backend would find nothing, and pgherd could not tell a leaked password from a routine change.
func (w *accountWatch) keepConnections(present map[identity]bool, ended map[identity]*wire.Error, counts map[pool.Key]int, primary cluster.NodeID) {
	if primary == cluster.NoNode || w.draining.Load() {
		return
	}
	wanted := map[pool.Key]bool{}
	for id := range present {
		key := pool.Key{Node: primary, Database: id.database, User: id.serverUser}
		if id.user == id.serverUser && id.proof.MayBePassword() && ended[id] == nil && counts[key] <= 1 {
			wanted[key] = true
		}
	}
	keys := slices.SortedFunc(maps.Keys(wanted), func(a, b pool.Key) int { // The choice must not vary from round to round.
		return cmp.Or(cmp.Compare(a.User, b.User), cmp.Compare(a.Database, b.Database))
	})
	for _, key := range keys[:min(len(keys), maxKeptConnections)] {
		w.cluster.pools.KeepOne(key, w.group.Next())
	}
}

// RoleLookupFailure returns the error of the last lookup of roles, or nil, and since when the lookups fail.
func (s *Server) RoleLookupFailure() (since time.Time, err error) {
	return s.auth.Users().RoleLookupFailure()
}

func errRoleClosed(role string) *wire.Error {
	return wire.Fatalf(sqlstate.InvalidAuthorization, "terminating connection because role %q may no longer log in", role)
}

func errPasswordReplaced(role string) *wire.Error {
	return wire.Fatalf(sqlstate.AdminShutdown, "terminating connection because the password of role %q has changed and its backends were terminated", role).
		WithHint("Connect again with the new password.")
}
