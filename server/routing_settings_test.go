package server

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
	"github.com/pgherd/pgherd/routing"
)

// TestRouteSettingAndHints checks that pgherd.route and hints direct a session's reads, and that the
// setting is rolled back and reset like any other. Writes stay on the primary, and the routing reasons
// are counted.
func TestRouteSettingAndHints(t *testing.T) {
	t.Parallel()
	r := newRig(t, withStandbys(2), func(s *rigConfig) {
		s.Auth = config.AuthTrust
		s.Redirects = routing.RedirectsOf(config.Routing{AppNamePreferences: "^batch$:2"}, 3)
	})
	c := r.connect()
	for _, step := range []struct {
		sql  string
		node int
	}{
		{"set pgherd.route = 'primary'", 0},
		{"set pgherd.route to 'node=2'", 2},
		{"begin; set pgherd.route = 'node=1'; rollback", 2},
		{"begin; set pgherd.route = 'node=1'; commit", 1},
		{"begin; set local pgherd.route = 'primary'; commit", 1},
		{"select set_config('pgherd.route', 'node=2', false)", 2},
		{"reset all", 2},
		{"set pgherd.route = 'primary'", 0},
		{"discard all; set application_name = batch", 2},
	} {
		for _, sql := range strings.Split(step.sql, "; ") {
			r.exec(c, sql)
		}
		r.awaitReadOn(c, "select", step.node)
		if t.Failed() {
			t.Fatalf("after %s: %s", step.sql, explainRoute(t, c, "select 1", pgx.QueryExecModeSimpleProtocol))
		}
	}
	r.awaitReadOn(c, "/*pgherd: node=1*/ select", 1)
	r.awaitReadOn(c, "/*NO LOAD BALANCE*/ select", 0)
	r.exec(c, "set pgherd.route = 'standby'")
	r.exec(c, "create table steered ()")
	seen := map[routing.Reason]uint64{}
	for _, n := range r.server.Routes() {
		seen[n.Reason] += n.Count
	}
	for _, reason := range []routing.Reason{routing.Writes, routing.RouteSetting, routing.Hinted, routing.Preferred, routing.KeptOnStandby} {
		if seen[reason] == 0 {
			t.Errorf("nothing was counted as %q", reason)
		}
	}
}

// TestReadsAreNotCountedAsWrites checks that a read which goes to the primary because of its transaction,
// or because its request has not ended, is counted under a reason of its own.
func TestReadsAreNotCountedAsWrites(t *testing.T) {
	t.Parallel()
	r := newRig(t, withStandbys(1), trust)
	c, client := r.connect(), r.raw()
	wantCounted := func(want routing.Reason, run func()) {
		t.Helper()
		count := func() (sum uint64) {
			for _, n := range r.server.Routes() {
				if n.Reason == want {
					sum += n.Count
				}
			}
			return sum
		}
		before := count()
		run()
		if count() != before+1 {
			t.Errorf("%q was counted %d times, want once: %v", want, count()-before, r.server.Routes())
		}
	}
	wantCounted(routing.BlockNeedsPrimary, func() {
		r.exec(c, "begin")
		wantContains(t, explainRoute(t, c, "select now()", pgx.QueryExecModeSimpleProtocol), "Reason: its transaction needs the primary")
		r.execAll(c, "select now()", "commit")
	})
	wantCounted(routing.BlockNeedsPrimary, func() { r.execAll(c, "begin isolation level repeatable read", "select 1", "commit") })
	wantCounted(routing.Incomplete, func() {
		client.send(mUnnamed("select 1"), mFlush())
		client.until('C')
		client.send(mSync())
		client.until('Z')
	})
	wantCounted(routing.Writes, func() { r.execAll(c, "begin", "create table counted ()", "commit") })
}

// TestStandardConformingStringsOnStandbys checks that a session reads on standbys with either value of
// standard_conforming_strings. Rails and Sequel set it in every session.
func TestStandardConformingStringsOnStandbys(t *testing.T) {
	t.Parallel()
	r := newRig(t, withStandbys(1), trust)
	c := r.connect()
	r.exec(c, "set standard_conforming_strings = on")
	r.awaitReadOn(c, "select", 1)
	if pgtest.HasNonstandardStrings(t) {
		r.exec(c, "set standard_conforming_strings = off")
		r.awaitReadOn(c, "select", 1)
	}
}

