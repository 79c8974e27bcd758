package server

import (
	"strings"
	"testing"

	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// migrations are schema changes that affect prepared statements. Each has an initial schema, a
// statement with a parameter value, and the change. In the cases named "found", a name resolves to
// another object after the change. A session that already used the statement may then get either
// object, as in PostgreSQL, which decides for itself when to resolve names again.
var migrations = []migration{
	{"timestamp to timestamptz", "create table m (a timestamp)", "insert into m values ($1) returning a::timestamptz", "2024-06-01 12:00+05", "alter table m alter a type timestamptz"},
	{"date to timestamp", "create table m (a date)", "insert into m values ($1) returning a::timestamp", "2024-06-01 12:30", "alter table m alter a type timestamp"},
	{"int to bigint", "create table m (a int)", "insert into m values ($1) returning 1", "5", "alter table m alter a type bigint"},
	{"text to jsonb", "create table m (a text)", "update m set a = $1 where a = $1 returning 1", `{"a": 1}`, "alter table m alter a type jsonb using a::jsonb"},
	{"a column's type, returned", "create table m (a int); insert into m values (1)", "select a from m where a = $1", "1", "alter table m alter a type text"},
	{"a column more", "create table m (a int); insert into m values (1)", "select * from m where a = $1 for update", "1", "alter table m add b int"},
	{"a column renamed", "create table m (a int); insert into m values (1)", "select * from m where 1 = $1", "1", "alter table m rename a to b"},
	{"recreated", "create table m (a int)", "insert into m values ($1) returning a::text", "007", "drop table m; create table m (a text)"},
	{"recreated with the same columns", "create table m (a int)", "insert into m values ($1) returning a::text", "007", "drop table m; create table m (a int)"},
	{"found: a table in front of it", "create table public.m (a text)", "insert into m values ($1) returning tableoid::regclass", "x", "create table first.m (a text)"},
	{"found: a function that fits better", "create table m (); create function pick(numeric) returns text language sql as $$ select 'numeric' $$", "select pick(1), $1::text", "x",
		"create function pick(int) returns text language sql as $$ select 'int' $$"},
	{"an enum recreated", "create type mood as enum ('sad'); create table m (a mood)", "insert into m values ($1) returning a", "sad",
		"drop table m; drop type mood; create type mood as enum ('glad', 'sad'); create table m (a mood)"},
	{"a domain's type", "create domain price as int; create table m (a price)", "select $1::price", "7", "drop table m; drop domain price; create domain price as numeric(9, 2); create table m (a price)"},
	{"nothing", "create table m (a int)", "insert into m values ($1) returning a", "1", "select 1"},
}

type migration struct{ name, before, sql, value, change string }

// TestMigrations checks that statements prepared before or after a schema change get the same replies
// as from the node, on every server connection, whether or not the change went through pgherd.
func TestMigrations(t *testing.T) {
	t.Parallel()
	r := newRig(t, trust, withPoolSize(2))
	const path = "first, public"
	hold, admin := r.raw(), r.raw("search_path", path)
	exchange := func(w *clientPair, sql, value string) (got, want string) {
		send := concat(mBind("", "s", value), mExecute("", 0), mSync())
		if sql != "" {
			send = concat(mParse("s", sql), send)
		}
		w.pooled.send(send)
		got = w.pooled.until('Z')
		w.direct.send(send)
		return got, w.direct.until('Z')
	}
	for _, m := range migrations {
		pgtest.Step(t, m.name, func(t *testing.T) {
			admin.send(mQuery("drop schema if exists first cascade; drop schema public cascade; create schema first; create schema public; " + m.before))
			if got := admin.until('Z'); strings.Contains(got, "E:") {
				t.Fatal(got)
			}
			old := newClientPair(r, "bench", []string{"search_path", path, "timezone", "UTC"})
			unused := newClientPair(r, "bench", []string{"search_path", path, "timezone", "UTC"})
			same := func(who string, w *clientPair, sql string) {
				t.Helper()
				if got, want := exchange(w, sql, m.value); got != want {
					t.Errorf("%s: got %s, want %s", who, got, want)
				}
			}
			same("before", old, m.sql)
			// This takes the server connection that has the statement.
			hold.do("begin; select txid_current() > 0", "C:BEGIN T D:t C:SELECT_1 Z:T")
			same("before, on another server", unused, m.sql)
			if m.name[0] == 'a' { // These changes bypass pgherd.
				r.migrate(path, m.change)
			} else {
				admin.send(mQuery(m.change))
				admin.until('Z')
			}
			for _, where := range []string{"", ", on the other server"} {
				next := newClientPair(r, "bench", []string{"search_path", path, "timezone", "UTC"})
				same("after"+where, next, m.sql)
				hold.do("rollback", "C:ROLLBACK Z:I")
				same("again"+where, next, "")
				hold.do("begin; select txid_current() > 0", "C:BEGIN T D:t C:SELECT_1 Z:T")
				same("once more"+where, next, "")
				if !strings.HasPrefix(m.name, "found") {
					same("the earlier user"+where, old, "")
				}
			}
			hold.do("rollback", "C:ROLLBACK Z:I")
			if !strings.HasPrefix(m.name, "found") {
				same("the earlier user of the other server connection", unused, "")
			}
		})
	}
}

// TestMigrationsWithSQLPrepare checks that PREPARE after a schema change does not reuse a statement
// that another session prepared earlier with the same name and SQL.
func TestMigrationsWithSQLPrepare(t *testing.T) {
	t.Parallel()
	r := newRig(t, trust, withPoolSize(2))
	const path = "first, public"
	hold, admin := r.raw(), r.raw("search_path", path)
	later := []string{"search_path", path, "timezone", "UTC"}
	for _, m := range append(migrations, migration{"dates are written in another way", "create table m ()", "select '01/02/2024'::date, $1::text", "x", ""}) {
		if m.change == "" {
			later = append(later, "datestyle", "iso, dmy")
		}
		prepare, execute := mQuery("prepare s as "+m.sql), mQuery("execute s('"+m.value+"')")
		admin.send(mQuery("drop schema if exists first cascade; drop schema public cascade; create schema first; create schema public; " + m.before))
		admin.until('Z')
		old := r.raw("search_path", path, "timezone", "UTC")
		old.send(concat(prepare, execute))
		old.replies(2)
		// This takes the server connection that has the statement.
		hold.do("begin; select txid_current() > 0", "C:BEGIN T D:t C:SELECT_1 Z:T")
		admin.send(mQuery(m.change))
		admin.until('Z')
		next := newClientPair(r, "bench", later)
		same := func(send []byte) {
			t.Helper()
			next.pooled.send(send)
			next.direct.send(send)
			if got, want := next.pooled.until('Z'), next.direct.until('Z'); got != want {
				t.Errorf("%s: got %s, want %s", m.name, got, want)
			}
		}
		same(prepare)
		hold.do("rollback", "C:ROLLBACK Z:I")
		same(execute)
	}
}
