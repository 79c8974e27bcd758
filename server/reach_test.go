package server

import (
	"strings"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
	"github.com/pgherd/pgherd/routing"
	"github.com/pgherd/pgherd/sqlparse"
)

const reachSchema = `
	create extension citext; create extension pg_trgm;
	create table t (id int primary key, name citext); insert into t values (1, 'a');
	create table parts (id int) partition by list (id); create table part1 partition of parts default;
	create view plain as select lower(name), current_user from t;
	create materialized view frozen as select now();
	create view clock as select current_date; create view over_clock as select * from clock;
	create function stable_one() returns int language sql stable as 'select 1';
	create function folded() returns int language sql immutable as 'select 1';
	create function calls_folded() returns int language plpgsql as 'begin return folded(); end';
	create domain checked as int check (value > folded()); create table with_domain (n checked);
	create table indexed (n int); create index on indexed ((n + folded()));
	create table secured (id int); alter table secured enable row level security;
	create policy p on secured using (id = stable_one());
	create table computed (id int); create function label(computed) returns int language sql immutable as 'select 1';
	create table parent (id int primary key); create table child (id int references parent on delete cascade);
	create function on_change() returns trigger language plpgsql as 'begin perform calls_folded(); return old; end';
	create trigger changed before delete on child for each row execute function on_change();
	create view ruled as select id from t; create rule r as on insert to ruled do instead select 1;
	create sequence counter; create view counter_view as select last_value from counter;
	create function last_count() returns bigint language sql stable as 'select last_value from counter_view';
	create function nested_count() returns bigint language sql stable as 'select last_count()';
	create view count_view as select nested_count();
	create function any_count(s text) returns bigint language plpgsql stable as
		$$ declare n bigint; begin execute format('select last_value from %I', s) into n; return n; end $$;
	create function try_lock() returns bool language sql stable as 'select pg_try_advisory_xact_lock(1)';
	create function volatile_one() returns int language plpgsql as 'begin return (select id from t); end';
	create table timed (at date); alter table timed enable row level security; create policy p on timed using (at < current_date);
	do $$ begin
		if current_setting('server_version_num')::int >= 140000 then
			execute 'create function atomic_count() returns bigint begin atomic select count(*) from t; end';
			execute 'create function atomic_now() returns timestamptz return now()';
		else
			create function atomic_count() returns bigint language sql as 'select count(*) from t';
			create function atomic_now() returns timestamptz language sql as 'select now()';
		end if;
	end $$;
	create type span as range (subtype = time); create table spans (span span);
	create type grade as enum ('a'); create table graded (g grade[]);
	create function points(grade) returns bigint language sql as $$ select any_count('t') $$;
	create cast (grade as bigint) with function points(grade) as implicit;
	create function same_grade(grade, text) returns bool language sql as 'select points($1) > 0';
	create operator = (leftarg = grade, rightarg = text, function = same_grade);
	create table stamped (id int, at timestamptz);
	create function touch() returns trigger language plpgsql as 'begin new.at = now(); return new; end';
	create trigger touch before insert on stamped for each row execute function touch();
	create table logged (id int);
	create function note() returns trigger language plpgsql as $$ begin insert into graded values (null); return null; end $$;
	create trigger note after insert on logged for each row execute function note();
	create unlogged table scratch (id int);
	create function scratch_count() returns bigint language sql stable as 'select count(*) from scratch'`

// TestReach checks that the catalog of a real database proves which reads are plain, and finds what the
// other statements can reach.
func TestReach(t *testing.T) {
	t.Parallel()
	r := schemaRig(t, reachSchema, withPoolSize(1))
	const unproven, immutable, code = routing.ReachUnproven, routing.ReachImmutable, routing.ReachUnproven | routing.ReachCode
	for sql, want := range map[string]routing.Reach{
		"select 1 + 1": 0,
		"select min(name), similarity(name, 'b') from t where name = 'A' group by 2": 0,
		"select * from plain, parts, frozen, pg_class, information_schema.tables":    0,
		"select * from parent, child, with_domain, ruled":                            0,
		"select * from over_clock":                                                   unproven,
		"select * from secured":                                                      0,
		"select stable_one(), volatile_one()":                                        0,
		"select * from timed":                                                        unproven,
		"select atomic_count()":                                                      0,
		"select atomic_now()":                                                        unproven,
		"select * from spans where span && '[1:00,2:00]'":                            0,
		"select any_count('t')":                                                      code | immutable,
		"select * from graded":                                                       code | immutable,
		"select 'a'::grade":                                                          code | immutable,
		"insert into stamped values (1)":                                             unproven,
		"insert into logged values (1)":                                              code | immutable,
		"select calls_folded()":                                                      immutable,
		"select 1::checked":                                                          immutable,
		"select c.label from computed c":                                             immutable,
		"insert into with_domain values (2)":                                         immutable,
		"insert into indexed values (2)":                                             immutable,
		"delete from parent":                                                         immutable,
		"insert into ruled values (1)":                                               0,
		"select * from not_there":                                                    code | immutable,
	} {
		if got := r.catalog().Reach(r.server.parser.Parse([]byte(sql))) & (code | immutable); got != want {
			t.Errorf("%s: got %03b, want %03b", sql, got, want)
		}
	}
	for _, sql := range []string{"stable_one()", "last_count()", "* from count_view", "any_count('counter')", "try_lock()", "scratch_count()"} {
		f := routing.NewClassifier(routing.Lists{}).Classify(r.server.parser.Parse([]byte("select "+sql)), r.catalog(), false)
		if want := sql != "stable_one()"; f.Traits.Has(sqlparse.PrimaryOnly) != want {
			t.Errorf("select %s: traits %s", sql, f.Traits)
		}
	}
}

