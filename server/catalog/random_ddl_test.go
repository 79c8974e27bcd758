package catalog

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
	"github.com/pgherd/pgherd/routing"
	"github.com/pgherd/pgherd/sqlparse"
)

// ddlChoices has the replacements for each placeholder in ddlTemplates. All schemas are in the search path, so a new
// object often hides an old one.
var ddlChoices = map[string][]string{
	"schema":   {"a", "a", "b", "c"},
	"table":    {"t1", "t2", "t3", "t4", "t5", "t6"},
	"parent":   {"p1", "p2"},
	"view":     {"v1", "v2", "v3"},
	"relation": {"<table>", "<table>", "<parent>", "<view>"},
	"function": {"f1", "f2", "f3", "f4", "length"},
	"trigger":  {"g1", "g2"},
	"type":     {"d1", "d2"},
	"name":     {"x", "y"},
	"label":    {"immutable", "stable", "volatile"},
	"value": {"1", "<function>(1)", "<function>(1)", "length(set_config('app.<name>', '1', false))", "nextval('s')::int",
		"(### 1)", "1::<type>::int", "length(current_query())", "lastval()::int"},
	"query": {"select <value> as n", "select n from <relation>", "select <value> as n from <relation>"},
}

// ddlTemplates has the statements of the test. Many fail, because their objects are missing or exist already.
var ddlTemplates = strings.Split(`create table <schema>.<table> (n int primary key)
create unlogged table <schema>.<table> (n int primary key default <value>)
create table <schema>.<parent> (n int primary key) partition by list (n)
create table <schema>.<table> partition of <parent> for values in (1)
create or replace view <schema>.<view> as <query>
create or replace function <schema>.<function>(int) returns int <label> language sql as $$<query>$$
create or replace function <schema>.<function>(int) returns int <label> language sql begin atomic <query>; end
create or replace function <function>(int) returns int language plpgsql as $$begin delete from <relation>; return <value>; end$$
create or replace function <trigger>() returns trigger language plpgsql as $$begin perform <value>; return new; end$$
create trigger <name> after insert on <relation> for each row execute function <trigger>()
create trigger <name> after insert on <table> referencing new table as <view> execute function <trigger>()
create policy <name> on <relation> using (exists (<query>))
create or replace rule <name> as on insert to <relation> do also insert into <relation> values (<value>)
create domain <schema>.<type> as int check (<value> > 0)
create type <schema>.<type> as enum ('one')
create operator ### (function = <function>, rightarg = int)
create function to_<name>(int) returns d1 language sql as $$select null::d1 where <value> > 0$$
create cast (int as d1) with function to_<name>(int)
create index on <relation> (<function>(n))
create sequence <schema>.s
create temporary table scratch (n serial primary key check (<value> > 0))
create schema <schema>
create function pg_catalog.f4(bool) returns int language sql as 'select 1'
do $$begin if true then create or replace view <view> as <query>; end if; end$$
alter table <parent> attach partition <table> default
alter table <parent> detach partition <table>
alter table <table> inherit <table>
alter table <relation> alter n set default <value>
alter table <relation> alter n drop default
alter table <relation> add constraint <name> check (<value> > 0)
alter table <relation> add constraint <name> foreign key (n) references <relation> on delete cascade
alter table <relation> drop constraint <name>
alter table <relation> add column m <type>[]
alter table <relation> add column m <table>
alter table <relation> drop column m
alter table <table> set unlogged
alter table <table> set logged
alter table <relation> rename to <relation>
alter table <relation> set schema <schema>
alter policy <name> on <relation> using (<value> > 0)
alter function <function>(int) <label>
alter function <function>(int) rename to <function>
alter function <function>(int) set schema <schema>
alter domain <type> set default <value>
alter type <type> rename to <type>
alter sequence s cache 10
alter schema <schema> rename to <schema>
drop table <relation> cascade
drop view <view> cascade
drop function <function>(int) cascade
drop trigger <name> on <relation>
drop policy <name> on <relation>
drop rule <name> on <relation>
drop type <type> cascade
drop operator ### (none, int) cascade
drop schema c cascade`, "\n")

var placeholder = regexp.MustCompile(`<[a-z]+>`)

