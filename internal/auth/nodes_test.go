package auth

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/pgherd/pgherd/internal/auth/users"
	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
)

// fakeNodes is a cluster for tests with a fake clock. It answers auth.query, the lookups of roles and
// verifications.
type fakeNodes struct {
	*Authenticator

	mu        sync.Mutex // mu guards the following fields.
	roles     map[string]users.Role
	passwords map[string]string
	failure   error // failure is the error of every lookup.
	frozen    bool  // frozen makes the lookups of roles time out.
	standby   bool  // standby is set if a standby answers.
	verifying int
	mostAtOne int // mostAtOne is the highest value of verifying.
}

// refusalDelay is how long fakeNodes take to refuse a password.
const refusalDelay = 3 * time.Second

// startNodes must run in a synctest bubble. Each user gets a role and the password "right". The user "listed" is
// in the users file.
func startNodes(t *testing.T, method config.AuthType, names ...string) *fakeNodes {
	directory := users.New(map[string]config.Secret{"listed": config.NewSecret("right")}, 1)
	n := &fakeNodes{roles: map[string]users.Role{}, passwords: map[string]string{},
		Authenticator: New(Policy{Auth: method, VerifiedTTL: 30 * time.Second}, directory, hclog.NewNullLogger())}
	for _, name := range names {
		n.roles[name], n.passwords[name] = users.Role{Exists: true}, "right"
	}
	directory.SetRoleLookup(n)
	n.SetVerifier(n)
	if method != config.AuthPassthrough {
		directory.SetLookup(n, 30*time.Second)
	}
	go directory.RunRoleLookups(t.Context())
	return n
}

// change runs f, and lets enough time pass that the next login does not reuse a failure.
func (n *fakeNodes) change(f func()) {
	n.mu.Lock()
	f()
	n.mu.Unlock()
	time.Sleep(time.Second)
}

func (n *fakeNodes) Roles(ctx context.Context, r users.RoleRequest) (users.RoleAnswer, error) {
	n.mu.Lock()
	answer, frozen, err := users.RoleAnswer{Current: !n.standby}, n.frozen, n.failure
	for _, name := range r.Users {
		answer.Roles = append(answer.Roles, n.roles[name])
	}
	n.mu.Unlock()
	if frozen {
		<-ctx.Done()
		err = ctx.Err()
	}
	return answer, err
}

func (n *fakeNodes) Secret(_ context.Context, _ users.Scope, user string) (users.LookupResult, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return users.LookupResult{Secret: n.passwords[user]}, n.failure
}

func (n *fakeNodes) Verify(_ context.Context, _, user, password string) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.failure != nil || n.passwords[user] == password {
		return n.failure
	}
	n.verifying++
	n.mostAtOne = max(n.mostAtOne, n.verifying)
	n.mu.Unlock()
	time.Sleep(refusalDelay)
	n.mu.Lock()
	n.verifying--
	return PasswordFailed(user)
}

// logIn returns the proof, and "ok" or the SQLSTATE of the refusal.
func (n *fakeNodes) logIn(r Request, password string) (Proof, string) {
	client := &webClient{blocking: blocking{context.Background()}, password: password}
	t := n.webAttempt(client, Peer{Addr: netip.MustParseAddrPort("127.0.0.1:4000")}, r, lookupTimeout)
	if refusal, refused := errors.AsType[*wire.Error](t.run()); refused {
		return t.proof, refusal.Code
	}
	return t.proof, "ok"
}

func (n *fakeNodes) want(t *testing.T, when string, r Request, password, want string) {
	t.Helper()
	if _, got := n.logIn(r, password); got != want {
		t.Errorf("%s: %s with the password %q gets %s, want %s", when, r.User, password, got, want)
	}
}

func toDatabase(user string) Request {
	return Request{User: user, Database: "app", ToDatabase: true, Pooled: true, Deadline: time.Now().Add(time.Minute)}
}

func forced(user string) Request {
	r := toDatabase(user)
	r.Forced = true
	return r
}

// TestLastKnownRoleApplies checks that a role that was closed without a login stays closed in each kind of outage,
// and that a password expires during one.
func TestLastKnownRoleApplies(t *testing.T) {
	t.Parallel()
	for name, outage := range map[string]func(*fakeNodes){
		"no node":         func(n *fakeNodes) { n.failure = io.EOF },
		"broken query":    func(n *fakeNodes) { n.failure = errors.New("permission denied") },
		"frozen node":     func(n *fakeNodes) { n.frozen = true },
		"lagging standby": func(n *fakeNodes) { n.standby, n.roles["listed"] = true, users.Role{Exists: true} },
	} {
		for want, role := range map[string]func() users.Role{
			"ok":    func() users.Role { return users.Role{Exists: true, ValidUntil: time.Now().Add(24 * time.Hour)} },
			"28000": func() users.Role { return users.Role{Exists: true, NoLogin: true} },
			"28P01": func() users.Role { return users.Role{Exists: true, ValidUntil: time.Now().Add(time.Minute)} },
		} {
			synctest.Test(t, func(t *testing.T) {
				n := startNodes(t, config.AuthPassword)
				n.change(func() { n.roles["listed"] = role() })
				n.WatchRoles(t.Context(), 1, nil)
				n.change(func() { outage(n) })
				time.Sleep(time.Hour)
				n.WatchRoles(t.Context(), 0, nil)
				for _, r := range []Request{{User: "listed"}, toDatabase("listed"), forced("listed")} {
					n.want(t, name, r, "right", want)
				}
			})
		}
	}
}

