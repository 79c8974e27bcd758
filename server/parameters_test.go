package server

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/pool"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
	"github.com/pgherd/pgherd/internal/wire"
)

// TestInterdependentSettings checks that a session's settings can be applied to another server
// connection, even if they depend on each other, on the role or on a privilege.
func TestInterdependentSettings(t *testing.T) {
	t.Parallel()
	r := newRig(t, withStandbys(1), trust, withPoolSize(4))
	r.cluster.Exec(0, "create role owner superuser; create role clerk; grant owner, clerk to bench; create schema clerk authorization clerk; "+
		"create text search configuration clerk.shop (copy = simple); create schema tenant; grant usage on schema tenant to public; "+
		"create text search configuration tenant.shop (copy = simple)")
	r.cluster.AwaitCaughtUp(0, 1)
	for _, set := range [][]string{
		{"set search_path to tenant", "set default_text_search_config to 'shop'"},
		{"set role clerk", "set default_text_search_config to 'shop'"},
		{"set role owner", "set log_min_messages to 'error'", "set role clerk"},
		{"set default_transaction_read_only to on", "set timezone to 'Europe/Lisbon'"},
		{"set statement_timeout to '1min'", "set timezone to 'Europe/Lisbon'", "set role clerk"},
	} {
		c := r.raw()
		for _, sql := range set {
			c.send(mQuery(sql))
			c.until('Z')
		}
		const look = "select concat_ws(',', current_user, current_setting('search_path'), current_setting('default_text_search_config')," +
			" current_setting('timezone'), current_setting('statement_timeout'), current_setting('default_transaction_read_only')) from pg_is_in_recovery()"
		c.send(mQuery(look))
		want := c.until('Z')
		holders := r.holdConns(2)
		for i := range 3 {
			c.send(mQuery(look))
			if got := c.until('Z'); got != want {
				t.Errorf("%q: %s on server %d, want %s", set, got, i, want)
			}
		}
		for _, h := range append(holders, c) {
			h.conn.Close()
		}
	}
}

// TestRefusedSetting checks that a session's statements fail while the server rejects one of its
// settings, until the session changes that setting. No statement runs without it.
func TestRefusedSetting(t *testing.T) {
	t.Parallel()
	r := singleNodeRig(t, withPoolSize(2))
	r.cluster.Exec(0, "create role brief; grant brief to bench")
	for _, fix := range []string{"reset role", "set role none", "discard all"} {
		c := r.raw()
		c.do("set role brief", "C:SET Z:I")
		r.cluster.Exec(0, "drop role brief")
		holder := r.holdConns(1)[0]
		c.do("insert into t values ('as somebody else')", "E:22023 Z:I")
		c.send(mUnnamed("select 1"), mSync())
		c.want(1, "E:22023 Z:I")
		c.do("begin", "C:BEGIN Z:T")
		c.do("select 1 from txid_current()", "E:22023 Z:E")
		c.do("rollback", "C:ROLLBACK Z:I")
		c.send(mQuery(fix))
		c.until('Z')
		c.do("select current_user from txid_current()", "T D:bench C:SELECT_1 Z:I")
		r.cluster.Exec(0, "create role brief; grant brief to bench")
		holder.conn.Close()
		c.conn.Close()
	}
	r.raw().do("select count(*) from t", "T D:0 C:SELECT_1 Z:I")
}

// TestSettingsOfExtensions checks that a session continues without an extension's parameter that is
// accepted only by backends that have not loaded the extension yet.
func TestSettingsOfExtensions(t *testing.T) {
	t.Parallel()
	for _, set := range []string{"set plpgsql.no_such = 'x'", "set plpgsql.extra_errors = 'no such'", "set plpgsql.variable_conflict = 'use_column'"} {
		r := singleNodeRig(t, withPoolSize(2))
		r.cluster.Exec(0, "create role plain login password 'bench'")
		c, holder, loader := r.rawAs("plain"), r.rawAs("plain"), r.rawAs("plain")
		c.do("set my.own = 'kept'", "C:SET Z:I")
		c.do(set, "C:SET Z:I")
		holder.do("begin", "C:BEGIN Z:T")
		holder.do("select 1 from txid_current()", "T D:1 C:SELECT_1 Z:T")
		loader.do("do $$ begin perform 1; end $$", "C:DO Z:I")
		c.do("select current_setting('my.own')", "T D:kept C:SELECT_1 Z:I")
		c.do("show plpgsql.check_asserts", "T D:on C:SHOW Z:I") // The extension is loaded on this backend.
	}
}

// TestSettingsOfSuperusers checks that a superuser-only setting that a session made under another role
// does not affect other sessions, which lack the privilege to reset it.
func TestSettingsOfSuperusers(t *testing.T) {
	t.Parallel()
	r := singleNodeRig(t, withPoolSize(1))
	r.cluster.Exec(0, "create role owner superuser; create role plain login password 'bench' in role owner")
	c, other := r.rawAs("plain"), r.rawAs("plain")
	c.do("set role owner", "C:SET Z:I")
	c.do("set log_min_messages = 'error'", "C:SET Z:I")
	c.do("set role none", "C:SET Z:I")
	other.do("show log_min_messages", "T D:warning C:SHOW Z:I")
	r.rawAs("plain").do("show log_min_messages", "T D:warning C:SHOW Z:I")
}

