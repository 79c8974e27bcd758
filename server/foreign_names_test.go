package server

import (
	"strings"
	"testing"
)

// TestForeignNameAfterOutsideDDL runs code that pgherd's catalog does not show yet. It must not find another session's
// prepared statement.
func TestForeignNameAfterOutsideDDL(t *testing.T) {
	t.Parallel()
	for name, request := range map[string][]byte{
		"query":    mQuery("table harmless"),
		"extended": mStatements("table harmless"),
		"execute":  mQuery("execute own"),
		"constant": concat(mParse("", "select '{p}'::checked[]"), mSync()),
	} {
		t.Run(name, func(t *testing.T) {
			r := schemaRig(t, "create view harmless as select text 'old' as result", withPoolSize(1))
			other, c := r.raw(), r.raw()
			c.do("prepare own as table harmless", "C:PREPARE Z:I")
			other.do("prepare p as select 'other'", "C:PREPARE Z:I")
			r.cluster.Exec(0, `create function run(name text, out result text) language plpgsql
				as $$ begin execute 'execute ' || name into result; end $$;
				create domain checked as text check (run(value) <> '');
				create or replace view harmless as select run('p') as result`)
			c.send(request)
			got := c.until('Z')
			if !strings.HasSuffix(got, "E:26000 Z:I") {
				t.Errorf("got %s, want 26000", got)
			}
			other.do("execute p", "T D:other C:SELECT_1 Z:I")
		})
	}
}

// TestEqualNamesStayPrepared checks that sessions which prepare the same statement do not close each other's.
func TestEqualNamesStayPrepared(t *testing.T) {
	t.Parallel()
	r := schemaRig(t, "create table t ()", withPoolSize(1))
	clients := []*rawClient{r.raw(), r.raw()}
	for _, c := range clients {
		c.do("prepare p as select prepare_time from pg_prepared_statements where name = 'p'", "C:PREPARE Z:I")
	}
	want := clients[1].firstValue("execute p")
	for _, c := range clients {
		c.do("table t", "T C:SELECT_0 Z:I")
		got := c.firstValue("execute p")
		if got != want {
			t.Errorf("the statement of %s was prepared again at %s", want, got)
		}
	}
}
