package users

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/sleep"
)

// Role is what the nodes say about the role with a user's name. It is zero if there is no such role.
type Role struct {
	Exists     bool
	NoLogin    bool
	ValidUntil time.Time // ValidUntil is when the password expires, or zero if it does not.
	Version    string    // Version changes with the password, and sometimes without a reason.
	MemberOf   []string  // MemberOf includes the role itself and indirect memberships. It is nil unless it was asked for.
}

// Expired reports whether the role's password has expired.
func (r Role) Expired(now time.Time) bool { return !r.ValidUntil.IsZero() && now.After(r.ValidUntil) }

// restrictedBy returns r with the restrictions of another state of the same role.
func (r Role) restrictedBy(other Role) Role {
	r.NoLogin = r.NoLogin || other.NoLogin
	if r.ValidUntil.IsZero() || other.Expired(r.ValidUntil) {
		r.ValidUntil = other.ValidUntil
	}
	if r.Exists && r.MemberOf == nil { // Memberships were not asked for at the time.
		r.MemberOf = other.MemberOf
	}
	return r
}

// RoleLookup asks the nodes about roles.
type RoleLookup interface {
	Roles(ctx context.Context, r RoleRequest) (RoleAnswer, error)
}

// RoleRequest is everything that one lookup asks about.
type RoleRequest struct {
	Users       []string
	Memberships bool // Memberships asks for Role.MemberOf.
	Accounts    []cluster.Account
	Parameters  []string
}

// RoleAnswer is one node's answer to a RoleRequest.
type RoleAnswer struct {
	Roles   []Role // Roles has an element for each user, in the same order.
	Current bool   // Current is set unless the node is a standby that may not have replayed a change.

	// The remaining fields are set only if Current is.
	Accounts    []cluster.AccountState // Accounts has an element for each account, in the same order.
	Values      map[string]string      // Values has the parameters' values for an account without its own settings.
	AccountsErr error                  // AccountsErr is why Accounts and Values are missing.
}

const (
	// rolePatience is how long a lookup may take before the last known state of a role applies.
	rolePatience = time.Second
	// roleTimeout is when a lookup is given up, so that the next one can try another node.
	roleTimeout = 5 * time.Second
	// roleRetryDelay is the pause after a failed lookup.
	roleRetryDelay = 100 * time.Millisecond
)

var errNoRoleLookup = errors.New("this command does not connect to the nodes to look up roles")

// roleTable has an account for each user that pgherd keeps anything for. One goroutine runs all lookups of
// roles and of the pools' accounts, so a lookup continues when a login stops waiting for it, and the logins that arrive meanwhile share the next one.
type roleTable struct {
	wake chan struct{} // wake tells RunRoleLookups about next. Its capacity is 1.

	mu          sync.Mutex // mu guards the following fields.
	lookup      RoleLookup
	accounts    map[string]*account
	next        *roleBatch // next collects the users for the next lookup. It is nil if there are none.
	running     *roleBatch
	memberships bool // memberships is set once an HBA line has needed them.

	failure      error // failure is the error of the last lookup.
	failedAt     time.Time
	failingSince time.Time
	accountsErr  error // accountsErr is the error of the last lookup of accounts on the primary.
}

// account is the last known state of a user's role.
type account struct {
	role        Role      // role is the primary's last answer, or a standby's if the primary has never answered.
	fromPrimary bool      // fromPrimary is set if role is the primary's answer.
	onStandby   Role      // onStandby is what a standby has said since then.
	sawStandby  bool      // sawStandby is set if onStandby is an answer.
	existed     bool      // existed is set once the role was seen.
	inherited   bool      // inherited is set from a takeover until the first lookup. The sessions may have cached a secret meanwhile.
	checkedAt   time.Time // checkedAt is when the last successful lookup began, or zero if the role is unknown.
	usedAt      time.Time
}

// state returns the role for a login. A standby may be ahead of what the primary last said, or far behind it. Its
// answer can therefore close an account, but not open it.
func (a *account) state() Role { return a.role.restrictedBy(a.onStandby) }

