package server

import (
	"fmt"
	"slices"
	"testing"

	"github.com/pgherd/pgherd/internal/pool"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// keptFor lists what the server keeps for an account.
func (r *rig) keptFor(database, user string) (kept []string) {
	r.Helper()
	ctx, a := r.Context(), pool.Account{Database: database, User: user}
	add := func(what string, has bool) {
		if has && !slices.Contains(kept, what) {
			kept = append(kept, what)
		}
	}
	params, _ := r.pools.LoginParams(database, user)
	add("pool", r.pools.InUse()[a])
	add("state", r.pools.KnowsAccount(a))
	add("parameters", params != pool.Settings{})
	statements, err1 := r.server.StatementsWith(ctx, nil)
	latencies, err2 := r.server.Latencies(ctx)
	traffic, err3 := r.server.Traffic(ctx)
	if err1 != nil || err2 != nil || err3 != nil {
		r.Fatal(err1, err2, err3)
	}
	for _, s := range statements {
		add("statements", s.Database == database && s.User == user)
	}
	for _, l := range latencies {
		add("latencies", l.Database == database && l.User == user)
	}
	for _, t := range traffic {
		add("database", t.Database == database)
	}
	return kept
}

// TestDroppedAccountsAreForgotten checks that dropping a role or a database ends everything that is kept
// for it, and nothing else.
func TestDroppedAccountsAreForgotten(t *testing.T) {
	t.Parallel()
	r := accountRig(t, withPoolSize(4))
	r.cluster.Exec(0, "create role plain login password 'bench'; create role hasty login password 'bench'")
	r.cluster.Exec(0, "create database scratch")
	const everything = "[pool state parameters statements latencies database]"
	for _, a := range []pool.Account{{Database: "bench", User: "plain"}, {Database: "bench", User: "hasty"}, {Database: "scratch", User: "plain"}} {
		c := r.connect("dbname="+a.Database, "user="+a.User)
		r.exec(c, "select 1")
		c.Close(t.Context())
		pgtest.Await(t, testTimeout, "statistics", func() bool { return fmt.Sprint(r.keptFor(a.Database, a.User)) == everything })
	}
	r.cluster.Exec(0, "drop role hasty")
	r.cluster.Exec(0, "drop database scratch with (force)")
	pgtest.Await(t, 2*testTimeout, "the end of the dropped accounts", func() bool {
		return fmt.Sprint(r.keptFor("bench", "hasty"), r.keptFor("scratch", "plain")) == "[database] []"
	})
	if got := fmt.Sprint(r.keptFor("bench", "plain")); got != everything {
		t.Errorf("an account that exists has only %s", got)
	}
	r.cluster.Exec(0, "create role hasty login password 'bench'")
	r.exec(r.connect("dbname=bench", "user=hasty"), "select 1")
}
