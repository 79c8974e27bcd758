package pool

import (
	"context"
	"errors"
	"maps"
	"strings"
	"sync"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/wire"
)

// Account is a database and a user, named as on the nodes.
type Account struct{ Database, User string }

// AccountState is the state of an account on the primary. The zero value means that it is unknown.
type AccountState struct {
	// Fingerprint changes whenever a new connection may be treated differently: refused, given other
	// settings, or logged in as another role of the same name.
	Fingerprint string

	// RoleClosed and DatabaseClosed are set if CONNECTION LIMIT 0 applies to the account.
	RoleClosed, DatabaseClosed bool

	NoRole, NoDatabase bool // NoRole and NoDatabase are set if the role or the database does not exist.
}

func (d AccountState) unknown() bool { return d.Fingerprint == "" }

// AccountSource queries the primary for the state of accounts.
type AccountSource interface {
	// Describe returns an AccountState for each account, in the same order.
	Describe(ctx context.Context, accounts []Account) ([]AccountState, error)
	// Values returns the values that parameters have for an account without its own settings.
	Values(ctx context.Context, names []string) (map[string]string, error)
	// Disconnect closes the source's connection if it is to the given node.
	Disconnect(node cluster.NodeID)
	Close()
}

const (
	stateMaxAge = 2 * time.Millisecond // stateMaxAge is how long a cached AccountState is trusted.
	// burstStateMaxAge replaces stateMaxAge during a burst of logins, which limits the primary to 20
	// queries a second.
	burstStateMaxAge    = 25 * stateMaxAge
	burstThreshold      = 10              // burstThreshold is the number of rapid queries that make a burst.
	accountQueryTimeout = time.Second     // accountQueryTimeout is the timeout of a query to the AccountSource.
	accountRetryDelay   = 5 * time.Second // accountRetryDelay is the pause after a failed query.
)

// accountCache caches the state of the accounts that clients have logged in to.
type accountCache struct {
	mu            sync.Mutex // mu guards the fields below, up to sourceMu.
	known         map[Account]*accountEntry
	nextBatch     *accountBatch // nextBatch collects the accounts for the next query. It is nil if there are none.
	invalidatedAt time.Time     // invalidatedAt makes all states that were queried earlier stale.
	retryAt       time.Time     // retryAt is the earliest time of the next query after a failure.
	// rateHorizon detects bursts. It is the time at which the queries so far would end if they were
	// burstStateMaxAge apart.
	rateHorizon time.Time
	defaults    map[string]string

	sourceMu sync.Mutex // sourceMu is held during calls to the AccountSource.

	terminations terminations
}

type accountEntry struct {
	pooled   AccountState // pooled is the state at or before the time when the pooled connections were opened.
	latest   AccountState // latest is the most recently queried state.
	latestAt time.Time

	refreshMu     sync.Mutex // refreshMu is held during a test login for the account.
	loginErr      error      // loginErr is the result of the last test login, made in state loginErrState.
	loginErrState AccountState
	loginErrUntil time.Time // loginErrUntil is when loginErr expires.
}

// accountBatch is one query for the states of several accounts.
type accountBatch struct {
	accounts []Account
	states   map[Account]AccountState
	done     chan struct{}
}

// InvalidateAccounts marks all cached account states as stale. It is called when a client may have
// changed an account.
func (p *Pools) InvalidateAccounts() {
	p.accounts.mu.Lock()
	defer p.accounts.mu.Unlock()
	p.accounts.invalidatedAt = time.Now()
}

// KnowsAccount reports whether the account is in the cache, which it enters after its first login. It
// returns true if accounts are not watched.
func (p *Pools) KnowsAccount(a Account) bool {
	if p.accountSource == nil {
		return true
	}
	p.accounts.mu.Lock()
	defer p.accounts.mu.Unlock()
	return p.accounts.known[a] != nil
}

// CachedAccountState returns the most recently queried state of an account. It does not block.
func (p *Pools) CachedAccountState(a Account) AccountState {
	p.accounts.mu.Lock()
	defer p.accounts.mu.Unlock()
	if known := p.accounts.known[a]; known != nil {
		return known.latest
	}
	return AccountState{}
}

// AccountUpToDate reports whether a login can skip querying the account's state. That is the case if
// the cached state is fresh and the pooled connections were opened in that state, or if queries are
// suspended after a failure.
func (p *Pools) AccountUpToDate(a Account) bool {
	if p.accountSource == nil {
		return true
	}
	p.accounts.mu.Lock()
	defer p.accounts.mu.Unlock()
	known := p.accounts.known[a]
	now := time.Now()
	return known != nil && (known.latest == known.pooled && p.accounts.freshLocked(known, now) || now.Before(p.accounts.retryAt))
}

func (s *accountCache) freshLocked(a *accountEntry, now time.Time) bool {
	maxAge := stateMaxAge
	if s.rateHorizon.Sub(now) > burstThreshold*burstStateMaxAge {
		maxAge = burstStateMaxAge
	}
	return now.Sub(a.latestAt) < maxAge && a.latestAt.After(s.invalidatedAt)
}

// countQueryLocked records a query for burst detection.
func (s *accountCache) countQueryLocked(now time.Time) {
	if s.rateHorizon.Before(now) {
		s.rateHorizon = now
	}
	s.rateHorizon = s.rateHorizon.Add(burstStateMaxAge)
}

