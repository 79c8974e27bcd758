package state

import (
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

// TestSetIsTrackedOutsideBlocks checks that SET is applied at once outside a transaction block, and is
// left to the state query inside one. A failed state query pins the session.
func TestSetIsTrackedOutsideBlocks(t *testing.T) {
	t.Parallel()
	s := New()
	if c := run(&s, "set application_name = 'one'", wire.TxIdle); !c.SettingsChanged || s.Settings.ApplicationName() != "one" || !s.MayRelease() {
		t.Errorf("got %q, %+v", s.Settings.ApplicationName(), c)
	}
	run(&s, "begin", wire.TxActive)
	run(&s, "set application_name = 'two'", wire.TxActive)
	run(&s, "rollback", wire.TxIdle)
	if s.Settings.ApplicationName() != "one" || s.Tie() != tiedByUnknownState {
		t.Errorf("got %q, tie %d", s.Settings.ApplicationName(), s.Tie())
	}
	_, result := s.BeginStateQuery(&pool.Conn{}, "bench")
	result.Fail()
	s.ApplyStateQuery(result, &pool.Conn{}, nil)
	if s.Tie() != TiedByPin {
		t.Errorf("after a failed state query: tie %d", s.Tie())
	}
}