func expand(template string, random *rand.Rand) string {
	return placeholder.ReplaceAllStringFunc(template, func(p string) string {
		choices := ddlChoices[strings.Trim(p, "<>")]
		return expand(choices[random.IntN(len(choices))], random)
	})
}

// probeStatements use every name in ddlChoices.
func probeStatements() []string {
	list := []string{"select ### 1", "select 1::d1", "select 1::d2"}
	for _, name := range slices.Concat(ddlChoices["table"], ddlChoices["parent"], ddlChoices["view"]) {
		list = append(list, "select * from "+name+" where n = 1", "delete from "+name)
	}
	for _, name := range ddlChoices["function"] {
		list = append(list, "select "+name+"(1)", "select (1)."+name)
	}
	return list
}

// judgment lists the precautions that a catalog demands for a statement.
func judgment(c *routing.Catalog, f *sqlparse.Facts) (list []string) {
	effects := c.SideEffects(f)
	for bit := range 16 {
		if c.Reach(f).Has(1 << bit) {
			list = append(list, fmt.Sprint("reach ", bit))
		}
		if effects.State.Has(1 << bit) {
			list = append(list, fmt.Sprint("state ", bit))
		}
	}
	if !routing.NewClassifier(routing.Lists{}).Classify(f, c, false).ReadOnly() {
		list = append(list, "primary")
	}
	return append(list, effects.Settings...)
}

// contents returns all that a state has, as sorted lines.
func contents(s *ReadState) (lines []string) {
	d := s.describe(buildSettings{unlogged: true, unaudited: true})
	add := func(values ...any) { lines = append(lines, fmt.Sprintln(values...)) }
	code := func(c *routing.Code) string {
		if c == nil {
			return ""
		}
		if c.Harmless == nil {
			return fmt.Sprint(c.SideEffects, c.Mentions)
		}
		return fmt.Sprint(c.SideEffects, c.Mentions, c.Harmless.Tables)
	}
	for _, f := range d.Functions {
		analysis := code(f.Code)
		f.Code = nil
		add(f, analysis)
	}
	for _, v := range d.Views {
		for _, used := range slices.Concat(v.Calls, v.Relations, []routing.Name{{}}) {
			add(v.Name, v.Locks, used)
		}
	}
	for _, e := range d.Expressions {
		add(e.Owner, code(e.Code))
	}
	for _, dep := range d.Dependencies {
		add(dep)
	}
	for _, r := range d.AllRelations {
		add(r)
	}
	for _, n := range d.PrimaryOnly {
		add("primary only", n)
	}
	add(slices.Sorted(slices.Values(d.SequenceUsers)), d.Keys, d.Unaudited, d.CachesSequences)
	slices.Sort(lines)
	return lines
}

// without returns the elements of a that b lacks.
func without(a, b []string) []string {
	return slices.DeleteFunc(slices.Clone(a), func(s string) bool { return slices.Contains(b, s) })
}

// readerOf returns a function that reads the catalog of the database bench on the primary.
func readerOf(t *testing.T, c *pgtest.TestCluster) func(*ReadState) Reading {
	snap := cluster.NewTopology(c.Nodes(), time.Now()).Current().Clone()
	snap.Primary = 0
	q := Query{Credentials: c.Credentials(), Unlogged: true}
	conn, err := q.Connect(t.Context(), snap.Nodes[0].Node, "bench")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { closeCatalogConn(conn.PgConn()) })
	execSQL(t, conn, "set jit = off")
	return func(state *ReadState) Reading {
		t.Helper()
		for {
			r, err := q.read(t.Context(), source{snap: snap, node: snap.Nodes[0].Node}, state, &keptConn{conn: conn.PgConn()})
			if err != nil {
				t.Fatal(err)
			}
			if !r.Partial {
				return r
			}
		}
	}
}

// migration is a connection with a transaction that may stay open while others commit.
type migration struct {
	conn       *pgx.Conn
	statements []string // statements has those of the open transaction.
}

