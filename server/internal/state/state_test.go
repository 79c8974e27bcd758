package state

import (
	"strings"
	"testing"

	"github.com/pgherd/pgherd/internal/pool"
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/server/internal/charset"
	"github.com/pgherd/pgherd/sqlparse"
)

// run applies a simple Query to the session, as if the server had answered it with this status.
func run(s *Session, sql string, after wire.TxStatus) Consequences {
	parser := sqlparse.New(1)
	f := parser.Parse([]byte(sql))
	var d *sqlparse.Details
	if f.HasDetails() {
		d = parser.Details(f, []byte(sql))
	}
	var e Effects
	e.AddStatement(f, d)
	c := s.Apply(&e, Outcome{Server: &pool.Conn{}, Encoding: charset.New(pool.Settings{}), After: after})
	s.Tx.Advance(after, e.MayCommit())
	return c
}

// TestTies checks each reason why a session may not change its server connection.
func TestTies(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		do         func(*Session)
		want       Tie
		mayRelease bool
	}{
		"read":            {func(s *Session) { run(s, "select 1", wire.TxIdle) }, NotTied, true},
		"deferred BEGIN":  {func(s *Session) { s.Tx.Begin(sqlparse.Modes{}) }, NotTied, false},
		"block":           {func(s *Session) { run(s, "begin", wire.TxActive) }, TiedByBlock, false},
		"library":         {func(s *Session) { run(s, "load 'auto_explain'", wire.TxIdle) }, TiedByPin, false},
		"session mode":    {(*Session).UseSessionMode, TiedByMode, false},
		"temporary table": {func(s *Session) { run(s, "create temp table t ()", wire.TxIdle) }, tiedByUnknownState, false},
	} {
		s := New()
		c.do(&s)
		if s.Tie() != c.want || s.MayRelease() != c.mayRelease {
			t.Errorf("%s: tie %d, may release: %v", name, s.Tie(), s.MayRelease())
		}
	}
}

// TestFailedStateQueryPins is about a session whose settings cannot be read back.
func TestFailedStateQueryPins(t *testing.T) {
	t.Parallel()
	s := New()
	run(&s, "set datestyle = sql", wire.TxIdle)
	_, result := s.BeginStateQuery(&pool.Conn{}, "bench")
	result.Fail()
	s.ApplyStateQuery(result, &pool.Conn{}, nil)
	if s.Tie() != TiedByPin {
		t.Errorf("after a failed state query: tie %d", s.Tie())
	}
}

// TestSettingChanges checks what is known after batches, and how the server is asked for the rest. ! marks a failure.
func TestSettingChanges(t *testing.T) {
	t.Parallel()
	for batches, want := range map[string]string{
		"set a = 1":           "a=1",
		"set a = 1; select 1": "a=1",
		"set a = 1 | close all; unlisten *; reset all":        "",
		"set a = 1 | reset all; set b = 2":                    "b=2",
		"set a = 1; select 1/0 !":                             "",
		"begin | set a = 1 | commit":                          "a=1",
		"begin | set a = 1 | rollback":                        "",
		"begin | set a = 1 | select 1/0 ! | rollback":         "",
		"set a = 1 | begin | reset all | rollback":            "a=1",
		"begin | set local a = 1 | set b = 2 | commit":        "b=2",
		"begin | set app.tenant = 1 | rollback":               "by name",
		"set datestyle = sql":                                 "by name",
		"set datestyle = sql; reset all":                      "by name",
		"select set_config('a', '1', false)":                  "by name",
		"begin | select set_config('a', '1', false) | commit": "by name",
		"set session authorization default; reset all":        "",
		"set session authorization x":                         "by name",
		"set role x | set role none":                          "",
		"set role x | reset all":                              "role=x",
		"begin | set role x | commit":                         "role=x",
		"select set_config('a', '1', false); reset a":         "scan",
		"begin | set a = 1 | rollback to s | commit":          "scan",
		"begin | set a = 1 | commit and chain | rollback":     "scan",
	} {
		s, parser, server := New(), sqlparse.New(10), &pool.Conn{}
		for sql := range strings.SplitSeq(batches, " | ") {
			sql, failed := strings.CutSuffix(sql, " !")
			f := parser.Parse([]byte(sql))
			var e Effects
			e.AddStatement(f, parser.Details(f, []byte(sql)))
			if f.Kind == sqlparse.Commit || f.Kind == sqlparse.Rollback || f.Kind == sqlparse.RollbackTo {
				e.NoteEnd(f.Kind == sqlparse.Commit)
			}
			after := s.Tx.Status()
			switch {
			case f.Traits.Has(sqlparse.Begins):
				after = wire.TxActive
			case f.Traits.Has(sqlparse.Ends):
				after = wire.TxIdle
			case failed && after == wire.TxActive:
				after = wire.TxFailed
			}
			s.Apply(&e, Outcome{Server: server, Encoding: charset.New(pool.Settings{}), Failed: failed, After: after})
			s.Tx.Advance(after, false)
		}
		var got []string
		for _, set := range s.Settings.Current().List() {
			got = append(got, set.Name+"="+set.Value)
		}
		switch query, _ := s.BeginStateQuery(server, "bench"); {
		case strings.Contains(query, "pg_settings"):
			got = append(got, "scan")
		case query != "":
			got = append(got, "by name")
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%s: got %q, want %q", batches, got, want)
		}
	}
}
