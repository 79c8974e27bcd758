package server

import (
	"os"
	"strings"
	"testing"

	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
	"github.com/pgherd/pgherd/server/catalog"
	"github.com/pgherd/pgherd/sqlparse"
)

// TestHiddenStateIsTracked checks that session state that the parser cannot see stays with its session
// on every server connection, and reaches no other session.
func TestHiddenStateIsTracked(t *testing.T) {
	t.Parallel()
	pgtest.Requires(t, 14, "SQL-standard function bodies")
	r := newRig(t, trust, withPoolSize(4))
	r.reconfigure(func(c *rigConfig) {
		c.Catalogs = catalog.Query{Credentials: r.cluster.Credentials(), Topology: r.topology}
	})
	definitions, err := os.ReadFile("testdata/functions.sql")
	if err != nil {
		t.Fatal(err)
	}
	r.cluster.Exec(0, string(definitions))
	r.awaitFirstCatalog()
	const own, memory = "select coalesce(current_setting('my.own', true), '')", "show work_mem"
	long := strings.Repeat("x", sqlparse.MaxDetailLength)
	for _, c := range []struct{ set, look, want, others string }{
		{"select enter('acme')", own, "acme", ""},
		{"select enter_twice('a')", own, "aa", ""},
		{"call enter_by_call('acme')", own, "acme", ""},
		{"insert into audited values (1)", own, "auditedINSERT", ""},
		{"insert into parts values (1)", own, "part1INSERT", ""},
		{"insert into defaults default values", own, "count", ""},
		{"insert into checked values (1)", own, "checked1", ""},
		{"insert into over_audited values (1)", own, "auditedINSERT", ""},
		{"insert into ruled values (1)", own, "auditedINSERT", ""},
		{"select * from guarded", own, "guarded", ""},
		{"select run('set my.own = ''run''')", own, "run", ""},
		{"do $$ begin set my.own = 'do'; end $$", own, "do", ""},
		{"do $$ begin perform enter('do'); end $$", own, "do", ""},
		{"select query_to_xml('select enter(''xml'')', false, false, '')", own, "xml", ""},
		{"select table_to_xml('guarded', false, false, '') is null", own, "guarded", ""},
		{"select ts_rewrite('a'::tsquery, 'select ''a''::tsquery, enter(''w'')::tsquery')", own, "w", ""},
		{"call enter_and_end('a')", own, "akept", ""},
		{"insert into noted values (1)", own, "notedINSERT", ""},
		{"select 'a' === 'b'", own, "ab", ""},
		{"select 'a'::noted_text", own, "domaina", ""},
		{"select 'a'::text::wrapped is null", own, "casta", ""},
		{"select gathered('a'::text)", own, "gathera", ""},
		{"select tune(79)", memory, "79MB", "4MB"},
		{"select tune_within(79)", memory, "4MB", "4MB"},
		{"select make_temp()", "select count(*) from pg_class where relnamespace = pg_my_temp_schema()", "1", "0"},
		{"select listen_in()", "select count(*) from pg_listening_channels()", "1", "0"},
		{"select take_lock(4711)", "select pg_advisory_unlock(4711)", "t", "f"},
		{"set work_mem = '79MB'; select '" + long + "'", memory, "79MB", "4MB"},
		{"set my.own = 'long'; select '" + long + "'", own, "long", ""},
		{"set names 'LATIN1'; set my.own = 'x'", own, "x", ""},
		{"set my.own = 'J\xc3\xbcrgen'", own, "J\xc3\xbcrgen", ""},
	} {
		client, others := r.raw(), []*rawClient{r.raw(), r.raw(), r.raw()}
		client.send(mQuery(c.set))
		if got := client.until('Z'); strings.Contains(got, "E:") {
			t.Errorf("%.60s: %s", c.set, got)
		}
		for _, other := range others { // Each session takes another server connection, until all are taken.
			other.do("begin", "C:BEGIN Z:T")
			other.do(c.look, singleValueReply(c.look, c.others, 'T'))
		}
		client.do(c.look, singleValueReply(c.look, c.want, 'I'))
		for _, one := range append(others, client) {
			one.send(mTerminate())
		}
		if t.Failed() {
			t.Fatalf("after %.60s", c.set)
		}
	}
}

// singleValueReply returns the expected reply to a query that yields one value.
func singleValueReply(sql, value string, status byte) string {
	tag := "SELECT_1"
	if strings.HasPrefix(sql, "show") {
		tag = "SHOW"
	}
	return "T D:" + value + " C:" + tag + " Z:" + string(status)
}
