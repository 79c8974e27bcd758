package server

import (
	"fmt"
	"strings"
	"testing"

	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/server/catalog"
)

// TestNewDefinitionsApplyAtOnce checks that the session side effects of new functions and triggers are
// tracked immediately, even in the defining batch or transaction, and do not reach other sessions.
func TestNewDefinitionsApplyAtOnce(t *testing.T) {
	t.Parallel()
	t.Run("simple", func(t *testing.T) { testNewDefinitions(t, mQuery) })
	t.Run("extended", func(t *testing.T) { testNewDefinitions(t, mStatements) })
}

// testNewDefinitions runs the steps, encoding each one with message.
func testNewDefinitions(t *testing.T, message func(sql string) []byte) {
	r := singleNodeRig(t, withPoolSize(1))
	r.reconfigure(func(c *rigConfig) {
		c.Catalogs = catalog.Query{Credentials: r.cluster.Credentials(), Topology: r.topology}
	})
	one, other := r.raw(), r.raw()
	const trigger = "create trigger n before insert on t for each row execute function note()"
	for _, step := range []string{
		"create function note() returns trigger language plpgsql as $$ begin perform set_config('my.own', 'note', false); return new; end $$",
		"create function plain() returns text language sql as 'select ''harmless'''", "select plain()", "insert into t values (1)",
		trigger + "; insert into t values (1)", "drop trigger n on t",
		"begin", trigger, "insert into t values (1)", "commit", "drop trigger n on t", trigger, "insert into t values (1)",
		"begin", "create or replace function plain() returns text language sql as 'select set_config(''my.new'', ''plain'', false)'", "select plain()", "commit",
		"create table u (a text default plain())", "insert into u default values",
	} {
		one.send(message(step))
		if got := one.until('Z'); strings.HasSuffix(got, "Z:I") {
			other.do("select concat(current_setting('my.own', true), current_setting('my.new', true)) = ''", "T D:t C:SELECT_1 Z:I")
		}
		if t.Failed() {
			t.Fatal(step)
		}
	}
	one.do("show my.new", "T D:plain C:SHOW Z:I")
}

// TestFailedTransactionDoesNotPin checks that a statement that is rejected in a failed transaction on a
// standby does not pin the session to that standby.
func TestFailedTransactionDoesNotPin(t *testing.T) {
	t.Parallel()
	r := newRig(t, withStandbys(1), func(s *rigConfig) { s.Auth = config.AuthTrust })
	c := r.raw()
	c.do("begin", "C:BEGIN Z:T")
	c.do("/*pgherd: standby*/ select 1/0", "E:22012 Z:E")
	c.do("select setseed(0.5)", "E:25P02 Z:E")
	c.do("rollback", "C:ROLLBACK Z:I")
	c.do("create table written ()", "C:CREATE_TABLE Z:I")
}

// TestSideEffectsOfExpressions checks that pgherd tracks settings that defaults, constraints, rules and
// views change without a user-defined function.
func TestSideEffectsOfExpressions(t *testing.T) {
	t.Parallel()
	r := singleNodeRig(t, withPoolSize(1))
	for name, definition := range map[string]string{
		"default":    "create table %s (a int, b text default set_config('my.own', 'default', false))",
		"constraint": "create table %s (a int check (set_config('my.own', 'constraint', false) <> ''))",
		"rule":       "create table %s (a int); create rule r as on insert to %[1]s do also select set_config('my.own', 'rule', false)",
		"view":       "create view %s as select set_config('my.own', 'view', false)",
	} {
		r.cluster.Exec(0, fmt.Sprintf(definition, "by_"+name))
	}
	r.reconfigure(func(c *rigConfig) {
		c.Catalogs = catalog.Query{Credentials: r.cluster.Credentials(), Topology: r.topology}
	})
	r.awaitFirstCatalog()
	one, other := r.raw(), r.raw()
	one.send(mQuery("update pg_settings set setting = '7MB' where name = 'work_mem'"))
	one.until('Z')
	other.do("show work_mem", "T D:4MB C:SHOW Z:I")
	one.do("show work_mem", "T D:7MB C:SHOW Z:I")
	for _, name := range []string{"default", "constraint", "rule", "view"} {
		if name == "view" {
			one.send(mQuery("select from by_view"))
		} else {
			one.send(mQuery("insert into by_" + name + " (a) values (1)"))
		}
		one.until('Z')
		other.do("select coalesce(current_setting('my.own', true), '')", "T D: C:SELECT_1 Z:I")
		one.do("show my.own", "T D:"+name+" C:SHOW Z:I")
	}
}

// TestSideEffectsOfFunctionsWithAnyName checks that the side effects of functions are tracked whatever
// their names are, also when other functions call them.
func TestSideEffectsOfFunctionsWithAnyName(t *testing.T) {
	t.Parallel()
	r := singleNodeRig(t, withPoolSize(1))
	names := []string{`plain`, `"SetTenant"`, `"set tenant"`, `"définir"`}
	for i, name := range names {
		r.cluster.Exec(0, fmt.Sprintf("create function %s(t text) returns void language plpgsql as $$ begin perform set_config('app.n%d', t, false); end $$", name, i))
		r.cluster.Exec(0, fmt.Sprintf("create function calls%d(t text) returns void language plpgsql as $$ begin perform public.%s(t); end $$", i, name))
		r.cluster.Exec(0, fmt.Sprintf("create function runs%d(t text) returns void language plpgsql as $$ begin execute 'select %s($1)' using t; end $$", i, name))
	}
	r.reconfigure(func(c *rigConfig) {
		c.Catalogs = catalog.Query{Credentials: r.cluster.Credentials(), Topology: r.topology}
	})
	one, other := r.raw(), r.raw()
	for i, name := range names {
		for _, call := range []string{name, fmt.Sprint("calls", i), fmt.Sprint("runs", i)} {
			one.do("select "+call+"('mine')", "T D: C:SELECT_1 Z:I")
			other.do(fmt.Sprintf("select coalesce(current_setting('app.n%d', true), '')", i), "T D: C:SELECT_1 Z:I")
			one.do(fmt.Sprintf("show app.n%d", i), "T D:mine C:SHOW Z:I")
			one.do("discard all", "C:DISCARD_ALL Z:I")
			if t.Failed() {
				t.Fatal(call)
			}
		}
	}
}