// TestShortTimeouts checks that a session's statement_timeout does not affect the next session on the
// same server connection.
func TestShortTimeouts(t *testing.T) {
	t.Parallel()
	r := singleNodeRig(t, withPoolSize(1))
	impatient, other := r.raw(), r.raw()
	for i := range 200 {
		impatient.send(mQuery("set statement_timeout to '1ms'"))
		impatient.until('Z')
		other.do(fmt.Sprintf("select %d", i), fmt.Sprintf("T D:%d C:SELECT_1 Z:I", i))
	}
}

// TestStartupOnlySettings checks that a login with parameters that can only be set at connection start
// succeeds, and that a login with an unchangeable or unknown parameter fails.
func TestStartupOnlySettings(t *testing.T) {
	t.Parallel()
	r := singleNodeRig(t, withPoolSize(1))
	c := r.raw("options", "-c log_disconnections=on -c work_mem=3MB", "log_connections", "on")
	c.do("show work_mem", "T D:3MB C:SHOW Z:I")
	c.do("reset work_mem", "C:RESET Z:I")
	c.do("show work_mem", "T D:3MB C:SHOW Z:I")
	for name, want := range map[string]string{"max_connections": "E:55P02 closed", "no_such": "E:42704 closed"} {
		c := r.dialRaw()
		c.send(wire.AppendStartup(nil, "user", "bench", "database", "bench", name, "1"))
		if got := c.until('Z'); got != want {
			t.Errorf("%s: %s, want %s", name, got, want)
		}
	}
}

// TestSettingsMadeAtLogin checks that every session starts with the settings from the pool's login
// query, on old and new server connections, whatever other sessions have changed.
func TestSettingsMadeAtLogin(t *testing.T) {
	t.Parallel()
	r := newRig(t, func(s *rigConfig) {
		s.Auth = config.AuthTrust
		login := pool.LoginOptions{Query: "set work_mem to '7MB'; select set_config('app.tenant', 'acme', false)"}
		s.pools.Limits = func(pool.Key) pool.Limits { return pool.Limits{Size: 2, Login: login} }
	})
	const look = "select current_setting('work_mem') || coalesce(current_setting('app.tenant', true), '')"
	first := r.raw()
	first.do(look, "T D:7MBacme C:SELECT_1 Z:I")
	first.do("reset all", "C:RESET Z:I")
	first.do(look, "T D:4MB C:SELECT_1 Z:I")
	second := r.raw("work_mem", "1MB")
	second.do(look, "T D:1MBacme C:SELECT_1 Z:I")
	third := r.raw()
	third.do("begin", "C:BEGIN Z:T")
	third.do(look, "T D:7MBacme C:SELECT_1 Z:T")
	for range 2 {
		first.do(look, "T D:4MB C:SELECT_1 Z:I")
		second.do(look, "T D:1MBacme C:SELECT_1 Z:I")
		r.raw().do(look, "T D:7MBacme C:SELECT_1 Z:I")
	}
}

// TestSessionsFollowConfigFiles checks that a session sees changes to the nodes' configuration files on
// old and new server connections, except for parameters that it has set itself. It keeps the role
// settings from its login.
func TestSessionsFollowConfigFiles(t *testing.T) {
	t.Parallel()
	r := accountRig(t, withStandbys(1), withPoolSize(4))
	follower, own := r.raw(), r.raw()
	own.do("set timezone to 'Asia/Tokyo'", "C:SET Z:I")
	follower.do("show intervalstyle", "T D:postgres C:SHOW Z:I")
	for id := range 2 {
		r.cluster.Exec(cluster.NodeID(id), "alter system set timezone to 'Europe/Paris'")
		r.cluster.Reload(cluster.NodeID(id))
	}
	r.cluster.Exec(0, "alter role bench set intervalstyle to 'iso_8601'")
	r.cluster.AwaitCaughtUp(0, 1)
	pgtest.Await(t, 10*time.Second, "the new time zone", func() bool {
		follower.send(mQuery("show timezone"))
		return strings.Contains(follower.until('Z'), "Europe/Paris")
	})
	r.raw().do("select current_setting('timezone') || current_setting('intervalstyle')", "T D:Europe/Parisiso_8601 C:SELECT_1 Z:I")
	holders := r.holdConns(3)
	for range 3 {
		follower.do("select current_setting('timezone') || current_setting('intervalstyle')", "T D:Europe/Parispostgres C:SELECT_1 Z:I")
		own.do("show timezone", "T D:Asia/Tokyo C:SHOW Z:I")
	}
	for _, h := range holders {
		h.conn.Close()
	}
	own.do("reset timezone", "C:RESET Z:I")
	own.do("show timezone", "T D:Europe/Paris C:SHOW Z:I")
}

// TestLoginWithoutPrimary checks that a client with startup settings can log in and read while there is
// no primary.
func TestLoginWithoutPrimary(t *testing.T) {
	t.Parallel()
	r := standbyRig(t)
	// A poll of the primary must cover the writes from before the start, and the standby must have them.
	other := r.connect()
	await(t, func() bool {
		return strings.Contains(explainRoute(t, other, "select 1", pgx.QueryExecModeSimpleProtocol), "Reason: balanced")
	})
	r.changeTopology(func(s *cluster.Snapshot) { s.Primary, s.Nodes[0].Status = cluster.NoNode, cluster.Down })
	c := r.raw("work_mem", "5MB")
	c.do("select 1", "T D:1 C:SELECT_1 Z:I")
}
