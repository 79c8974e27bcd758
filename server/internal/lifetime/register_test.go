package lifetime

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"
)

// world is a Register with the sessions and pools around it, and a primary.
type world struct {
	Register
	now             time.Time
	sessions, pools map[Name]bool
	missing         map[string]bool // missing has the roles and databases that the primary lacks.
	noPrimary       bool
}

func newWorld() *world {
	return &world{now: time.Unix(1, 0), sessions: map[Name]bool{}, pools: map[Name]bool{}, missing: map[string]bool{}}
}

func plain(database, user string) Account { return Account{Name{database, user}, Name{database, user}} }

func (w *world) login(a Account, succeeds bool) {
	w.Begin(a)
	w.End(a, succeeds, w.now)
}

func list(names map[Name]bool) string {
	var all []string
	for n := range names {
		all = append(all, n.User+"@"+n.Database)
	}
	slices.Sort(all)
	return strings.Join(all, " ")
}

// sweep lets time pass, and does what the server does. Closed pools are gone at the next sweep.
func (w *world) sweep(after time.Duration) (ended Ended) {
	w.now = w.now.Add(after)
	u := Use{At: w.now, Sessions: w.sessions, Pools: maps.Clone(w.pools)}
	for _, a := range w.Due(u, 1e6) {
		if !w.noPrimary && w.Found(a, Existence{!w.missing[a.Node.Database], !w.missing[a.Node.User], !w.missing[a.Client.User]}, u) {
			delete(w.pools, a.Pool())
		}
	}
	w.Sweep(u, func(x Ended) { ended = x })
	return ended
}

func (w *world) expect(t *testing.T, after time.Duration, clients, nodes string) {
	t.Helper()
	if x := w.sweep(after); list(x.Clients) != clients || list(x.Nodes) != nodes {
		t.Errorf("ended: %q, and %q on the nodes; want %q and %q", list(x.Clients), list(x.Nodes), clients, nodes)
	}
}

func TestDropped(t *testing.T) {
	w, ann, bob := newWorld(), plain("shop", "ann"), plain("shop", "bob")
	w.login(ann, true)
	w.login(bob, true)
	w.sessions[ann.Client], w.pools[ann.Pool()], w.missing["ann"] = true, true, true
	w.expect(t, time.Second, "", "") // A session keeps a dropped role.
	delete(w.sessions, ann.Client)
	w.noPrimary = true
	w.expect(t, time.Second, "", "") // Nothing is known.
	w.noPrimary = false
	w.expect(t, time.Second, "", "") // The pool is closed first.
	w.expect(t, time.Second, "ann@shop", "ann@shop")
	w.missing["bob"] = true
	w.expect(t, time.Second, "bob@shop", "bob@shop") // The database outlives its roles.
	w.login(plain("shop", "cy"), true)
	w.missing["shop"] = true
	w.expect(t, time.Second, "@shop cy@shop", "@shop cy@shop")
	if len(w.all) != 0 {
		t.Errorf("%d entries remain", len(w.all))
	}
}

func TestLoginsKeepAnAccount(t *testing.T) {
	w, ann := newWorld(), plain("shop", "ann")
	w.missing["ann"] = true
	w.Begin(ann)
	w.expect(t, 2*MaxUnused, "", "")
	w.End(ann, true, w.now.Add(time.Minute))
	w.expect(t, time.Second, "", "") // The login has ended after the sessions were listed.
	w.expect(t, time.Hour, "ann@shop", "ann@shop")
}

func TestAliasesAndForcedUsers(t *testing.T) {
	w, node := newWorld(), Name{"shop", "app"}
	role, listed := Account{Name{"alias", "lease"}, node}, Account{Name{"alias", "listed"}, node}
	w.missing["listed"] = true // This user is only in the users file.
	for _, a := range []Account{role, listed, plain("shop", "app")} {
		w.login(a, true)
	}
	w.sessions[role.Client], w.pools[role.Pool()] = true, true
	w.expect(t, time.Second, "", "")
	delete(w.sessions, role.Client)
	w.missing["lease"] = true
	w.expect(t, time.Second, "lease@alias", "")
	w.expect(t, 2*MaxUnused, "@shop app@shop listed@alias", "") // The alias still has a pool.
	clear(w.pools)
	w.expect(t, 2*MaxUnused, "@alias app@alias", "@shop app@shop")
}

func TestIdleAccountsAreLimited(t *testing.T) {
	w := newWorld()
	for i := range MaxIdle {
		w.now = w.now.Add(time.Second)
		w.login(plain("shop", fmt.Sprint("u", i)), true)
	}
	w.login(plain("shop", "refused"), false)
	w.expect(t, time.Second, "refused@shop u0@shop", "refused@shop u0@shop")
	seen := map[Account]bool{}
	for range 4 {
		w.now = w.now.Add(maxLookupPause)
		for _, a := range w.Due(Use{At: w.now}, MaxIdle/4) {
			seen[a] = true
		}
	}
	if len(seen) != MaxIdle {
		t.Errorf("four lookups have covered %d accounts", len(seen))
	}
}
