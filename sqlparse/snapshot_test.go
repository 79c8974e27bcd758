package sqlparse

import (
	"strings"
	"testing"
)

// In these queries, ^ marks the result of SplitBeforeSnapshot.
var splitsBeforeSnapshot = []string{
	"lock t;^ table t",
	"/* a; */ ; SET LOCAL x = 'a;b'; -- c\n LOCK \"t;\";^ insert into t values (1); lock u",
	"savepoint a; rollback to a; rollback work to a; lock t;^ select 1",
	"lock t; commit;^ set x = 1; select 1",
	"reset all;^ set local x = 1; select 1",
	"lock t;^ select json_table(syntax of a newer version",
	"^lock t; set x = 1;", "^lock t; commit; show x", "^select 1; lock t; select 2", "^locked; select 1", "^",
	"^lock t; select 'unterminated",
}

func TestSplitBeforeSnapshot(t *testing.T) {
	p := New(10)
	for _, marked := range splitsBeforeSnapshot {
		sql, want := strings.Replace(marked, "^", "", 1), strings.Index(marked, "^")
		if got := SplitBeforeSnapshot(sql); got != want {
			t.Errorf("%s: got %d", marked, got)
		}
		if want > 0 && !(p.Parse([]byte(sql)).StartsWithoutSnapshot && p.UnparsedFacts([]byte(sql)).StartsWithoutSnapshot) {
			t.Errorf("%s seems to start with a snapshot", sql)
		}
	}
}

func FuzzSplitBeforeSnapshot(f *testing.F) {
	for _, marked := range splitsBeforeSnapshot {
		f.Add(strings.Replace(marked, "^", "", 1))
	}
	f.Fuzz(func(t *testing.T, sql string) {
		if n := SplitBeforeSnapshot(sql); n > 0 && (sql[n-1] != ';' || SplitBeforeSnapshot(sql[:n]) != 0) {
			t.Errorf("%q is split at %d", sql, n)
		}
	})
}

func TestConcurrentStatements(t *testing.T) {
	p := New(10)
	for sql, want := range map[string]bool{
		"create unique index concurrently on t (a)": true, "drop index concurrently i": true,
		"reindex table concurrently t": true, "reindex (verbose, concurrently) schema s": true,
		"alter table t detach partition p concurrently": true, "alter table t detach partition p finalize": true,
		"CREATE INDEX CONCURRENTLY ON t (json_value(a, '$' returning int))": true,
		"create index on t (a)": false, "reindex table t": false, "alter table t detach partition p": false,
		"refresh materialized view concurrently v": false, "drop index concurrently i; select 1": false,
		"select 'concurrently' from": false,
	} {
		if got := p.Parse([]byte(sql)).Concurrent; got != want {
			t.Errorf("%s: got %v", sql, got)
		}
	}
}

func TestFindFirstSnapshot(t *testing.T) {
	for marked, want := range map[string]bool{"^insert into t values ('cut ": true, "lock t;^ select 'cut ": true, "^(": true,
		"^/* cut ": false, "^lock t; -- cut ": false, "^set x = 'a; select ": false, "^lock t; ": false} {
		n, found := FindFirstSnapshot([]byte(strings.Replace(marked, "^", "", 1)))
		if n != strings.Index(marked, "^") || found != want {
			t.Errorf("%s: got %d, %t", marked, n, found)
		}
	}
}
