package catalog

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
	"github.com/pgherd/pgherd/routing"
	"github.com/pgherd/pgherd/sqlparse"
)

// dependentObjects has one way each in which using an object sets a parameter: app.f through the function f, or
// app.e through a stored expression.
const dependentObjects = `
create function f(int) returns int language plpgsql immutable as $$begin perform set_config('app.f', '1', false); return $1; end$$;
create function fires() returns trigger language plpgsql as $$begin perform f(1); return new; end$$;
create table plain (n int);
create table triggered (n int);
create trigger t before insert on triggered for each row execute function fires();
create table defaulted (n int default f(1));
create table checked (n int check (f(n) > 0));
create table indexed (n int);
create index on indexed (f(n));
create table guarded (n int);
create policy p on guarded using (f(n) > 0);
create table ruled (n int);
create rule r as on insert to ruled do also insert into triggered values (new.n);
create table parent (n int) partition by list (n);
create table child partition of parent default;
create trigger t after insert on child for each row execute function fires();
create table top (n int) partition by list (n);
create table leaf partition of top default;
create trigger t after insert on top for each row execute function fires();
create table referenced (n int primary key);
create table referencing (n int references referenced on delete cascade check (f(n) > 0));
create domain positive as int check (f(value) > 0);
create domain nested as positive;
create table typed (n positive);
create view calling as select f(1) as n;
create view above as select n from calling;
create view writable as select n from triggered;
create operator ### (function = f, rightarg = int);
create type mood as enum ('ok');
create function to_mood(int) returns mood language sql as $$select 'ok'::mood where f($1) > 0$$;
create cast (int as mood) with function to_mood(int);
create function of_row(plain) returns int language sql as 'select f(1)';
create function writes() returns void language sql as 'insert into writable values (1)';
create table chained (n int);
create function chains() returns trigger language plpgsql as $$begin perform writes(); return new; end$$;
create trigger t before insert on chained for each row execute function chains();

create table stored_default (s text default set_config('app.e', '1', false));
create domain stored_domain as text check (set_config('app.e', value, false) <> '');
create table stored_typed (s stored_domain);
create view stored_view as select set_config('app.e', '1', false);

create schema a; create schema b;
create unlogged table a.t (n int); create table b.t (n int);
create view a.v as select n from a.t; create view b.v as select n from b.t;
create view a.w as select n from a.v; create view b.w as select n from b.v;
create function reads_view() returns int language sql stable as 'select n from a.w';
`

// catalogAfter runs statements on the primary, and then reads the catalog.
func catalogAfter(t *testing.T, c *pgtest.TestCluster, statements string) *routing.Catalog {
	t.Helper()
	c.Exec(0, statements)
	topology := cluster.NewTopology(c.Nodes(), time.Now())
	snap := topology.Current().Clone()
	snap.Primary = 0
	topology.Publish(snap)
	q := Query{Credentials: c.Credentials(), Topology: topology, Unlogged: true}
	read, err := q.ReadCatalog(t.Context(), Target{Database: "bench"}, new(ReadState))
	if err != nil {
		t.Fatal(err)
	}
	return read.Catalog
}

// TestDependencies checks which statements get the session side effects of other objects, and which must run on
// the primary.
func TestDependencies(t *testing.T) {
	t.Parallel()
	c := pgtest.Cluster(t, 0)
	catalog := catalogAfter(t, c, dependentObjects)
	parser, conn := sqlparse.New(100), c.Conn(0)
	execSQL(t, conn, `create table orders (id serial primary key, at date default now() check (id > 0),
		other int references orders)`)
	for text, want := range map[string]bool{"update orders set at = now() where id = 1::int": true, "table b.t": true,
		"select p.of_row from plain p": false} {
		if passesInspection(t, conn, parser.Parse([]byte(text))) != want {
			t.Errorf("%s: the inspection must return %t", text, want)
		}
	}
	for want, statements := range map[string][]string{
		"app.f": {"insert into triggered values (1)", "insert into public.defaulted default values", "insert into checked values (1)",
			"insert into indexed values (1)", "table guarded", "table public.guarded", "insert into ruled values (1)", "insert into parent values (1)",
			"insert into leaf values (1)", "delete from referenced", "insert into typed values (1)", "select 1::positive", "select 1::nested",
			"table calling", "table public.above", "insert into writable values (1)", "select ### 1", "select 1::mood", "select writes()",
			"insert into chained values (1)"},
		"app.e": {"insert into stored_default default values", "insert into stored_typed values ('')", "table stored_view"},
		"": {"table plain", "insert into plain values (1)", "table triggered", "table ruled", "table writable", "table typed", "table referenced",
			"select n + 1 from plain where n = 1", "select reads_view()"},
	} {
		for _, text := range statements {
			if got := catalog.SideEffects(parser.Parse([]byte(text))).Settings; strings.Join(got, " ") != want {
				t.Errorf("%s may set %q, want %q", text, got, want)
			}
			if want != "" && passesInspection(t, conn, parser.Parse([]byte(text))) {
				t.Errorf("%s passes the inspection", text)
			}
		}
	}
	catalog = catalogAfter(t, c, "drop cast (int as mood); drop function of_row") // A statement may use these without naming them.
	onPrimary := []string{"table a.t", "table t", "table a.v", "table a.w", "table w", "select reads_view()", "table public.guarded", "table public.above", "select f(1)"}
	for _, text := range slices.Concat(onPrimary, []string{"table b.t", "table b.v", "table b.w", "table plain", "table triggered", "table writable"}) {
		f := routing.NewClassifier(routing.Lists{}).Classify(parser.Parse([]byte(text)), catalog, false)
		if want := slices.Contains(onPrimary, text); f.ReadOnly() == want {
			t.Errorf("%s: needs the primary is %v, want %v", text, !want, want)
		}
	}
}
