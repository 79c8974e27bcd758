package server

import (
	"cmp"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
	"github.com/pgherd/pgherd/server/catalog"
)

const helperSchema = `
	create function remember(v text) returns text language sql as $$ select set_config('app.last', v, false) $$;
	create function remember_row() returns trigger language plpgsql as $$ begin perform remember('x'); return null; end $$;
	create function labeled(v text) returns text language sql immutable as $$ select set_config('app.last', v, false) $$;
	create function judged(a text, b text) returns bool language sql as $$ select remember('x') > '' $$;
	create operator === (function = judged, leftarg = text, rightarg = text);
	create domain noted as text check (remember('x') > '');
	create table template (v text default remember('x'));
	create function track(t regclass) returns void language plpgsql as $$ begin
		execute format('create trigger g after insert on %s for each row execute function remember_row()', t); end $$;
	create function track_twice(t regclass) returns void language sql as 'select track(t)';
	create procedure migrate(t regclass) language plpgsql as 'begin perform track(t); commit; end';
	create function run(statement text) returns void language plpgsql as 'begin execute statement; end';
	create table requests (t regclass);
	create function on_request() returns trigger language plpgsql as 'begin perform track(new.t); return null; end';
	create trigger g after insert on requests for each row execute function on_request();
	create function add_partition() returns void language plpgsql as $$ begin create table if not exists template (); end $$;
	create function track_once(t regclass) returns void language plpgsql as $$ begin
		if not exists (select from pg_trigger where tgrelid = t) then perform track(t); end if; end $$;
	create function add_column(t regclass, definition text) returns void language plpgsql as $$ begin
		execute format('alter table %s add %s', t, definition); end $$;
	create function stamp(t regclass) returns void language plpgsql as $$ begin
		execute format('alter table %s alter column v set default remember(''x'')', t); end $$;
	create function secure(t regclass) returns void language plpgsql as $$ begin
		execute format('alter table %s enable row level security', t); end $$;
	create function gross(int) returns numeric stable language sql as 'select $1 * 1.2';
	create table unrelated ();
	create schema old`

// TestEveryWayToAttachCode changes a table so that writing it sets a parameter, and writes it at once in another
// session. That session must keep the value, and no other may see it.
func TestEveryWayToAttachCode(t *testing.T) {
	t.Parallel()
	const trigger = "create trigger g after insert on @ for each row execute function remember_row()"
	ways := []struct{ before, ddl, write string }{
		{ddl: "select track('@')"},
		{ddl: "select track_twice('@')"},
		{ddl: strings.Repeat("select track_once('requests') | select pg_sleep(0.02) | ", 5) + "select track_once('@')"},
		{ddl: "select add_column('@', 'w text default remember(''x'')')"},
		{ddl: "select add_column('@', 'w noted')"},
		{ddl: "select stamp('@')"},
		{ddl: "create table r@ as select track('@')::text"},
		{ddl: "create table r@ (); insert into requests values ('@')"},
		{ddl: "begin | create function w@() returns void language sql as $$ select track('@') $$ | select w@() | commit"},
		{ddl: "create function pg_temp.f() returns void language sql as $$ select track('@') $$ | select pg_sleep(0.1) | " +
			"select pg_temp.f() | discard temp"},
		{ddl: "select track('@') /*" + strings.Repeat(" ", 1<<20) + "*/"},
		{ddl: "call migrate('@')"},
		{ddl: "do 'begin perform track(''@''); end'"},
		{ddl: "select run('" + trigger + "')"},
		{ddl: "insert into requests values ('@')"},
		{ddl: "prepare p@ as select track('@') | execute p@"},
		{before: "create function f@() returns void language sql as ''",
			ddl: "create or replace function f@() returns void language plpgsql as 'begin " + trigger + "; end' | select f@()"},
		{ddl: "begin | create function pg_temp.f() returns void language sql as '" + trigger + "' | select pg_temp.f() | " +
			"drop function pg_temp.f | commit"},
		{ddl: "begin | " + trigger + " | commit and chain"},
		{ddl: "begin | " + trigger + " | commit; begin"},
		{ddl: trigger + " /*" + strings.Repeat(" ", 1<<20) + "*/"},
		{ddl: "alter table @ add column w noted"},
		{ddl: "alter table @ alter column v type noted"},
		{before: "create domain d@ as text; alter table @ add column w d@", ddl: "alter domain d@ add check (remember('x') > '') not valid"},
		{ddl: "alter table @ alter column v set default set_config('app.last', 'x', false)"},
		{ddl: "alter table @ add column w text check (coalesce(w, '') === '')"},
		{ddl: "create index on @ (labeled(coalesce(v, 'x')))"},
		{before: "alter table @ set schema old", ddl: "create table @ (like template including all)"},
		{before: "alter table @ set schema old", ddl: "create table @ as select null::noted as v limit 0"},
		{before: "alter table @ add unique (v); insert into @ values ('k'); create table c@ (); " +
			"create trigger g after delete on c@ for each statement execute function remember_row()",
			ddl: "alter table c@ add column parent text references @ (v) on delete cascade", write: "delete from @"},
	}
	schema := helperSchema
	for i, way := range ways {
		schema += strings.ReplaceAll("; create table @ (v text); "+way.before, "@", fmt.Sprint("t", i))
	}
	r := schemaRig(t, schema, withPoolSize(2))
	const look = "select coalesce(current_setting('app.last', true), '')"
	for i, way := range ways {
		named := strings.NewReplacer("@", fmt.Sprint("t", i)).Replace
		migration, owner, other := r.raw(), r.raw(), r.raw()
		await(t, func() bool { // The next check is then a second away.
			other.send(mQuery("insert into template values ('')"))
			other.until('Z')
			return !r.catalog().Pending() && r.server.cluster.catalogs.ForDatabase("bench").Trusted(0, time.Now())
		})
		for _, sql := range strings.Split(named(way.ddl), " | ") {
			migration.send(mQuery(sql))
			if got := migration.until('Z'); strings.Contains(got, "E:") {
				t.Fatalf("%.100s: %s", sql, got)
			}
		}
		owner.send(mQuery(named(cmp.Or(way.write, "insert into @ default values"))))
		owner.until('Z')
		if others, own := other.firstValue(look), owner.firstValue(look); others != "none" || own != "x" {
			t.Errorf("%.100s: the writer sees %q, and another session %q", way.ddl, own, others)
		}
		for _, c := range []*rawClient{migration, owner, other} {
			c.conn.Close()
		}
	}
}

