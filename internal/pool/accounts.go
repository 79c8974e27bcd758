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

// Account and AccountState are shared with the AccountSource.
type (
	Account      = cluster.Account
	AccountState = cluster.AccountState
)

// AccountSource asks the primary about accounts. It is safe for concurrent use, and reports its own failures.
type AccountSource interface {
	// Describe returns an AccountState for each account, in the same order.
	Describe(ctx context.Context, accounts []Account) ([]AccountState, error)
	// Values returns the values that parameters have for an account without its own settings.
	Values(ctx context.Context, names []string) (map[string]string, error)
}

const (
	stateMaxAge = 2 * time.Millisecond // stateMaxAge is how long a cached AccountState is trusted.
	// burstStateMaxAge replaces stateMaxAge during a burst of logins, which limits the primary to 20
	// queries a second.
	burstStateMaxAge    = 25 * stateMaxAge
	burstThreshold      = 10          // burstThreshold is the number of rapid queries that make a burst.
	accountQueryTimeout = time.Second // accountQueryTimeout is the timeout of a query to the AccountSource.
)

// accountCache caches the state of the accounts that clients have logged in to.
type accountCache struct {
	mu            sync.Mutex // mu guards the fields below.
	known         map[Account]*accountEntry
	invalidatedAt time.Time // invalidatedAt makes all states that were queried earlier stale.
	// rateHorizon detects bursts. It is the time at which the queries so far would end if they were
	// burstStateMaxAge apart.
	rateHorizon time.Time
	countedAt   time.Time // countedAt is when the last query began that counts toward rateHorizon.
	defaults    map[string]string
	adopts      bool // adopts is set if sessions may have opened connections without a login to this process.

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

// InvalidateAccounts marks all cached account states as stale. It is called when a client may have
// changed an account.
func (p *Pools) InvalidateAccounts() {
	p.accounts.mu.Lock()
	defer p.accounts.mu.Unlock()
	p.accounts.invalidatedAt = time.Now()
}

// ExpectAdoptedSessions makes each account's first login test whether the node still admits it, because the pooled
// connections may be older than a change.
func (p *Pools) ExpectAdoptedSessions() {
	p.accounts.mu.Lock()
	defer p.accounts.mu.Unlock()
	p.accounts.adopts = true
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
// the cached state is fresh and the pooled connections were opened in that state.
func (p *Pools) AccountUpToDate(a Account) bool {
	if p.accountSource == nil {
		return true
	}
	p.accounts.mu.Lock()
	defer p.accounts.mu.Unlock()
	known := p.accounts.known[a]
	return known != nil && known.latest == known.pooled && p.accounts.freshLocked(known, time.Now())
}

func (c *accountCache) freshLocked(a *accountEntry, now time.Time) bool {
	maxAge := stateMaxAge
	if c.rateHorizon.Sub(now) > burstThreshold*burstStateMaxAge {
		maxAge = burstStateMaxAge
	}
	return now.Sub(a.latestAt) < maxAge && a.latestAt.After(c.invalidatedAt)
}

// countQueryLocked records a query for burst detection.
func (c *accountCache) countQueryLocked(now time.Time) {
	if c.rateHorizon.Before(now) {
		c.rateHorizon = now
	}
	c.rateHorizon, c.countedAt = c.rateHorizon.Add(burstStateMaxAge), now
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
		known = &accountEntry{pooled: state, latest: state, latestAt: time.Now()}
		if s.adopts {
			known.pooled.Admission = ""
		}
		s.known[a] = known
	case state.Unknown():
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
	s.mu.Unlock()
	states := p.LookUpAccounts([]Account{a})
	if states == nil {
		return AccountState{}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if now.Sub(s.countedAt) >= stateMaxAge { // Logins that come together share a query.
		s.countQueryLocked(now)
	}
	if known := s.known[a]; known != nil && now.After(known.latestAt) {
		known.latest, known.latestAt = states[0], now
	}
	return states[0]
}

// LookUpAccounts queries the primary for the states of several accounts. It returns nil if they are
// unknown. It blocks.
func (p *Pools) LookUpAccounts(accounts []Account) []AccountState {
	if len(accounts) == 0 || p.accountSource == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(p.ctx, accountQueryTimeout)
	defer cancel()
	all, err := p.accountSource.Describe(ctx, accounts)
	if err != nil {
		return nil
	}
	return all
}

// RefreshAccount tests whether the node of k still accepts logins for account a, which has changed. k
// must be one of the account's pools. If the node rejects the login, RefreshAccount returns the node's
// error and keeps the pooled connections for the existing sessions. Otherwise it replaces them, unless only
// AccountState.Admission has changed. It blocks.
func (p *Pools) RefreshAccount(k Key, a Account) error {
	state := p.accountState(a)
	s := &p.accounts
	s.mu.Lock()
	known := s.known[a]
	s.mu.Unlock()
	if known == nil || state.Unknown() {
		return nil
	}
	known.refreshMu.Lock() // One test login serves all concurrent clients.
	defer known.refreshMu.Unlock()
	s.mu.Lock()
	pooled, loginErr := known.pooled, known.loginErr
	if known.loginErrState != state || time.Now().After(known.loginErrUntil) {
		loginErr = nil
	}
	s.mu.Unlock()
	if pooled == state || loginErr != nil {
		return loginErr
	}
	err := p.reconnectAccount(k, pooled.Fingerprint != state.Fingerprint)
	s.mu.Lock()
	defer s.mu.Unlock()
	known.loginErr, known.loginErrState = err, state
	known.loginErrUntil = time.Now().Add(min(p.config().LoginRetry, time.Second))
	if err == nil {
		known.pooled = state
	}
	return err
}

// reconnectAccount makes a test login. Unless the node rejects it, the account's pools may log in again at once,
// and replace their connections if replace is set.
func (p *Pools) reconnectAccount(k Key, replace bool) error {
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
	p.clearRejections(k.Database, k.User)
	for _, pool := range p.ofDatabase(k.Database) {
		if replace && pool.key.User == k.User {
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
	values, err := p.accountSource.Values(ctx, names)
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
