package server

import (
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// TestTemplatesAnswerTheSame checks that simple queries that differ only in their constants get the
// same replies with and without pool.reuse_simple_queries.
func TestTemplatesAnswerTheSame(t *testing.T) {
	t.Parallel()
	r := reusingRig(t)
	plain := newRigOn(t, r.cluster, trust, withPoolSize(1))
	clients := map[string]*rawClient{"a": r.raw(), "b": plain.raw()}
	for schema, c := range clients {
		r.cluster.Exec(0, "create schema "+schema)
		r.cluster.Exec(0, "create domain "+schema+".positive as int check (value > 0)")
		r.cluster.Exec(0, "create table "+schema+`.t (id int primary key, name varchar(5), state "char", amount numeric(8, 2), at date, size `+schema+".positive, tags text[])")
		c.do("set search_path to "+schema, "C:SET Z:I")
	}
	for _, sql := range []string{
		"insert into t values (#, 'it''s', 'a', 1.5, '2020-02-0#', #, '{a,b}')",
		"insert into t (id, name) values (-#, 'too long')",
		"insert into t (id, size) values (-#, 0) returning id",
		"insert into t (id, at) values (1#, 'never')",
		"insert into t (id) values (#)",
		"select * from t where id = # and at = '2020-02-0#' and tags = '{a,b}'",
		"select id, 'x', # from t where name = 'it''s' order by 1",
		"select id from t where at = 'today' or state = 'a' and id = #",
		"select id from t where id = '#' or id = '#x'",
		"select id from t where name = #",
		"select id from t where at = '2020-02-0#'::date and id in (1, '2', #)",
		"select id from t where id = 99999999999999999999 or id = 300000000# or id = #",
		"update t set amount = amount + -#, name = 'n#' where id = # returning amount, name",
		"update t set amount = 100000#",
		"select sum(amount) from t",
		"select from t where id = #",
		"select id into made from t where id = #",
		"drop table if exists made",
		"merge into t using (select 9 as id) s on t.id = s.id when matched then delete",
		"table t",
		"values (#, 'x')",
		"select missing from t where id = #",
		"begin",
		"delete from t where id = #",
		"select pg_typeof(id), # / 0 from t where id = 4",
		"rollback",
		"delete from t where id = #",
	} {
		for n := range 4 {
			text := strings.ReplaceAll(sql, "#", strconv.Itoa(n+1))
			got := map[string]string{}
			for schema, c := range clients {
				c.send(mQuery(text))
				got[schema] = c.until('Z')
			}
			// A RowDescription may precede an error.
			if strings.TrimPrefix(got["a"], "T E") != strings.TrimPrefix(got["b"], "E") && got["a"] != got["b"] {
				t.Errorf("%s\ngot  %s\nwant %s", text, got["a"], got["b"])
			}
		}
	}
}

// TestTemplateKeepsParseNotices checks that clients get the notices that PostgreSQL raises while it
// parses a query, on every execution.
func TestTemplateKeepsParseNotices(t *testing.T) {
	t.Parallel()
	r := reusingRig(t)
	var notices []string
	c, err := pgx.ParseConfig(r.dsn("default_query_exec_mode=simple_protocol"))
	if err != nil {
		t.Fatal(err)
	}
	c.OnNotice = func(_ *pgconn.PgConn, n *pgconn.Notice) { notices = append(notices, n.Message) }
	conn, err := pgx.ConnectConfig(t.Context(), c)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close(t.Context())
	for range 3 {
		mustExec(t, conn, "select '12:00'::time(7) from pg_class where oid = 1259")
	}
	if want := "TIME(7) precision reduced to maximum allowed, 6"; !slices.Equal(notices, []string{want, want, want}) {
		t.Errorf("%q", notices)
	}
}

// TestTemplateIsOneStatement checks that queries that differ only in their constants share one
// statement on the server, for all clients. The sharing is invisible: the unnamed statement behaves as
// usual, and errors refer to the client's SQL.
func TestTemplateIsOneStatement(t *testing.T) {
	t.Parallel()
	pgtest.Requires(t, 14, "plan counts in pg_prepared_statements")
	r := reusingRig(t)
	r.cluster.Exec(0, "create table t as select generate_series(1, 9) as id")
	one, two := r.raw(), r.raw()
	for i := range 8 {
		for _, c := range []*rawClient{one, two} {
			id := strconv.Itoa(i + 1)
			c.do("select id from t where id = "+id, "T D:"+id+" C:SELECT_1 Z:I")
		}
	}
	if n := query[int64](t, r.connect("default_query_exec_mode=simple_protocol"),
		"select coalesce(sum(generic_plans + custom_plans), 0)::int8 from pg_prepared_statements where statement like 'select id from t%'"); n != 14 {
		t.Errorf("a server has used the statement %d times, want 14", n)
	}
	one.send(concat(mParse("", "select 1"), mSync()))
	one.want(1, "1 Z:I")
	one.do("select id from t where id = 3", "T D:3 C:SELECT_1 Z:I")
	one.send(concat(mBind("", ""), mExecute("", 0), mSync())) // A simple Query destroys the unnamed statement.
	one.want(1, "E:26000 Z:I")

	one.do("alter table t rename id to number", "C:ALTER_TABLE Z:I")
	two.send(mQuery("select id from t where id = 3"))
	if e := two.readError(); e.Code != "42703" || e.Position != 8 {
		t.Errorf("%+v", e)
	}
	two.until('Z')
	two.do("select number from t where number = 3", "T D:3 C:SELECT_1 Z:I")
}
