package server

import (
	"strings"
	"testing"

	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/sqlparse"
)

const showTenant = "select coalesce(current_setting('app.tenant', true), '')"

func oneRow(value string) string { return "T D:" + value + " C:SELECT_1 Z:I" }

// TestCallAsField checks that a function that is called as x.f has its effect on the caller alone, and that a column of the
// same name is no call.
func TestCallAsField(t *testing.T) {
	t.Parallel()
	r := schemaRig(t, `create table people as select 'ann' as name, 1 as enter; create table shops as select 7 as n;
		create function enter(text) returns text language sql as $$ select set_config('app.tenant', $1, false) $$;
		create function enter_any(anyelement) returns text language sql as $$ select enter($1::text) $$;
		create function enter_shop(shops) returns text language sql as $$ select enter($1.n::text) $$`, withStandbys(1), withPoolSize(1))
	c, other := r.raw(), r.raw()
	for sql, tenant := range map[string]string{
		"select ('a'::text).enter":                    "a",
		"select t.enter from unnest(array['b']) t":    "b",
		"select unnest.enter from unnest(array['c'])": "c",
		"select s.enter_any from shops s":             "(7)",
		"select shops.enter_shop from shops":          "7",
		"select s.enter_shop from (select 8 as n) s":  "8",
	} {
		c.do(sql, oneRow(tenant))
		for _, node := range []string{"", "/*pgherd: primary*/"} {
			other.do(node+showTenant, oneRow(""))
			c.do(node+showTenant, oneRow(tenant))
		}
	}
	parser := r.server.workers[0].parser
	if f := parser.Parse([]byte("select p.enter from people p")); r.catalog().Reach(f) != 0 || r.catalog().SideEffects(f).State != 0 {
		t.Error("a column counts as a call")
	}
	if f := parser.Parse([]byte("select (1::bigint).pg_advisory_lock")); f.Pin != sqlparse.PinAdvisoryLock {
		t.Errorf("a built-in function as a field has the pin %s", f.Pin)
	}
}

// TestSettingsAreReadBack checks settings that a function changes although its source does not name them.
func TestSettingsAreReadBack(t *testing.T) {
	t.Parallel()
	r := schemaRig(t, `create function forget(name text) returns int language plpgsql as $$ begin execute format('reset app.%I', name); return 1; end $$;
		create function assign(text, text, boolean) returns text language internal as 'set_config_by_name'`, withPoolSize(1))
	c, other := r.raw("application_name", "first"), r.raw()
	for _, step := range [][3]string{
		{"select forget('tenant')", showTenant, ""},
		{"select assign('app.tenant', 'b', false)", showTenant, "b"},
		{"select assign('application_name', 'second', false)", "select current_setting('application_name')", "second"},
	} {
		c.do("set app.tenant = 'a'", "C:SET Z:I")
		c.send(mQuery(step[0]))
		c.until('Z')
		other.do(showTenant, oneRow(""))
		c.do(step[1], oneRow(step[2]))
	}
}

// TestParametersOfExtensions checks parameters that are placeholders until another session loads their extension.
func TestParametersOfExtensions(t *testing.T) {
	t.Parallel()
	r := schemaRig(t, "create extension pg_trgm; alter database bench set app.tenant = 'public'", withPoolSize(1))
	const threshold = "pg_trgm.similarity_threshold"
	var sessions []*rawClient
	for _, sql := range []string{
		"begin; set local " + threshold + " = 0.9; set local plpgsql.extra_errors = 'all'; commit",
		"begin; set " + threshold + " = 0.9; rollback",
		"set " + threshold + " = 0.9; reset all",
		"set " + threshold + " = 'high'",
	} {
		c := r.raw()
		c.send(mQuery(sql), mQuery("set app.tenant = ''"))
		c.replies(2)
		sessions = append(sessions, c)
	}
	loader := r.raw()
	for _, c := range sessions {
		loader.do("set "+threshold+" = 0.8; select show_limit(); do 'begin end'", "C:SET T D:0.8 C:SELECT_1 C:DO Z:I")
		loader.do("set app.tenant = 'x'", "C:SET Z:I")
		c.do("select show_limit(), current_setting('app.tenant'), coalesce(current_setting('plpgsql.extra_errors', true), 'none')", oneRow("0.3,,none"))
	}
}