// TestUnknownRole checks that only a client of a forced user depends on the first lookup of its role.
func TestUnknownRole(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n := startNodes(t, config.AuthPassword)
		n.change(func() { n.failure, n.roles["listed"] = io.EOF, users.Role{Exists: true, NoLogin: true} })
		n.want(t, "in the console", Request{User: "listed"}, "right", "ok")
		n.want(t, "as its own user", toDatabase("listed"), "right", "ok")
		n.want(t, "as a forced user", forced("listed"), "right", sqlstate.CannotConnectNow)
		time.AfterFunc(20*time.Second, func() { n.change(func() { n.failure = nil }) })
		n.want(t, "when the node returns", forced("listed"), "right", "28000")
		time.Sleep(time.Second)
	})
}

// TestLoginWaitsForNode checks that a login waits until its deadline for an unavailable node, and does not wait
// for a lookup that cannot succeed.
func TestLoginWaitsForNode(t *testing.T) {
	t.Parallel()
	for _, method := range []config.AuthType{config.AuthPassword, config.AuthPassthrough} {
		synctest.Test(t, func(t *testing.T) {
			n := startNodes(t, method, "ann")
			for failure, want := range map[error]time.Duration{io.EOF: time.Minute, errors.New("no such function"): 0} {
				n.change(func() { n.failure = failure })
				began := time.Now()
				n.want(t, failure.Error(), toDatabase("ann"), "right", sqlstate.CannotConnectNow)
				if took := time.Since(began); took.Round(2*time.Second) != want {
					t.Errorf("%v: the login waits %v after %q, want %v", method, took, failure, want)
				}
			}
			n.change(func() { n.failure = io.EOF })
			time.AfterFunc(50*time.Second, func() { n.change(func() { n.failure = nil }) })
			n.want(t, "when the node returns", toDatabase("ann"), "right", "ok")
			time.Sleep(time.Second)
		})
	}
}

// TestNewPassword checks that a new password replaces a cached one at once, also with a forced user, and that only
// the proofs of the old password count as replaced.
func TestNewPassword(t *testing.T) {
	t.Parallel()
	for _, method := range []config.AuthType{config.AuthPassword, config.AuthPassthrough} {
		synctest.Test(t, func(t *testing.T) {
			n := startNodes(t, method, "ann")
			wantReplaced := func(when string, p Proof, want bool) {
				if got, err := n.PasswordReplaced(t.Context(), "ann", "app", p); got != want || err != nil {
					t.Errorf("%v, %s: replaced is %v, %v", method, when, got, err)
				}
			}
			old, _ := n.logIn(forced("ann"), "right")
			wantReplaced("before the change", old, false)
			n.change(func() { n.passwords["ann"], n.roles["ann"] = "new", users.Role{Exists: true, Version: "2"} })
			n.want(t, "after the change", forced("ann"), "right", sqlstate.InvalidPassword)
			wantReplaced("after the change", old, true)
			fresh, got := n.logIn(forced("ann"), "new")
			if got != "ok" {
				t.Errorf("%v: the new password gets %s", method, got)
			}
			wantReplaced("the old password after a new login", old, true)
			wantReplaced("the new password", fresh, false)
		})
	}
}