// TestReachOfOperators checks that an operator counts for the statements and views that name it, for
// all functions that are not proven harmless, and for every statement if SQL syntax can call it implicitly.
func TestReachOfOperators(t *testing.T) {
	t.Parallel()
	r := schemaRig(t, `
	create function both_ints(int, int) returns bool language sql immutable as 'select true';
	create operator ### (leftarg = int, rightarg = int, function = both_ints);
	create view with_operator as select 1 ### 2;
	create function any_function() returns int language sql as 'analyze; select 1';
	create table t (id int)`, withPoolSize(1))
	reaches := func(sql string) bool {
		return r.catalog().Reach(r.server.parser.Parse([]byte(sql))).Has(routing.ReachImmutable)
	}
	for sql, want := range map[string]bool{"select 1 ### 2": true, "table with_operator": true, "select any_function()": true, "table t": false} {
		if reaches(sql) != want {
			t.Errorf("%s: want %t", sql, want)
		}
	}
	r.raw().do("create operator ~~ (leftarg = int, rightarg = int, function = both_ints)", "C:CREATE_OPERATOR Z:I")
	await(t, func() bool { return !r.catalog().Pending() })
	if !reaches("table t") {
		t.Error("the operator that implements LIKE was ignored")
	}
}

// TestOnlyPlainReadsLeaveThePrimary checks that a transaction that may write runs a read on a standby
// only if the catalog proves that the read is plain.
func TestOnlyPlainReadsLeaveThePrimary(t *testing.T) {
	t.Parallel()
	r := schemaRig(t, reachSchema, withStandbys(1), withPoolSize(2))
	c := r.raw()
	onStandby := func(batch []byte) bool {
		before := r.server.Selects(1)
		c.do("begin", begun)
		c.send(batch)
		if got := c.until('Z'); strings.Contains(got, "E:") {
			t.Fatalf("%q: %s", batch, got)
		}
		c.do("commit", committed)
		return r.server.Selects(1) > before
	}
	await(t, func() bool { return onStandby(mQuery("select * from plain")) })
	for _, batch := range [][]byte{
		mQuery("select * from over_clock"), mQuery("select atomic_now()"), mQuery("select * from timed"), mQuery("select 'Today'::date"),
		concat(mParse("", "select $1::timestamptz"), mBind("", "", "now"), mExecute("", 0), mSync()),
	} {
		if onStandby(batch) {
			t.Errorf("%q ran on the standby", batch)
		}
	}
	for _, sql := range []string{"select stable_one()", "select volatile_one()", "select * from secured"} {
		await(t, func() bool { return onStandby(mQuery(sql)) })
	}
	r.cluster.Exec(0, "create table made_elsewhere (id int)")
	// The next read of the catalog is delayed by twenty times the duration of the last one.
	pgtest.Await(t, time.Minute, "the catalog to show the new table", func() bool { return onStandby(mQuery("select * from made_elsewhere")) })
}

// TestUnprovenReadIsNotRepeated checks that a read on the primary that may have written is not retried
// when its server connection is lost.
func TestUnprovenReadIsNotRepeated(t *testing.T) {
	t.Parallel()
	r := schemaRig(t, `
		create sequence calls;
		create function die() returns bool language sql as $$ select nextval('calls') > 1 or pg_terminate_backend(pg_backend_pid()) $$;
		create view dying as select die(), pg_sleep(0.1)::text`, withPoolSize(1))
	c := r.raw()
	c.send(mQuery("select * from dying"))
	if got := c.until('Z'); !strings.HasSuffix(got, "E:57P01 Z:I") {
		t.Errorf("got %s", got)
	}
}