// TestInvalidRoutingSettings checks that invalid values are rejected when they are set, in every
// protocol, and that they abort the transaction.
func TestInvalidRoutingSettings(t *testing.T) {
	t.Parallel()
	r := newRig(t, trust)
	ctx := context.Background()
	c := r.connect()
	for sql, code := range map[string]string{
		"set pgherd.route = 'standbye'":             "22023",
		"set pgherd.route = 'node=1'":               "22023",
		"set local pgherd.consistency = 'strict'":   "22023",
		"select 1; set pgherd.consistency to 'all'": "22023",
		"SET Pgherd.Rout = 'primary'":               "42704",
	} {
		for _, mode := range []pgx.QueryExecMode{pgx.QueryExecModeSimpleProtocol, pgx.QueryExecModeExec, pgx.QueryExecModeCacheStatement} {
			if strings.Contains(sql, ";") && mode != pgx.QueryExecModeSimpleProtocol {
				continue
			}
			_, err := c.Exec(ctx, sql, mode)
			var e *pgconn.PgError
			if !errors.As(err, &e) || e.Code != code || e.Hint == "" {
				t.Errorf("%s: %v, want %s with a hint", sql, err, code)
			}
		}
	}
	r.exec(c, "begin")
	if _, err := c.Exec(ctx, "set pgherd.route = 'x'"); err == nil {
		t.Error("accepted in a transaction")
	}
	if status := c.PgConn().TxStatus(); status != 'E' {
		t.Errorf("transaction status %c", status)
	}
	r.exec(c, "rollback")
	r.exec(c, "set pgherd.consistency = 'eventual'")
	wantContains(t, explainRoute(t, c, "select 1", pgx.QueryExecModeExec), "consistency eventual")
	if _, err := pgx.Connect(ctx, r.dsn("options='-c pgherd.route=x'")); err == nil || !strings.Contains(err.Error(), "22023") {
		t.Errorf("startup option: %v", err)
	}
}

func TestShowRoutingParameters(t *testing.T) {
	t.Parallel()
	r := newRig(t, trust)
	c, raw := r.connect(), r.raw()
	for _, step := range []struct{ sql, route, consistency string }{
		{"select 1", "auto", "global"},
		{"begin; select txid_current()", "auto", "global"},
		{"set local pgherd.route = 'standby'", "standby", "global"},
		{"commit", "auto", "global"},
		{"begin; set pgherd.consistency = 'eventual'; set pgherd.route = 'node=0'", "node=0", "eventual"},
		{"commit", "node=0", "eventual"},
		{"reset all", "auto", "global"},
	} {
		raw.send(mQuery(step.sql))
		raw.replies(1)
		route, consistency := raw.firstValue("show pgherd.route"), raw.firstValue("SHOW PGHERD.consistency ;")
		if route != step.route || consistency != step.consistency {
			t.Errorf("after %s: got %s and %s, want %s and %s", step.sql, route, consistency, step.route, step.consistency)
		}
	}
	for _, want := range []string{"auto", "primary"} { // The driver keeps the statement prepared.
		if got := query[string](t, c, "show pgherd.route"); got != want {
			t.Errorf("prepared: got %s, want %s", got, want)
		}
		mustExec(t, c, "set pgherd.route = 'primary'")
	}
}

func TestRoutingDefaultsOfRole(t *testing.T) {
	t.Parallel()
	r := standbyRig(t)
	r.cluster.Exec(0, `alter role bench set pgherd.route = 'primary';
		alter database bench set pgherd.route = 'standby'; alter database bench set pgherd.consistency = 'eventual'`)
	r.awaitCaughtUp()
	c := r.raw()
	for _, reset := range []string{"reset pgherd.route", "reset all", "discard all"} {
		c.do("table place", "T D:f C:SELECT_1 Z:I")
		c.do("set pgherd.route = 'auto'", "C:SET Z:I")
		c.do("table place", "T D:t C:SELECT_1 Z:I")
		c.send(mQuery(reset))
		c.replies(1)
	}
	next := newRigOn(t, r.cluster, trust)
	r.transferClients(next, 0)
	c.do("table place", "T D:f C:SELECT_1 Z:I")
	c.do("show pgherd.consistency", "T D:eventual C:SHOW Z:I")
	next.raw("options", "-c pgherd.route=standby").do("table place", "T D:t C:SELECT_1 Z:I")
	next.cluster.Exec(0, "alter role bench in database postgres set pgherd.route = 'node=9'")
	next.rawIn("postgres", "bench").do("select pg_is_in_recovery()", "T D:f C:SELECT_1 Z:I") // An invalid value asks for no node.
}