// TestWrongPasswordsDelayNoRightOne checks that slow refusals of pass-through logins delay no right password, and
// that they occupy few of the node's connection slots.
func TestWrongPasswordsDelayNoRightOne(t *testing.T) {
	t.Parallel()
	team := []string{"shop", "batch"}
	for i := range 30 {
		team = append(team, fmt.Sprint("user", i))
	}
	for name, c := range map[string]struct {
		guess func(client, round int) (user, password string)
		right []string
	}{
		"one old password":   {func(int, int) (string, string) { return "batch", "old" }, []string{"shop", "batch"}},
		"many old passwords": {func(c, _ int) (string, string) { return fmt.Sprint("user", c%30), "old" }, []string{"shop", "user1"}},
		"guesses":            {func(c, r int) (string, string) { return "batch", fmt.Sprint(c, "/", r) }, []string{"shop"}},
		"invented users":     {func(c, r int) (string, string) { return fmt.Sprint(c, "/", r), "guess" }, []string{"shop"}},
	} {
		synctest.Test(t, func(t *testing.T) {
			n := startNodes(t, config.AuthPassthrough, team...)
			var clients sync.WaitGroup
			end := time.Now().Add(20 * time.Second)
			for client := range 60 {
				clients.Go(func() {
					for round := 0; time.Now().Before(end); round++ {
						user, password := c.guess(client, round)
						n.logIn(toDatabase(user), password)
					}
				})
			}
			time.Sleep(10 * time.Second)
			for _, user := range c.right {
				began := time.Now()
				n.want(t, name, toDatabase(user), "right", "ok")
				if time.Since(began) > 0 {
					t.Errorf("%s: %s waits %v", name, user, time.Since(began))
				}
			}
			clients.Wait()
			if n.mostAtOne > laneSlots[ordinary]+laneSlots[afterFailed]+laneSlots[hopeless] {
				t.Errorf("%s: %d verifications at once", name, n.mostAtOne)
			}
			n.verifications.forget(time.Now().Add(time.Hour))
			if len(n.verifications.questions)+len(n.verifications.refusedAt) > 0 {
				t.Errorf("%s: verifications are kept", name)
			}
		})
	}
}

// TestAccountsAreForgotten checks the lifetime of what is kept for a user.
func TestAccountsAreForgotten(t *testing.T) {
	t.Parallel()
	for _, method := range []config.AuthType{config.AuthPassword, config.AuthPassthrough} {
		synctest.Test(t, func(t *testing.T) {
			all := []string{"closed", "connected", "dropped", "unused"}
			n := startNodes(t, method, all...)
			for _, user := range all {
				n.want(t, "at first", toDatabase(user), "right", "ok")
			}
			n.change(func() {
				n.roles["closed"] = users.Role{Exists: true, NoLogin: true}
				delete(n.roles, "dropped")
			})
			after := func(d time.Duration, wantAccounts, wantSecrets string) {
				time.Sleep(d)
				n.change(func() { n.failure = nil })
				n.WatchRoles(t.Context(), 0, map[string]bool{"connected": true})
				n.change(func() { n.failure = io.EOF })
				secrets := slices.DeleteFunc(slices.Clone(all), func(user string) bool {
					_, ok := n.users.SecretFor("app", user)
					return !ok
				})
				if got := fmt.Sprint(slices.Sorted(slices.Values(n.users.Accounts())), secrets); got != wantAccounts+" "+wantSecrets {
					t.Errorf("%v: after %v the accounts and secrets are %s", method, d, got)
				}
			}
			after(time.Minute, "[closed connected listed unused]", "[closed connected unused]")
			after(time.Hour, "[closed connected listed]", "[connected]")
		})
	}
}

// TestConsoleWithoutNodes checks that only the console accepts the last known password, and only of an unchanged role.
func TestConsoleWithoutNodes(t *testing.T) {
	t.Parallel()
	for _, method := range []config.AuthType{config.AuthPassword, config.AuthPassthrough} {
		for name, change := range map[string]func(*fakeNodes){
			"unchanged":            func(*fakeNodes) {},
			"NOLOGIN":              func(n *fakeNodes) { n.roles["ann"] = users.Role{Exists: true, NoLogin: true} },
			"expired":              func(n *fakeNodes) { n.roles["ann"] = users.Role{Exists: true, ValidUntil: time.Now().Add(time.Minute)} },
			"new password":         func(n *fakeNodes) { n.roles["ann"] = users.Role{Exists: true, Version: "2"} },
			"dropped":              func(n *fakeNodes) { clear(n.roles) },
			"dropped on a standby": func(n *fakeNodes) { n.standby, n.roles = true, nil },
		} {
			synctest.Test(t, func(t *testing.T) {
				n := startNodes(t, method, "ann")
				console, inUse := Request{User: "ann", Console: true}, map[string]bool{"ann": true}
				n.WatchRoles(t.Context(), 0, inUse)
				n.WatchSecrets(t.Context(), 0, []string{"ann"})
				if method == config.AuthPassthrough {
					n.want(t, name, console, "right", "ok")
				}
				n.change(func() { change(n) })
				n.WatchRoles(t.Context(), 0, inUse)
				n.change(func() { n.failure = io.EOF })
				time.Sleep(time.Hour)
				n.WatchRoles(t.Context(), 0, inUse)
				n.want(t, name, toDatabase("ann"), "right", "57P03")
				for _, password := range []string{"right", "wrong", "right"} {
					if _, got := n.logIn(console, password); (got == "ok") != (name == "unchanged" && password == "right") {
						t.Errorf("%v, %s: the %s password gets %s", method, name, password, got)
					}
				}
			})
		}
	}
}