// record stores an answer, and reports whether the role may have changed.
func (a *account) record(role Role, current bool, began time.Time) (changed bool) {
	known := !a.checkedAt.IsZero()
	a.checkedAt, a.existed = began, a.existed || role.Exists
	a.sawStandby = a.fromPrimary && !current
	if a.sawStandby {
		a.onStandby = role
		return false
	}
	changed, a.inherited = a.inherited || (known && role.Version != a.role.Version), false
	a.role, a.fromPrimary, a.onStandby = role, current, Role{}
	return changed
}

// roleBatch is one lookup.
type roleBatch struct {
	users   map[string]bool
	request RoleRequest // request gets its Users when the lookup begins.
	began   time.Time
	done    chan struct{} // done is closed once answer and err are set.
	answer  RoleAnswer
	err     error
}

// SetRoleLookup sets the source of roles, which must not be nil. It is asked only while RunRoleLookups runs.
func (d *Directory) SetRoleLookup(l RoleLookup) {
	d.roles.mu.Lock()
	defer d.roles.mu.Unlock()
	d.roles.lookup = l
}

// LooksUpRoles reports whether the Directory has a RoleLookup.
func (d *Directory) LooksUpRoles() bool {
	d.roles.mu.Lock()
	defer d.roles.mu.Unlock()
	return d.roles.lookup != nil
}

// KnownRole returns the last known state of a user's role, and when it was looked up. That time is zero if
// nothing is known. The call counts as a use of the account. It does not block.
func (d *Directory) KnownRole(user string) (role Role, checkedAt time.Time) {
	t := &d.roles
	t.mu.Lock()
	defer t.mu.Unlock()
	a := t.useLocked(user, time.Now())
	return a.state(), a.checkedAt
}

// ConfirmedRole is like KnownRole, but ignores what a standby has said if the primary's state is known, and does
// not count as a use.
func (d *Directory) ConfirmedRole(user string) (role Role, known bool) {
	t := &d.roles
	t.mu.Lock()
	defer t.mu.Unlock()
	if a := t.accounts[user]; a != nil && !a.checkedAt.IsZero() {
		return a.role, true
	}
	return Role{}, false
}

// IsMember reports whether a user was a member of a role at most a second ago. It blocks.
func (d *Directory) IsMember(ctx context.Context, user, group string) (bool, error) {
	d.roles.mu.Lock()
	d.roles.memberships = true
	d.roles.mu.Unlock()
	role, checkedAt := d.KnownRole(user)
	if time.Since(checkedAt) > time.Second || (role.Exists && role.MemberOf == nil) {
		if err := d.LookUpRoles(ctx, user); err != nil {
			return false, err
		}
		role, _ = d.KnownRole(user)
		if role.Exists && role.MemberOf == nil {
			return false, errNoNode // The primary is gone, and the standby lacks the role.
		}
	}
	return slices.Contains(role.MemberOf, group), nil
}

// RefreshRole looks a user's role up, but waits only briefly. It blocks.
func (d *Directory) RefreshRole(user string) error {
	ctx, cancel := context.WithTimeout(context.Background(), rolePatience)
	defer cancel()
	return d.LookUpRoles(ctx, user)
}

// LookUpRoles updates the known roles of users by a lookup that begins after the call. It blocks.
func (d *Directory) LookUpRoles(ctx context.Context, users ...string) error {
	_, err := d.roles.ask(ctx, func(b *roleBatch) {
		for _, user := range users {
			b.users[user] = true
		}
	})
	return err
}

// Describe returns the states of accounts on the primary. It implements pool.AccountSource, and blocks.
func (d *Directory) Describe(ctx context.Context, accounts []cluster.Account) ([]cluster.AccountState, error) {
	first := 0
	answer, err := d.roles.askPrimary(ctx, func(b *roleBatch) {
		first, b.request.Accounts = len(b.request.Accounts), append(b.request.Accounts, accounts...)
	})
	if err != nil {
		return nil, err
	}
	return answer.Accounts[first:][:len(accounts)], nil
}

// Values returns the values that parameters have for an account without its own settings. It implements
// pool.AccountSource, and blocks.
func (d *Directory) Values(ctx context.Context, names []string) (map[string]string, error) {
	answer, err := d.roles.askPrimary(ctx, func(b *roleBatch) { b.request.Parameters = append(b.request.Parameters, names...) })
	return answer.Values, err
}