// AccountChanged reports whether a new connection for the account may be treated differently from the
// pooled connections. It blocks.
func (p *Pools) AccountChanged(a Account) bool {
	state := p.accountState(a)
	s := &p.accounts
	s.mu.Lock()
	defer s.mu.Unlock()
	known := s.known[a]
	switch {
	case known == nil: // If the state is unknown, any state that is queried later counts as a change.
		s.known[a] = &accountEntry{pooled: state, latest: state, latestAt: time.Now()}
		return false
	case state.unknown():
		return false
	}
	return known.pooled != state
}

// accountState returns the account's state from the cache if it is fresh, and otherwise queries the
// primary. It returns the zero state if the primary does not answer.
func (p *Pools) accountState(a Account) AccountState {
	s := &p.accounts
	s.mu.Lock()
	now := time.Now()
	if known := s.known[a]; known != nil && s.freshLocked(known, now) {
		defer s.mu.Unlock()
		return known.latest
	}
	if now.Before(s.retryAt) {
		s.mu.Unlock()
		return AccountState{}
	}
	q := s.nextBatch
	first := q == nil
	if first {
		q = &accountBatch{done: make(chan struct{})}
		s.nextBatch = q
	}
	q.accounts = append(q.accounts, a)
	s.mu.Unlock()
	if first {
		p.runBatch(q)
	}
	<-q.done
	return q.states[a]
}

// runBatch waits for the previous query to finish, and then queries all accounts that were added to q
// in the meantime.
func (p *Pools) runBatch(q *accountBatch) {
	s := &p.accounts
	s.sourceMu.Lock()
	defer s.sourceMu.Unlock()
	began := time.Now()
	s.mu.Lock()
	s.nextBatch = nil
	s.countQueryLocked(began)
	s.mu.Unlock()
	ctx, cancel := context.WithTimeout(p.ctx, accountQueryTimeout)
	defer cancel()
	states, err := p.accountSource.Describe(ctx, q.accounts)
	s.mu.Lock()
	defer s.mu.Unlock()
	defer close(q.done)
	if err != nil {
		if !errors.Is(err, errNoPrimary) { // A missing primary is reported elsewhere, and costs no time.
			s.retryAt = time.Now().Add(accountRetryDelay)
			p.log.Warn("could not query the primary for changes to roles and databases", "error", err)
		}
		return
	}
	q.states = map[Account]AccountState{}
	for i, state := range states {
		q.states[q.accounts[i]] = state
		if known := s.known[q.accounts[i]]; known != nil {
			known.latest, known.latestAt = state, began
		}
	}
}

// RefreshAccount tests whether the node of k still accepts logins for account a, which has changed. k
// must be one of the account's pools. If the node rejects the login, RefreshAccount returns the node's
// error and keeps the pooled connections for the existing sessions. Otherwise it replaces them. It
// blocks.
func (p *Pools) RefreshAccount(k Key, a Account) error {
	state := p.accountState(a)
	s := &p.accounts
	s.mu.Lock()
	known := s.known[a]
	s.mu.Unlock()
	if known == nil || state.unknown() {
		return nil
	}
	known.refreshMu.Lock() // One test login serves all concurrent clients.
	defer known.refreshMu.Unlock()
	s.mu.Lock()
	upToDate, loginErr := known.pooled == state, known.loginErr
	if known.loginErrState != state || time.Now().After(known.loginErrUntil) {
		loginErr = nil
	}
	s.mu.Unlock()
	if upToDate || loginErr != nil {
		return loginErr
	}
	err := p.reconnectAccount(k)
	s.mu.Lock()
	defer s.mu.Unlock()
	known.loginErr, known.loginErrState = err, state
	known.loginErrUntil = time.Now().Add(min(p.config().LoginRetry, time.Second))
	if err == nil {
		known.pooled = state
	}
	return err
}

// reconnectAccount replaces an account's pooled connections, unless the node rejects a test login.
func (p *Pools) reconnectAccount(k Key) error {
	ctx, cancel := context.WithTimeout(p.ctx, p.config().ConnectTimeout)
	defer cancel()
	in, err := p.login(ctx, k)
	var serverErr *wire.Error
	switch {
	case errors.As(err, &serverErr) && !strings.HasPrefix(serverErr.Code, "53") && !isUnreachable(err):
		return err
	case err == nil:
		p.loadDefaults(ctx, k, in.roleDefaults)
		p.setLoginParams(k, in, true)
		in.close()
	}
	for _, pool := range p.ofDatabase(k.Database) {
		if pool.key.User == k.User {
			pool.invalidate()
		}
	}
	return nil
}

// loadDefaults queries the server-wide values of the parameters for which the account has gained a
// default. Sessions that started before the change keep using those values.
func (p *Pools) loadDefaults(ctx context.Context, k Key, roleDefaults Settings) {
	var names []string
	before := p.BaseSettings(k.Database, k.User).RoleDefaults()
	for _, e := range roleDefaults.List() {
		if _, had := before.Lookup(e.Name); !had && e.Name != "" {
			names = append(names, e.Name)
		}
	}
	if len(names) == 0 {
		return
	}
	s := &p.accounts
	s.sourceMu.Lock()
	values, err := p.accountSource.Values(ctx, names)
	s.sourceMu.Unlock()
	if err != nil {
		p.log.Warn("could not query the primary for its default settings", "error", err)
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.Copy(s.defaults, values)
}

// DefaultValue returns the value that a parameter has for an account without its own settings, if that
// value is known.
func (p *Pools) DefaultValue(name string) (string, bool) {
	p.accounts.mu.Lock()
	defer p.accounts.mu.Unlock()
	value, known := p.accounts.defaults[name]
	return value, known
}
