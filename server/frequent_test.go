package server

import (
	"fmt"
	"reflect"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/pgtest"
	"github.com/pgherd/pgherd/internal/pool"
	"github.com/pgherd/pgherd/sqlparse"
)

// frequentRig has one server, and a client whose lookups in the table one have become a prepared statement.
func frequentRig(t *testing.T) (*rig, *raw) {
	r := newRig(t, 0, func(s *Config, p *pool.Config, _ *int) {
		s.Auth, p.Size, s.ReuseLookups = config.AuthTrust, 1, time.Hour
	})
	r.cluster.Exec(0, "create table one (id int primary key, a int, name text unique, token uuid unique)")
	r.cluster.Exec(0, "insert into one values (1, 1, 'it''s')")
	r.cluster.Exec(0, "create table history (id int, note text)")
	r.reconfigure(func(c *Config) { c.Catalogs = CatalogQuery{As: r.cluster.Credentials(), Board: r.board} })
	c := r.raw()
	c.awaitTemplate("select * from one where id = #")
	return r, c
}

// templateUses is how often the client's server has executed the prepared statements of pgherd's that name a table.
func (c *raw) templateUses() string {
	c.send(mQuery("select sum(generic_plans + custom_plans) from pg_prepared_statements where statement ~ 'one|history'"))
	return c.until('Z')
}

// templated sends statements one by one, so many times, with a number in place of #, and reports whether
// the server has executed a prepared statement for that.
func (c *raw) templated(sql string, times int) bool {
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

func (c *raw) awaitTemplate(sql string) {
	c.t.Helper()
	pgtest.Await(c.t, 20*time.Second, "a template for "+sql, func() bool { return c.templated(sql, 2*frequentFrom) })
}

// Ensure that by default only those Queries become prepared statements which come often, and whose
// clients can't tell.
func TestFrequentQueries(t *testing.T) {
	_, c := frequentRig(t)
	never := func(texts ...string) {
		t.Helper()
		for _, sql := range texts {
			if c.templated(sql, 3*frequentFrom) {
				t.Errorf("%s has a template", sql)
			}
		}
	}
	if c.templated("select name from one where id = #", frequentFrom-1) {
		t.Error("a rare Query has a template")
	}
	c.awaitTemplate("select a from one where name = 'n#'")
	c.do("select a from one where name = 'it''s'", "T D:1 C:SELECT_1 Z:I")
	never("select * from one where a = #", "select current_query() from one where id = #", "select a from one where id = # for update",
		"update one set a = 1 where id = #", "insert into history values (#)")

	c.awaitTemplate("begin; select id from one where id = #; commit")
	c.do("begin", "C:BEGIN Z:T")
	c.awaitTemplate("update one set a = a + -# where id = #")
	c.awaitTemplate("insert into history values (#)")
	c.awaitTemplate("delete from one where id = 2#")
	never("select token from one where id = #", "update one set a = 1 where id = # returning a", "insert into history values (#, 'x')",
		"update one set a = 2 where a = #", "insert into history select id from one where a = #")
	c.do("rollback", "C:ROLLBACK Z:I")
	c.do("select a, (select count(*) from history) from one", fmt.Sprintf("T D:1,%d C:SELECT_1 Z:I", 3*frequentFrom)) // those from before the block
}

// Ensure that errors about such a Query are PostgreSQL's own about the client's text, and that tables may
// change behind pgherd's back.
func TestFrequentQueriesAnswerTheSame(t *testing.T) {
	r, c := frequentRig(t)
	r.cluster.Exec(0, "alter table one drop a")
	c.do("select * from one where id = 1", "T D:1,it's,null C:SELECT_1 Z:I")

	const wrong = "select id from one where token = 'wrong'"
	c.send(mQuery(wrong))
	want := c.errorOf()
	c.until('Z')
	c.awaitTemplate("select id from one where token = '00000000-0000-0000-0000-000000000000'")
	c.send(mQuery(wrong))
	if got := c.errorOf(); !reflect.DeepEqual(got, want) || got.Position == 0 {
		t.Errorf("got  %#v\nwant %#v", got, want)
	}
	c.want(1, "Z:I")

	c.awaitTemplate("select id from one where name = '#'")
	r.cluster.Exec(0, "alter table one alter name type int using 7")
	c.do("begin", "C:BEGIN Z:T")
	c.do("select id from one where name = '7'", "T D:1 C:SELECT_1 Z:T")
	c.do("commit", "C:COMMIT Z:I")

	c.do("begin", "C:BEGIN Z:T")
	c.awaitTemplate("insert into history values (#)")
	c.do("do $$begin execute 'deallocate ' || 'all'; end$$", "C:DO Z:T")
	c.do("insert into history values (1)", "C:INSERT_0_1 Z:T")
	c.do("commit", "C:COMMIT Z:I")
}

// Ensure that texts stay as they are where somebody keeps them.
func TestAuditedDatabases(t *testing.T) {
	r := newRig(t, 0, func(s *Config, _ *pool.Config, _ *int) { s.Auth = config.AuthTrust })
	r.cluster.Exec(0, "create role audited")
	for i, c := range []struct {
		sql  string
		kept bool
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
		catalog, err := CatalogQuery{As: r.cluster.Credentials(), Board: r.board}.ReadCatalog(t.Context(), database, new(Seen))
		if err != nil {
			t.Fatal(err)
		}
		if got := catalog.MayKeepText(&sqlparse.Facts{}); got != c.kept {
			t.Errorf("%s: %t", c.sql, got)
		}
	}
}

func TestTallies(t *testing.T) {
	all := newTallies()
	all.slots = all.slots[:1]
	send := func(body string, times int, at time.Duration) (last *tally) {
		for range times {
			last = all.frequent([]byte(body), at)
		}
		return last
	}
	check := func(what string, got *tally, frequent bool) {
		t.Helper()
		if (got != nil) != frequent {
			t.Errorf("%s: frequent is %t", what, !frequent)
		}
	}
	check("one too few", send("a", frequentFrom-1, time.Minute), false)
	check("enough", send("a", 1, time.Minute), true)
	check("another one in its slot", send("b", frequentFrom, time.Minute), false)
	check("the next second", send("a", 1, time.Minute+time.Second), true)
	check("after a quiet second", send("a", 1, time.Minute+2*time.Second), false)
	send("b", frequentFrom, 2*time.Minute).bar(2 * time.Minute)
	check("barred", send("b", frequentFrom, 2*time.Minute+barredFor-1), false)
	check("after that", send("b", frequentFrom, 2*time.Minute+barredFor), true)
}