// run runs a statement in the transaction, and reports whether it has succeeded.
func (m *migration) run(t *testing.T, statement string) bool {
	if m.conn.PgConn().TxStatus() == 'I' {
		execSQL(t, m.conn, "begin")
	}
	execSQL(t, m.conn, "savepoint s")
	lock := "select pg_advisory_xact_lock_shared(1); "
	if strings.HasPrefix(statement, "drop") { // PostgreSQL would let another transaction use the object meanwhile.
		lock = "select pg_advisory_xact_lock(1); "
	}
	if _, err := m.conn.Exec(t.Context(), lock+statement); err != nil {
		execSQL(t, m.conn, "rollback to s; release s")
		return false
	}
	// Large objects use up OIDs, so that few objects share a bucket.
	execSQL(t, m.conn, "release s; savepoint s; select count(lo_create(0)) from generate_series(1, 200); rollback to s")
	m.statements = append(m.statements, statement)
	return true
}

func TestRandomDDL(t *testing.T) {
	t.Parallel()
	testRandomDDL(t, 30)
}

func TestMuchRandomDDL(t *testing.T) {
	t.Parallel()
	pgtest.Long(t)
	testRandomDDL(t, 600)
}

// testRandomDDL runs overlapping transactions. After the end of each, the incremental read must equal a complete one.
// Before that read, a statement that the DDL's text leaves to the old snapshot must need no new precaution.
func testRandomDDL(t *testing.T, transactions int) {
	c := pgtest.Cluster(t, 0)
	c.Exec(0, "create schema a; create schema b")
	random, parser, read := rand.New(rand.NewPCG(pgtest.Seed(t), 0)), sqlparse.New(1000), readerOf(t, c)
	migrations := []*migration{{conn: c.Conn(0)}, {conn: c.Conn(0)}, {conn: c.Conn(0)}}
	for _, m := range migrations {
		execSQL(t, m.conn, "set search_path = a, b, c; set lock_timeout = 1; set check_function_bodies = off")
	}
	randomDDL := func(m *migration) {
		for range 20 {
			if m.run(t, expand(ddlTemplates[random.IntN(len(ddlTemplates))], random)) {
				return
			}
		}
	}
	for range 40 {
		randomDDL(migrations[0])
	}
	execSQL(t, migrations[0].conn, "commit")
	migrations[0].statements = nil
	state, unaffected := new(ReadState), 0
	before := read(state).Catalog
	for range transactions {
		if random.IntN(2) == 0 {
			randomDDL(migrations[random.IntN(len(migrations))])
		}
		m := migrations[random.IntN(len(migrations))]
		randomDDL(m)
		end := []string{"commit", "commit", "commit", "rollback"}[random.IntN(4)]
		execSQL(t, m.conn, end)
		text := strings.Join(append(m.statements, end), "; ")
		m.statements = nil

		fresh := new(ReadState)
		got, want := read(state).Catalog, read(fresh).Catalog
		if a, b := contents(state), contents(fresh); !slices.Equal(a, b) {
			t.Fatalf("after %s\nthe copy still has %v\nand lacks %v", text, without(a, b), without(b, a))
		}
		// A statement that uses a dropped object fails, whereas a new snapshot assumes the worst of unknown names.
		meanwhile := before.Outdated(sqlparse.SideEffects{})
		d := parser.Details(parser.Parse([]byte(text)), []byte(text))
		if d != nil && d.Redefinition != nil && !strings.Contains(strings.ReplaceAll(text, "delete cascade", ""), "cascade") {
			meanwhile = before.After(*d.Redefinition)
		}
		for _, probe := range probeStatements() {
			f := parser.Parse([]byte(probe))
			if a, b := judgment(got, f), judgment(want, f); len(a) != len(b) || len(without(b, a)) > 0 {
				t.Fatalf("after %s\n%s needs %v, want %v", text, probe, a, b)
			}
			if meanwhile.For(f).Pending() {
				continue
			}
			unaffected++
			if missing := without(judgment(want, f), judgment(meanwhile, f)); len(missing) > 0 {
				t.Fatalf("after %s\n%s counts as unaffected, but now needs %v", text, probe, missing)
			}
		}
		before = got
	}
	if unaffected == 0 {
		t.Error("all DDL has affected all statements")
	}
}

// passesInspection reports whether the server finds that a statement runs no code.
func passesInspection(t *testing.T, conn *pgx.Conn, f *sqlparse.Facts) bool {
	t.Helper()
	query, key := inspectionOf([]*sqlparse.Facts{f})
	if key == "" {
		return false
	}
	results, err := conn.PgConn().Exec(t.Context(), query()).ReadAll()
	if err != nil {
		t.Fatal(err)
	}
	return string(results[len(results)-1].Rows[0][1]) == "true"
}