var (
	errNoPrimary = errors.New("the primary does not answer")
	errOverdue   = fmt.Errorf("no node has answered the lookup of roles: %w", context.DeadlineExceeded)
)

func (t *roleTable) askPrimary(ctx context.Context, add func(*roleBatch)) (RoleAnswer, error) {
	answer, err := t.ask(ctx, add)
	if err == nil && !answer.Current {
		err = errNoPrimary
	}
	return answer, cmp.Or(err, answer.AccountsErr)
}

// ask lets add extend the next lookup, and waits for its answer. It does not wait behind a lookup that has
// already taken longer than ctx allows.
func (t *roleTable) ask(ctx context.Context, add func(*roleBatch)) (RoleAnswer, error) {
	b, ahead, err := t.enqueue(add)
	if err != nil {
		return RoleAnswer{}, err
	}
	if deadline, limited := ctx.Deadline(); limited && ahead > time.Until(deadline) {
		return RoleAnswer{}, errOverdue
	}
	select {
	case <-b.done:
		return b.answer, b.err
	case <-ctx.Done():
		return RoleAnswer{}, fmt.Errorf("no node has answered the lookup of roles: %w", ctx.Err())
	}
}

// enqueue returns the next lookup, and how long the one ahead of it has been running.
func (t *roleTable) enqueue(add func(*roleBatch)) (next *roleBatch, ahead time.Duration, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch {
	case t.lookup == nil:
		return nil, 0, errNoRoleLookup
	case t.failure != nil && time.Since(t.failedAt) < roleRetryDelay:
		return nil, 0, t.failure
	case t.next == nil:
		t.next = &roleBatch{users: map[string]bool{}, done: make(chan struct{})}
		t.wake <- struct{}{} // RunRoleLookups empties the channel before it takes next.
	}
	add(t.next)
	if t.running != nil {
		ahead = time.Since(t.running.began)
	}
	return t.next, ahead, nil
}

// RunRoleLookups runs the lookups that other methods ask for, until ctx ends.
func (d *Directory) RunRoleLookups(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-d.roles.wake:
			d.runRoleLookup(ctx)
		}
	}
}

func (d *Directory) runRoleLookup(ctx context.Context) {
	t := &d.roles
	t.mu.Lock()
	b, lookup, memberships := t.next, t.lookup, t.memberships
	b.began, t.running, t.next = time.Now(), b, nil
	t.mu.Unlock()
	defer close(b.done)
	ctx, cancel := sleep.WhileAnswered(ctx, roleTimeout)
	defer cancel()
	users := slices.Collect(maps.Keys(b.users))
	b.request.Users, b.request.Memberships = users, memberships
	b.answer, b.err = lookup.Roles(ctx, b.request)
	if changed := t.finish(b, users); len(changed) > 0 { // The old password must no longer admit clients.
		d.expireVerifiedOf(changed)
		if d.lookups != nil {
			d.lookups.invalidateUsers(changed)
		}
	}
}

// finish records the outcome of a lookup, and returns the users whose roles have changed.
func (t *roleTable) finish(b *roleBatch, users []string) (changed map[string]bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.failure == nil && t.accountsErr == nil {
		t.failingSince = b.began
	}
	if len(b.request.Accounts) > 0 {
		t.accountsErr = b.answer.AccountsErr
	}
	t.running, t.failure = nil, b.err
	if b.err != nil {
		t.failedAt = time.Now()
		return nil
	}
	changed = map[string]bool{}
	for i, user := range users {
		a := t.accounts[user]
		if a == nil {
			a = t.useLocked(user, b.began)
		}
		if a.record(b.answer.Roles[i], b.answer.Current, b.began) {
			changed[user] = true
		}
	}
	return changed
}

// RoleLookupFailure returns the error of the last lookup of roles, or nil, and since when the lookups fail.
func (d *Directory) RoleLookupFailure() (since time.Time, err error) {
	d.roles.mu.Lock()
	defer d.roles.mu.Unlock()
	return d.roles.failingSince, cmp.Or(d.roles.failure, d.roles.accountsErr)
}