// TestHarmlessCallsLeaveTheCatalogValid is about a function that has DDL and never changes anything.
func TestHarmlessCallsLeaveTheCatalogValid(t *testing.T) {
	t.Parallel()
	r := schemaRig(t, helperSchema, withPoolSize(2))
	c, entry := r.raw(), r.server.cluster.catalogs.ForDatabase("bench")
	invalidations := func(sql string) (n int) {
		for range 10 {
			await(t, func() bool { return !r.catalog().Pending() })
			before := entry.Version()
			if c.firstValue(sql); entry.Version() != before {
				n++
			}
		}
		return n
	}
	c.do("create function pg_temp.one() returns int language sql as 'select 1'", "C:CREATE_FUNCTION Z:I")
	for sql, want := range map[string]int{"select add_partition()": 0, "select run('select 1')": 0, "select remember('create')": 0,
		"select pg_temp.one()": 0, "select mistyped()": 1, "select track_once('requests')": 10} {
		if got := invalidations(sql); got != want {
			t.Errorf("%s invalidated the catalog %d times in 10 calls, want %d", sql, got, want)
		}
	}
}

func TestPreparedDDLCountsAtItsCommit(t *testing.T) {
	t.Parallel()
	r := newRig(t, func(s *rigConfig) { s.Auth = config.AuthTrust }, withCluster(pgtest.WithSetting("max_prepared_transactions", "2")))
	r.reconfigure(func(c *rigConfig) {
		c.Catalogs = catalog.Query{Credentials: r.cluster.Credentials(), Topology: r.topology}
	})
	c, entry := r.raw(), r.server.cluster.catalogs.ForDatabase("bench")
	c.do("begin; create view v as select", "C:BEGIN C:CREATE_VIEW Z:T")
	c.do("prepare transaction 'p'", "C:PREPARE_TRANSACTION Z:I")
	await(t, func() bool { return !r.catalog().Pending() })
	before := entry.Version()
	for range 5 {
		c.do("begin", "C:BEGIN Z:T")
		c.do("prepare transaction 'ordinary'", "C:PREPARE_TRANSACTION Z:I")
		c.do("commit prepared 'ordinary'", "C:COMMIT_PREPARED Z:I")
	}
	if entry.Version() != before {
		t.Error("a transaction without DDL has invalidated the catalog snapshot")
	}
	if c.do("commit prepared 'p'", "C:COMMIT_PREPARED Z:I"); entry.Version() == before {
		t.Error("the catalog snapshot is still in use")
	}
}

// TestCallOfFunctionFromElsewhere is about a function that was created directly on the primary. Its call may be DDL, but
// must not pass for the reason why the catalog has changed.
func TestCallOfFunctionFromElsewhere(t *testing.T) {
	t.Parallel()
	r := schemaRig(t, helperSchema, withPoolSize(2))
	owner, other := r.raw(), r.raw()
	r.cluster.Exec(0, "create function enter() returns text language sql as $$ select set_config('app.tenant', 'x', false) $$")
	owner.firstValue("select enter()")
	const look = "select coalesce(current_setting('app.tenant', true), '')"
	if others, own := other.firstValue(look), owner.firstValue(look); others != "none" || own != "x" {
		t.Errorf("the caller sees %q, and another session %q", own, others)
	}
}

// TestHelpersSpareUnrelatedReads checks whether a read of another table must wait for the catalog after a statement.
func TestHelpersSpareUnrelatedReads(t *testing.T) {
	t.Parallel()
	r := schemaRig(t, helperSchema, withPoolSize(2))
	c, read := r.raw(), r.server.parser.Parse([]byte("select from unrelated"))
	for sql, want := range map[string]bool{
		"create table staging as select gross(1)": false, "select add_partition()": false, "select track('template')": false,
		"select add_column('template', 'w int')": false, "select secure('template')": true,
		"select run('create view v as select')": true,
	} {
		await(t, func() bool { return !r.catalog().Pending() })
		before, affected := r.catalog(), false
		c.do("begin", "C:BEGIN Z:T")
		c.firstValue(sql)
		err := r.server.eachSession(t.Context(), func(s *session) {
			if ddl := s.Tx.Defined(); ddl != nil {
				affected = before.After(*ddl).For(read).Pending()
			}
		})
		if affected != want || err != nil {
			t.Errorf("%s: affected is %t (%v)", sql, affected, err)
		}
		c.do("rollback", "C:ROLLBACK Z:I")
	}
}
