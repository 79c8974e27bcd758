package local

import (
	"strconv"
	"testing"
)

// TestSignalIsDecidedAtBind checks that a signal with a parameter belongs to the server until it is
// bound, also after a takeover.
func TestSignalIsDecidedAtBind(t *testing.T) {
	t.Parallel()
	var old, s Set
	old.StoreDeferred("kill", Parse([]byte("select pg_terminate_backend($1)")))
	for _, r := range old.Record() {
		s.Restore(r)
	}
	if s.Target([]byte("Skill"), false) != nil {
		t.Error("the server must describe the statement")
	}
	s.Bind([]byte("p"), []byte("kill"), func(q *Statement) *Statement {
		return &Statement{Kind: KindSignal, Signal: q.Signal.Bind([]byte("\x00\x00\x00\x01\x00\x00\x00\x0242\x00\x00"))}
	})
	if q := s.Target([]byte("Pp"), true); q == nil || q.Signal.PID != 42 || s.Portal([]byte("p")) != nil {
		t.Errorf("closed %+v", q)
	}
}

func TestStatementLimit(t *testing.T) {
	t.Parallel()
	var s Set
	for i := range maxLocalStatements {
		s.Store(strconv.Itoa(i), Parse([]byte("explain route select 1")))
	}
	if s.CheckLimit("0") != nil || s.CheckLimit("new") == nil {
		t.Error("at the limit, a statement may be replaced but not added")
	}
}
