package server

import (
	"fmt"
	"reflect"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
	"github.com/pgherd/pgherd/server/catalog"
	"github.com/pgherd/pgherd/sqlparse"
)

// templateUses returns the reply to a query that counts the executions of pgherd's prepared statements
// on the test tables.
func (c *rawClient) templateUses() string {
	c.send(mQuery("select sum(generic_plans + custom_plans) from pg_prepared_statements where statement ~ 'one|history'"))
	return c.until('Z')
}

// usesTemplate sends the statements of sql one by one, the given number of times, with a number in
// place of #. It reports whether they ran as a prepared statement.
func (c *rawClient) usesTemplate(sql string, times int) bool {
	before := c.templateUses()
	for i := range times {
		for one := range strings.SplitSeq(sql, ";") {
			c.send(mQuery(strings.ReplaceAll(one, "#", strconv.Itoa(i))))
			if answer := c.until('Z'); strings.Contains(answer, "E:") {
				c.t.Fatalf("%s: %s", one, answer)
			}
		}
	}
	return c.templateUses() != before
}

func (c *rawClient) awaitTemplate(sql string) {
	c.t.Helper()
	pgtest.Await(c.t, 20*time.Second, "a template for "+sql, func() bool { return c.usesTemplate(sql, 4) })
}

// TestKeyLookups checks that only queries by key become prepared statements with reuse_key_lookups.
func TestKeyLookups(t *testing.T) {
	t.Parallel()
	pgtest.Requires(t, 14, "plan counts in pg_prepared_statements")
	_, c := keyLookupRig(t)
	never := func(texts ...string) {
		t.Helper()
		for _, sql := range texts {
			if c.usesTemplate(sql, 10) {
				t.Errorf("%s has a template", sql)
			}
		}
	}
	c.awaitTemplate("select a from one where name = 'n#'")
	c.do("select a from one where name = 'it''s'", "T D:1 C:SELECT_1 Z:I")
	never("select * from one where a = #", "select current_query() from one where id = #", "select a from one where id = # for update",
		"update one set a = 1 where id = #", "insert into history values (#)")

	never("begin; select id from one where id = #; commit")
	c.do("begin", "C:BEGIN Z:T")
	never("update one set a = a + -# where id = #", "insert into history values (#)", "delete from one where id = 2#")
	never("select token from one where id = #", "update one set a = 1 where id = # returning a", "insert into history values (#, 'x')",
		"update one set a = 2 where a = #", "insert into history select id from one where a = #")
	c.do("rollback", "C:ROLLBACK Z:I")
	// The 10 rows were inserted before the block.
	c.do("select a, (select count(*) from history) from one", fmt.Sprintf("T D:1,%d C:SELECT_1 Z:I", 10))
}

// TestKeyLookupsAnswerTheSame checks that errors in a rewritten Query are PostgreSQL's errors for the
// client's original SQL, and that tables may be changed without going through pgherd.
func TestKeyLookupsAnswerTheSame(t *testing.T) {
	t.Parallel()
	pgtest.Requires(t, 14, "plan counts in pg_prepared_statements")
	r, c := keyLookupRig(t)
	r.cluster.Exec(0, "alter table one drop a")
	c.do("select * from one where id = 1", "T D:1,it's,null C:SELECT_1 Z:I")

	const wrong = "select id from one where token = 'wrong'"
	c.send(mQuery(wrong))
	want := c.readError()
	c.until('Z')
	c.awaitTemplate("select id from one where token = '00000000-0000-0000-0000-000000000000'")
	c.send(mQuery(wrong))
	if got := c.readError(); !reflect.DeepEqual(got, want) || got.Position == 0 {
		t.Errorf("got  %#v\nwant %#v", got, want)
	}
	c.want(1, "Z:I")

	c.awaitTemplate("select id from one where name = '#'")
	r.cluster.Exec(0, "alter table one alter name type int using 7")
	c.do("select id from one where name = '7'", "T D:1 C:SELECT_1 Z:I")

	c.do("do $$begin execute 'deallocate ' || 'all'; end$$", "C:DO Z:I")
	c.do("select * from one where id = 1", "T D:1,7,null C:SELECT_1 Z:I")
}

// TestAuditedDatabases checks that the catalog detects databases that log or store the SQL of queries,
// where queries must not be rewritten.
func TestAuditedDatabases(t *testing.T) {
	t.Parallel()
	r := newRig(t, func(s *rigConfig) { s.Auth = config.AuthTrust })
	r.cluster.Exec(0, "create role audited")
	for i, c := range []struct {
		sql        string
		recordsSQL bool
	}{
		{"create table t (at timestamptz default now(), current_query text)", false},
		{"alter database # set log_statement = ddl", false},
		{"alter database # set log_min_duration_statement = '10ms'", false},
		{"alter database # set log_statement = 'ALL'", true},
		{"alter database # set log_min_duration_statement = '0ms'", true},
		{"alter role audited in database # set log_statement = mod", true},
		{"alter role audited in database # set pgaudit.log = 'write'", true},
		{"create table t (text text default current_query())", true},
		{"create function f() returns trigger language plpgsql as 'begin new.text = Current_Query(); return new; end'", true},
	} {
		database := fmt.Sprint("audit", i)
		r.cluster.Exec(0, "create database "+database)
		mustExec(t, r.connect("dbname="+database), strings.ReplaceAll(c.sql, "#", database))
		read, err := catalog.Query{Credentials: r.cluster.Credentials(), Topology: r.topology}.ReadCatalog(t.Context(), catalog.Target{Database: database}, new(catalog.ReadState))
		if err != nil {
			t.Fatal(err)
		}
		if got := read.Catalog.MayRecordSQL(&sqlparse.Facts{}); got != c.recordsSQL {
			t.Errorf("%s: %t", c.sql, got)
		}
	}
}
