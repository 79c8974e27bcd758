package catalog

import (
	"testing"

	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
	"github.com/pgherd/pgherd/routing"
	"github.com/pgherd/pgherd/sqlparse"
)

// hiddenCode has code that changes the session although no function's body shows the call, and ordinary code
// that looks similar.
const hiddenCode = `
create function sets(int) returns int language sql as $$select set_config('app.f', '1', false)::int$$;
create function passes() returns trigger language plpgsql as $$begin return new; end$$;
create table plain (n int, sets int);

create table conditional (n int);
create trigger t before insert on conditional for each row when (set_config('app.e', '1', false) <> '') execute function passes();
create function has_default(s text default set_config('app.e', '1', false)) returns int language sql as 'select 1';
create domain preset as text default set_config('app.e', '1', false);
create table presets (s preset);
create table ruled (n int);
create rule r as on insert to ruled where set_config('app.e', '1', false) <> '' do also delete from plain;
create table configures (n int);
create rule r as on insert to configures do also update pg_settings set setting = '64' where name = 'work_mem';
create view parameters as select name, setting from pg_settings;
create view executes as select query_to_xml('select sets(1)', true, true, '');
create table executing (x xml default query_to_xml('select sets(1)', true, true, ''));
create operator ### (function = ts_stat, rightarg = text);

create domain checked as int check (sets(value) > 0);
create table typed (n checked);
create function in_cursor() returns void language plpgsql as $$declare c cursor (k checked) for select 1; begin for r in c(1) loop end loop; end$$;
create function in_record() returns void language plpgsql as $$declare r record; begin select * into r from typed; r.n := 1; end$$;
create function as_field() returns int language sql as 'select (n).sets from plain';
create type pair as (a int, b int);
create function place(pair) returns int language sql as 'select sets(1)';
create function of_pair() returns int language plpgsql as $$declare p pair; begin return (p)."place"; end$$;

create table changed (n int, place text);
create trigger t before update on changed for each row when (abs(new.n) > 0) execute function passes();
create domain stamp as timestamptz default now();
create table stamped (at stamp);
create function page(size bigint default 10, factor numeric default 1, label varchar(9) default lower('A')) returns int language sql as 'select 1';
create function since(at timestamptz default now()) returns int language sql stable as 'select 1';
create function place_of() returns text language sql as 'select c.place from changed c';
create function sets_of() returns int language sql as 'select sets from plain';
`

// TestHiddenCode checks that code is not proven harmless if it can run other code, and that its lookalikes are.
func TestHiddenCode(t *testing.T) {
	t.Parallel()
	catalog, parser := catalogAfter(t, pgtest.Cluster(t, 0), hiddenCode), sqlparse.New(100)
	const reset, notPlainRead = routing.ReachCode, routing.ReachUnproven
	for _, c := range []struct {
		has, lacks routing.Reach
		statements []string
	}{
		{has: reset, statements: []string{"insert into conditional values (1)", "select has_default()", "insert into presets default values",
			"insert into ruled values (1)", "insert into configures values (1)", "update parameters set setting = '64'", "table executes",
			"insert into executing default values", "select ### 'select 1'", "select in_cursor()", "select in_record()", "select as_field()",
			"select of_pair()"}},
		{lacks: reset, statements: []string{"update changed set n = 1", "insert into stamped default values", "table parameters"}},
		{lacks: reset | notPlainRead, statements: []string{"select page()", "select sets_of()", "table typed", "table conditional"}},
		{has: notPlainRead, lacks: reset, statements: []string{"select since()"}}, // now() belongs to its transaction.
		{lacks: notPlainRead, statements: []string{"select place_of()"}},
	} {
		for _, text := range c.statements {
			if got := catalog.Reach(parser.Parse([]byte(text))); got&c.has != c.has || got.Has(c.lacks) {
				t.Errorf("%s reaches %b, want it with %b and without %b", text, got, c.has, c.lacks)
			}
		}
	}
}