// TestOwnStatementsDoNotDefer checks a session whose default transactions wait for all serializable writers.
func TestOwnStatementsDoNotDefer(t *testing.T) {
	t.Parallel()
	r := schemaRig(t, priceList, withStandbys(1), withPoolSize(1))
	other := r.raw("search_path", "public, elsewhere")
	c := r.raw("default_transaction_isolation", "serializable", "default_transaction_read_only", "on", "default_transaction_deferrable", "on")
	observer := r.cluster.Conn(0)
	mustExec(t, r.cluster.Conn(0), "begin isolation level serializable; select 1")
	for _, sql := range []string{"update visits set n = 1", "set work_mem = '2MB'", "listen news", "create view v as select 1"} {
		other.do("select price from prices", oneRow("100"))
		for _, each := range []string{"begin read write", sql, "commit"} {
			c.send(mQuery(each))
			if got := c.until('Z'); !strings.HasPrefix(got, "C:") {
				t.Fatalf("%s: %s", each, got)
			}
		}
		await(t, func() bool {
			return query[bool](t, observer, "select count(*) = 1 from pg_stat_activity where datname = 'bench' and state = 'active' and wait_event is distinct from 'SafeSnapshot'")
		})
		if query[bool](t, observer, "select exists (select from pg_stat_activity where wait_event = 'SafeSnapshot')") {
			t.Fatalf("after %s, a statement of pgherd's waits for a safe snapshot", sql)
		}
		other.do("update prices set price = 100", "C:UPDATE_1 Z:I")
	}
}

// TestWordsPinNobody checks that neither the definition of a function nor the data of a statement pins a session for good, and
// that a call of that function does.
func TestWordsPinNobody(t *testing.T) {
	if !pgtest.HasNonstandardStrings(t) {
		t.Skip("this PostgreSQL cannot turn standard_conforming_strings off")
	}
	t.Parallel()
	r := schemaRig(t, priceList, withPoolSize(4))
	c, migration := r.raw("standard_conforming_strings", "off"), r.raw()
	migration.do("create function export() returns int language plpgsql as 'begin if false then perform dblink_connect(1); end if; return 1; end'", "C:CREATE_FUNCTION Z:I")
	c.do("select price from prices", oneRow("100"))
	c.do("update prices set price = 100", "C:UPDATE_1 Z:I")
	// The next migration affects the other session's table, so its statements depend on the new definition.
	await(t, func() bool { return !r.catalog().Pending() })
	migration.do(`create function import() returns void language plpgsql as 'begin perform dblink_connect(1); end';
		create trigger same before update on prices for each row execute function suppress_redundant_updates_trigger()`,
		"C:CREATE_FUNCTION C:CREATE_TRIGGER Z:I")
	c.do("insert into prices values (200)", "C:INSERT_0_1 Z:I")
	migration.do("select export()", oneRow("1"))
	await(t, func() bool { return !r.catalog().Pending() })
	c.do(`select length('it\'s dblink_connect(1), setseed(1) or export()') > 0`, oneRow("t"))
	c.send(mParse("", `select $1 <> '\\'`), mBind("", "", "dblink_connect(1)"), mExecute("", 0), mSync())
	c.want(1, "1 2 D:t C:SELECT_1 Z:I")
	pins := map[uint32]sqlparse.Pin{}
	await(t, func() bool {
		err := r.server.eachSession(t.Context(), func(s *session) { pins[s.pid] = s.OnServer.Pin() })
		return err == nil && pins[migration.pid] == sqlparse.PinProcess && pins[c.pid] != sqlparse.PinUnknownCode
	})
	if pins[c.pid] != sqlparse.PinNone {
		t.Errorf("the other session is pinned: %s", pins[c.pid])
	}
}

// TestFatalIsLogged checks an error with which pgherd itself ends a session.
func TestFatalIsLogged(t *testing.T) {
	t.Parallel()
	r := singleNodeRig(t, withPoolSize(1))
	c := r.raw()
	c.send(wire.AppendFrame(nil, '?', ""))
	if got := c.until(0); got != "E:08P01 closed" || strings.Count(r.log.String(), "code=08P01") != 1 {
		t.Errorf("the client got %s, and the log has %s", got, r.log)
	}
}

// TestNewerSyntaxReachesItsNames checks what the catalog says of statements that the parser rejects.
func TestNewerSyntaxReachesItsNames(t *testing.T) {
	t.Parallel()
	r := schemaRig(t, priceList+`;
		create function enter(text) returns text language sql as $$ select set_config('app.tenant', $1, false) $$;
		create view entrance as select enter('a')`, withPoolSize(1))
	for from, runsCode := range map[string]bool{
		"prices": false, "prices, lower('enter(1)')": false,
		"prices, entrance": true, "enter('a')": true, "prices, not_known_yet()": true, "not_known_yet": true,
	} {
		f := sqlparse.New(8).Parse([]byte("select a from " + from + ", json_table('[]', '$' columns (a int path '$'))"))
		if got := residueOf(f, r.catalog().Reach(f)) == unknownResidue; got != runsCode {
			t.Errorf("%s: the connection is reset: %t", from, got)
		}
		if got := r.catalog().SideEffects(f).State != 0; got != (runsCode && from != "not_known_yet") {
			t.Errorf("%s: the state is queried: %t", from, got)
		}
	}
}
